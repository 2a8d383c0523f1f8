/**
 * Encodes and decodes yamux frames: a 12-byte big-endian header (docs/internals/rpc.md), followed by the payload in
 * data frames. The session logic is in yamux.ts.
 */
import { Buffer } from 'node:buffer'
import { readU32, writeU32 } from '../../base/bytes/big-endian.ts'

export const HEADER_BYTES = 12

const TYPES = ['data', 'window', 'ping', 'go-away'] as const
export type FrameType = (typeof TYPES)[number]

export interface Flags {
  syn?: boolean
  ack?: boolean
  fin?: boolean
  rst?: boolean
}

export interface Frame {
  type: FrameType
  flags: Flags
  stream: number
  /** Payload length. In other frame types: the window increment, the ping ID, or the GoAway code. */
  length: number
}

const SYN = 1
const ACK = 2
const FIN = 4
const RST = 8

/** All flag combinations, preallocated so that parsing allocates none. */
const FLAG_SETS: Flags[] = Array.from({ length: 16 }, (_, bits) => ({
  syn: (bits & SYN) !== 0,
  ack: (bits & ACK) !== 0,
  fin: (bits & FIN) !== 0,
  rst: (bits & RST) !== 0,
}))

/** @returns undefined for an unknown version, type or flag */
export function parseHeader(bytes: Uint8Array, at: number): Frame | undefined {
  const type = TYPES[bytes[at + 1]!]
  const flags = bytes[at + 2] === 0 ? FLAG_SETS[bytes[at + 3]!] : undefined
  if (bytes[at] !== 0 || type === undefined || flags === undefined) return undefined
  return { type, flags, stream: readU32(bytes, at + 4), length: readU32(bytes, at + 8) }
}

/** Payloads up to this size are copied behind their header. Larger ones are sent without copying. */
const COPIED_BYTES_MAX = 8 * 1024
/** Each buffer is four times as large as the one before. Most of a server's connections are idle. */
const BUFFER_BYTES_MIN = 256
const BUFFER_BYTES_MAX = 16 * 1024

/** Collects outgoing frames. Small ones share a buffer, so that they need only one write. */
export class FrameWriter {
  #buffer: Buffer | undefined
  #at = 0
  #from = 0
  #parts: Uint8Array[] = []

  frame({ type, flags, stream, length }: Frame): void {
    const bits = (flags.syn ? SYN : 0) | (flags.ack ? ACK : 0) | (flags.fin ? FIN : 0) | (flags.rst ? RST : 0)
    const buffer = this.#reserve(HEADER_BYTES)
    this.#header(buffer, TYPES.indexOf(type), bits, stream, length)
  }

  data(stream: number, payload: Uint8Array): void {
    const copied = payload.length <= COPIED_BYTES_MAX
    const buffer = this.#reserve(HEADER_BYTES + (copied ? payload.length : 0))
    this.#header(buffer, 0, 0, stream, payload.length)
    if (copied) {
      buffer.set(payload, this.#at)
      this.#at += payload.length
    } else {
      this.#cut()
      this.#parts.push(payload)
    }
  }

  get empty(): boolean {
    return this.#parts.length === 0 && this.#at === this.#from
  }

  /** Returns the bytes written so far. The writer never modifies them afterwards. */
  take(): Uint8Array[] {
    this.#cut()
    const parts = this.#parts
    if (parts.length > 0) this.#parts = []
    return parts
  }

  /** Releases the buffer, and starts again with a small one. */
  shrink(): void {
    this.#cut()
    this.#buffer = undefined
  }

  #header(buffer: Buffer, type: number, bits: number, stream: number, length: number): void {
    const at = this.#at
    buffer[at] = 0
    buffer[at + 1] = type
    buffer[at + 2] = 0
    buffer[at + 3] = bits
    writeU32(buffer, at + 4, stream)
    writeU32(buffer, at + 8, length)
    this.#at = at + HEADER_BYTES
  }

  #reserve(bytes: number): Buffer {
    if (this.#buffer === undefined || this.#at + bytes > this.#buffer.length) {
      this.#cut()
      const grown = Math.min(4 * (this.#buffer?.length ?? 0), BUFFER_BYTES_MAX)
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES_MIN, grown, bytes))
      this.#at = 0
      this.#from = 0
    }
    return this.#buffer
  }

  #cut(): void {
    if (this.#buffer === undefined || this.#at === this.#from) return
    this.#parts.push(this.#buffer.subarray(this.#from, this.#at))
    this.#from = this.#at
  }
}
