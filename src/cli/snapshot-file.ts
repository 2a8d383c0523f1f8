/** Opens a snapshot file, which may be an encrypted backup. */
import { createReadStream } from 'node:fs'
import { decryptBackup, ENVELOPE_HEAD_BYTES, isEncryptedBackup, keyIdOf } from '../host/backup/envelope.ts'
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
  const chunks: AsyncIterator<Uint8Array> = createReadStream(path)[Symbol.asyncIterator]()
  let head = Buffer.alloc(0)
  while (head.length < ENVELOPE_HEAD_BYTES) {
    const { done, value } = await chunks.next()
    if (done) break
    head = Buffer.concat([head, value])
  }
  async function* file(): AsyncGenerator<Uint8Array> {
    if (head.length > 0) yield head
    yield* { [Symbol.asyncIterator]: () => chunks }
  }
  if (!isEncryptedBackup(head) && !required) return file()
  if (keys !== undefined) return decryptBackup(keys, file())
  await chunks.return?.()
  throw new Error(`the backup is encrypted with the key whose ID is ${keyIdOf(head)}: pass -encryption-key-file`)
}
