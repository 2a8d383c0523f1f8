/** Opens a snapshot file, which may be an encrypted backup. */
import { createReadStream } from 'node:fs'
import { decryptBackup, isEncryptedBackup, keyIdOf, withHead } from '../host/backup/envelope.ts'
import { readKeyFile } from '../host/encryption/key-file.ts'
import { stringFlag } from './flag-kinds.ts'

export const KEY_FILE_FLAG = stringFlag('encryption-key-file', 'File with the key of an encrypted backup.')

/**
 * Reads the file only once, so that it may be a pipe.
 * @param required rejects a file that is not encrypted
 * @returns the archive, decrypted if necessary
 * @throws Error if the key is missing; the archive throws if authentication fails
 */
export async function openSnapshotFile(
  path: string,
  keyFile: string | undefined,
  required = false,
): Promise<AsyncIterable<Uint8Array>> {
  const keys = keyFile ? await readKeyFile(keyFile) : undefined
  const file = createReadStream(path)
  const { head, whole } = await withHead(file)
  if (!isEncryptedBackup(head) && !required) return whole
  if (keys !== undefined) return decryptBackup(keys, whole)
  file.destroy()
  throw new Error(`the backup is encrypted with the key whose ID is ${keyIdOf(head)}: pass -encryption-key-file`)
}
