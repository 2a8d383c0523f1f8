/**
 * Low-level protobuf encoding, written back to front: a submessage's length prefix is known once its body is written,
 * so there is no sizing pass and no copying. Callers write the last field first.
 */
import { BYTES, VARINT } from './reader.ts'

/** Initial buffer size, enough for most messages. It doubles as needed. */
const INITIAL_BYTES = 4096
const UINT64_BITS = 64
/** Up to this length, a loop copies ASCII faster than two calls into Node.js do. */
const SHORT_TEXT_CHARS = 64

export type Write<T> = (w: Writer, value: T) => void

export class Writer {
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES)
  #at = INITIAL_BYTES

  /** Bytes written so far. */
  get length(): number {
    return this.#bytes.length - this.#at
  }

  /** Negative numbers take ten bytes, as 64-bit two's complement. */
  varint(value: number | bigint): void {
    if (typeof value === 'bigint' || value < 0) this.#varint64(BigInt.asUintN(UINT64_BITS, BigInt(value)))
    else if (value < 0x80 && this.#at > 0) this.#bytes[--this.#at] = value
    else this.#longVarint(value)
  }

  #longVarint(value: number): void {
    let size = 1
    for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size += 1
    this.#reserve(size)
    let at = this.#at
    for (let rest = value; ; rest = Math.floor(rest / 0x80)) {
      if (rest < 0x80) {
        this.#bytes[at] = rest
        return
      }
      this.#bytes[at++] = (rest % 0x80) | 0x80
    }
  }

  #varint64(value: bigint): void {
    let size = 1
    for (let rest = value >> 7n; rest > 0n; rest >>= 7n) size += 1
    this.#reserve(size)
    let rest = value
    for (let i = 0; i < size; i++, rest >>= 7n) {
      this.#bytes[this.#at + i] = Number(rest & 0x7fn) | (i < size - 1 ? 0x80 : 0)
    }
  }

  double(value: number): void {
    this.#reserve(8)
    this.#bytes.writeDoubleLE(value, this.#at)
  }

  float(value: number): void {
    this.#reserve(4)
    this.#bytes.writeFloatLE(value, this.#at)
  }

  /** Invalid Unicode becomes U+FFFD, because Go rejects messages with invalid UTF-8. */
  text(value: string): void {
    if (this.#shortAscii(value)) return
    const size = Buffer.byteLength(value)
    this.#reserve(size)
    this.#bytes.write(value, this.#at, size)
  }

  /** @returns false, with nothing written, if the text is of another kind or the buffer must grow */
  #shortAscii(value: string): boolean {
    const { length } = value
    const start = this.#at - length
    if (length > SHORT_TEXT_CHARS || start < 0) return false
    const bytes = this.#bytes
    for (let i = 0; i < length; i++) {
      const code = value.charCodeAt(i)
      if (code >= 0x80) return false
      bytes[start + i] = code
    }
    this.#at = start
    return true
  }

  bytes(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#bytes.set(value, this.#at)
  }

  /** Makes what was written since the length was `start` a length-delimited field. */
  delimit(number: number, start: number): void {
    this.varint(this.length - start)
    this.varint(number * 8 + BYTES)
  }

  /** An integer with its tag, even if it is 0. */
  varintField(number: number, value: number | bigint): void {
    this.varint(value)
    this.varint(number * 8 + VARINT)
  }

  /** A string with its length and tag, even if it is empty. */
  textField(number: number, value: string): void {
    const start = this.length
    this.text(value)
    this.delimit(number, start)
  }

  /** The output so far, valid until the next write. */
  view(): Uint8Array {
    return this.#bytes.subarray(this.#at)
  }

  /** Discards the output. */
  reset(): void {
    this.#at = this.#bytes.length
  }

  /** Returns a copy of the output and resets the writer. */
  take(): Uint8Array {
    const taken = Uint8Array.prototype.slice.call(this.#bytes, this.#at)
    this.reset()
    return taken
  }

  #reserve(size: number): void {
    if (size > this.#at) {
      const { length } = this
      let larger = this.#bytes.length * 2
      while (larger - length < size) larger *= 2
      const bytes = Buffer.allocUnsafeSlow(larger)
      bytes.set(this.#bytes.subarray(this.#at), larger - length)
      this.#bytes = bytes
      this.#at = larger - length
    }
    this.#at -= size
  }
}
