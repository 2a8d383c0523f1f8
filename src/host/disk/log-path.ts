/** What the log file and the audit log need to know about their paths before they rotate. */

import { lstat, open, readdir, readlink, realpath, unlink } from 'node:fs/promises'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { codeOf } from '../../base/errno.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Log } from '../../base/logging/log.ts'
import { LogThrottle } from '../../base/logging/throttle.ts'
import { messageOf } from '../../base/message-of.ts'
import { retryWhileInUse } from '../process/platform/files.ts'

/** The limit of Linux. */
const LINKS_MAX = 40
/**
 * Its entries stand for open descriptors. /dev/stdout leads there, even if the output is redirected to a regular file.
 */
const DESCRIPTOR_FOLDER = /^\/(dev|proc\/\d+|proc\/\d+\/task\/\d+)\/fd$/

/**
 * Follows symbolic links to the file that may be renamed or deleted.
 * @returns its path, which need not exist; undefined for a device, a pipe, a socket or an open descriptor
 */
export async function regularFileAt(path: string): Promise<string | undefined> {
  let current = path
  for (let links = 0; links <= LINKS_MAX; links++) {
    const folder = await realpath(dirname(current)).catch(() => dirname(current))
    if (DESCRIPTOR_FOLDER.test(dirname(current)) || DESCRIPTOR_FOLDER.test(folder)) return undefined
    const found = await lstat(current).catch(() => undefined)
    if (found === undefined || found.isFile()) return current
    if (!found.isSymbolicLink()) return undefined
    current = resolve(folder, await readlink(current))
  }
  return undefined
}

/**
 * Whether a full disk or a crash has cut off the last line of a regular file. One that cannot be read counts as whole.
 */
export async function endsMidLine(path: string, size: number): Promise<boolean> {
  const file = size === 0 ? undefined : await open(path, 'r').catch(() => undefined)
  if (file === undefined) return false
  const last = await file.read(Buffer.alloc(1), 0, 1, size - 1).catch(() => undefined)
  await file.close().catch(ignoreError('it was only read'))
  return last?.bytesRead === 1 && last.buffer.toString() !== '\n'
}

/** The names of a log's rotated files, which lie beside it: `consul-1600000000000000000.log`. */
export function rotatedNames(path: string, defaultExtension = '') {
  const folder = dirname(path)
  const extension = extname(path) || defaultExtension
  const prefix = `${basename(path, extname(path))}-`
  return {
    folder,
    pathAt: (nanos: bigint) => join(folder, `${prefix}${nanos}${extension}`),
    includes: (name: string) =>
      name.startsWith(prefix) &&
      name.endsWith(extension) &&
      /^\d+$/.test(name.slice(prefix.length, name.length - extension.length)),
  }
}

/**
 * Deletes the oldest rotated files. One that cannot be deleted does not keep the others.
 * @param maxFiles how many to keep: 0 keeps all, a negative number none
 * @param inUse a file that has such a name, and neither counts nor is deleted
 * @throws the first error
 */
export async function pruneRotated(
  names: ReturnType<typeof rotatedNames>,
  maxFiles: number,
  inUse?: string,
): Promise<void> {
  if (maxFiles === 0) return
  // The names have equal length, so they sort by time.
  const rotated = (await readdir(names.folder)).filter(names.includes).sort()
  const old = rotated.map((name) => join(names.folder, name)).filter((path) => path !== inUse)
  const errors: unknown[] = []
  // Not `rm`, which takes a file that it may not delete for a directory, and reports ENOTDIR.
  for (const path of maxFiles < 0 ? old : old.slice(0, -maxFiles))
    await retryWhileInUse(() => unlink(path)).catch(
      (error: unknown) => codeOf(error) === 'ENOENT' || errors.push(error),
    )
  if (errors.length > 0) throw errors[0]
}

/** @returns a function that makes the handler for a failed step. Every write may repeat the step, but not the warning */
export function rotationWarnings(log: Log, path: string, clock: () => number) {
  const throttle = new LogThrottle()
  return (message: string) => (error: unknown) => {
    if (throttle.allows(clock(), message)) log.warn(message, { path, error: messageOf(error) })
  }
}
