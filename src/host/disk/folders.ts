/**
 * Recursive mkdir. Node's `recursive` option loops forever, ignoring signals, in places like /proc, where mkdir fails
 * with ENOENT although the parent exists.
 */
import { mkdir, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { hasCode } from './error.ts'

/** @returns the topmost directory created, or undefined if all existed */
export async function makeFolders(path: string, mode = 0o777): Promise<string | undefined> {
  try {
    await mkdir(path, { mode })
    return path
  } catch (error) {
    // Some file systems report a read-only or permission error even if the directory exists.
    if (await isFolder(path)) return undefined
    const parent = dirname(resolve(path))
    if (!hasCode(error, 'ENOENT') || parent === resolve(path)) throw error
    const created = await makeFolders(parent, mode)
    await mkdir(path, { mode }).catch(async (retryError: unknown) => {
      // Another caller may have created it first.
      if (!(await isFolder(path))) throw retryError
    })
    return created ?? path
  }
}

async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  )
}
