/** Builds and validates `proconsul.enrollment`. */
import { isIP } from 'node:net'
import { join, resolve } from 'node:path'
import { quoteGo } from '../../../base/go/quote.ts'
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Reader } from '../input/reader.ts'

export const CA_FILE = 'ca.pem'
/** Holds a server's certificate and its key, so that a renewal replaces both at once. */
export const AGENT_FILE = 'agent.pem'

const KEY = 'proconsul.enrollment'
const TTL_MS_MIN: Millis = 10_000
const DNS_NAME = /^(\*\.)?[\w-]+(\.[\w-]+)*$/
const PROTOCOLS = { internalRpc: 'internal_rpc', https: 'https', grpc: 'grpc' } as const

export type TlsProtocol = keyof typeof PROTOCOLS

export interface EnrollmentConfig {
  directory: string
  certificateTtlMs: Millis
  names: string[]
  /** The protocols that use the folder's CAs, and those that use its certificate. The others have the operator's. */
  usingCa: TlsProtocol[]
  usingCertificate: TlsProtocol[]
}

export function buildEnrollment(read: Reader, problems: string[]): EnrollmentConfig | undefined {
  const certificateTtlMs = read.duration(`${KEY}.certificate_ttl`) / NANOS_PER_MS
  const configured = read.string(`${KEY}.directory`)
  if (!configured) return undefined
  const directory = resolve(configured)
  const using = (field: string, file: string) =>
    (Object.keys(PROTOCOLS) as TlsProtocol[]).filter((protocol) => {
      const path = read.string(`tls.${PROTOCOLS[protocol]}.${field}`) ?? read.string(`tls.defaults.${field}`) ?? ''
      return resolve(path) === join(directory, file)
    })
  const enrollment = {
    directory,
    certificateTtlMs,
    names: read.list(`${KEY}.names`),
    usingCa: using('ca_file', CA_FILE),
    usingCertificate: using('cert_file', AGENT_FILE),
  }
  if (certificateTtlMs < TTL_MS_MIN) problems.push(`${KEY}.certificate_ttl must be at least 10s`)
  for (const name of enrollment.names.filter((each) => isIP(each) === 0 && !DNS_NAME.test(each))) {
    problems.push(`${KEY}.names: ${quoteGo(name)} is neither a DNS name nor an IP address`)
  }
  for (const setting of missingSettings(read, enrollment)) problems.push(`${KEY} requires ${setting}`)
  return enrollment
}

/** Servers hand out the cluster's secrets, so an enrolled agent does not start with a part of its security missing. */
function missingSettings(read: Reader, { directory, usingCa, usingCertificate }: EnrollmentConfig): string[] {
  const isOn = (field: string) => read.boolean(`tls.internal_rpc.${field}`) ?? read.isEnabled(`tls.defaults.${field}`)
  const isServer = read.isEnabled('server')
  const requirements = {
    'acl.enabled = true': read.isEnabled('acl.enabled'),
    'a gossip key in encrypt': Boolean(read.string('encrypt')),
    'tls.internal_rpc.verify_server_hostname = true': isOn('verify_server_hostname'),
    'tls.internal_rpc.verify_incoming = true': !isServer || isOn('verify_incoming'),
    [`${join(directory, CA_FILE)} as the ca_file for RPC`]: usingCa.includes('internalRpc'),
    [`${join(directory, AGENT_FILE)} as the cert_file for RPC`]: !isServer || usingCertificate.includes('internalRpc'),
  }
  return Object.keys(requirements).filter((setting) => !requirements[setting])
}
