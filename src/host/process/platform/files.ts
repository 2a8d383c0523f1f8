/**
 * File operations that differ on Windows. There, renaming or deleting fails while another handle is open, as those of
 * virus scanners and indexers briefly are on any new file. So these operations are retried.
 */

import { constants, type RmOptions } from 'node:fs'
import { open, rename as renameOnce, rm as rmOnce, unlink as unlinkOnce } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { codeOf } from '../../../base/errno.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import { isWindows } from './os.ts'

/** The last one is for a directory with a file that is deleted but still open. */
const IN_USE = new Set(['EPERM', 'EACCES', 'EBUSY', 'ENOTEMPTY'])
/** About five seconds in all. */
const RETRY_DELAYS_MS = [5, 10, 20, 40, 80, 160, 320, 640, 1280, 2560]

/** Runs `operation` again after each delay for as long as it fails because a file is in use. */
export async function retryWhileInUse(
  operation: () => Promise<void>,
  delaysMs: readonly number[] = isWindows ? RETRY_DELAYS_MS : [],
): Promise<void> {
  for (const delayMs of delaysMs) {
    try {
      return await operation()
    } catch (error) {
      if (!IN_USE.has(codeOf(error) ?? '')) throw error
    }
    await delay(delayMs)
  }
  return operation()
}

export const rename = (from: string, to: string) => retryWhileInUse(() => renameOnce(from, to))

export const rm = (path: string, options: RmOptions) => retryWhileInUse(() => rmOnce(path, options))

/** For a file. `rm` would first look at it twice. */
export const unlink = (path: string) => retryWhileInUse(() => unlinkOnce(path))

/** Fsyncs a directory, making its added and removed entries durable. */
export const syncFolder = (path: string): Promise<void> => changeFolder(path, async () => {})

/**
 * Runs `change`, and then fsyncs the directory. Each call on the thread pool adds a round trip to a request, so the
 * directory is opened during the change, and closed without waiting.
 */
export async function changeFolder(path: string, change: () => Promise<void>): Promise<void> {
  // Windows flushes only handles with write access.
  const opening = open(path, isWindows ? constants.O_RDWR : constants.O_RDONLY)
  opening.catch(ignoreError('it is awaited below, unless the change fails'))
  try {
    await change()
    const synced = opening.then((folder) => folder.sync())
    await (isWindows ? synced.catch(ignoreError('not every file system grants write access to a directory')) : synced)
  } finally {
    const closed = opening.then((folder) => folder.close()).catch(ignoreError('nothing was written through it'))
    // An open handle would keep Windows from renaming a folder above it.
    if (isWindows) await closed
  }
}

/** Whether the path names a directory by ending with a separator. */
export const endsWithSeparator = (path: string) => path.endsWith('/') || (isWindows && path.endsWith('\\'))
