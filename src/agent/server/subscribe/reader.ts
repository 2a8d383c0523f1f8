/**
 * One subscriber's position in the snapshot and the change log of a subject. It holds no events of its own: it takes
 * the next ones when the subscriber can receive them.
 */

import { currentActivity, startActivity } from '../../../base/metrics/activity.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Admission } from '../../../host/admission.ts'
import type { Cancel } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { eventFrame } from '../../../wire/grpc/event-frames.ts'
import type { Link } from './change-log.ts'
import type { EventList, Output } from './event-list.ts'
import type { Subscriber } from './subscriber.ts'
import type { Visibility } from './visibility.ts'

/**
 * The memory of the changes that a subscriber may lag behind, about 4 MiB when encoded. For most services this holds
 * hours of them.
 */
const LAG_BYTES_MAX = 8 << 20
/**
 * This much of a snapshot is sent without admission. Most are smaller, and the client sees that the server is alive.
 */
const UNADMITTED_BYTES = 8 << 10

export interface Snapshot {
  /** Undefined while the instances are being collected. */
  events: EventList | undefined
  /** It contains the commits up to this index. */
  readonly applied: Index
  /** A position before all later changes. */
  readonly link: Link
}

export interface ReaderOwner {
  readonly scheduler: Scheduler
  readonly admission: Admission
  endOfSnapshot(index: Index): Uint8Array
  /** Reports whether the reader has anything left to send. */
  onProgress(reader: Reader, isIdle: boolean): void
}

/** The state of a subscriber that has not received `EndOfSnapshot` yet. */
interface Loading {
  /** Undefined once its output has begun. */
  snapshot: Snapshot | undefined
  /** The changes up to this index were committed before the subscriber joined, so they belong to its snapshot. */
  needed: Index
  sentBytes: number
  isWaiting: boolean
  leave: Cancel | undefined
}

export class Reader {
  readonly subscriber: Subscriber
  readonly visibility: Visibility
  /** Whether its snapshot says that the service has a failover. */
  hasFailover = false
  readonly #owner: ReaderOwner
  /** The next batch to read. Undefined when idle, so that one that is seldom woken retains nothing. */
  #link: Link | undefined
  /** Batches up to this index are sent or skipped. */
  #readIndex: Index = 0
  /** The index of the subscriber's view. */
  #index: Index = 0
  #loading: Loading | undefined
  /** Set until the output of the difference from the subscriber's earlier permissions has begun. */
  #adapting: { snapshot: Snapshot; from: Visibility } | undefined
  #output: Output | undefined
  /** The index of the batch in `#output`. */
  #outputIndex: Index = 0
  /** The beginning of a snapshot, until the rest can follow. `UNADMITTED_BYTES` bounds it. */
  #withheld: Uint8Array[] | undefined
  #hasSent = false
  #isScheduled = false

  constructor(owner: ReaderOwner, subscriber: Subscriber, visibility: Visibility) {
    this.#owner = owner
    this.subscriber = subscriber
    this.visibility = visibility
    subscriber.onWritable = () => this.schedule()
  }

  /** @param indexMin the least index of `EndOfSnapshot` */
  load(snapshot: Snapshot, needed: Index, indexMin: Index): void {
    this.#loading = { snapshot, needed, sentBytes: 0, isWaiting: false, leave: undefined }
    this.#link = snapshot.link
    this.#readIndex = snapshot.applied
    this.#index = indexMin
    this.schedule()
  }

  /** Puts a frame before the snapshot, and sends neither until the snapshot is complete or admitted. */
  sendWithSnapshot(frame: Uint8Array): void {
    this.#withheld = [frame]
  }

  resume(link: Link, index: Index): void {
    this.#link = link
    this.#readIndex = this.#index = index
    this.schedule()
  }

  /** The index that the subscriber's view gets from what it has been sent; undefined if there is more to send. */
  get finalIndex(): Index | undefined {
    return this.#link === undefined && this.#loading === undefined ? this.#index : undefined
  }

  /** Whether the subscriber has all that was published, and would take a change with this index for a new one. */
  isCurrentBefore(index: Index): boolean {
    return this.#link === undefined && !this.subscriber.hasQueuedFrames && this.#index < index
  }

  /**
   * Continues the view of a reader with other permissions, beginning with the instances that only one of them sees.
   * @param snapshot of the state that the other reader has sent
   * @param index of that change; below those of all later batches
   */
  succeed(other: Reader, snapshot: Snapshot, index: Index): void {
    this.#adapting = { snapshot, from: other.visibility }
    this.#link = snapshot.link
    this.#readIndex = snapshot.applied
    this.#index = other.#index
    this.#outputIndex = index
    this.schedule()
  }

  awaits(snapshot: Snapshot): boolean {
    return (this.#loading ?? this.#adapting)?.snapshot === snapshot
  }

  /** @param link the position of a batch that has just been published */
  wake(link: Link): void {
    this.#link ??= link
    if (link.offset - this.#link.offset > LAG_BYTES_MAX) this.subscriber.endTooSlow()
    else if (!this.#isScheduled) this.#run()
  }

  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#owner.scheduler.defer(this.#loading === undefined ? 'streams' : 'reconnects', () => this.#run())
  }

  stop(): void {
    this.#loading?.leave?.()
    this.#loading = this.#adapting = this.#link = this.#output = this.#withheld = this.subscriber.onWritable = undefined
  }

  #run(): void {
    this.#isScheduled = false
    const outer = currentActivity()
    startActivity(this.subscriber.activity)
    try {
      while (this.subscriber.isWritable && this.#step()) {
        if (this.#owner.scheduler.hasTime()) continue
        this.schedule()
        break
      }
    } catch (error) {
      this.subscriber.end(statusOf(error))
    }
    if (this.subscriber.onWritable !== undefined) this.#owner.onProgress(this, this.#link === undefined)
    startActivity(outer)
  }

  /** @returns false if it has to wait */
  #step(): boolean {
    const loading = this.#loading
    if (loading !== undefined && !this.#mayLoad(loading)) return false
    if (!this.#mayAdapt()) return false
    if (this.#output === undefined && !this.#nextBatch()) return loading !== undefined && this.#endSnapshot(loading)
    const { done, value } = this.#output!.next()
    if (done === true) {
      this.#output = undefined
      if (this.#hasSent) this.#index = Math.max(this.#index, this.#outputIndex)
    } else if (value !== undefined) {
      this.#hasSent = true
      if (loading !== undefined) loading.sentBytes += value.length
      if (this.#withheld !== undefined && loading?.leave === undefined) this.#withheld.push(value)
      else this.#send(value)
    }
    return true
  }

  #send(frame: Uint8Array): void {
    if (this.#withheld !== undefined) {
      for (const earlier of this.#withheld) this.subscriber.sendShared(earlier)
      this.#withheld = undefined
    }
    this.subscriber.sendShared(frame)
  }

  #mayAdapt(): boolean {
    if (this.#adapting === undefined) return true
    const { snapshot, from } = this.#adapting
    if (snapshot.events === undefined) return false
    this.#adapting = undefined
    this.#output = snapshot.events.asDifference(from, this.visibility, this.#index, this.#outputIndex)
    return true
  }

  #mayLoad(loading: Loading): boolean {
    if (loading.snapshot !== undefined) {
      const { events } = loading.snapshot
      if (events === undefined) return false
      loading.snapshot = undefined
      this.#output = events.asSnapshot(this.visibility)
      this.#index = Math.max(this.#index, events.index)
    }
    if (loading.leave === undefined && loading.sentBytes >= UNADMITTED_BYTES) {
      loading.isWaiting = true
      loading.leave = this.#owner.admission.enter(() => {
        loading.isWaiting = false
        this.schedule()
      })
    }
    return !loading.isWaiting
  }

  /** @returns false at the end of the log */
  #nextBatch(): boolean {
    for (let filled = this.#link?.filled; filled !== undefined; filled = this.#link.filled) {
      const { batch, next } = filled
      this.#link = next
      if (batch.index <= this.#readIndex) continue
      this.#readIndex = this.#outputIndex = batch.index
      this.#hasSent = false
      this.#output = batch.asChange(this.visibility, this.#index)
      return true
    }
    if (this.#loading === undefined) this.#link = undefined
    return false
  }

  #endSnapshot({ needed, leave }: Loading): boolean {
    if (needed > this.#readIndex) return false
    leave?.()
    this.#loading = this.#link = undefined
    const Index = this.#index
    this.#send(
      this.hasFailover
        ? eventFrame({ Index, EndOfSnapshot: true, HasFailover: true })
        : this.#owner.endOfSnapshot(Index),
    )
    return false
  }
}
