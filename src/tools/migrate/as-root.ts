/**
 * Converts a data directory for a command that runs as root. The old one is read with the rights of the user who owns
 * the data, so a link in it gives that user nothing more.
 */
import { chmodSync, chownSync, lstatSync, readdirSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import {
  checkTarget,
  KNOWN_NAMES,
  type MigrateOptions,
  type MigrationResult,
} from '../../agent/operations/migrate/migrate.ts'
import { attempt } from '../../base/attempt.ts'
import { inUseError } from '../../host/consul-data/consul-data.ts'
import { findProcessWithOpenFile } from '../../host/consul-data/in-use.ts'
import { fillAsRoot } from '../../host/disk/claimed-directory.ts'
import { DiskError } from '../../host/disk/error.ts'
import { type Handle, isRootOnly, pinPath, pinTrusted, withPathInMessage } from '../../host/disk/pinned-path.ts'
import type { FileOwner } from '../../host/disk/whole-file.ts'
import { type User, userOwning } from '../../host/process/accounts.ts'
import { asUser, passedPath, type TaskOptions } from '../as-user/run.ts'

const ROOT: FileOwner = { uid: 0, gid: 0 }
const SEARCHABLE_MODE = 0o711

type Request = Pick<MigrateOptions, 'from' | 'to' | 'nested'>

/** @throws Error after undoing all changes to the new directory */
export async function migrateAsRoot(request: Request, options: TaskOptions): Promise<MigrationResult> {
  const { from, to } = request
  checkTarget(request)
  const source = pinTrusted(from)
  try {
    if (source.missing.length > 0) throw new DiskError('io', `data directory "${from}": no such directory`)
    // The child process cannot see the files of other users' processes.
    const holder = findProcessWithOpenFile(`${source.realPath}/`)
    if (holder !== undefined) throw inUseError(from, holder)
    const author = authorOf(source)
    const ownerIfNew = author.uid === source.stats.uid ? source.stats : author
    const result = await fillAsRoot(
      to,
      () => ownerIfNew,
      (staging, owner) => convert(request, source, staging, readerOf(source, author, owner), options),
    )
    const isNested = resolve(dirname(to)) === resolve(from)
    return { ...result, left: result.left.filter((name) => !isNested || name !== basename(to)) }
  } finally {
    source.close()
  }
}

/**
 * The user as whom root may read and write a data directory that the operator has named. It is root only if no other
 * user can change that directory.
 */
export function userOfData(path: string): User | undefined {
  const pinned = pinPath(path)
  try {
    const [linkOwner] = pinned.linkOwners
    if (linkOwner !== undefined) return userOwning({ uid: linkOwner, gid: 0 })
    const author = pinned.missing.length > 0 ? pinned.stats : authorOf(pinned)
    const shared = [pinned.stats, ...pinned.searched].find((directory) => !isRootOnly(directory))
    if (author.uid !== 0 || shared === undefined) return userOwning(author)
    return shared.uid === 0 ? undefined : userOwning(shared)
  } finally {
    pinned.close()
  }
}

/** Who has written the data. An agent that runs as root may have another user's directory, and the reverse. */
function authorOf(directory: Handle): FileOwner {
  const { path, stats } = directory
  const entries = (attempt(() => readdirSync(path)) ?? []).filter((name) => KNOWN_NAMES.has(name))
  const owners = entries.flatMap((name) => attempt(() => ownerOfEntry(directory, name)) ?? [])
  const users = owners.filter(({ uid }) => uid !== 0)
  return users.find(({ uid }) => uid === stats.uid) ?? users[0] ?? (owners.length > 0 ? ROOT : stats)
}

/** Only root's links count as their targets: a user could point one at the files of a third. */
function ownerOfEntry({ path, realPath }: Handle, name: string): FileOwner {
  const entry = lstatSync(`${path}/${name}`)
  if (!entry.isSymbolicLink() || entry.uid !== 0) return entry
  const { linkOwners, missing, stats, close } = pinPath(`${realPath}/${name}`)
  close()
  const [uid] = linkOwners
  return uid !== undefined ? { uid, gid: 0 } : missing.length > 0 ? entry : stats
}

/** Root reads a directory that another user may change only if the copy stays root's. */
function readerOf({ stats }: Handle, author: FileOwner, newOwner: FileOwner): User {
  const mayReadAsAuthor = author.uid !== 0 || newOwner.uid === 0 || isRootOnly(stats)
  if (mayReadAsAuthor) return userOwning(author)
  return userOwning(stats.uid === 0 ? newOwner : stats)
}

/** The directories are passed as descriptors, since the reader may have no access to their parents. */
async function convert(
  { from, to }: Request,
  source: Handle,
  staging: Handle,
  reader: User,
  options: TaskOptions,
): Promise<MigrationResult> {
  const passed = [source.fd, staging.fd].filter((fd) => fd !== undefined)
  const hasDescriptors = passed.length > 0
  const paths = hasDescriptors ? { from: passedPath(0), to: passedPath(1) } : { from: source.path, to: staging.path }
  if (!hasDescriptors) chmodSync(dirname(staging.path), SEARCHABLE_MODE)
  chownSync(staging.path, reader.uid, reader.gid)
  return asUser(reader, 'migrate', { ...paths, isPrivate: true }, { ...options, passed }).catch((error: unknown) => {
    throw withReaderInMessage(withPathInMessage(withPathInMessage(error, paths.to, to), paths.from, from), reader, from)
  })
}

/** An operator who runs the command as root does not expect "permission denied". */
export function withReaderInMessage(error: unknown, { uid }: User, directory: string): unknown {
  if (!(error instanceof DiskError) || error.kind !== 'permission' || uid === 0) return error
  const reason = `The data is read as user ${uid}, who can change ${JSON.stringify(directory)}`
  return new Error(`${error.message}\n${reason}. If an agent has run there as root, give its files to that user.`)
}
