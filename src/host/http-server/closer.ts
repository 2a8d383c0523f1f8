/**
 * Closes an HTTP/1 connection so that the client gets the final response, and bounds the time and input that this
 * takes.
 */
import type { Socket } from 'node:net'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'

/**
 * Maximum bytes of an unwanted body that are drained so that the response gets through. Beyond it the connection is
 * destroyed.
 */
const DISCARD_BYTES_MAX = 16 << 20
/** How long a client that has half-closed may wait for its response before it is considered disconnected. */
const HALF_CLOSED_MS: Millis = 500
/** A client that half-closes does so right after its request. One that closes later than this has timed out. */
const HALF_CLOSE_DELAY_MS_MAX: Millis = 200
/** How long a client gets to read the final response before the connection is destroyed. */
const LINGER_MS: Millis = 500

export class Closer {
  /** The client may still be sending the current request, so the connection needs a lingering close. */
  lingers = false
  readonly #socket: Socket
  #discarded = 0
  #handledAt = 0
  #timer: Timer | undefined

  constructor(socket: Socket) {
    this.#socket = socket
  }

  onRequest(): void {
    this.#discarded = 0
    this.lingers = false
  }

  onDiscarded(bytes: number): void {
    this.lingers = true
    this.#discarded += bytes
    if (this.#discarded > DISCARD_BYTES_MAX) this.#socket.destroy()
  }

  /**
   * Lingering close: half-closes, then discards input until the client closes too or `LINGER_MS` has passed. Closing
   * earlier would make the kernel reset the connection, and the client could lose the response (RFC 9112 section 9.6).
   */
  linger(): void {
    this.#socket.end(() => {
      if (!this.#socket.destroyed) this.#destroyAfter(LINGER_MS)
    })
  }

  /** The handler has the whole request, and will respond later. */
  onWaiting(): void {
    this.#handledAt = performance.now()
  }

  /** Whether a client that closes its side now has stopped waiting. */
  get hasClientLeft(): boolean {
    return performance.now() - this.#handledAt > HALF_CLOSE_DELAY_MS_MAX
  }

  startHalfCloseTimer(): void {
    this.#destroyAfter(HALF_CLOSED_MS)
  }

  cancelTimer(): void {
    clearTimeout(this.#timer)
  }

  #destroyAfter(ms: Millis): void {
    this.#timer = setTimeout(() => this.#socket.destroy(), ms)
  }
}
