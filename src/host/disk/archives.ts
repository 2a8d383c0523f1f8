/** Writes a snapshot archive into the data directory, in the format of a backup, so that the CLI can read it. */
import { basename, dirname } from 'node:path'
import type { Chunks } from '../backup/destination.ts'
import { encryptBackup } from '../backup/envelope.ts'
import { openFolder } from '../backup/folder.ts'
import type { MasterKey } from '../encryption/key-file.ts'
import { diskError } from './error.ts'

/** @throws DiskError, and then leaves no partial file */
export async function writeArchiveFile(path: string, archive: Chunks, key: MasterKey | undefined): Promise<void> {
  const folder = openFolder(dirname(path), new AbortController().signal)
  try {
    await folder.write(basename(path), key === undefined ? archive : encryptBackup(key, archive), async () => {})
  } catch (error) {
    throw diskError(`file "${path}"`, error)
  }
}
