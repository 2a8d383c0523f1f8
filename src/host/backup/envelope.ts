/**
 * The format of an encrypted backup: `PCBACKUP`, a version byte, the 12 characters of the key's ID, and the snapshot
 * archive as a sealed stream (../encryption/sealed-stream.ts).
 */
import { DataCipher } from '../encryption/data-cipher.ts'
import type { MasterKey } from '../encryption/key-file.ts'
import { MAGIC as STREAM_MAGIC } from '../encryption/sealed-files.ts'
import { newStreamId, openStream, sealStream } from '../encryption/sealed-stream.ts'
import type { Chunks } from './destination.ts'

const MAGIC = Buffer.from('PCBACKUP')
const VERSION = 1
const KEY_ID_AT = MAGIC.length + 1
const STREAM_AT = KEY_ID_AT + 12
/** Includes the stream's own magic, which its authentication does not cover. */
export const ENVELOPE_HEAD_BYTES = STREAM_AT + STREAM_MAGIC.length

export async function* encryptBackup(key: MasterKey, archive: Chunks): AsyncGenerator<Uint8Array> {
  yield Buffer.concat([MAGIC, Buffer.of(VERSION), Buffer.from(key.id)])
  yield* sealStream(new DataCipher([key.secret]), newStreamId(), archive)
}

/** @param head the first bytes of a file */
export const isEncryptedBackup = (head: Uint8Array) => MAGIC.equals(head.subarray(0, MAGIC.length))

/** Reads enough of a file to tell whether it is encrypted, and with which key. `whole` starts with those bytes again. */
export async function withHead(file: Chunks): Promise<{ head: Uint8Array; whole: Chunks }> {
  const chunks = file[Symbol.asyncIterator]()
  let head = Buffer.alloc(0)
  while (head.length < ENVELOPE_HEAD_BYTES) {
    const { done, value } = await chunks.next()
    if (done) break
    head = Buffer.concat([head, value])
  }
  async function* whole(): Chunks {
    if (head.length > 0) yield head
    yield* { [Symbol.asyncIterator]: () => chunks }
  }
  return { head, whole: whole() }
}

/** @throws Error if the header is not valid */
export function keyIdOf(bytes: Uint8Array): string {
  const head = Buffer.from(bytes.subarray(0, ENVELOPE_HEAD_BYTES))
  if (!isEncryptedBackup(head)) throw new Error('the file is not an encrypted backup')
  const version = head[MAGIC.length] ?? VERSION
  if (version !== VERSION) throw new Error(`the backup's encryption format ${version} needs a newer version`)
  const id = head.toString('latin1', KEY_ID_AT, STREAM_AT)
  if (!/^[0-9a-f]{12}$/.test(id) || !STREAM_MAGIC.equals(head.subarray(STREAM_AT))) {
    throw new Error('decryption failed: corrupt header')
  }
  return id
}

/**
 * Yields the snapshot archive. Each chunk is authentic, but the whole is complete only if the generator finishes.
 * @throws Error if the key is missing or authentication fails
 */
export async function* decryptBackup(keys: readonly MasterKey[], file: Chunks): AsyncGenerator<Uint8Array> {
  const chunks = file[Symbol.asyncIterator]()
  try {
    let head = Buffer.alloc(0)
    while (head.length < ENVELOPE_HEAD_BYTES) {
      const { done, value } = await chunks.next()
      if (done) break
      head = Buffer.concat([head, value])
    }
    const id = keyIdOf(head)
    const key = keys.find((key) => key.id === id)
    if (key === undefined) {
      const held = keys.map((key) => key.id).join(', ')
      throw new Error(`the backup is encrypted with the key whose ID is ${id}, but the key file has only: ${held}`)
    }
    async function* sealed(): Chunks {
      yield head.subarray(STREAM_AT)
      yield* { [Symbol.asyncIterator]: () => chunks }
    }
    yield* openStream(new DataCipher([key.secret]), sealed())
  } finally {
    await chunks.return?.()
  }
}
