/** The state of an HTTP/2 stream (RFC 9113 section 5.1), and the events that its owner receives. */

/** A handler may call the session from any event. */
export interface StreamHandler {
  /** @param data a view of the received bytes; copy it to keep it for long */
  onData(data: Buffer): void
  /** The request is complete. Its trailers are validated and dropped. */
  onEnd(): void
  /** All that was written to the stream is in the session's output, and the response has not ended. */
  onDrain(): void
  /**
   * The final event, delivered exactly once.
   * @param complete whether the whole response is in the session's output
   */
  onClose(complete: boolean): void
}

/** Only `handler` is for the owner to set. */
export class Stream<Handler extends StreamHandler = StreamHandler> {
  readonly id: number
  handler: Handler | undefined
  closed = false

  /** The peer has sent END_STREAM. */
  requestEnded = false
  /** The data that is being delivered is the last of the request. */
  requestEnding = false
  /** Bytes of the request body that are still due, if it has a `content-length`. */
  bytesDue: number | undefined
  /** Bytes received that the peer's window has not been credited for. */
  unacknowledgedBytes = 0
  /** The window is credited when they reach this. */
  creditAtBytes = 0
  /** The peer's window is not credited for now. */
  paused = false

  /** Negative after the peer has lowered its initial window size. */
  sendWindow: number
  /** Response data that waits for its turn or for a window. */
  readonly queue: Uint8Array[] = []
  queuedBytes = 0
  /** The response ends after the queue, with `trailers` if there are any. */
  ending = false
  trailers: readonly string[] | undefined

  constructor(id: number, sendWindow: number) {
    this.id = id
    this.sendWindow = sendWindow
  }
}
