/**
 * Loads the system's CA certificates from the same locations as Go. Node bundles its own list, which lacks the CAs that
 * an administrator has added. Source: Go's crypto/x509/root_unix.go and root_linux.go.
 */

import { readdir, readFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { certificateBlocks } from '../../base/text/pem.ts'
import { isOutOfDescriptors } from '../process/descriptors.ts'
import { isMac, isWindows } from '../process/platform/os.ts'

/** The first readable file is used: Debian, Red Hat (6 and 7), SUSE, OpenELEC, Alpine. */
const FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/tls/cacert.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
]
/** All existing directories are read. */
const FOLDERS = ['/etc/ssl/certs', '/etc/pki/tls/certs', '/system/etc/security/cacerts']

const HASH_LINK = /^[0-9a-f]{8}\.\d+$/

/**
 * Reads asynchronously and does not cache.
 * @returns deduplicated PEM certificates (the files and directories overlap); empty if none are found
 * @throws EMFILE or ENFILE, rather than return an incomplete list
 */
export async function systemCertificates(
  env: NodeJS.ProcessEnv = process.env,
  hasSystemStore = isMac || isWindows,
): Promise<string[]> {
  if (hasSystemStore && !env.SSL_CERT_FILE && !env.SSL_CERT_DIR) {
    // Node reads only what was added to the keychain, and Windows downloads public roots when it first needs them.
    return [...new Set([...tls().getCACertificates('system'), ...nodeCertificates()])]
  }
  const files = env.SSL_CERT_FILE ? [env.SSL_CERT_FILE] : FILES
  const folders = env.SSL_CERT_DIR ? env.SSL_CERT_DIR.split(delimiter) : FOLDERS
  const found = new Set<string>()
  for (const file of files) if (await collect(file, found)) break
  for (const folder of folders) {
    for (const name of await namesIn(folder)) await collect(join(folder, name), found)
  }
  return [...found]
}

/** Not an `import`: an agent without TLS should not load the module. */
const tls = () => process.getBuiltinModule('node:tls')

/** Node's public roots, and those of NODE_EXTRA_CA_CERTS. */
export function nodeCertificates(): readonly string[] {
  return tls().getCACertificates('default')
}

/** @returns false if the file cannot be read */
async function collect(file: string, found: Set<string>): Promise<boolean> {
  try {
    for (const { text } of certificateBlocks(await readFile(file, 'utf8'))) found.add(text)
    return true
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error
    return false
  }
}

/** Lists a directory without OpenSSL's hash symlinks ("3513523f.0"), whose targets are in the same directory. */
async function namesIn(folder: string): Promise<string[]> {
  try {
    const entries = await readdir(folder, { withFileTypes: true })
    return entries.filter((entry) => !(entry.isSymbolicLink() && HASH_LINK.test(entry.name))).map(({ name }) => name)
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error
    return []
  }
}
