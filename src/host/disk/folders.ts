/**
 * Makes folders with those above them. Node's own way (`recursive`) tries for ever, and past any signal, in places like
 * /proc, where making one fails as if the folder above were missing.
 */
import { mkdir, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { hasCode } from './error.ts'

/** @returns the uppermost that was made; undefined when all were there */
export async function makeFolders(path: string, mode = 0o777): Promise<string | undefined> {
  try {
    await mkdir(path, { mode })
    return path
  } catch (error) {
    // A drive that is read-only, or another's, says so before it looks.
    if (await isFolder(path)) return undefined
    const above = dirname(resolve(path))
    if (!hasCode(error, 'ENOENT') || above === resolve(path)) throw error
    const made = await makeFolders(above, mode)
    await mkdir(path, { mode }).catch(async (again: unknown) => {
      // Somebody may have been faster.
      if (!(await isFolder(path))) throw again
    })
    return made ?? path
  }
}

async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  )
}
