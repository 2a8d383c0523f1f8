/** Publishes the topics of topics.ts: a snapshot for each new subscriber, then the changes of each commit. */
import type { Index } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import type { Commit, Store } from '../../../core/store/store.ts'
import type { Cancel } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { eventFrame } from '../../../wire/grpc/event-frames.ts'
import { frame, type GrpcError } from '../../../wire/grpc/frames.ts'
import { topicEvent } from '../../../wire/grpc/topic-events.ts'
import type { Access } from './publisher.ts'
import type { Subscriber } from './subscriber.ts'
import { type Item, type Subject, type Topic, topicSubject } from './topics.ts'

/** Rows that a snapshot may skip in one step. */
const SKIPS_PER_STEP = 256

export interface TopicPublisher {
  subjectOf: typeof topicSubject
  /**
   * Like `Publisher.subscribe`, but never resumes.
   * @param resubscribed the subscriber has a view, and must discard it
   */
  subscribe(subject: Subject, access: Access, subscriber: Subscriber, resubscribed: boolean): Cancel
  endAll(reason: GrpcError): void
}

interface Subscription extends Subject {
  authorizer: Authorizer
  subscriber: Subscriber
  /** Changes that wait for the end of the snapshot; undefined after that. */
  held: Uint8Array[] | undefined
  /** The applied index when its snapshot was taken. Commits up to it are part of that. */
  from: Index
}

export function makeTopicPublisher(store: Store, scheduler: Scheduler): TopicPublisher {
  const byTopic = new Map<Topic, Set<Subscription>>()
  /** The updates that are not yet sent, oldest first. The first is being sent. */
  const queue: { topic: Topic; index: Index; items: Item[] }[] = []
  let offCommit: Cancel | undefined

  const isActive = (subscription: Subscription) => byTopic.get(subscription.topic)?.has(subscription) === true

  function fail(subscription: Subscription, error: unknown): void {
    remove(subscription)
    subscription.subscriber.end(statusOf(error))
  }

  function failTopic(topic: Topic, error: unknown): void {
    for (const subscription of [...(byTopic.get(topic) ?? [])]) fail(subscription, error)
  }

  function onCommit({ index, changes }: Commit): void {
    for (const topic of byTopic.keys()) {
      try {
        const items = store.read((txn) => topic.updates(txn, changes))
        if (items.length > 0 && queue.push({ topic, index, items }) === 1)
          scheduler.start('streams', publish(), skipUpdate)
      } catch (error) {
        failTopic(topic, error)
      }
    }
  }

  function skipUpdate(error: unknown): void {
    failTopic(queue.shift()!.topic, error)
    if (queue.length > 0) scheduler.start('streams', publish(), skipUpdate)
  }

  function* publish(): Generator<void> {
    for (let next = queue[0]; next !== undefined; next = queue[0]) {
      const { topic, index, items } = next
      let whole: Uint8Array | undefined
      for (const subscription of byTopic.get(topic) ?? []) {
        const visible = index > subscription.from ? items.filter((item) => isVisible(subscription, item)) : []
        if (visible.length === 0) continue
        const isWhole = visible.length === items.length
        const event = (isWhole ? whole : undefined) ?? framed(index, visible)
        if (isWhole) whole = event
        if (subscription.held === undefined) subscription.subscriber.sendChange(event)
        else subscription.held.push(event)
        yield
      }
      queue.shift()
    }
  }

  function* sendSnapshot(subscription: Subscription, since: Index, resubscribed: boolean): Generator<void> {
    const { topic, name, subscriber } = subscription
    const { applied, rows } = store.snapshot()
    subscription.from = applied
    try {
      const snapshot = topic.snapshot(rows, name)
      // Index 0 is reserved for subscribers without a view.
      const Index = Math.max(1, snapshot.index, since)
      // An equal index does not prove an equal view: a restore or an ACL change may lie in between.
      if (resubscribed && isActive(subscription))
        subscriber.sendShared(eventFrame({ Index: 0, NewSnapshotToFollow: true }))
      let skipped = 0
      for (const item of snapshot.items) {
        if (!isActive(subscription)) return
        if (item !== undefined && isVisible(subscription, item)) {
          const event = framed(Index, [item])
          subscriber.sendShared(event)
          yield
        } else if (++skipped % SKIPS_PER_STEP === 0) yield
      }
      subscriber.sendShared(eventFrame({ Index, EndOfSnapshot: true }))
    } finally {
      rows.release()
    }
    for (const event of subscription.held ?? []) subscriber.sendChange(event)
    subscription.held = undefined
  }

  function remove(subscription: Subscription): void {
    const all = byTopic.get(subscription.topic)
    if (all?.delete(subscription) && all.size === 0) byTopic.delete(subscription.topic)
    if (byTopic.size > 0) return
    offCommit?.()
    offCommit = undefined
  }

  return {
    subjectOf: topicSubject,
    subscribe(subject, { authorizer, since }, subscriber, resubscribed) {
      const subscription: Subscription = { ...subject, authorizer, subscriber, held: [], from: Infinity }
      byTopic.set(subject.topic, (byTopic.get(subject.topic) ?? new Set()).add(subscription))
      offCommit ??= store.onCommit(onCommit)
      scheduler.start(
        'streams',
        sendSnapshot(subscription, since, resubscribed),
        (error) => fail(subscription, error),
        subscriber.activity,
      )
      return () => remove(subscription)
    },
    endAll(reason) {
      for (const subscription of [...byTopic.values()].flatMap((all) => [...all])) {
        remove(subscription)
        subscription.subscriber.end(reason)
      }
    },
  }
}

function isVisible({ topic, name, authorizer }: Subscription, item: Item): boolean {
  return (name === undefined || name === fold(item.name)) && topic.mayRead(authorizer, item.name)
}

function framed(index: Index, items: readonly Item[]): Uint8Array {
  return frame(
    topicEvent(
      index,
      items.map((item) => item.payload()),
    ),
  )
}
