/**
 * Streaming encryption of a large file in frames. The file starts with `MAGIC` and a random 16-byte ID. Each frame's
 * associated data is that ID, the frame number and a last-frame flag, so frames cannot be dropped, reordered or taken
 * from another file.
 */
import { Buffer } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import { type DataCipher, OVERHEAD } from './data-cipher.ts'
import { MAGIC } from './sealed-files.ts'

const ID_BYTES = 16
export const STREAM_HEAD_BYTES = MAGIC.length + ID_BYTES
/** Plaintext size of every frame but the last. Encrypting one takes less than a millisecond. */
const FRAME_BYTES = 1 << 18

type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

export const newStreamId = (): Uint8Array => randomBytes(ID_BYTES)
export const streamIdOf = (head: Uint8Array): Uint8Array => head.slice(MAGIC.length, STREAM_HEAD_BYTES)

export async function* sealStream(cipher: DataCipher, id: Uint8Array, chunks: Chunks): AsyncGenerator<Uint8Array> {
  yield Buffer.concat([MAGIC, id])
  let frame = 0
  for await (const { bytes, last } of rechunk(chunks, FRAME_BYTES))
    yield cipher.seal(bytes, frameAad(id, frame++, last))
}

/**
 * @param sealed the whole file
 * @throws Error if authentication fails
 */
export async function* openStream(cipher: DataCipher, sealed: Chunks): AsyncGenerator<Uint8Array> {
  let id: Uint8Array | undefined
  let frame = 0
  async function* afterHeader(): AsyncGenerator<Uint8Array> {
    let head = Buffer.alloc(0)
    for await (const chunk of sealed) {
      if (id !== undefined) {
        yield chunk
        continue
      }
      head = Buffer.concat([head, chunk])
      if (head.length < STREAM_HEAD_BYTES) continue
      id = streamIdOf(head)
      yield head.subarray(STREAM_HEAD_BYTES)
    }
  }
  for await (const { bytes, last } of rechunk(afterHeader(), FRAME_BYTES + OVERHEAD)) {
    yield cipher.open(bytes, frameAad(id ?? new Uint8Array(), frame++, last))
  }
}

/** Returns the plaintext size of an encrypted file. */
export function plaintextBytes(fileBytes: number): number {
  const frames = fileBytes - STREAM_HEAD_BYTES
  return frames - Math.ceil(frames / (FRAME_BYTES + OVERHEAD)) * OVERHEAD
}

/** Yields chunks of exactly `length` bytes, except the last. Empty input yields one empty chunk. */
async function* rechunk(chunks: Chunks, length: number): AsyncGenerator<{ bytes: Uint8Array; last: boolean }> {
  let waiting: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    waiting.push(chunk)
    bytes += chunk.length
    if (bytes <= length) continue
    const all = Buffer.concat(waiting)
    let at = 0
    // Hold back a full chunk until more data shows that it is not the last.
    for (; all.length - at > length; at += length) yield { bytes: all.subarray(at, at + length), last: false }
    waiting = [all.subarray(at)]
    bytes = all.length - at
  }
  yield { bytes: Buffer.concat(waiting), last: true }
}

function frameAad(id: Uint8Array, frame: number, last: boolean): Uint8Array {
  const aad = Buffer.alloc(ID_BYTES + 9)
  aad.set(id)
  aad.writeDoubleLE(frame, ID_BYTES)
  aad[ID_BYTES + 8] = last ? 1 : 0
  return aad
}
