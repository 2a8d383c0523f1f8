/**
 * Publishes service health changes to subscribers, derived from the stream of commits. Services without subscribers
 * cost nothing, and the cost of a commit is proportional to what it changed.
 */
import { guarded } from '../../base/containment.ts'
import type { Index, Millis } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { importedAuthorizer } from '../../core/methods/catalog/imported.ts'
import {
  type DeferredNode,
  type HealthSubject,
  type HealthUpdates,
  healthSnapshot,
  healthSubject,
  healthUpdates,
  nodeUpdates,
} from '../../core/store/catalog/health-updates.ts'
import type { Commit, Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Scheduler } from '../../host/scheduler.ts'
import { statusOf } from '../../serve/grpc/status.ts'
import type { GrpcError } from '../../wire/grpc/frames.ts'
import { eventFrame } from './snapshot.ts'
import type { Subscriber } from './subscriber.ts'
import { SubscriberGroup, type View } from './subscriber-group.ts'

/** How long an encoded snapshot is cached for later subscribers. */
const SNAPSHOT_CACHE_MS: Millis = 10_000

export interface Access {
  authorizer: Authorizer
  since: Index
}

export class Publisher {
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #store: Store
  readonly #scheduler: Scheduler
  readonly #subjects = new Map<string, Map<object, SubscriberGroup>>()
  /** Tasks that must finish before later commits are published. The first one is running. */
  readonly #tasks: (() => Iterable<void>)[] = []
  /** Incremented by `endAll`, which invalidates running tasks. */
  #epoch = 0
  #offCommit: Cancel | undefined
  #cancelEviction: Cancel | undefined

  constructor(host: Pick<Host, 'now' | 'wake'>, store: Store, scheduler: Scheduler) {
    this.#host = host
    this.#store = store
    this.#scheduler = scheduler
  }

  /**
   * @param authorizer subscribers with the same permissions share a group
   * @param since the index of the token's last ACL change; the snapshot has at least this index, so that blocking
   *   queries return
   * @param resubscribed the subscriber has an earlier view and must discard it
   * @returns a function that unsubscribes
   */
  subscribe(
    subject: HealthSubject,
    { authorizer, since }: Access,
    subscriber: Subscriber,
    resubscribed: boolean,
  ): Cancel {
    const key = healthSubject(subject)
    let group: SubscriberGroup | undefined
    let unsubscribed = false
    if (resubscribed) subscriber.sendSnapshot(eventFrame({ Index: 0, NewSnapshotToFollow: true }))
    const joinGroup = () => {
      group = this.#groupOf(
        key,
        subject.peer ? importedAuthorizer(authorizer) : authorizer,
        permissionsKeyOf(authorizer),
      )
      this.#scheduleEviction()
      this.#beginFor(
        group,
        group.join(subscriber, () => this.#view(subject), since),
      )
    }
    const join = guarded(joinGroup, (error) => subscriber.end(statusOf(error)))
    if (this.#tasks.length === 0) join()
    else
      this.#serialize(() => {
        if (!unsubscribed) join()
        return []
      })
    return () => {
      unsubscribed = true
      group?.leave(subscriber)
      if (group?.empty) this.#drop(key, permissionsKeyOf(authorizer))
    }
  }

  /** Ends all subscriptions with this error. */
  endAll(reason: GrpcError): void {
    this.#epoch += 1
    for (const groups of this.#subjects.values()) for (const group of groups.values()) group.end(reason)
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

  #beginFor(group: SubscriberGroup, task: Iterator<unknown>): void {
    this.#scheduler.start('streams', task, (error) => group.end(statusOf(error)))
  }

  #onCommit({ index, changes }: Commit): void {
    const crowded: DeferredNode[] = []
    const updates = this.#store.read((txn) => healthUpdates(txn, changes, this.#subjects, crowded))
    if (crowded.length === 0 && this.#tasks.length === 0) this.#enqueue(index, updates)
    else this.#serialize(() => this.#scanNodes(index, updates, crowded))
  }

  #enqueue(index: Index, updates: HealthUpdates): void {
    for (const [key, changed] of updates) {
      // The subscribers may have left meanwhile.
      for (const group of this.#subjects.get(key)?.values() ?? []) {
        if (group.enqueue(index, changed)) this.#beginFor(group, group.publish())
      }
    }
  }

  /** Runs tasks in order, so that an index is published only after all earlier changes. */
  #serialize(work: () => Iterable<void>): void {
    if (this.#tasks.push(work) === 1)
      this.#scheduler.start('streams', this.#runTasks(), (error) => this.#failTasks(error))
  }

  *#runTasks(): Generator<void> {
    for (let work = this.#tasks[0]; work !== undefined; work = this.#tasks[0]) {
      yield* work()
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
    const { rows } = this.#store.snapshot()
    try {
      const { index, instances } = healthSnapshot(rows, subject)
      // Index 0 is reserved for subscribers without a view.
      return { index: Math.max(1, index), instances, release: () => rows.release() }
    } catch (error) {
      rows.release()
      throw error
    }
  }

  #scheduleEviction(): void {
    this.#cancelEviction ??= this.#host.wake(this.#host.now() + SNAPSHOT_CACHE_MS, () => {
      this.#cancelEviction = undefined
      for (const groups of this.#subjects.values()) for (const group of groups.values()) group.dropSnapshot()
    })
  }

  #groupOf(key: string, authorizer: Authorizer, permissionsKey: object): SubscriberGroup {
    let groups = this.#subjects.get(key)
    if (groups === undefined) {
      groups = new Map()
      this.#subjects.set(key, groups)
      this.#offCommit ??= this.#store.onCommit(
        guarded(
          (arg0) => this.#onCommit(arg0),
          (error) => this.#failAll(error),
        ),
      )
    }
    let group = groups.get(permissionsKey)
    if (group === undefined) {
      group = new SubscriberGroup(authorizer, this.#store.applied)
      groups.set(permissionsKey, group)
    }
    return group
  }

  #drop(key: string, permissionsKey: object): void {
    const groups = this.#subjects.get(key)!
    groups.delete(permissionsKey)
    if (groups.size === 0) this.#subjects.delete(key)
    if (this.#subjects.size > 0) return
    this.#offCommit?.()
    this.#offCommit = undefined
    this.#cancelEviction?.()
    this.#cancelEviction = undefined
  }
}

/** Identifies a set of permissions. Tokens with the same policies share it. */
function permissionsKeyOf(authorizer: Authorizer): object {
  return authorizer.rules ?? authorizer
}
