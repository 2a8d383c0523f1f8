/** A buffer of received but unconsumed bytes. Its capacity doubles, so appending byte by byte takes linear time. */

const EMPTY = Buffer.alloc(0)

export class ReadBuffer {
  /** Views handed out earlier stay valid, because new bytes are only appended after them. */
  bytes: Buffer = EMPTY
  /** The backing buffer of `bytes`, if it was assembled here. It may have spare capacity. */
  #store: Buffer | undefined

  append(chunk: Buffer): void {
    const { bytes } = this
    if (bytes.length === 0) {
      this.#store = undefined
      this.bytes = chunk
      return
    }
    const length = bytes.length + chunk.length
    let store = this.#store
    let start = store === undefined ? 0 : bytes.byteOffset - store.byteOffset
    if (store === undefined || store.length < start + length) {
      // Not pooled: a slice of Node's shared pool would keep the whole pool alive.
      store = Buffer.allocUnsafeSlow(length * 2)
      store.set(bytes)
      start = 0
      this.#store = store
    }
    store.set(chunk, start + bytes.length)
    this.bytes = store.subarray(start, start + length)
  }

  /** Removes `length` bytes from the front. */
  consume(length: number): void {
    if (length === this.bytes.length) this.clear()
    else if (length > 0) this.bytes = this.bytes.subarray(length)
  }

  clear(): void {
    this.bytes = EMPTY
    this.#store = undefined
  }
}
