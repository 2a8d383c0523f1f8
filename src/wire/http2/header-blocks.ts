/**
 * Assembles header blocks from HEADERS and CONTINUATION frames, and decodes them (RFC 9113 section 4.3). Bounds the
 * size of a block and the number of its frames (CVE-2023-45288).
 */
import { ConnectionError, ERROR } from './errors.ts'
import type { FrameReader } from './frame-reader.ts'
import { FLAG, FRAME } from './frames.ts'
import { HpackDecoder } from './hpack-decoder.ts'
import type { Field } from './hpack-table.ts'

/** How far a block may exceed the limit of a header list and still be decoded, so that only its request fails. */
const SLACK_BYTES = 64 << 10
/** A smaller frame counts as this much, which bounds the number of frames. */
const FRAGMENT_BYTES_MIN = 1024

export class HeaderBlocks {
  /** The stream whose block is incomplete, or 0. */
  pendingStreamId = 0
  /** Whether the current block ends its stream. */
  endStream = false
  readonly #decoder = new HpackDecoder()
  readonly #bytesMax: number
  #fragments: Uint8Array[] = []
  #bytes = 0

  constructor(listBytesMax: number) {
    this.#bytesMax = listBytesMax + SLACK_BYTES
  }

  /** The size of the incomplete block. */
  get pendingBytes(): number {
    return this.#bytes
  }

  /** @throws ConnectionError unless the frame continues the pending block, or there is none to continue */
  checkOrder({ type, streamId }: FrameReader): void {
    const pending = this.pendingStreamId
    if (pending === 0 ? type === FRAME.continuation : type !== FRAME.continuation || streamId !== pending) {
      throw new ConnectionError(ERROR.protocol, pending === 0 ? 'unexpected CONTINUATION' : 'expected CONTINUATION')
    }
  }

  /**
   * @param frame HEADERS or CONTINUATION
   * @returns the fields, if the frame completes its block
   */
  add(frame: FrameReader): Field[] | undefined {
    const complete = frame.has(FLAG.endHeaders)
    if (frame.type === FRAME.headers) {
      this.endStream = frame.has(FLAG.endStream)
      if (complete) return this.#decoder.decode(frame.bytes, frame.start, frame.end)
    }
    this.#bytes += Math.max(frame.length, FRAGMENT_BYTES_MIN)
    if (this.#bytes > this.#bytesMax) throw new ConnectionError(ERROR.enhanceYourCalm, 'header block too large')
    // A copy, since a view would keep its whole read buffer alive.
    this.#fragments.push(new Uint8Array(frame.content()))
    this.pendingStreamId = complete ? 0 : frame.streamId
    if (!complete) return undefined
    const block = Buffer.concat(this.#fragments)
    this.#fragments = []
    this.#bytes = 0
    return this.#decoder.decode(block)
  }
}
