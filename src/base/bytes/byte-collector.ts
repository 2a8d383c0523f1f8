/**
 * Collects a message that arrives in parts. A small part is copied into a block: kept as it is, it would cost a hundred
 * bytes of heap, and keep its whole read buffer alive. So the memory stays within twice the size of the message.
 */

const BLOCK_BYTES_MIN = 256
const BLOCK_BYTES_MAX = 64 << 10
/** A part of at least this size that fills half of its buffer is not copied. */
const KEPT_BYTES_MIN = 8 << 10
const EMPTY = new Uint8Array(0)

export class ByteCollector {
  #parts: Uint8Array[] = []
  /** The block being filled. Its bytes before `#start` are already in `#parts`. */
  #block = EMPTY
  #start = 0
  #end = 0
  #length = 0
  /** Blocks grow with this, so that one small part among large ones takes a small block. */
  #copiedBytes = 0

  get length(): number {
    return this.#length
  }

  /** @param part must not be modified afterwards */
  append(part: Uint8Array): void {
    this.#length += part.length
    if (part.length >= KEPT_BYTES_MIN && 2 * part.length >= part.buffer.byteLength) {
      this.#seal()
      this.#parts.push(part)
      return
    }
    this.#copiedBytes += part.length
    const fitting = Math.min(part.length, this.#block.length - this.#end)
    this.#block.set(fitting === part.length ? part : part.subarray(0, fitting), this.#end)
    this.#end += fitting
    if (fitting === part.length) return
    this.#seal()
    const rest = part.subarray(fitting)
    this.#block = new Uint8Array(Math.max(rest.length, BLOCK_BYTES_MIN, Math.min(this.#copiedBytes, BLOCK_BYTES_MAX)))
    this.#block.set(rest)
    this.#start = 0
    this.#end = rest.length
  }

  /** Removes and returns the bytes, in parts. */
  takeParts(): Uint8Array[] {
    this.#seal()
    const parts = this.#parts
    this.clear()
    return parts
  }

  clear(): void {
    this.#parts = []
    this.#block = EMPTY
    this.#start = this.#end = this.#length = this.#copiedBytes = 0
  }

  #seal(): void {
    if (this.#end > this.#start) this.#parts.push(this.#block.subarray(this.#start, this.#end))
    this.#start = this.#end
  }
}
