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
import { statusOf } from '../../serve/grpc/status.ts'
import type { GrpcError } from '../../wire/grpc/frames.ts'
import type { Schedule, Steps } from './slices.ts'
import { eventFrame } from './snapshot.ts'
import type { Subscriber } from './subscriber.ts'
import { SubscriberGroup, type View } from './subscriber-group.ts'

/** How long an encoded snapshot is cached for later subscribers. */
const SNAPSHOT_CACHE_MS: Millis = 10_000

export interface Access {
  authorizer: Authorizer
  since: Index
}

export interface Publisher {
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
  ): Cancel
  /** Ends all subscriptions with this error. */
  endAll(reason: GrpcError): void
}

export function makePublisher(host: Pick<Host, 'now' | 'wake'>, store: Store, begin: Schedule): Publisher {
  const subjects = new Map<string, Map<object, SubscriberGroup>>()
  /** Tasks that must finish before later commits are published. The first one is running. */
  const tasks: (() => Iterable<void>)[] = []
  /** Incremented by `endAll`, which invalidates running tasks. */
  let epoch = 0
  let offCommit: Cancel | undefined
  let cancelEviction: Cancel | undefined

  function endAll(reason: GrpcError): void {
    epoch += 1
    for (const groups of subjects.values()) for (const group of groups.values()) group.end(reason)
  }

  /** For work that all subjects share: any subscriber may have missed a change. */
  function failAll(error: unknown): void {
    endAll(statusOf(error))
  }

  function failTasks(error: unknown): void {
    tasks.shift()
    failAll(error)
    if (tasks.length > 0) begin(runTasks(), failTasks)
  }

  function beginFor(group: SubscriberGroup, task: Steps): void {
    begin(task, (error) => group.end(statusOf(error)))
  }

  function onCommit({ index, changes }: Commit): void {
    const crowded: DeferredNode[] = []
    const updates = store.read((txn) => healthUpdates(txn, changes, subjects, crowded))
    if (crowded.length === 0 && tasks.length === 0) enqueue(index, updates)
    else serialize(() => scanNodes(index, updates, crowded))
  }

  function enqueue(index: Index, updates: HealthUpdates): void {
    for (const [key, changed] of updates) {
      // The subscribers may have left meanwhile.
      for (const group of subjects.get(key)?.values() ?? []) {
        if (group.enqueue(index, changed)) beginFor(group, group.publish())
      }
    }
  }

  /** Runs tasks in order, so that an index is published only after all earlier changes. */
  function serialize(work: () => Iterable<void>): void {
    if (tasks.push(work) === 1) begin(runTasks(), failTasks)
  }

  function* runTasks(): Generator<void> {
    for (let work = tasks[0]; work !== undefined; work = tasks[0]) {
      yield* work()
      tasks.shift()
    }
  }

  function* scanNodes(index: Index, updates: HealthUpdates, nodes: readonly DeferredNode[]): Generator<void> {
    const startEpoch = epoch
    const { rows } = store.snapshot()
    try {
      for (const node of nodes) {
        for (const [subject, changed] of yield* nodeUpdates(rows, node, subjects)) {
          updates.set(subject, new Map([...(updates.get(subject) ?? []), ...changed]))
        }
      }
    } finally {
      rows.release()
    }
    if (epoch === startEpoch) enqueue(index, updates)
  }

  function view(subject: HealthSubject): View {
    const { rows } = store.snapshot()
    try {
      const { index, instances } = healthSnapshot(rows, subject)
      // Index 0 is reserved for subscribers without a view.
      return { index: Math.max(1, index), instances, release: () => rows.release() }
    } catch (error) {
      rows.release()
      throw error
    }
  }

  function scheduleEviction(): void {
    cancelEviction ??= host.wake(host.now() + SNAPSHOT_CACHE_MS, () => {
      cancelEviction = undefined
      for (const groups of subjects.values()) for (const group of groups.values()) group.dropSnapshot()
    })
  }

  function groupOf(key: string, authorizer: Authorizer, permissionsKey: object): SubscriberGroup {
    let groups = subjects.get(key)
    if (groups === undefined) {
      groups = new Map()
      subjects.set(key, groups)
      offCommit ??= store.onCommit(guarded(onCommit, failAll))
    }
    let group = groups.get(permissionsKey)
    if (group === undefined) {
      group = new SubscriberGroup(authorizer, store.applied)
      groups.set(permissionsKey, group)
    }
    return group
  }

  function drop(key: string, permissionsKey: object): void {
    const groups = subjects.get(key)!
    groups.delete(permissionsKey)
    if (groups.size === 0) subjects.delete(key)
    if (subjects.size > 0) return
    offCommit?.()
    offCommit = undefined
    cancelEviction?.()
    cancelEviction = undefined
  }

  return {
    subscribe(subject, { authorizer, since }, subscriber, resubscribed) {
      const key = healthSubject(subject)
      let group: SubscriberGroup | undefined
      let unsubscribed = false
      if (resubscribed) subscriber.sendSnapshot(eventFrame({ Index: 0, NewSnapshotToFollow: true }))
      const joinGroup = () => {
        group = groupOf(key, subject.peer ? importedAuthorizer(authorizer) : authorizer, permissionsKeyOf(authorizer))
        scheduleEviction()
        beginFor(
          group,
          group.join(subscriber, () => view(subject), since),
        )
      }
      const join = guarded(joinGroup, (error) => subscriber.end(statusOf(error)))
      if (tasks.length === 0) join()
      else
        serialize(() => {
          if (!unsubscribed) join()
          return []
        })
      return () => {
        unsubscribed = true
        group?.leave(subscriber)
        if (group?.empty) drop(key, permissionsKeyOf(authorizer))
      }
    },

    endAll,
  }
}

/** Identifies a set of permissions. Tokens with the same policies share it. */
function permissionsKeyOf(authorizer: Authorizer): object {
  return authorizer.rules ?? authorizer
}
