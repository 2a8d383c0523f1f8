/**
 * Gzip helpers. Small bodies are compressed synchronously, and large ones on Node's thread pool so that they do not
 * block the event loop.
 */
import { promisify } from 'node:util'
import type { Gunzip, Gzip } from 'node:zlib'
import { crc32, zlib } from '../zlib.ts'

export interface GzipStreams {
  createGzip(): Gzip
  createGunzip(options?: { chunkSize: number }): Gunzip
}

/** Size of the fixed gzip header. */
const HEADER_BYTES = 10
/** Largest body that is compressed synchronously. Compressing this much takes well under a millisecond. */
const SYNC_BYTES_MAX = 32 << 10

/** Output that is only discarded comes in large pieces, each of which costs the main thread a callback. */
const VERIFIED_CHUNK_BYTES = 256 << 10
/** Up to this size, setting up zlib's default window and tables costs as much as compressing. */
const SMALL_BYTES_MAX = 4 << 10
const SMALL_OPTIONS = { windowBits: 13, memLevel: 6, chunkSize: SMALL_BYTES_MAX }

export function gzip(body: string | Uint8Array): Uint8Array | Promise<Uint8Array> {
  if (body.length <= SMALL_BYTES_MAX) return zlib().gzipSync(body, SMALL_OPTIONS)
  if (body.length <= SYNC_BYTES_MAX) return zlib().gzipSync(body)
  return new Promise((resolve, reject) => {
    zlib().gzip(body, (error, compressed) => (error === null ? resolve(compressed) : reject(error)))
  })
}

/** Compresses a stream on the thread pool, with backpressure. */
export async function* gzipChunks(
  chunks: Iterable<string | Uint8Array> | AsyncIterable<Uint8Array>,
  streams: GzipStreams = zlib(),
): AsyncGenerator<Uint8Array> {
  const stream = streams.createGzip()
  let resume = (): void => {}
  stream.on('drain', () => resume()).on('close', () => resume())
  const feed = async (): Promise<void> => {
    for await (const chunk of chunks) {
      if (stream.destroyed) return
      if (stream.write(chunk)) continue
      await new Promise<void>((resolve) => {
        resume = resolve
      })
    }
    stream.end()
  }
  feed().catch((error: Error) => stream.destroy(error))
  try {
    for await (const compressed of stream) yield compressed as Uint8Array
  } finally {
    stream.destroy()
  }
}

/** Without a name or a time, from an unknown system (RFC 1952). */
const HEADER = Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff)
/** An empty last block. */
const LAST_BLOCK = Uint8Array.of(3, 0)

/** Compresses a part of a stream without reference to any other, so that it fits into any stream of `gzipParts`. */
export function deflatePart(bytes: Uint8Array): Promise<Uint8Array> {
  return promisify(zlib().deflateRaw)(bytes, { finishFlush: zlib().constants.Z_SYNC_FLUSH })
}

/**
 * Like `gzipChunks`, for parts that many streams share. The result is a single member, since not all clients read more.
 * @param deflate `deflatePart`, or its earlier result
 */
export async function* gzipParts(
  parts: Iterable<string | Uint8Array> | AsyncIterable<Uint8Array>,
  deflate: (part: Uint8Array) => Uint8Array | Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let [checksum, length] = [0, 0]
  let header: Uint8Array | undefined = HEADER
  for await (const part of parts) {
    const bytes = typeof part === 'string' ? Buffer.from(part) : part
    if (bytes.length === 0) continue
    checksum = crc32(bytes, checksum)
    length += bytes.length
    const deflated = await deflate(bytes)
    yield header === undefined ? deflated : Buffer.concat([header, deflated])
    header = undefined
  }
  const trailer = Buffer.alloc(8)
  trailer.writeUInt32LE(checksum)
  trailer.writeUInt32LE(length % 2 ** 32, 4)
  yield Buffer.concat([header ?? new Uint8Array(0), LAST_BLOCK, trailer])
}

/** Whether `Accept-Encoding` lists gzip with a non-zero weight (RFC 9110 section 12.5.3). */
export function acceptsGzip(header: string | undefined): boolean {
  if (header === undefined) return false
  if (header === 'gzip') return true
  for (const part of header.toLowerCase().split(',')) {
    const [coding, ...parameters] = part.split(';')
    if (coding!.trim() !== 'gzip') continue
    const weight = parameters.map((parameter) => parameter.trim()).find((parameter) => parameter.startsWith('q='))
    return weight === undefined || Number(weight.slice(2)) > 0
  }
  return false
}

/** Passes compressed chunks on unchanged, and throws if they turn out to be truncated or corrupt. */
export async function* verifyingGzip(
  chunks: AsyncIterable<Uint8Array>,
  streams: GzipStreams = zlib(),
): AsyncGenerator<Uint8Array> {
  const plain = streams.createGunzip({ chunkSize: VERIFIED_CHUNK_BYTES })
  let failure: Error | undefined
  let resume = (): void => {}
  const waitFor = async (start: () => void): Promise<void> => {
    if (!plain.closed) {
      await new Promise<void>((resolve) => {
        resume = resolve
        start()
      })
    }
    if (failure !== undefined) throw failure
  }
  plain.on('error', (error) => {
    failure = error
  })
  plain.on('close', () => resume()).resume()
  try {
    for await (const chunk of chunks) {
      await waitFor(() => plain.write(chunk, () => resume()))
      yield chunk
    }
    await waitFor(() => plain.end())
  } finally {
    plain.destroy()
  }
}

/**
 * Decompresses a stream with backpressure, so a decompression bomb inflates only as far as it is consumed.
 * @param makeError creates the error for invalid or truncated input, given the message of Go's compress/gzip
 */
export async function* gunzipChunks(
  chunks: AsyncIterable<Uint8Array>,
  makeError: (reason: string) => Error,
  streams: GzipStreams = zlib(),
): AsyncGenerator<Uint8Array> {
  const plain = streams.createGunzip()
  let resume = (): void => {}
  plain.on('drain', () => resume()).on('close', () => resume())
  let fed = 0
  /** The input's length without the zeros at its end. */
  let unpadded = 0
  let sourceError: Error | undefined
  const feed = async (): Promise<void> => {
    for await (const chunk of chunks) {
      if (plain.destroyed) return
      const last = chunk.findLastIndex((byte) => byte !== 0)
      if (last >= 0) unpadded = fed + last + 1
      fed += chunk.length
      if (plain.write(chunk)) continue
      await new Promise<void>((resolve) => {
        resume = resolve
      })
    }
    plain.end()
  }
  const feeding = feed().catch((error: Error) => {
    sourceError = error
    plain.destroy(error)
  })
  try {
    for await (const bytes of plain) yield bytes as Uint8Array
    await feeding
  } catch (error) {
    if (sourceError !== undefined) throw sourceError
    const { code } = error as NodeJS.ErrnoException
    if (code === 'Z_BUF_ERROR')
      throw makeError(`failed to decompress snapshot: ${fed === 0 ? 'EOF' : 'unexpected EOF'}`)
    if (code === 'Z_DATA_ERROR' || code === 'Z_NEED_DICT') {
      const what = (error as Error).message
      const header = what.includes('header') || what.includes('method')
      // Go reads the whole header before validating it.
      const goMessage = header ? (fed < HEADER_BYTES ? 'unexpected EOF' : 'gzip: invalid header') : `gzip: ${what}`
      throw makeError(`failed to decompress snapshot: ${goMessage}`)
    }
    throw error
  } finally {
    plain.destroy()
  }
  if (fed === 0) throw makeError('failed to decompress snapshot: EOF')
  // Node ignores trailing bytes, but Go rejects them. BSD tar pads with zeros when it writes to a pipe.
  if (plain.bytesWritten < unpadded) throw makeError('failed to decompress snapshot: gzip: invalid header')
}
