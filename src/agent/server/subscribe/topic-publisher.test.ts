/** Tests the topics for config entries and service names, against events recorded from Consul 1.16.4. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { readTopicsRecording } from '../../../../test/support/topics-recording.ts'
import { seededRandom } from '../../../base/random.ts'
import { type Authorizer, allowAll } from '../../../core/acl/authorizer.ts'
import { putConfigEntry } from '../../../core/store/mesh/config-entry.ts'
import { Scheduler } from '../../../host/scheduler.ts'
import { ENTRY_TOPICS, SERVICE_LIST, type SubscribeRequest } from '../../../model/catalog/subscribe.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { GRPC, GrpcError, makeUnframe } from '../../../wire/grpc/frames.ts'
import { subscribeRequest } from '../../../wire/grpc/subscribe.ts'
import { bool, decode, type Message, message, messages, optional, text, uint } from '../../../wire/protobuf/protobuf.ts'
import { Subscriber } from './subscriber.ts'
import { makeTopicPublisher } from './topic-publisher.ts'

const [MESH, DEFAULTS] = [3, 8]

interface Event {
  Index: number
  End: boolean
  Reset: boolean
  Batch: { Events: Event[] } | null
  Entry: { Op: number; Entry: { Name: string } | null } | null
  Service: { Op: number; Name: string } | null
}
const SINGLE = {
  Index: uint(1),
  End: bool(2),
  Reset: bool(3),
  Entry: optional(
    11,
    message<NonNullable<Event['Entry']>>({
      Op: uint(1),
      Entry: optional(2, message<{ Name: string }>({ Name: text(2) })),
    }),
  ),
  Service: optional(12, message<NonNullable<Event['Service']>>({ Op: uint(1), Name: text(2) })),
}
const batchOf = <T extends object>(type: Message<T>) =>
  optional(4, message<{ Events: T[] }>({ Events: messages(1, type) }))
const event = message<Event>({ ...SINGLE, Batch: batchOf(message<Event>(SINGLE)) })

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

/** Any message, undecoded. */
const raw: Message<{ hex: string }> = {
  read(r) {
    const { at } = r
    while (!r.done) r.skip(r.tag() % 8)
    return { hex: hex(r.since(at)) }
  },
  write: () => assert.fail(),
  zero: () => ({ hex: '' }),
}

/** Consul pads the routes of each service in a `bound-api-gateway` with empty references. They are not sent here. */
function boundGatewayOf(encoded: string): unknown {
  const only = <T extends object>(number: number, type: Message<T>) =>
    message<{ all: T[] }>({ all: messages(number, type) })
  const service = message<Record<string, unknown>>({ name: text(1), routes: optional(2, only(1, raw)) })
  const body = message<Record<string, unknown>>({ listeners: messages(2, raw), services: messages(3, service) })
  const found = decode(only(11, only(2, only(11, body))), Buffer.from(encoded, 'hex'))
  return JSON.stringify(found).replaceAll('{"hex":""},', '')
}

/** `+name` for an update, `-name` for a removal. */
function describe(bytes: Uint8Array): string[] {
  const whole = decode(event, bytes)
  return (whole.Batch?.Events ?? [whole]).map(({ End, Reset, Entry, Service }) => {
    if (End || Reset) return End ? 'end' : 'reset'
    return `${(Entry ?? Service)!.Op === 0 ? '+' : '-'}${(Entry?.Entry ?? Service)!.Name}`
  })
}

function setup() {
  const cluster = makeCluster()
  const later: (() => void)[] = []
  let now = 0
  // Every read advances the clock, which keeps time slices short.
  const scheduler = new Scheduler({ now: () => now++, soon: (run) => void later.push(run) })
  const publisher = makeTopicPublisher(cluster.store, scheduler)
  const settle = (slices = Infinity) => {
    for (let i = 0; i < slices && later.length > 0; i++) later.shift()!()
  }
  function subscribe(request: Partial<SubscribeRequest>, authorizer: Authorizer = allowAll, since = 0) {
    const unframe = makeUnframe(1 << 20)
    const peer = { received: [] as Uint8Array[], status: undefined as unknown }
    const subscriber = new Subscriber(
      {
        write: (bytes) => peer.received.push(...unframe(bytes)) > 0,
        end(status) {
          peer.status = status
        },
      },
      scheduler,
    )
    const subject = publisher.subjectOf({ ...subscribeRequest.zero(), WildcardSubject: !request.Key, ...request })
    const stop = publisher.subscribe(subject, { authorizer, since }, subscriber, Boolean(request.Index))
    const read = () => {
      settle()
      return peer.received.splice(0).flatMap(describe)
    }
    return { peer, stop, read }
  }
  const defaults = (Op: 'upsert' | 'delete', Name: string) =>
    cluster.apply({ type: 'ConfigEntry', body: { Op, Entry: completeEntry({ Kind: 'service-defaults', Name }) } })
  return { cluster, publisher, settle, subscribe, defaults }
}

suite('subscription topics', () => {
  test('a subscriber keeps its view while its snapshot waits for its turn', () => {
    const { subscribe, defaults, settle } = setup()
    defaults('upsert', 'web')
    const all = Array.from({ length: 200 }, () => subscribe({ Topic: DEFAULTS, Index: 1 }))
    for (let slice = 0; slice < 1000; slice++) {
      settle(1)
      for (const { peer } of all) assert.notDeepEqual(peer.received.flatMap(describe), ['reset'])
    }
    for (const { read } of all) assert.deepEqual(read(), ['reset', '+web', 'end'])
  })

  test("every kind of entry is sent with Consul's bytes", () => {
    const { entries, snapshots, meshDeletion } = readTopicsRecording()
    const { cluster, subscribe, settle } = setup()
    cluster.store.restore(1, (txn) => {
      for (const entry of entries) putConfigEntry(txn, entry.ModifyIndex, entry)
    })
    const batch = message<{ Batch: { Events: { hex: string }[] } | null }>({ Batch: batchOf(raw) })
    for (const [Topic, kind] of ENTRY_TOPICS) {
      const { peer } = subscribe({ Topic })
      settle()
      // Consul sends its snapshot as one batch, which can exceed gRPC's limit on the size of a message.
      const expected = snapshots[Topic]!.flatMap(
        (each) => decode(batch, Buffer.from(each, 'hex')).Batch?.Events.map((one) => one.hex) ?? [each],
      )
      assert.equal(expected.length > 1, kind !== null, `topic ${Topic} has entries`)
      const comparable = kind === 'bound-api-gateway' ? boundGatewayOf : String
      assert.deepEqual(peer.received.map(hex).map(comparable), expected.map(comparable), `topic ${Topic}`)
    }

    const { peer } = subscribe({ Topic: MESH })
    settle()
    const Entry = completeEntry({ Kind: 'mesh', Name: 'mesh' })
    const { Index } = decode(event, Buffer.from(meshDeletion, 'hex'))
    cluster.store.apply(Index, { type: 'ConfigEntry', body: { Op: 'delete', Entry } })
    settle()
    assert.equal(hex(peer.received.at(-1)!), meshDeletion)

    const [consul] = snapshots[SERVICE_LIST]!
    const names = setup()
    const body = aRegistration({ Node: 'n', Service: aService({ ID: 'consul', Service: 'consul' }) })
    names.cluster.store.apply(decode(event, Buffer.from(consul!, 'hex')).Index, { type: 'Register', body })
    const list = names.subscribe({ Topic: SERVICE_LIST })
    names.settle()
    assert.deepEqual(list.peer.received.map(hex), snapshots[SERVICE_LIST])
  })

  test('a subscriber gets the entries that it names and may read, and their changes', () => {
    const { subscribe, defaults } = setup()
    for (const name of ['api', 'web']) defaults('upsert', name)
    const onlyApi: Authorizer = { all: false, allowed: (_resource, _access, name) => name === 'api' }
    const all = [
      subscribe({ Topic: DEFAULTS }),
      subscribe({ Topic: DEFAULTS, Key: 'WEB', Index: 1 }),
      subscribe({ Topic: DEFAULTS }, onlyApi),
      subscribe({ Topic: DEFAULTS, Key: 'web' }, onlyApi),
      subscribe({ Topic: MESH }),
    ]
    const read = () => all.map((each) => each.read().join(' '))
    assert.deepEqual(read(), ['+api +web end', 'reset +web end', '+api end', 'end', 'end'])
    defaults('delete', 'api')
    defaults('upsert', 'Web')
    assert.deepEqual(read(), ['-api -web +Web', '-web +Web', '-api', '', ''])
  })

  test('a snapshot has at least the index of the last ACL change, and a reset ends the subscription', () => {
    const { subscribe, defaults, publisher, settle } = setup()
    const { peer, read } = subscribe({ Topic: DEFAULTS }, allowAll, 40)
    settle()
    assert.equal(decode(event, peer.received.pop()!).Index, 40)
    const reset = new GrpcError(GRPC.aborted, 'reset')
    publisher.endAll(reset)
    defaults('upsert', 'web')
    assert.deepEqual([read(), peer.status], [[], reset])
  })

  test('invalid subjects are refused', () => {
    const { subscribe } = setup()
    assert.throws(() => subscribe({ Topic: 17 }), { status: GRPC.unimplemented })
    assert.throws(() => subscribe({ Topic: SERVICE_LIST, Key: 'web' }), { status: GRPC.invalidArgument })
    assert.throws(() => subscribe({ Topic: MESH, WildcardSubject: false }), { status: GRPC.invalidArgument })
  })

  test('a view of the service names follows the catalog, whenever it subscribes', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const random = seededRandom(seed)
      const pick = <T>(...choices: T[]) => choices[Math.floor(random.float() * choices.length)]!
      const { cluster, subscribe, settle } = setup()
      const all: ReturnType<typeof subscribe>[] = []
      for (let step = 0; step < 60; step++) {
        const [Node, ID] = [pick('n1', 'n2'), pick('a', 'b', 'c')]
        const Service = aService({ ID, Service: pick('web', 'Web', 'api', 'db'), Kind: pick('', '', 'mesh-gateway') })
        if (pick(true, true, false)) cluster.apply({ type: 'Register', body: aRegistration({ Node, Service }) })
        else cluster.apply({ type: 'Deregister', body: { Node, ServiceID: pick(ID, ID, '') } })
        if (step % 7 === 0) all.push(subscribe({ Topic: SERVICE_LIST }))
        settle(pick(0, 0, 1, 3))
      }
      const rows = cluster.store.read((txn) => [...txn.prefix('services', '')])
      const expected = new Set(rows.filter(({ Service }) => Service.Kind === '').map(({ Service }) => Service.Service))
      for (const { read } of all) {
        const view = new Set<string>()
        for (const line of read().filter((each) => each !== 'end')) {
          assert.equal(view.has(line.slice(1)), line[0] === '-', `seed ${seed}: ${line}`)
          view[line[0] === '+' ? 'add' : 'delete'](line.slice(1))
        }
        assert.deepEqual(view, expected, `seed ${seed}`)
      }
    }
  })
})
