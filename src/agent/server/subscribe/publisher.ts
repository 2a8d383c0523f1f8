/**
 * Publishes service health changes to subscribers, derived from the stream of commits. Services without subscribers
 * cost nothing, and the cost of a commit is proportional to what it changed.
 */

import { BoundedCache } from '../../../base/cache/bounded-cache.ts'
import { guarded } from '../../../base/containment.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Entry } from '../../../core/raft/messages.ts'
import {
  type DeferredNode,
  type HealthSubject,
  type HealthUpdates,
  healthSnapshot,
  healthSubject,
  healthUpdates,
  nodeUpdates,
} from '../../../core/store/catalog/health-updates.ts'
import { findDeclaration } from '../../../core/store/sites/declarations.ts'
import { declaredIn } from '../../../core/store/sites/failover.ts'
import type { Commit, Store } from '../../../core/store/store.ts'
import { Admission, type AdmissionLimits } from '../../../host/admission.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { SERVICE_HEALTH } from '../../../model/catalog/subscribe.ts'
import { COMMAND_NUMBERS } from '../../../model/command.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { eventFrame } from '../../../wire/grpc/event-frames.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { Feed, type View } from './feed.ts'
import { Reader } from './reader.ts'
import type { Subscriber } from './subscriber.ts'
import { seesAllByRules, visibilityOf } from './visibility.ts'

/** How long a snapshot is cached for later subscribers. */
const SNAPSHOT_CACHE_MS: Millis = 10_000
/** How long changes are kept for subscribers that come from another server. */
const RESUME_MS: Millis = 60_000
/** Large snapshots being sent at a time. Each may hold about 200 KiB in the buffers of its connection. */
export const SNAPSHOTS: AdmissionLimits = { slots: 64, leaseMs: 500, lane: 'reconnects' }

/** The commands that usually change the health of services. */
const HEALTH_COMMANDS = new Set<number>([COMMAND_NUMBERS.Register, COMMAND_NUMBERS.Deregister, COMMAND_NUMBERS.Txn])

const NEW_SNAPSHOT = eventFrame({ Index: 0, NewSnapshotToFollow: true })
const REDECLARED = new GrpcError(
  GRPC.aborted,
  'subscription reset: the failover of the service changed, subscribe again',
)

export interface Access {
  authorizer: Authorizer
  /** The least index of a snapshot, so that blocking queries return after a restore or a change of the permissions. */
  since: Index
  /**
   * The blocking queries of Consul's agents do not return for a lower index. Those that time out between
   * `NewSnapshotToFollow` and the end of the snapshot return no instances.
   */
  isConsulAgent?: boolean
  /** The permissions have been the same since this index. Without it, no view is resumed. */
  unchangedSince?: Index | undefined
  /** When the subscriber's view was last served. It rejects a resumption by a server that has started since. */
  servedAt?: Instant | undefined
}

interface Task {
  work(): Iterable<void>
  /** Neither it nor a later one has a change that was acknowledged before this time. */
  after: Instant
}

export class Publisher {
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #store: Store
  readonly #scheduler: Scheduler
  readonly #admission: Admission
  readonly #startedAt: Instant
  readonly #subjects = new Map<string, Feed>()
  /** Counts what the feeds hold for later subscribers. */
  readonly #cached = new BoundedCache<Feed>({}, { onEvict: (feed) => feed.dropCaches(Number.POSITIVE_INFINITY) })
  /** Tasks that must finish before later commits are published. The first one is running. */
  readonly #tasks: Task[] = []
  readonly #stateFreshAt: () => Instant
  /** Subscribers that get no further event, and wait for their error. */
  readonly #ending = new Map<Subscriber, GrpcError>()
  /** Incremented by `endAll`, which invalidates running tasks. */
  #epoch = 0
  #offCommit: Cancel | undefined
  #cancelEviction: Cancel | undefined

  /** @param freshAt the store has every write that was acknowledged before this time */
  constructor(
    host: Pick<Host, 'now' | 'wake' | 'scheduler'>,
    store: Store,
    scheduler: Scheduler,
    freshAt = () => host.now(),
  ) {
    this.#stateFreshAt = freshAt
    this.#host = host
    this.#startedAt = host.now()
    this.#store = store
    this.#scheduler = scheduler
    this.#admission = new Admission(host, SNAPSHOTS)
  }

  /** The memory of the snapshots and changes that are kept for later subscribers. */
  get cachedBytes(): number {
    return this.#cached.bytes
  }

  /** Whether subscribers may be waiting for this log entry to be applied. */
  awaits({ type, data }: Entry): boolean {
    return this.#subjects.size > 0 && type === 'command' && HEALTH_COMMANDS.has(data[0]!)
  }

  /**
   * @param index of the subscriber's view; 0 if it has none
   * @returns a function that unsubscribes
   */
  subscribe(subject: HealthSubject, access: Access, subscriber: Subscriber, index: Index): Cancel {
    const { applied } = this.#store
    let leave: Cancel | undefined
    let unsubscribed = false
    const join = guarded(
      () => {
        if (!unsubscribed) leave = this.#join(subject, access, subscriber, index, applied)
      },
      (error) => subscriber.end(statusOf(error)),
    )
    if (this.#tasks.length === 0) join()
    else
      this.#serialize(function* () {
        yield join()
      })
    return () => {
      unsubscribed = true
      leave?.()
    }
  }

  /**
   * Continues a subscription under other permissions. A reset would cost a snapshot, and with Consul's agents a new
   * connection too.
   * @returns false if it must be reset, because changes are on their way to the subscriber, or it may have to learn of a failover
   */
  reauthorize(subject: HealthSubject, subscriber: Subscriber, authorizer: Authorizer): boolean {
    const feed = this.#subjects.get(healthSubject(subject))
    if (feed === undefined || this.#tasks.length > 0 || this.#failoverOf(subject) !== undefined) return false
    return feed.changeVisibility(subscriber, visibilityOf(authorizer, subject), this.#store.applied)
  }

  /** Ends all subscriptions with this error, in time slices. None gets another event. */
  endAll(reason: GrpcError): void {
    this.#epoch += 1
    for (const feed of this.#subjects.values()) this.#end(feed, reason)
  }

  /** Like `endAll`, at once. */
  stop(reason: GrpcError): void {
    this.endAll(reason)
    for (const _ of this.#sendErrors());
  }

  /** @param applied all changes up to this index are in the feeds */
  #join(subject: HealthSubject, access: Access, subscriber: Subscriber, index: Index, applied: Index): Cancel {
    const visibility = visibilityOf(access.authorizer, subject)
    const feed = this.#feedOf(subject)
    const reader = new Reader(feed, subscriber, visibility)
    const declared = this.#failoverOf(subject)
    reader.hasFailover =
      declared !== undefined &&
      [declared, subject.service].some((name) => access.authorizer.allowed('service', 'read', name))
    try {
      if (!this.#mayResume(access, index) || !feed.resume(reader, index)) {
        if (index > 0 && access.isConsulAgent) reader.sendWithSnapshot(NEW_SNAPSHOT)
        else if (index > 0) subscriber.sendShared(NEW_SNAPSHOT)
        // A view may be ahead of its service by the `since` of an earlier process. Its index must not fall, nor stay if
        // the servers were recovered from an older state.
        feed.load(reader, Math.max(access.since, feed.index < index && index <= applied ? applied : 0))
      }
    } finally {
      if (feed.readers.size === 0) this.#drop(feed)
    }
    return () => {
      feed.remove(subscriber)
      if (feed.readers.size === 0) this.#drop(feed)
    }
  }

  /** @returns the name under which the service has a failover, if it has one */
  #failoverOf({ topic, service, peer }: HealthSubject): string | undefined {
    if (topic !== SERVICE_HEALTH || peer) return undefined
    return this.#store.read((txn) => findDeclaration(txn, 'failover', service))?.Service
  }

  /** An index identifies a view only if that was complete, and the state was not replaced. Index 1 stands for 0 too. */
  #mayResume({ authorizer, unchangedSince = Number.POSITIVE_INFINITY, servedAt }: Access, index: Index): boolean {
    if (servedAt !== undefined && servedAt <= this.#startedAt) return false
    return index >= Math.max(2, unchangedSince, this.#store.lastRestore?.at ?? 0) && seesAllByRules(authorizer)
  }

  #end(feed: Feed, reason: GrpcError): void {
    if (this.#ending.size === 0) this.#scheduler.start('streams', this.#sendErrors(), (error) => this.#failAll(error))
    for (const subscriber of feed.readers.keys()) {
      this.#ending.set(subscriber, reason)
      feed.remove(subscriber)
    }
    this.#drop(feed)
  }

  *#sendErrors(): Generator<void> {
    for (const [subscriber, reason] of this.#ending) {
      this.#ending.delete(subscriber)
      subscriber.end(reason)
      yield
    }
  }

  /** For work that all subjects share: any subscriber may have missed a change. */
  #failAll(error: unknown): void {
    this.endAll(statusOf(error))
  }

  #failTasks(error: unknown): void {
    this.#tasks.shift()
    this.#failAll(error)
    if (this.#tasks.length > 0) this.#scheduler.start('streams', this.#runTasks(), (error) => this.#failTasks(error))
  }

  #onCommit({ index, changes, command }: Commit): void {
    const service = command?.type === 'SystemMetadata' ? declaredIn(command.body.Entry?.Key ?? '') : undefined
    const redeclared = service && this.#subjects.get(healthSubject({ topic: SERVICE_HEALTH, service }))
    if (redeclared) this.#end(redeclared, REDECLARED)
    const crowded: DeferredNode[] = []
    const updates = this.#store.read((txn) => healthUpdates(txn, changes, this.#subjects, crowded))
    if (crowded.length === 0 && this.#tasks.length === 0) this.#enqueue(index, updates)
    else this.#serialize(() => this.#scanNodes(index, updates, crowded))
  }

  #enqueue(index: Index, updates: HealthUpdates): void {
    // The subscribers may have left meanwhile.
    for (const [key, changed] of updates) this.#subjects.get(key)?.enqueue(index, changed)
  }

  /** Runs tasks in order, so that an index is published only after all earlier changes. */
  #serialize(work: () => Iterable<void>): void {
    if (this.#tasks.push({ work, after: this.#stateFreshAt() }) === 1)
      this.#scheduler.start('streams', this.#runTasks(), (error) => this.#failTasks(error))
  }

  *#runTasks(): Generator<void> {
    for (let task = this.#tasks[0]; task !== undefined; task = this.#tasks[0]) {
      yield* task.work()
      this.#tasks.shift()
    }
  }

  *#scanNodes(index: Index, updates: HealthUpdates, nodes: readonly DeferredNode[]): Generator<void> {
    const startEpoch = this.#epoch
    const { rows } = this.#store.snapshot()
    try {
      for (const node of nodes) {
        for (const [subject, changed] of yield* nodeUpdates(rows, node, this.#subjects)) {
          updates.set(subject, new Map([...(updates.get(subject) ?? []), ...changed]))
        }
      }
    } finally {
      rows.release()
    }
    if (this.#epoch === startEpoch) this.#enqueue(index, updates)
  }

  #view(subject: HealthSubject): View {
    const { applied, rows } = this.#store.snapshot()
    try {
      const { index, instances } = healthSnapshot(rows, subject)
      // Index 0 is reserved for subscribers without a view.
      return { index: Math.max(1, index), applied, instances, release: () => rows.release() }
    } catch (error) {
      rows.release()
      throw error
    }
  }

  #scheduleEviction(): void {
    if (this.#cached.size === 0) return
    this.#cancelEviction ??= this.#host.wake(this.#host.now() + SNAPSHOT_CACHE_MS, () => {
      this.#cancelEviction = undefined
      for (const [, feed] of this.#cached.entries()) {
        feed.dropCaches(this.#host.now() - RESUME_MS)
        this.#count(feed)
      }
    })
  }

  #count(feed: Feed): void {
    if (this.#subjects.get(feed.key) !== feed) return
    const bytes = feed.cachedBytes
    if (bytes === 0) this.#cached.delete(feed.key)
    else this.#cached.set(feed.key, feed, bytes)
    this.#scheduleEviction()
  }

  #feedOf(subject: HealthSubject): Feed {
    const key = healthSubject(subject)
    const existing = this.#subjects.get(key)
    if (existing !== undefined) return existing
    const index = this.#store.read((txn) => healthSnapshot(txn, subject).index)
    const start = { index: Math.max(1, index), applied: this.#store.applied }
    const feed: Feed = new Feed(key, start, {
      host: this.#host,
      scheduler: this.#scheduler,
      admission: this.#admission,
      startedAt: this.#startedAt,
      openView: () => this.#view(subject),
      freshAt: () => this.#tasks[0]?.after ?? this.#stateFreshAt(),
      onResize: () => this.#count(feed),
      onException: (error) => this.#end(feed, statusOf(error)),
    })
    this.#subjects.set(key, feed)
    this.#offCommit ??= this.#store.onCommit(
      guarded(
        (commit) => this.#onCommit(commit),
        (error) => this.#failAll(error),
      ),
    )
    return feed
  }

  #drop(feed: Feed): void {
    if (this.#subjects.get(feed.key) !== feed) return
    this.#subjects.delete(feed.key)
    this.#cached.delete(feed.key)
    if (this.#subjects.size > 0) return
    this.#offCommit?.()
    this.#offCommit = undefined
    this.#cancelEviction?.()
    this.#cancelEviction = undefined
  }
}
