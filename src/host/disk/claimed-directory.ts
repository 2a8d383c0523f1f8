/**
 * How root makes a data directory for another user. It changes the owner only of a directory that it holds by a
 * descriptor (pinned-path.ts), and writes only into one that no other user can enter meanwhile.
 */
import { chmodSync, chownSync, lchownSync, mkdirSync, readdirSync, renameSync, rmdirSync, rmSync } from 'node:fs'
import { attempt } from '../../base/attempt.ts'
import { syncFolder } from '../process/platform/files.ts'
import { DiskError, diskError } from './error.ts'
import { LOST_AND_FOUND, notEmptyError } from './new-data.ts'
import { type Handle, isMisled, isRootOnly, openEntry, pinPath, pinTrusted, withPathInMessage } from './pinned-path.ts'
import type { FileOwner } from './whole-file.ts'

const PUBLIC_MODE = 0o755
const PRIVATE_MODE = 0o700
/** Holds the new files until all are written. Its name has the process, and the access that the directory gets back. */
const stagingName = ({ uid, gid }: FileOwner, mode: number) => `proconsul.staging.${process.pid}.${uid}.${gid}.${mode}`
const STAGING = /^proconsul\.staging\.(\d+)\.(\d+)\.(\d+)\.(\d+)$/

export interface ClaimedDirectory {
  handle: Handle
  /** The directories that had to be created, the outermost first. The last is `handle`. */
  created: Handle[]
  /** The directory that existed: this one, or its nearest parent. */
  existing: Handle
  /** Without `lost+found`. */
  names(): string[]
  /** Restores the owner and mode, or removes what was created, if it is empty. */
  undo(): void
  close(): void
}

/** Opens a directory, and creates it with its parents if it is missing. @throws DiskError */
export async function claimDirectory(path: string): Promise<ClaimedDirectory> {
  const what = `data directory "${path}"`
  const created: Handle[] = []
  const removals: (() => void)[] = []
  let existing: Handle | undefined
  const removeCreated = () => [...removals].reverse().map(attempt)
  const close = () => [...created, existing].map((each) => each?.close())
  try {
    const pinned = pinTrusted(path)
    existing = pinned
    if (!pinned.stats.isDirectory()) throw new DiskError('not-a-directory', `${what}: it is not a directory`)
    for (const name of pinned.missing) {
      const parent = created.at(-1) ?? pinned
      created.push(makeEmptyDirectory(parent, name))
      removals.push(() => rmdirSync(`${parent.path}/${name}`))
      await syncFolder(parent.path)
    }
    const handle = created.at(-1) ?? pinned
    return {
      handle,
      created,
      existing: pinned,
      names: () => namesIn(handle),
      undo: () => (created.length > 0 ? removeCreated() : setAccess(handle, pinned.stats, pinned.stats.mode)),
      close,
    }
  } catch (error) {
    removeCreated()
    close()
    throw diskError(what, error)
  }
}

const namesIn = ({ path }: Handle) => readdirSync(path).filter((name) => name !== LOST_AND_FOUND)

function makeEmptyDirectory(parent: Handle, name: string): Handle {
  mkdirSync(`${parent.path}/${name}`, PRIVATE_MODE)
  const made = openEntry(parent, name)
  if (made?.stats.isDirectory() && namesIn(made).length === 0) {
    // Whatever the umask is, the agent's user can enter it.
    chmodSync(made.path, PUBLIC_MODE)
    return made
  }
  made?.close()
  throw new DiskError('io', `${parent.realPath}/${name} was replaced while it was created`)
}

export function setAccess({ path }: Handle, { uid, gid }: FileOwner, mode: number): void {
  chownSync(path, uid, gid)
  chmodSync(path, mode)
}

/**
 * Fills an empty or new directory, which is closed to all other users until that is complete. The files then belong to
 * the directory's owner. After a failure, the directory is as it was.
 * @param ownerIfNew gets the owner of the nearest directory that exists
 * @param fill writes into `staging`. It may give that to a child process, which must have ended when it returns.
 * @throws DiskError
 */
export async function fillAsRoot<T>(
  path: string,
  ownerIfNew: (nearest: FileOwner) => FileOwner,
  fill: (staging: Handle, owner: FileOwner) => Promise<T>,
): Promise<T> {
  undoKilledFill(path)
  const directory = await claimDirectory(path)
  const { handle, created, existing } = directory
  const isNew = created.length > 0
  const owner = isNew ? ownerIfNew(existing.stats) : existing.stats
  const mode = isNew ? PUBLIC_MODE : existing.stats.mode
  const stagingDir = stagingName(owner, mode)
  const requireEmpty = () => {
    if (directory.names().length > 0) throw notEmptyError(path, directory.names())
  }
  let staging: Handle | undefined
  try {
    // The first check spares a directory that is in use, and the second is the one that no user can outrun.
    requireEmpty()
    setAccess(handle, { uid: 0, gid: 0 }, PRIVATE_MODE)
    requireEmpty()
    staging = makeEmptyDirectory(handle, stagingDir)
    const result = await fill(staging, owner)
    giveTree(staging.path, owner)
    for (const name of namesIn(staging)) renameSync(`${staging.path}/${name}`, `${handle.path}/${name}`)
    rmdirSync(`${handle.path}/${stagingDir}`)
    for (const each of isNew ? created : [handle]) setAccess(each, owner, mode)
    await syncFolder(handle.path)
    return result
  } catch (error) {
    if (staging !== undefined) rmSync(`${handle.path}/${stagingDir}`, { recursive: true, force: true })
    attempt(directory.undo)
    throw staging === undefined
      ? diskError(`data directory "${path}"`, error)
      : withPathInMessage(error, staging.path, path)
  } finally {
    staging?.close()
    directory.close()
  }
}

/** A `fillAsRoot` that was killed has left the directory closed to all but root. */
export function undoKilledFill(path: string): void {
  const pinned = pinPath(path)
  try {
    if (pinned.missing.length > 0 || isMisled(pinned) || !pinned.stats.isDirectory() || !isRootOnly(pinned.stats))
      return
    for (const name of namesIn(pinned)) {
      const [pid, uid = 0, gid = 0, mode = PRIVATE_MODE] = STAGING.exec(name)?.slice(1).map(Number) ?? []
      const isRunning = pid !== undefined && pid !== process.pid && attempt(() => process.kill(pid, 0))
      if (pid === undefined || isRunning) continue
      rmSync(`${pinned.path}/${name}`, { recursive: true, force: true })
      setAccess(pinned, { uid, gid }, mode)
      return
    }
  } finally {
    pinned.close()
  }
}

/** Only for a tree that no other user can reach. */
function giveTree(path: string, owner: FileOwner): void {
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    lchownSync(`${path}/${entry.name}`, owner.uid, owner.gid)
    if (entry.isDirectory()) giveTree(`${path}/${entry.name}`, owner)
  }
}

/** Whether no user but root has a say in a data directory, so that root can write it like any program. */
export function isAllRoots(path: string): boolean {
  const pinned = pinTrusted(path)
  pinned.close()
  return [...pinned.searched, pinned.stats].every(isRootOnly)
}
