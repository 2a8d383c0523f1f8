/**
 * The subscribers of one service that have the same permissions. Each change and the initial snapshot are encoded once
 * for all of them.
 */
import type { Index } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { mayReadInstance } from '../../core/methods/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { ServiceHealthUpdate } from '../../model/catalog/subscribe.ts'
import type { GrpcError } from '../../wire/grpc/frames.ts'
import { eventFrame, Snapshot } from './snapshot.ts'
import type { Subscriber } from './subscriber.ts'

/** A point-in-time view of the instances. It is iterated incrementally and must be released afterwards. */
export interface View {
  index: Index
  instances: Iterable<CheckServiceNode>
  release(): void
}

/** Maximum number of instances per event, which is encoded without yielding. */
const EVENT_INSTANCES_MAX = 32

export class SubscriberGroup {
  readonly #authorizer: Authorizer
  readonly #since: Index
  /** Subscribers that have received the snapshot and now receive changes. */
  readonly #subscribers = new Set<Subscriber>()
  /** Unpublished changes, coalesced to one update per instance across commits. */
  #changes: { index: Index; updates: Map<string, ServiceHealthUpdate> } | undefined
  /** Number of change batches published. */
  #published = 0
  /** A batch is being published. */
  #publishing = false
  /** The highest index sent to any subscriber. */
  #index: Index = 0
  /** Replaced by `end`, which makes running generators stop. */
  #epoch = {}
  #snapshot: Snapshot | undefined
  #size = 0

  /** @param since the index of the first subscriber's snapshot; changes up to it are ignored */
  constructor(authorizer: Authorizer, since: Index) {
    this.#authorizer = authorizer
    this.#since = since
  }

  get empty(): boolean {
    return this.#size === 0
  }

  /** Queues changes. @returns whether the caller must schedule `publish` */
  enqueue(index: Index, updates: ReadonlyMap<string, ServiceHealthUpdate>): boolean {
    if (index <= this.#since) return false
    const existing = this.#changes
    if (existing === undefined) this.#changes = { index, updates: new Map(updates) }
    else {
      existing.index = index
      for (const [instance, update] of updates) {
        // Moves it to the end.
        existing.updates.delete(instance)
        existing.updates.set(instance, update)
      }
    }
    return existing === undefined && !this.#publishing
  }

  /** Publishes the queued changes, one subscriber per step. */
  *publish(): Generator<unknown> {
    const epoch = this.#epoch
    while (this.#changes !== undefined) {
      const { index, updates } = this.#changes
      this.#changes = undefined
      this.#publishing = true
      yield* this.#publishBatch(index, updates, epoch)
      if (epoch !== this.#epoch) return
      this.#publishing = false
      this.#published += 1
    }
    yield* this.#admit()
    if (this.#snapshot?.stale) this.dropSnapshot()
  }

  /**
   * Sends a batch as one event, or as several if it is large. Only the last carries the new index, so that a blocking
   * query sees the whole batch.
   */
  *#publishBatch(index: Index, updates: ReadonlyMap<string, ServiceHealthUpdate>, epoch: object): Generator<unknown> {
    let visible: ServiceHealthUpdate[] = []
    for (const update of updates.values()) {
      if (!this.#isVisible(update.CheckServiceNode)) continue
      if (visible.length === EVENT_INSTANCES_MAX) {
        yield* this.#broadcast(Math.min(this.#index, index - 1), visible, epoch)
        if (epoch !== this.#epoch) return
        visible = []
      }
      visible.push(update)
    }
    if (visible.length > 0) yield* this.#broadcast(index, visible, epoch)
  }

  *#broadcast(index: Index, updates: readonly ServiceHealthUpdate[], epoch: object): Generator<unknown> {
    this.#index = Math.max(this.#index, index)
    const frame = changesFrame(index, updates)
    this.#snapshot?.change(index, frame)
    for (const subscriber of [...this.#subscribers]) {
      subscriber.sendChange(frame)
      yield
      if (epoch !== this.#epoch) return
    }
  }

  /**
   * @param since the index of the subscriber's last ACL change; its snapshot has at least this index
   * @returns the task that sends the snapshot, which is encoded first unless a cached one exists
   */
  join(subscriber: Subscriber, openView: () => View, since: Index): Generator<void> {
    this.#size += 1
    const existing = this.#snapshot
    const view = existing === undefined ? openView() : undefined
    const snapshot = existing ?? new Snapshot(view!.index)
    if (view !== undefined) this.#index = Math.max(this.#index, view.index)
    this.#snapshot = snapshot
    snapshot.raise(since)
    // The snapshot must include all changes that were committed before the subscriber joined.
    snapshot.addReader(subscriber, this.#published + Number(this.#publishing) + Number(this.#changes !== undefined))
    return view === undefined ? this.#admit() : this.#make(snapshot, view)
  }

  leave(subscriber: Subscriber): void {
    this.#size -= 1
    this.#subscribers.delete(subscriber)
    this.#snapshot?.leave(subscriber)
    if (this.empty) this.dropSnapshot()
  }

  /** Drops the cached snapshot, unless a subscriber is still receiving it. */
  dropSnapshot(): void {
    if (this.#size > this.#subscribers.size) return
    if (this.#snapshot !== undefined) this.#snapshot.abandoned = true
    this.#snapshot = undefined
  }

  end(reason: GrpcError): void {
    for (const subscriber of this.#subscribers) subscriber.end(reason)
    this.#snapshot?.end(reason)
    this.#snapshot = undefined
    this.#changes = undefined
    this.#publishing = false
    this.#epoch = {}
  }

  *#make(snapshot: Snapshot, view: View): Generator<void> {
    try {
      yield* snapshot.make(this.#visible(view.instances))
    } finally {
      view.release()
    }
    yield* this.#admit()
  }

  *#visible(instances: Iterable<CheckServiceNode>): Generator<CheckServiceNode | undefined> {
    for (const instance of instances) yield this.#isVisible(instance) ? instance : undefined
  }

  #isVisible(instance: CheckServiceNode): boolean {
    return this.#authorizer.all || mayReadInstance(this.#authorizer, instance)
  }

  /** Starts sending changes to the subscribers that have received the whole snapshot, one per step. */
  *#admit(): Generator<void> {
    for (;;) {
      const subscriber = this.#snapshot?.finishOne(this.#published)
      if (subscriber === undefined) return
      this.#subscribers.add(subscriber)
      yield
    }
  }
}

function changesFrame(index: Index, updates: readonly ServiceHealthUpdate[]): Uint8Array {
  const events = updates.map((ServiceHealth) => ({ Index: index, ServiceHealth }))
  return eventFrame(events.length === 1 ? events[0]! : { Index: index, EventBatch: { Events: events } })
}
