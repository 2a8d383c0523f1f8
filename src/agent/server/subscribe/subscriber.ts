/**
 * The server side of one subscription. Its frames are shared with other subscribers and are queued here under
 * backpressure. A subscriber that falls too far behind is reset instead of buffered without bound.
 */

import { IGNORE_LIMITS, type Limit, type ReportLimit } from '../../../base/limits/limits.ts'
import { SUBSCRIPTION_BYTES_MAX } from '../../../base/limits/table.ts'
import type { Activity } from '../../../base/metrics/activity.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import type { StreamMark } from '../../../model/watch-age.ts'
import type { FramedCall } from '../../../serve/grpc/call.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'

const BACKLOG: Limit = {
  name: 'subscription_backlog',
  message: 'reset subscription: the subscriber reads too slowly; check the load and network of that agent',
}

const TOO_SLOW = new GrpcError(GRPC.aborted, 'subscription closed by server: the subscriber is too far behind')

export class Subscriber {
  /** Called when `isWritable` has become true again. */
  onWritable: (() => void) | undefined
  /** Set while it follows a feed. @returns undefined unless it has been given all that the feed has published */
  mark: (() => StreamMark | undefined) | undefined
  readonly activity: Activity | undefined
  readonly #call: Pick<FramedCall, 'write' | 'end'>
  readonly #scheduler: Scheduler
  readonly #reportLimit: ReportLimit
  /** Queued frames, each with the size that counts against the limit. */
  #queue: { frame: Uint8Array; bytes: number }[] = []
  #bytes = 0
  #writable = true
  #suspended = false
  #closed = false

  constructor(call: Pick<FramedCall, 'write' | 'end' | 'activity'>, scheduler: Scheduler, reportLimit = IGNORE_LIMITS) {
    this.#reportLimit = reportLimit
    this.#call = call
    this.activity = call.activity
    this.#scheduler = scheduler
  }

  /** Whether a frame would be sent without being queued. */
  get isWritable(): boolean {
    return this.#writable && !this.#suspended && !this.#closed && this.#queue.length === 0
  }

  get hasQueuedFrames(): boolean {
    return this.#queue.length > 0
  }

  /** Sends a frame that does not count against the limit, because the caller bounds them. */
  sendShared(frame: Uint8Array): void {
    this.#send(frame, 0)
  }

  sendChange(frame: Uint8Array): void {
    this.#send(frame, frame.length)
    if (this.#bytes > SUBSCRIPTION_BYTES_MAX) this.endTooSlow()
  }

  /** Holds back all frames while the token's permissions are in doubt. */
  setSuspended(suspended: boolean): void {
    this.#suspended = suspended
    if (!suspended) this.#continue()
  }

  endTooSlow(): void {
    if (this.#closed) return
    this.#reportLimit(BACKLOG, { max: SUBSCRIPTION_BYTES_MAX })
    this.end(TOO_SLOW)
  }

  /** Flushes as a time-sliced task, because many subscribers may drain at once after receiving the same snapshot. */
  drained(): void {
    this.#writable = true
    this.#continue()
  }

  end(reason: GrpcError): void {
    if (this.#closed) return
    this.gone()
    this.#call.end(reason)
  }

  gone(): void {
    this.#closed = true
    this.#queue = []
    this.#bytes = 0
  }

  #continue(): void {
    if (this.#queue.length > 0)
      this.#scheduler.start('streams', this.#flush(), (error) => this.end(statusOf(error)), this.activity)
    else if (this.isWritable) this.onWritable?.()
  }

  *#flush(): Generator<void> {
    while (this.#writable && !this.#suspended && this.#queue.length > 0) {
      const { frame, bytes } = this.#queue.shift()!
      this.#bytes -= bytes
      this.#writable = this.#call.write(frame)
      yield
    }
    if (this.isWritable) this.onWritable?.()
  }

  #send(frame: Uint8Array, bytes: number): void {
    if (this.#closed) return
    if (this.isWritable) this.#writable = this.#call.write(frame)
    else {
      this.#queue.push({ frame, bytes })
      this.#bytes += bytes
    }
  }
}
