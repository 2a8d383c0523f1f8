/**
 * Realistic configuration files in testdata/files, modelled on tutorials, Nomad's guides, Helm charts, images, cloud
 * setups and test servers. Consul 1.16.4 starts with each of them.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export const FILES = join(import.meta.dirname, 'testdata/files')
/** Contains the certificates that the files refer to, valid until 2126. */
export const TESTDATA = join(import.meta.dirname, 'testdata')

export interface SampleFile {
  name: string
  /** Keys expected in a warning because they have no effect or are deprecated. */
  warned: readonly string[]
}

const words = (text: string) => text.split(' ').filter(Boolean)
const file = (name: string, warned: string): SampleFile => ({ name, warned: words(warned) })

export const SAMPLE_FILES: readonly SampleFile[] = [
  file('first-steps.hcl', ''),
  file('with-nomad.hcl', ''),
  file('addressed-server.hcl', ''),
  file('kubernetes-server.json', 'autopilot.disable_upgrade_migration'),
  file('docker-server.json', ''),
  file('docker-client.json', ''),
  file('go-test-server.json', ''),
  file('older-names.hcl', `start_join ca_file tls_min_version read_replica`),
  file('blocks-as-lists.json', ''),
  file('secured-server.hcl', ''),
  file('secured-client.hcl', ''),
  file('kubernetes-tls-server.json', ''),
  file('three-servers.hcl', 'ui acl_enforce_version_8'),
  file('limited-server.hcl', 'reporting.license.enabled'),
  file('cloud-server.json', 'ui'),
  file('dns-server.hcl', ''),
  file('gateways.hcl', ''),
  file('older-tls.hcl', 'ui ca_file cert_file key_file verify_incoming verify_outgoing verify_server_hostname'),
]

export function readSampleFile(name: string): string {
  return readFileSync(join(FILES, name), 'utf8')
}

/** The file and its certificates, in the form that `load` takes. */
export function withCertificates(name: string): Record<string, string> {
  const paths = ['tls/ca.pem', 'tls/server.pem', 'tls/server-key.pem']
  const certificates = paths.map((path) => [path, readFileSync(join(TESTDATA, path), 'utf8')] as const)
  return { [name]: readSampleFile(name), ...Object.fromEntries(certificates) }
}
