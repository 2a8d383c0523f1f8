/**
 * Finds the boundaries of MessagePack values in a chunked stream. Values have no length prefix, so the scanner counts
 * the nested values and payload bytes that are still missing. It keeps constant state, whatever the value's size or
 * depth, and reads each byte once. A complete value is then passed to a `Reader`.
 */
import { BAD, FIXED, LIST, MAP, MsgpackError, RAW, SHAPES } from './format.ts'

/** Finds the ends of consecutive values. */
export class ValueScanner {
  /** Number of values missing until the outermost one is complete. */
  #pending = 1
  /** Payload bytes still to skip. */
  #payload = 0
  /** State of a partially read length field: missing bytes, value so far, and kind. */
  #lengthBytes = 0
  #length = 0
  #kind = 0
  #seen = 0
  readonly #bytesMax: number

  /** @param bytesMax a longer value is rejected as early as possible */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /**
   * Scans `chunk` from offset `at`.
   * @returns the offset just after the value if it ends in this chunk, which also resets the scanner; -1 if more input
   *   is needed
   * @throws MsgpackError on an invalid first byte or a value over the size limit
   */
  push(chunk: Uint8Array, at = 0): number {
    const end = chunk.length
    const start = at
    while (at < end) {
      if (this.#payload > 0) {
        const step = Math.min(this.#payload, end - at)
        this.#payload -= step
        at += step
      } else if (this.#lengthBytes > 0) {
        this.#length = this.#length * 256 + chunk[at++]!
        this.#lengthBytes -= 1
        if (this.#lengthBytes === 0) this.#count(this.#length, at - start)
      } else {
        const after = this.#skipShortValues(chunk, at)
        if (after === at) this.#start(chunk[at++]!, at - start)
        else {
          at = after
          this.#limit(at - start)
        }
      }
      if (this.#pending === 0 && this.#payload === 0 && this.#lengthBytes === 0) {
        this.#pending = 1
        this.#seen = 0
        return at
      }
    }
    this.#seen += at - start
    return -1
  }

  /** Values without a length field need no state if they end in this chunk. @returns the offset after them */
  #skipShortValues(chunk: Uint8Array, at: number): number {
    let pending = this.#pending
    while (pending > 0 && at < chunk.length) {
      const shape = SHAPES[chunk[at]!]
      const amount = FIXED[chunk[at]!]!
      if (shape === RAW && at + amount < chunk.length) at += amount
      else if (shape === LIST) pending += amount
      else if (shape === MAP) pending += amount * 2
      else break
      at += 1
      pending -= 1
    }
    this.#pending = pending
    return at
  }

  #start(code: number, used: number): void {
    const shape = SHAPES[code]!
    if (shape === BAD)
      throw new MsgpackError('malformed', `0x${code.toString(16)} starts no value`, this.#seen + used - 1)
    this.#pending -= 1
    this.#kind = shape & 0x0f
    this.#lengthBytes = shape >> 4
    this.#length = 0
    if (this.#lengthBytes === 0) this.#count(FIXED[code]!, used)
  }

  #count(amount: number, used: number): void {
    if (this.#kind === LIST) this.#pending += amount
    else if (this.#kind === MAP) this.#pending += amount * 2
    else this.#payload = amount
    this.#limit(used)
  }

  #limit(used: number): void {
    const least = this.#seen + used + this.#payload + this.#pending
    if (least > this.#bytesMax)
      throw new MsgpackError('too-large', `a value longer than ${this.#bytesMax} bytes`, this.#seen + used)
  }
}
