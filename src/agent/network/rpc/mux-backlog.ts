/**
 * The responses of a multiplexed connection that its client has not read: their share of the budget, and their timeout.
 */
import type { ResponseBudget } from '../../../base/limits/response-budget.ts'
import type { Transfer } from '../../../base/limits/transfer-budget.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Conn } from '../../../host/host.ts'
import type { Yamux } from '../../../wire/rpc/yamux.ts'
import { RESPONSE_TIMEOUT_MS } from './duplex.ts'

/** No further call is served while this much is unread; and the same while the budget is exceeded. */
const BYTES_MAX = 64 << 20
const CONGESTED_BYTES_MAX = 1 << 20
/** A socket's high-water mark. Less is not counted, since the connection does not report when it has drained. */
const UNCOUNTED_BYTES_MAX = 64 << 10

interface Waiting {
  /** All of a response counts until its last byte is sent, since the remainder keeps it alive. */
  bytes: number
  /** The queued bytes at the last `expire`, and when that number was first seen. */
  queued: number
  since: Instant
}

export interface BackloggedStreams {
  reset(stream: number): void
  /** The streams whose next call, or reply, waits for the backlog. */
  heldBack(): Iterable<number>
}

export class MuxBacklog implements Transfer {
  readonly client: string
  readonly #budget: ResponseBudget
  readonly #conn: Conn
  readonly #session: Yamux
  readonly #streams: BackloggedStreams
  /** The streams that wait for a window. */
  readonly #waiting = new Map<number, Waiting>()
  #waitingBytes = 0
  /** Output that the session has not yet passed to the connection, and all that it has. */
  #unflushedBytes = 0
  #flushedBytes = 0

  constructor(budget: ResponseBudget, conn: Conn, session: Yamux, streams: BackloggedStreams) {
    this.client = conn.remote.host
    this.#budget = budget
    this.#conn = conn
    this.#session = session
    this.#streams = streams
  }

  get isFull(): boolean {
    const bytes = this.#bytes()
    return bytes > BYTES_MAX || (bytes > CONGESTED_BYTES_MAX && this.#budget.isExceeded)
  }

  /** Call it after the session has got the bytes. */
  onWritten(stream: number, bytes: number): void {
    if (this.#session.queued(stream) === 0) this.#unflushedBytes += bytes
    else {
      const waiting = this.#waiting.get(stream) ?? { bytes: 0, queued: 0, since: 0 }
      const counted = this.#budget.counted(bytes)
      waiting.bytes += counted
      this.#waitingBytes += counted
      this.#waiting.set(stream, waiting)
    }
    if (this.#waitingBytes + this.#unflushedBytes > CONGESTED_BYTES_MAX) this.#budget.hold(this, this.#bytes())
  }

  /** @param bytes what was just passed to the connection */
  update(bytes: number): void {
    this.#flushedBytes += bytes
    if (!this.#session.hasOutput) this.#unflushedBytes = 0
    for (const [stream, waiting] of this.#waiting) {
      if (this.#session.queued(stream) > 0) continue
      this.#waiting.delete(stream)
      this.#waitingBytes -= waiting.bytes
    }
    const held = this.#bytes()
    this.#budget.hold(this, held > UNCOUNTED_BYTES_MAX ? held : 0)
  }

  /** Call it periodically. Resets the streams without progress. @returns whether there were any */
  expire(now: Instant): boolean {
    let found = false
    for (const [stream, waiting] of this.#waiting) {
      const queued = this.#session.queued(stream)
      if (queued !== waiting.queued) Object.assign(waiting, { queued, since: now })
      else if (now - waiting.since >= RESPONSE_TIMEOUT_MS) {
        this.#streams.reset(stream)
        found = true
      }
    }
    return found
  }

  movedBytes(): number {
    return this.#flushedBytes - this.#conn.unsent
  }

  shed(): boolean {
    if (this.#conn.unsent > UNCOUNTED_BYTES_MAX) this.#conn.destroy(new Error('the client does not read its responses'))
    else for (const stream of [...this.#waiting.keys(), ...this.#streams.heldBack()]) this.#streams.reset(stream)
    this.close()
    return true
  }

  close(): void {
    this.#waiting.clear()
    this.#waitingBytes = 0
    this.#budget.hold(this, 0)
  }

  #bytes(): number {
    return this.#waitingBytes + this.#unflushedBytes + this.#conn.unsent
  }
}
