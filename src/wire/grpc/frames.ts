/**
 * gRPC message framing over HTTP/2: each message is prefixed with a compression flag byte and a 32-bit length.
 * https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
 */
import { brand } from '../../base/brand.ts'

export const PREFIX_BYTES = 5
/** Smaller parts of a message are copied. */
const SHARED_BYTES_MIN = 2048
const EMPTY = Buffer.alloc(0)

/** The gRPC status codes in use. */
export const GRPC = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const

/** Headers of every request and response. */
export const GRPC_HEADERS = { 'content-type': 'application/grpc' }

/** A non-OK status that ends a call. */
export class GrpcError extends Error {
  readonly status: number
  /** An encoded `google.rpc.Status`. */
  readonly details: Uint8Array | undefined

  constructor(status: number, message: string, details?: Uint8Array) {
    super(message)
    this.status = status
    this.details = details
  }
}
brand(GrpcError, 'GrpcError')

/** Prepends the message prefix. */
export function frame(message: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length)
  bytes[0] = 0
  bytes.writeUInt32BE(message.length, 1)
  bytes.set(message, PREFIX_BYTES)
  return bytes
}

/**
 * Frames a message that is given in parts. Large parts are not copied, so that calls can share them; runs of small ones
 * are joined, since each piece becomes at least one HTTP/2 frame.
 */
export function frameParts(parts: readonly Uint8Array[]): Uint8Array[] {
  const prefix = Buffer.allocUnsafe(PREFIX_BYTES)
  const pieces: Uint8Array[] = []
  let run: Uint8Array[] = [prefix]
  prefix[0] = 0
  prefix.writeUInt32BE(
    parts.reduce((bytes, part) => bytes + part.length, 0),
    1,
  )
  for (const part of parts) {
    if (part.length < SHARED_BYTES_MIN) {
      run.push(part)
      continue
    }
    if (run.length > 0) pieces.push(Buffer.concat(run))
    pieces.push(part)
    run = []
  }
  if (run.length > 0) pieces.push(Buffer.concat(run))
  return pieces
}

/** Reassembles messages from the chunks of a stream. Memory grows with the bytes received, not with those announced. */
export class MessageReader {
  bytesMax: number
  #prefixBytes = 0
  /** The size of the current message, once its prefix is complete. */
  #size = 0
  #body = EMPTY
  #bodyBytes = 0

  /** @param bytesMax maximum message size */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get isWithinMessage(): boolean {
    return this.#prefixBytes > 0
  }

  /** The memory that the incomplete message takes. */
  get heldBytes(): number {
    return this.#body.length
  }

  /**
   * @returns copies of the messages that the chunk completes
   * @throws GrpcError for a message that is compressed or too large
   */
  read(chunk: Uint8Array): Uint8Array[] {
    const messages: Uint8Array[] = []
    for (let at = 0; at < chunk.length;) {
      while (this.#prefixBytes < PREFIX_BYTES && at < chunk.length) this.#readPrefix(chunk[at++]!)
      if (this.#prefixBytes < PREFIX_BYTES) break
      const piece = chunk.subarray(at, at + this.#size - this.#bodyBytes)
      at += piece.length
      this.#append(piece)
      if (this.#bodyBytes < this.#size) break
      messages.push(this.#body)
      this.#body = EMPTY
      this.#prefixBytes = this.#size = this.#bodyBytes = 0
    }
    return messages
  }

  #readPrefix(byte: number): void {
    if (this.#prefixBytes === 0 && byte !== 0) {
      throw new GrpcError(GRPC.unimplemented, 'compressed messages are not supported')
    }
    this.#size = this.#size * 256 + byte
    this.#prefixBytes += 1
    if (this.#prefixBytes === PREFIX_BYTES && this.#size > this.bytesMax) {
      const message = `message of ${this.#size} bytes is longer than the ${this.bytesMax} allowed`
      throw new GrpcError(GRPC.resourceExhausted, message)
    }
  }

  #append(piece: Uint8Array): void {
    const needed = this.#bodyBytes + piece.length
    if (needed > this.#body.length) {
      const larger = Buffer.allocUnsafe(Math.min(this.#size, 2 * needed))
      this.#body.copy(larger, 0, 0, this.#bodyBytes)
      this.#body = larger
    }
    this.#body.set(piece, this.#bodyBytes)
    this.#bodyBytes = needed
  }
}

/** A `MessageReader` as a function. */
export function makeUnframe(bytesMax: number): (chunk: Uint8Array) => Uint8Array[] {
  const reader = new MessageReader(bytesMax)
  return (chunk) => reader.read(chunk)
}

/** Decodes a `grpc-message` header. */
export function textOfHeader(header: string): string {
  const bytes = header.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return Buffer.from(bytes, 'latin1').toString()
}

/** Encodes a `grpc-message` header: printable ASCII, with everything else percent-encoded as UTF-8. */
export function messageHeader(text: string): string {
  return text.toWellFormed().replace(/[^\x20-\x24\x26-\x7e]/gu, (char) => {
    return [...Buffer.from(char)].map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join('')
  })
}
