/** What the log file and the audit log need to know about their paths before they rotate. */
import { lstat, readlink, realpath } from 'node:fs/promises'
import { basename, dirname, extname, join, resolve } from 'node:path'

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
