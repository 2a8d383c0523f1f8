/**
 * The sending half of a session: encodes headers, and schedules response data within the peer's flow control windows
 * (RFC 9113 section 6.9). Streams take turns, one frame each, so a large response cannot delay a small one for long.
 * Data is copied only when the owner takes output, so a peer that does not read causes no copies.
 */
import { ConnectionError, ERROR } from './errors.ts'
import type { FrameWriter } from './frame-writer.ts'
import { DEFAULT_WINDOW_BYTES, FRAME_HEADER_BYTES, PAYLOAD_BYTES_MAX, WINDOW_BYTES_MAX } from './frames.ts'
import { HpackEncoder } from './hpack-encoder.ts'
import type { Stream } from './stream.ts'

const EMPTY = new Uint8Array(0)

export class Sender {
  readonly encoder = new HpackEncoder()
  /** The peer's SETTINGS_INITIAL_WINDOW_SIZE. */
  initialWindow = DEFAULT_WINDOW_BYTES
  /** Response data in the queues of all streams. */
  queuedBytes = 0
  /** Response data that has left the queues. */
  sentBytes = 0
  readonly #writer: FrameWriter
  readonly #onEnded: (stream: Stream) => void
  /** The streams with queued data, in the order of their turns, except those known to have no window. */
  readonly #ready = new Set<Stream>()
  #window = DEFAULT_WINDOW_BYTES

  /** @param onEnded called when a stream's END_STREAM is written */
  constructor(writer: FrameWriter, onEnded: (stream: Stream) => void) {
    this.#writer = writer
    this.#onEnded = onEnded
  }

  get canSend(): boolean {
    return this.#ready.size > 0 && this.#window > 0
  }

  headers(stream: Stream, fields: readonly string[], endStream: boolean): void {
    this.#writer.headers(stream.id, this.encoder.encode(fields), endStream)
    if (endStream) this.#onEnded(stream)
  }

  write(stream: Stream, data: Uint8Array): void {
    if (data.length === 0) return
    stream.queue.push(data)
    stream.queuedBytes += data.length
    this.queuedBytes += data.length
    this.#ready.add(stream)
  }

  end(stream: Stream, trailers: readonly string[] | undefined): void {
    stream.ending = true
    stream.trailers = trailers
    if (stream.queuedBytes > 0) return
    if (trailers === undefined) this.#writer.data(stream.id, EMPTY, true)
    this.#finish(stream)
  }

  /** Drops the queue of a closed stream. */
  discard(stream: Stream): void {
    if (stream.queuedBytes === 0) return
    this.#ready.delete(stream)
    this.queuedBytes -= stream.queuedBytes
    stream.queuedBytes = 0
    stream.queue.length = 0
  }

  growConnectionWindow(bytes: number): void {
    this.#window += bytes
    if (this.#window > WINDOW_BYTES_MAX) throw new ConnectionError(ERROR.flowControl, 'connection window too large')
  }

  /** @returns false if the window has overflowed */
  growStreamWindow(stream: Stream, bytes: number): boolean {
    stream.sendWindow += bytes
    if (stream.queuedBytes > 0) this.#ready.add(stream)
    return stream.sendWindow <= WINDOW_BYTES_MAX
  }

  /**
   * Writes DATA frames until the output has `bytesMax` or more, or no stream can send.
   * @returns the number of frames
   */
  fill(bytesMax: number): number {
    if (!this.canSend) return 0
    const writer = this.#writer
    const expected = Math.min(this.queuedBytes, this.#window, bytesMax + PAYLOAD_BYTES_MAX)
    writer.reserve(expected + FRAME_HEADER_BYTES * (this.#ready.size + Math.floor(expected / PAYLOAD_BYTES_MAX)))
    let frames = 0
    // The iteration also visits the streams that are added again.
    for (const stream of this.#ready) {
      if (this.#window === 0 || writer.length >= bytesMax) break
      this.#ready.delete(stream)
      if (stream.sendWindow <= 0) continue
      this.#sendFrame(stream)
      frames += 1
    }
    return frames
  }

  #sendFrame(stream: Stream): void {
    const { queue } = stream
    let data = queue[0]!
    const bytes = Math.min(data.length, PAYLOAD_BYTES_MAX, stream.sendWindow, this.#window)
    if (bytes === data.length) queue.shift()
    else {
      queue[0] = data.subarray(bytes)
      data = data.subarray(0, bytes)
    }
    this.#window -= bytes
    this.sentBytes += bytes
    this.queuedBytes -= bytes
    stream.sendWindow -= bytes
    stream.queuedBytes -= bytes
    const drained = stream.queuedBytes === 0
    this.#writer.data(stream.id, data, drained && stream.ending && stream.trailers === undefined)
    if (!drained) this.#ready.add(stream)
    else if (stream.ending) this.#finish(stream)
    else stream.handler?.onDrain()
  }

  #finish(stream: Stream): void {
    if (stream.trailers === undefined) this.#onEnded(stream)
    else this.headers(stream, stream.trailers, true)
  }
}
