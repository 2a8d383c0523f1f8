/**
 * Restricts which files a Vault CA configuration can make this server read. Anyone with `operator:write` chooses both
 * the paths and the address that the contents are sent to (CVE-2026-2808), so every such read goes through this module.
 */

import { constants, promises as fs } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { quoteGo } from '../../../base/go/quote.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { textOfFile } from '../../../base/text/file-text.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import { credentialFiles, usesServerIdentity } from './vault-login.ts'
import type { VaultSettings } from './vault-settings.ts'

export interface FilePolicy {
  allowedDirs: readonly string[]
  /** The Vault settings in the agent's configuration file. Their paths are trusted. */
  local?: VaultSettings | undefined
  /** The Vault settings in the replicated state. Their paths keep working outside `allowedDirs`, with a warning. */
  stored?: VaultSettings | undefined
}

/** Both methods reject with ConsulError. */
export interface VaultFiles {
  read(path: string): Promise<string>
  /** The contents of the files in a directory. */
  readAll(directory: string): Promise<string[]>
}

const SETTING = 'proconsul.vault_credential_dirs'
const SAME_IN_FILES = 'set the same address and auth method in connect.ca_config on every server'
const EXEMPTION_ENDS =
  "; it is exempt only while Vault's address, namespace, auth method and TLS settings stay the same"
/** Large enough for a bundle of all public root certificates. */
const FILE_BYTES_MAX = 4 << 20
const PATH_CHARS_MAX = 4096

/** For paths that the owner of the process chose, such as those in its environment. */
export const unrestrictedFiles: VaultFiles = filesBy((path) => fs.realpath(path))

/** Rejects with ConsulError, before anything is read, if the settings name a path that they may not use. */
export async function restrictedFiles(settings: VaultSettings, policy: FilePolicy, log: Log): Promise<VaultFiles> {
  const { allowedDirs, local, stored } = policy
  checkServerIdentity(settings, policy)
  const exempt = new Set<string>()
  for (const [field, path] of Object.entries(pathsOf(settings))) {
    const isInheritedFrom = (other: VaultSettings | undefined) =>
      other !== undefined && pathsOf(other)[field] === path && hasSameDestination(other, settings)
    if (isInheritedFrom(local)) exempt.add(path)
    else if ((await resolveWithin(allowedDirs, path)) === undefined) {
      if (!isInheritedFrom(stored)) {
        const wasUsed = [local, stored].some((other) => other !== undefined && pathsOf(other)[field] === path)
        throw notAllowed(path, ` (${field}${wasUsed ? EXEMPTION_ENDS : ''})`)
      }
      log.warn(`The stored CA configuration reads a file outside ${SETTING}: ${SAME_IN_FILES}`, { field, path })
      exempt.add(path)
    }
  }
  // Paths are checked again at each read: a file may have been replaced by a symlink in the meantime.
  return filesBy(async (path, configured) => {
    const real = exempt.has(configured) ? await fs.realpath(path) : await resolveWithin(allowedDirs, path)
    if (real === undefined) throw notAllowed(path)
    return real
  })
}

/** A signed AWS login can be replayed, so a server that allows no credential file does not give that out either. */
function checkServerIdentity(settings: VaultSettings, { allowedDirs, local, stored }: FilePolicy): void {
  if (allowedDirs.length > 0 || !usesServerIdentity(settings.login)) return
  const isInherited = [local, stored].some(
    (other) => other !== undefined && usesServerIdentity(other.login) && hasSameDestination(other, settings),
  )
  if (isInherited) return
  throw refused(`the login may not use this server's AWS credentials while ${SETTING} is empty: ${SAME_IN_FILES}`)
}

/** The paths that the settings cause to be read, by field name. */
function pathsOf({ tls, login }: VaultSettings): Record<string, string> {
  const { caFile: CAFile, caPath, certFile: CertFile, keyFile } = tls
  const paths = {
    CAFile,
    CAPath: CAFile === '' ? caPath : '',
    CertFile,
    KeyFile: CertFile === '' ? '' : keyFile,
    ...(login && credentialFiles(login)),
  }
  return Object.fromEntries(Object.entries(paths).filter(([, path]) => path !== ''))
}

/**
 * Whether both configurations send their credentials to the same endpoint of the same server, and verify that server in
 * the same way.
 */
function hasSameDestination(one: VaultSettings, other: VaultSettings): boolean {
  const destination = ({ address, namespace, login, tls }: VaultSettings) => [
    ...[address, namespace, login?.type, login?.mount],
    ...[tls.caFile, tls.caPath, tls.serverName, tls.skipVerify],
  ]
  return isDeepStrictEqual(destination(one), destination(other))
}

/**
 * @returns the path without symlinks and `..`, or undefined if that is outside the directories. The result does not
 *   reveal whether a file outside them exists.
 */
async function resolveWithin(directories: readonly string[], path: string): Promise<string | undefined> {
  if (path.length > PATH_CHARS_MAX) return undefined
  const canonical = (each: string) => fs.realpath(resolve(each)).catch(() => undefined)
  const real = await canonical(path)
  const roots = await Promise.all(directories.map(async (each) => (await canonical(each)) ?? resolve(each)))
  const isUnder = (file: string, root: string) => join(file, sep).startsWith(join(root, sep))
  if (real !== undefined) return roots.some((root) => isUnder(real, root)) ? real : undefined
  // A missing file is reported as such only if its directory is allowed.
  const parent = resolve(path, '..')
  if (parent === resolve(path)) return undefined
  const realParent = roots.includes(parent) ? parent : await resolveWithin(directories, parent)
  return realParent && join(realParent, resolve(path).slice(join(parent, sep).length))
}

/**
 * @param locate returns the canonical form of `path`. `configured` is the path in the CA configuration: the file
 *   itself, or the directory that contains it
 */
function filesBy(locate: (path: string, configured: string) => Promise<string>): VaultFiles {
  const failed = (path: string) => (error: unknown) => {
    if (error instanceof ConsulError) throw error
    throw new ConsulError('refused', `cannot read ${path}: ${messageOf(error)}`, { cause: error })
  }
  async function readAll(directory: string): Promise<string[]> {
    const contents: string[] = []
    for (const name of await fs.readdir(await locate(directory, directory))) {
      const file = await locate(join(directory, name), directory)
      // Skip subdirectories, in which Kubernetes volumes keep versions of their files.
      if (!(await fs.stat(file)).isDirectory()) contents.push(await readRegularFile(file))
    }
    return contents
  }
  return {
    read: (path) => locate(path, path).then(readRegularFile).catch(failed(path)),
    readAll: (directory) => readAll(directory).catch(failed(directory)),
  }
}

async function readRegularFile(path: string): Promise<string> {
  const file = await fs.open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    const stats = await file.stat()
    if (!stats.isFile()) throw new Error('not a regular file')
    if (stats.size > FILE_BYTES_MAX) throw new Error(`larger than ${FILE_BYTES_MAX} bytes`)
    return textOfFile(await file.readFile())
  } finally {
    await file.close()
  }
}

function notAllowed(path: string, detail = ''): ConsulError {
  const advice = `${SAME_IN_FILES}, or add its directory to ${SETTING} there${detail}`
  return refused(`${quoteGo(path)} is outside the directories allowed for Vault credentials: ${advice}`)
}
