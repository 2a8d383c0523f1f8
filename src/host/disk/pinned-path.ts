/**
 * Lets root use a path on which another user may replace a name at any time. The path is resolved one name at a time,
 * and the result is held by a descriptor, so it stays the same file. Root follows a link that another user has made only
 * to that user's own file. Without /proc, as on macOS, the path is checked in the same way, but not held.
 */
import { closeSync, constants, existsSync, fstatSync, lstatSync, openSync, readlinkSync, type Stats } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { codeOf } from '../../base/errno.ts'
import type { Millis } from '../../base/text/units.ts'
import { isLinux } from '../process/platform/os.ts'
import { DiskError } from './error.ts'

/** Linux's flag for a descriptor that only names a file. Opening a device or a FIFO with it has no effect. */
const O_PATH = 0o10000000
const DESCRIPTORS = '/proc/self/fd'
/** The kernel's limit. */
const LINKS_MAX = 40
/** The coarsest resolution of a file's change time, with a margin. */
const CHANGE_TIME_STEP_MS: Millis = 1_050
const WRITABLE_BY_OTHERS = 0o022

/** An open file, directory or link. */
export interface Handle {
  fd: number | undefined
  /** Leads to this file until `close`, in this process. Append names to it without `join`, which would drop `..`. */
  path: string
  realPath: string
  stats: Stats
  close(): void
}

/** The last file on a path that exists. */
export interface PinnedPath extends Handle {
  /** The names after it, which do not exist. */
  missing: string[]
  /** The directories in which a name was looked up. Whoever may write one of them decides where the path leads. */
  searched: Stats[]
  /** The users other than root whose links were followed. */
  linkOwners: number[]
}

/** Only root can add, remove or rename the entries of such a directory. */
export const isRootOnly = ({ uid, mode }: Stats) => uid === 0 && (mode & WRITABLE_BY_OTHERS) === 0

/** Whether a user's link has led to a file that is not that user's. */
export const isMisled = ({ linkOwners, stats }: PinnedPath) => linkOwners.some((uid) => uid !== stats.uid)

/** @throws DiskError if a user's link leads to a file that is not that user's */
export function pinTrusted(path: string): PinnedPath {
  const pinned = pinPath(path)
  if (!isMisled(pinned)) return pinned
  pinned.close()
  throw new DiskError('permission', misledMessage(path, pinned))
}

export function misledMessage(path: string, { linkOwners, realPath }: PinnedPath): string {
  const problem = `a link of user ${linkOwners[0]} leads ${JSON.stringify(path)} to ${JSON.stringify(realPath)}`
  return `${problem}, which that user does not own. If the link is yours, give it to root (chown -h)`
}

/** Runs `use` with a path that stays the same existing file or directory. @throws DiskError as `pinTrusted` does */
export async function withTrusted<T>(path: string, use: (pinned: string) => T | Promise<T>): Promise<T> {
  const pinned = pinTrusted(path)
  try {
    if (pinned.missing.length > 0) throw missingError(path)
    return await use(pinned.path)
  } catch (error) {
    throw withPathInMessage(error, pinned.path, path)
  } finally {
    pinned.close()
  }
}

export const missingError = (path: string) =>
  Object.assign(new Error(`${path}: no such file or directory`), { code: 'ENOENT' })

/** Puts the path that the operator knows into an error's message. */
export function withPathInMessage(error: unknown, pinned: string, path: string): unknown {
  if (error instanceof Error) error.message = error.message.replaceAll(pinned, () => path)
  return error
}

/** Follows all links. The caller must judge `linkOwners`. */
export function pinPath(path: string): PinnedPath {
  const namesOf = (text: string) => text.split('/').filter((name) => name !== '' && name !== '.')
  const names = namesOf(isAbsolute(path) ? path : `${process.cwd()}/${path}`)
  const searched: Stats[] = []
  const linkOwners: number[] = []
  let current = openHandle('/', '/')
  const moveTo = (next: Handle) => {
    current.close()
    current = next
  }
  try {
    for (let links = 0; names[0] !== undefined;) {
      searched.push(current.stats)
      const entry = openEntry(current, names[0])
      if (entry === undefined) break
      const name = names.shift()
      if (!entry.stats.isSymbolicLink()) {
        moveTo(entry)
        continue
      }
      entry.close()
      if (++links > LINKS_MAX) throw new DiskError('io', `${path}: too many levels of symbolic links`)
      const link = `${current.path}/${name}`
      const { target, uid } = isRootOnly(current.stats) ? { target: readlinkSync(link), uid: 0 } : readSharedLink(link)
      if (uid !== 0) linkOwners.push(uid)
      names.unshift(...namesOf(target))
      if (isAbsolute(target)) moveTo(openHandle('/', '/'))
    }
  } catch (error) {
    current.close()
    throw withPathInMessage(error, current.path, current.realPath)
  }
  return { ...current, missing: names, searched, linkOwners }
}

/** Does not follow a link. @returns undefined if the directory has no such entry */
export function openEntry(directory: Handle, name: string): Handle | undefined {
  try {
    return openHandle(`${directory.path}/${name}`, join(directory.realPath, name))
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

function openHandle(path: string, realPath: string): Handle {
  if (!isLinux || !existsSync(DESCRIPTORS))
    return { fd: undefined, path: realPath, realPath, stats: lstatSync(realPath), close() {} }
  const fd = openWithoutFollowing(path)
  return { fd, path: `${DESCRIPTORS}/${fd}`, realPath, stats: fstatSync(fd), close: () => closeSync(fd) }
}

function openWithoutFollowing(path: string): number {
  try {
    // Only with this flag is an automount point mounted.
    return openSync(path, O_PATH | constants.O_NOFOLLOW | constants.O_DIRECTORY)
  } catch (error) {
    if (codeOf(error) !== 'ENOTDIR') throw error
    return openSync(path, O_PATH | constants.O_NOFOLLOW)
  }
}

/**
 * Reads a link in a directory that others may write. Node.js cannot read a link by its descriptor, so a user could show
 * root's link to `lstat` and another to `readlink`. Such a rename moves the change time, once that is in the past.
 */
function readSharedLink(path: string): { target: string; uid: number } {
  const before = lstatSync(path)
  const waitMs = Math.min(before.ctimeMs + CHANGE_TIME_STEP_MS - Date.now(), CHANGE_TIME_STEP_MS)
  if (before.uid === 0 && waitMs > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, waitMs)
  const target = readlinkSync(path)
  const after = lstatSync(path)
  const isSameLink = before.isSymbolicLink() && after.ino === before.ino && after.ctimeMs === before.ctimeMs
  if (!isSameLink) throw new DiskError('io', `${path} was replaced while it was read`)
  return { target, uid: before.uid }
}
