/**
 * Closes an HTTP/1 connection so that the client gets the final response, and bounds the time and input that this
 * takes.
 */
import type { Socket } from 'node:net'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { isBlockingQuery } from './blocking.ts'
import type { Request } from './request.ts'

/**
 * Maximum bytes of an unwanted body that are drained so that the response gets through. Beyond it the connection is
 * destroyed.
 */
const DISCARD_BYTES_MAX = 16 << 20
/**
 * A client that has closed its side may be gone. It gets this long for a response that might never come, or that it
 * has probably stopped waiting for. Any other connection may then be closed to make room for a new one.
 */
const HALF_CLOSED_MS: Millis = 500
/** How long it gets otherwise. This outlasts a failover. */
const HALF_CLOSED_MS_MAX: Millis = 20_000
/** A client that half-closes does so right after its request. One that closes later than this has timed out. */
const HALF_CLOSE_DELAY_MS_MAX: Millis = 200
/** How long a client gets to read the final response before the connection is destroyed. */
const LINGER_MS: Millis = 500

export class Closer {
  /** The client may still be sending the current request, so the connection needs a lingering close. */
  lingers = false
  readonly #socket: Socket
  readonly #expendable: Set<Socket>
  #discarded = 0
  #handledAt = 0
  #timer: Timer | undefined

  constructor(socket: Socket, expendable: Set<Socket>) {
    this.#expendable = expendable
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

  /** The client has closed its side, and the response has not begun. */
  onHalfClose(request: Request): void {
    const hasTimedOut = request.chunks === undefined && performance.now() - this.#handledAt > HALF_CLOSE_DELAY_MS_MAX
    const isRead = request.method === 'GET'
    if (isRead && (hasTimedOut || isBlockingQuery(request))) return this.closeSoon()
    this.cancelTimer()
    this.#timer = setTimeout(() => {
      this.#destroyAfter(HALF_CLOSED_MS_MAX)
      this.#expendable.add(this.#socket)
    }, HALF_CLOSED_MS)
    // The client's next write may follow at once, and the handler must know of this before that.
    if (hasTimedOut) request.abort()
    else request.halfClose()
  }

  closeSoon(): void {
    this.#destroyAfter(HALF_CLOSED_MS)
  }

  cancelTimer(): void {
    clearTimeout(this.#timer)
    this.#expendable.delete(this.#socket)
  }

  #destroyAfter(ms: Millis): void {
    this.cancelTimer()
    this.#timer = setTimeout(() => this.#socket.destroy(), ms)
  }
}
