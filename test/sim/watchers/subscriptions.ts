/** Subscribers of every topic, which compare the sum of their events with a fresh read. */

import { View } from '../../../src/agent/reads/views/stream-view.ts'
import { type Access, Publisher } from '../../../src/agent/server/subscribe/publisher.ts'
import { Subscriber } from '../../../src/agent/server/subscribe/subscriber.ts'
import { makeTopicPublisher } from '../../../src/agent/server/subscribe/topic-publisher.ts'
import type { Authorizer } from '../../../src/core/acl/authorizer.ts'
import { withScheduler } from '../../../src/host/scheduler.ts'
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import {
  ENTRY_TOPICS,
  SERVICE_HEALTH,
  SERVICE_HEALTH_CONNECT,
  SERVICE_LIST,
} from '../../../src/model/catalog/subscribe.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import { makeUnframe } from '../../../src/wire/grpc/frames.ts'
import { subscribeEvent, subscribeRequest } from '../../../src/wire/grpc/subscribe.ts'
import { decode, message, messages, optional, text, uint } from '../../../src/wire/protobuf/protobuf.ts'
import type { CommandGenerator } from '../../interop/log/fixture.ts'
import type { TestCluster } from '../../support/cluster.ts'
import { randomToken, service, TOKENS } from './queries.ts'
import { IndexOrder } from './watcher.ts'

export const TOPICS = [SERVICE_HEALTH, SERVICE_HEALTH_CONNECT, SERVICE_LIST, ...ENTRY_TOPICS.keys()]

/** The client's side of one subscription. Both lists have one line per item, in any order. */
interface Mirror {
  subscribe(access: Access, subscriber: Subscriber): void
  receive(event: Uint8Array): void
  index(): number
  received(): string[]
  /** @throws ConsulError if the token may not make the equivalent read */
  expected(authorizer: Authorizer): string[]
}

export interface Subscription {
  name: string
  topic: number
  changes: number
  /** Call after each commit. @returns the violation, if any */
  check(): string | undefined
}

interface TopicEvent {
  Index: number
  Batch: { Events: TopicEvent[] } | null
  Entry: { Op: number; Entry: { Name: string; Raft: { ModifyIndex: number } | null } | null } | null
  Service: { Op: number; Name: string } | null
}

const raftIndex = message<{ ModifyIndex: number }>({ ModifyIndex: uint(2) })
type EntryUpdate = NonNullable<TopicEvent['Entry']>
const entry = message<NonNullable<EntryUpdate['Entry']>>({ Name: text(2), Raft: optional(4, raftIndex) })
const SINGLE = {
  Index: uint(1),
  Entry: optional(11, message<EntryUpdate>({ Op: uint(1), Entry: optional(2, entry) })),
  Service: optional(12, message<NonNullable<TopicEvent['Service']>>({ Op: uint(1), Name: text(2) })),
}
const batch = message<{ Events: TopicEvent[] }>({ Events: messages(1, message<TopicEvent>(SINGLE)) })
const topicEvent = message<TopicEvent>({ ...SINGLE, Batch: optional(4, batch) })

/** A row's index stands for its content. */
function lineOf({ Node, Service, Checks }: CheckServiceNode): string {
  const checks = (Checks ?? []).map(({ CheckID, ModifyIndex }) => `${CheckID}@${ModifyIndex}`)
  return `${Node.Node}@${Node.ModifyIndex}/${Service.ID}@${Service.ModifyIndex}[${checks}]`
}

export class Subscriptions {
  readonly #cluster: TestCluster
  readonly #tasks: (() => void)[] = []
  readonly #host = withScheduler({
    now: () => 0,
    wake: () => () => {},
    soon: (run: () => void) => void this.#tasks.push(run),
  })
  readonly #scheduler = this.#host.scheduler
  readonly #health: Publisher
  readonly #topics: ReturnType<typeof makeTopicPublisher>

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
    this.#health = new Publisher(this.#host, cluster.store, this.#scheduler)
    this.#topics = makeTopicPublisher(cluster.store, this.#scheduler)
  }

  /** Delivers all pending events. */
  flush(): void {
    while (this.#tasks.length > 0) this.#tasks.shift()!()
  }

  open(gen: CommandGenerator, topic: number): Subscription {
    const isHealth = topic === SERVICE_HEALTH || topic === SERVICE_HEALTH_CONNECT
    const key = isHealth || (topic !== SERVICE_LIST && gen.chance(0.3)) ? service(gen) : ''
    const [peer, token] = [isHealth ? gen.mostly('', ['west']) : '', randomToken(gen)]
    const authorizer = TOKENS[token]!
    const mirror = isHealth ? this.#healthMirror(topic, key, peer) : this.#topicMirror(topic, key)
    const unframe = makeUnframe(1 << 20)
    const write = (bytes: Uint8Array) => {
      for (const event of unframe(bytes)) mirror.receive(event)
      return true
    }
    // A change of the service's failover resets the subscription.
    const subscribe = (): void =>
      mirror.subscribe({ authorizer, since: 0 }, new Subscriber({ write, end: subscribe }, this.#scheduler))
    subscribe()
    const order = new IndexOrder()
    let last = ''
    const subscription: Subscription = {
      name: `topic ${topic} of "${key}", peer "${peer}", ${token} token`,
      topic,
      changes: 0,
      check() {
        const received = mirror.received().sort().join(' ')
        const hasChanged = received !== last
        last = received
        if (hasChanged) subscription.changes += 1
        try {
          const expected = [...new Set(mirror.expected(authorizer))].sort().join(' ')
          if (received !== expected) return `the events add up to "${received}", but a read has "${expected}"`
        } catch (error) {
          if (!(error instanceof ConsulError)) throw error
        }
        return order.next(mirror.index(), hasChanged)
      },
    }
    return subscription
  }

  #healthMirror(topic: typeof SERVICE_HEALTH | typeof SERVICE_HEALTH_CONNECT, name: string, peer: string): Mirror {
    let view = new View()
    const args = { ServiceName: name, Connect: topic === SERVICE_HEALTH_CONNECT, PeerName: peer }
    return {
      subscribe: (access, to) => {
        view = new View()
        this.#health.subscribe({ topic, service: name, peer }, access, to, 0)
      },
      receive: (event) => view.apply(decode(subscribeEvent, event)),
      index: () => view.index,
      received: () => view.instances.map(lineOf),
      expected: (authorizer) => (this.#cluster.call('Health.ServiceNodes', args, authorizer).Nodes ?? []).map(lineOf),
    }
  }

  #topicMirror(Topic: number, Key: string): Mirror {
    const items = new Map<string, string>()
    let index = 0
    const subject = this.#topics.subjectOf({ ...subscribeRequest.zero(), Topic, Key, WildcardSubject: Key === '' })
    return {
      subscribe: (access, to) => this.#topics.subscribe(subject, access, to, false),
      receive(bytes) {
        const event = decode(topicEvent, bytes)
        index = event.Index
        for (const { Entry, Service } of event.Batch?.Events ?? [event]) {
          const name = (Entry?.Entry ?? Service)?.Name
          if (name === undefined) continue
          if ((Entry ?? Service)!.Op !== 0) items.delete(name)
          else items.set(name, Entry ? `${name}@${Entry.Entry?.Raft?.ModifyIndex}` : name)
        }
      },
      index: () => index,
      received: () => [...items.values()],
      expected: (authorizer) =>
        Topic === SERVICE_LIST ? this.#names(authorizer) : this.#entries(Topic, Key, authorizer),
    }
  }

  #names(authorizer: Authorizer): string[] {
    const { Nodes } = this.#cluster.call('Internal.ServiceDump', { UseServiceKind: true, ServiceKind: '' })
    const names = (Nodes ?? []).map(({ Service }) => Service.Service)
    return names.filter((name) => authorizer.allowed('service', 'read', name))
  }

  #entries(topic: number, key: string, authorizer: Authorizer): string[] {
    const { Entries } = this.#cluster.call(
      'ConfigEntry.ListAll',
      { Kinds: [ENTRY_TOPICS.get(topic) ?? ''] },
      authorizer,
    )
    return (Entries ?? [])
      .filter(({ Name }) => key === '' || Name.toLowerCase() === key.toLowerCase())
      .map(({ Name, ModifyIndex }) => `${Name}@${ModifyIndex}`)
  }
}
