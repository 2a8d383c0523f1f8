/** Writes a file outside the data directory, such that a crash leaves either all of the new text or none of it. */
import { randomBytes } from 'node:crypto'
import { link, open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { rename, rm, syncFolder } from '../process/platform/files.ts'

export interface FileOwner {
  uid: number
  gid: number
}

export interface WholeFileOptions {
  mode: number
  owner?: FileOwner | undefined
  /** Fails with EEXIST instead of replacing a file. */
  isExclusive?: boolean
}

const TEMPORARY_PREFIX = '.partial-'

/** Whether a crash during `writeWholeFile` has left a file of this name behind. */
export const isPartialFile = (name: string): boolean => name.startsWith(TEMPORARY_PREFIX)

export async function writeWholeFile(path: string, text: string, options: WholeFileOptions): Promise<void> {
  const { mode, owner, isExclusive = false } = options
  const temporary = join(dirname(path), TEMPORARY_PREFIX + randomBytes(6).toString('hex'))
  try {
    const file = await open(temporary, 'wx', mode)
    try {
      // The umask must not hide a public certificate from the programs that need it.
      await file.chmod(mode)
      if (owner !== undefined) await file.chown(owner.uid, owner.gid)
      await file.writeFile(text)
      await file.sync()
    } finally {
      await file.close()
    }
    await (isExclusive ? link(temporary, path) : rename(temporary, path))
  } finally {
    await rm(temporary, { force: true })
  }
  await syncFolder(dirname(path))
}
