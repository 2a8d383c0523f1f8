/**
 * Splits a peer's bytes into frames, and checks all that does not depend on the connection's state: the preface,
 * sizes, padding, and whether the type needs a stream (RFC 9113 sections 3.4, 4 and 6). The reader is a cursor: its
 * fields describe the current frame, so that reading allocates nothing.
 */
import { ConnectionError, ERROR } from './errors.ts'
import { FLAG, FRAME, FRAME_HEADER_BYTES, PAYLOAD_BYTES_MAX, PREFACE, SETTING_BYTES, STREAM_ID_MAX } from './frames.ts'

const EMPTY = Buffer.alloc(0)
const PRIORITY_BYTES = 5

export class FrameReader {
  type = 0
  flags = 0
  streamId = 0
  /** The size of the whole payload, as flow control counts it. */
  length = 0
  /** The content is `bytes` from `start` to `end`, without padding and priority. These bytes are never overwritten. */
  bytes: Buffer = EMPTY
  start = 0
  end = 0
  /** Offset of the next frame. */
  #at = 0
  #sawPreface: boolean

  /** @param peer only a client starts with the preface */
  constructor(peer: 'client' | 'server' = 'client') {
    this.#sawPreface = peer === 'server'
  }

  append(chunk: Buffer): void {
    this.bytes = this.#at === this.bytes.length ? chunk : Buffer.concat([this.bytes.subarray(this.#at), chunk])
    this.#at = 0
  }

  /**
   * Advances to the next frame.
   * @returns false if more input is needed
   * @throws ConnectionError if the frame is malformed
   */
  next(): boolean {
    if (!this.#sawPreface && !this.#readPreface()) return false
    const { bytes } = this
    const at = this.#at
    if (bytes.length - at < FRAME_HEADER_BYTES) {
      // An idle connection keeps no buffer.
      if (at === bytes.length) this.append(EMPTY)
      return false
    }
    this.length = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!
    if (this.length > PAYLOAD_BYTES_MAX) throw new ConnectionError(ERROR.frameSize, 'frame too large')
    this.start = at + FRAME_HEADER_BYTES
    this.end = this.start + this.length
    if (this.end > bytes.length) return false
    this.type = bytes[at + 3]!
    this.flags = bytes[at + 4]!
    this.streamId = this.#uint31(at + 5)
    this.#at = this.end
    this.#check()
    return true
  }

  has(flag: number): boolean {
    return (this.flags & flag) !== 0
  }

  content(): Buffer {
    return this.bytes.subarray(this.start, this.end)
  }

  /** The increment of a WINDOW_UPDATE frame, or the last stream ID of a GOAWAY. */
  increment(): number {
    return this.#uint31(this.start)
  }

  #uint31(at: number): number {
    return this.bytes.readInt32BE(at) & STREAM_ID_MAX
  }

  #readPreface(): boolean {
    const length = Math.min(this.bytes.length, PREFACE.length)
    if (PREFACE.compare(this.bytes, 0, length, 0, length) !== 0) {
      throw new ConnectionError(ERROR.protocol, 'invalid connection preface')
    }
    this.#sawPreface = length === PREFACE.length
    if (this.#sawPreface) this.#at = length
    return this.#sawPreface
  }

  #check(): void {
    const { length, streamId } = this
    switch (this.type) {
      case FRAME.data:
      case FRAME.headers: {
        const padded = this.has(FLAG.padded)
        const prioritized = this.type === FRAME.headers && this.has(FLAG.priority)
        expect(streamId !== 0, length >= (padded ? 1 : 0) + (prioritized ? PRIORITY_BYTES : 0))
        if (padded) this.end -= this.bytes[this.start++]!
        if (prioritized) this.#skipPriority()
        if (this.end < this.start) throw new ConnectionError(ERROR.protocol, 'padding exceeds the frame')
        return
      }
      case FRAME.priority:
        expect(streamId !== 0, length === PRIORITY_BYTES)
        return this.#skipPriority()
      case FRAME.rstStream:
        return expect(streamId !== 0, length === 4)
      case FRAME.settings:
        return expect(streamId === 0, this.has(FLAG.ack) ? length === 0 : length % SETTING_BYTES === 0)
      case FRAME.pushPromise:
        throw new ConnectionError(ERROR.protocol, 'unexpected PUSH_PROMISE')
      case FRAME.ping:
        return expect(streamId === 0, length === 8)
      case FRAME.goaway:
        return expect(streamId === 0, length >= 8)
      case FRAME.windowUpdate:
        return expect(true, length === 4)
    }
  }

  /** Priorities are deprecated, and ignored (RFC 9113 section 5.3.2). */
  #skipPriority(): void {
    if (this.#uint31(this.start) === this.streamId)
      throw new ConnectionError(ERROR.protocol, 'stream depends on itself')
    this.start += PRIORITY_BYTES
  }
}

function expect(validStream: boolean, validLength: boolean): void {
  if (!validStream) throw new ConnectionError(ERROR.protocol, 'invalid stream ID for the frame type')
  if (!validLength) throw new ConnectionError(ERROR.frameSize, 'invalid length for the frame type')
}
