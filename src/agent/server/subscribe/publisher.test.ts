/** Tests that a subscriber's view always matches a recent state of the catalog and never goes back in time. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { type Authorizer, allowAll } from '../../../core/acl/authorizer.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { SERVICE_HEALTH, type SubscribeEvent } from '../../../model/catalog/subscribe.ts'
import { GrpcError, makeUnframe } from '../../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../../wire/grpc/subscribe.ts'
import { decode } from '../../../wire/protobuf/protobuf.ts'
import { Publisher, SNAPSHOTS } from './publisher.ts'
import { Subscriber } from './subscriber.ts'

const later: (() => void)[] = []
/** Every read advances the clock, which keeps time slices short. */
let now = 0
const host = withScheduler({ now: () => now++, wake: () => () => {}, soon: (run: () => void) => void later.push(run) })
const { scheduler } = host

function setup() {
  const cluster = makeCluster()
  // Its own clock stands still, so that no snapshot's lease ends.
  const publisher = new Publisher({ ...host, now: () => 0 }, cluster.store, scheduler)
  const register = (Node: string, Service = 'web', Port = 1, Tags: string[] = []) =>
    cluster.call('Catalog.Register', aRegistration({ Node, Service: aService({ Service, Port, Tags }) }))
  return {
    cluster,
    publisher,
    register,
    settle() {
      while (later.length > 0) later.shift()!()
    },
  }
}

/** @param writable whether the peer accepts data without backpressure */
function makePeer(writable = true) {
  const frames: Uint8Array[] = []
  const unframe = makeUnframe(1 << 20)
  const peer = {
    frames,
    writable,
    ended: undefined as string | undefined,
    events: () => frames.splice(0).flatMap((frame) => unframe(frame).map((bytes) => decode(subscribeEvent, bytes))),
    self: undefined as unknown as Subscriber,
  }
  const write = (bytes: Uint8Array) => {
    frames.push(bytes)
    return peer.writable
  }
  const end = (error?: { status: number }) => {
    peer.ended = String(error?.status)
  }
  peer.self = new Subscriber({ write, end }, scheduler)
  return peer
}

const summarize = (events: SubscribeEvent[]) =>
  events.map(({ Index, ServiceHealth, EventBatch, EndOfSnapshot, NewSnapshotToFollow }) => {
    const nodes = (EventBatch?.Events ?? [{ ServiceHealth }]).map((event) => {
      const { Op, CheckServiceNode } = event.ServiceHealth ?? {}
      return CheckServiceNode && `${Op === 1 ? '-' : '+'}${CheckServiceNode.Node.Node}`
    })
    return `${Index} ${EndOfSnapshot ? 'end' : NewSnapshotToFollow ? 'reset' : nodes.join(' ')}`
  })

suite('service health subscribers', () => {
  test('receive a snapshot, then one event per commit', () => {
    const { cluster, publisher, register, settle } = setup()
    register('a')
    register('b')
    const peer = makePeer()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'WEB' }, { authorizer: allowAll, since: 0 }, peer.self, 0)
    settle()
    assert.deepEqual(summarize(peer.events()), ['2 +a', '2 +b', '2 end'])
    cluster.call('Catalog.Register', aRegistration({ Node: 'a', Service: aService({ ID: 'second', Service: 'web' }) }))
    settle()
    cluster.call('Catalog.Register', aRegistration({ Node: 'a', Address: '10.0.0.7' }))
    settle()
    cluster.call('Catalog.Deregister', { Node: 'b' })
    register('c', 'other')
    settle()
    assert.deepEqual(summarize(peer.events()), ['3 +a', '4 +a +a', '5 -b'])
  })

  test('share the encoded frames', () => {
    const { publisher, register, settle } = setup()
    const peers = Array.from({ length: 100 }, () => makePeer())
    for (const { self } of peers)
      publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, self, 0)
    settle()
    register('a')
    settle()
    const [first] = peers
    assert.equal(first!.frames.length, 2)
    for (const { frames } of peers) assert.ok(frames.every((bytes, i) => bytes === first!.frames[i]))
  })

  test('do not go back in time when they join between a commit and its publication', () => {
    const { publisher, register, settle } = setup()
    const early = makePeer()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, early.self, 0)
    settle()
    register('a', 'web', 1)
    register('a', 'web', 2)
    const late = makePeer()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, late.self, 1)
    settle()
    assert.deepEqual(summarize(early.events()), ['1 end', '2 +a'])
    assert.deepEqual(summarize(late.events()), ['0 reset', '2 +a', '2 end'])
  })

  test('of Consul keep their view until the new snapshot is complete', () => {
    const { publisher, register, settle } = setup()
    register('a')
    const peer = makePeer()
    const access = { authorizer: allowAll, since: 0, isConsulAgent: true }
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, access, peer.self, 1)
    while (peer.frames.length === 0) later.shift()!()
    assert.deepEqual(summarize(peer.events()), ['0 reset', '1 +a', '1 end'])
    register('b')
    settle()
    assert.deepEqual(summarize(peer.events()), ['2 +b'])
  })

  test('of Consul keep their view while a large snapshot waits for its turn', () => {
    const { publisher, register, settle } = setup()
    for (let i = 0; i < 200; i++) register(`n${i}`, 'web', 1, ['x'.repeat(1000)])
    const access = { authorizer: allowAll, since: 0, isConsulAgent: true }
    const subscribe = ({ self }: ReturnType<typeof makePeer>) =>
      publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, access, self, 1)
    const slow = Array.from({ length: SNAPSHOTS.slots }, () => subscribe(makePeer(false)))
    settle()
    const peer = makePeer()
    subscribe(peer)
    settle()
    assert.equal(peer.frames.length, 0)
    slow[0]!()
    settle()
    const events = summarize(peer.events())
    assert.deepEqual([events[0], events.join().match(/\+n/g)?.length, events.at(-1)], ['0 reset', 200, '200 end'])
  })

  test('receive changes made during their snapshot as part of it', () => {
    const { publisher, register, settle } = setup()
    for (let i = 0; i < 200; i++) register(`n${i}`)
    const peer = makePeer()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, peer.self, 0)
    register('n0', 'web', 7)
    settle()
    const events = summarize(peer.events())
    assert.equal(events.length, 202)
    assert.deepEqual(events.slice(-2), ['201 +n0', '201 end'])
  })

  test('share a cached snapshot, with later changes appended', () => {
    const { publisher, register, settle } = setup()
    for (let i = 0; i < 100; i++) register(`n${i}`)
    const [first, second] = [makePeer(), makePeer()]
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, first.self, 0)
    settle()
    register('n0', 'web', 2)
    settle()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, second.self, 0)
    settle()
    assert.equal(second.frames[0], first.frames[0])
    const events = summarize(second.events())
    assert.deepEqual([events.length, ...events.slice(-2)], [102, '101 +n0', '101 end'])
  })

  test('receive nothing more from a replaced state', () => {
    const { publisher, register, settle } = setup()
    const [before, after] = [makePeer(), makePeer()]
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, before.self, 0)
    settle()
    register('old')
    publisher.endAll(new GrpcError(10, 'replaced'))
    const unsubscribe = publisher.subscribe(
      { topic: SERVICE_HEALTH, service: 'db' },
      { authorizer: allowAll, since: 0 },
      after.self,
      1,
    )
    settle()
    assert.equal(before.ended, '10')
    assert.deepEqual(summarize(before.events()), ['1 end'])
    assert.deepEqual(summarize(after.events()), ['0 reset', '1 end'])
    unsubscribe()
  })

  test('are reset when too many changes queue up under backpressure', () => {
    const { publisher, register, settle } = setup()
    const [slow, quick] = [makePeer(false), makePeer()]
    for (const { self } of [slow, quick])
      publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, self, 0)
    let rounds = 0
    for (; slow.ended === undefined; rounds++) {
      register('a', 'web', rounds, ['x'.repeat(60_000)])
      settle()
    }
    assert.equal(slow.ended, '10')
    assert.ok(rounds > 20 && rounds < 100, `${rounds}`)
    assert.equal(quick.ended, undefined)
  })

  test('resume when the stream drains', () => {
    const { publisher, register, settle } = setup()
    const peer = makePeer(false)
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since: 0 }, peer.self, 0)
    settle()
    for (const node of ['a', 'b']) {
      register(node)
      settle()
    }
    assert.deepEqual(summarize(peer.events()), ['1 end'])
    peer.writable = true
    peer.self.drained()
    settle()
    register('c')
    settle()
    assert.deepEqual(summarize(peer.events()), ['1 +a', '2 +b', '3 +c'])
  })

  test('receive only what their token may read', () => {
    const { publisher, register, settle } = setup()
    const authorizer: Authorizer = { all: false, allowed: (_resource, _access, name) => name !== 'secret' }
    register('secret')
    const peer = makePeer()
    publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer, since: 0 }, peer.self, 0)
    settle()
    register('a')
    settle()
    register('secret', 'web', 2)
    settle()
    assert.deepEqual(summarize(peer.events()), ['1 end', '2 +a'])
  })

  test('of a peered service receive only the imported instances', () => {
    const { cluster, publisher, register, settle } = setup()
    const PeerName = 'West'
    const share = (Node: string) => {
      const Service = aService({ ID: 'web', Service: 'web' })
      const body = { ...aRegistration({ Node, Service }), PeerName }
      cluster.store.apply(cluster.store.applied + 1, { type: 'Register', body })
    }
    register('own')
    share('lent')
    const peer = makePeer()
    const subject = { topic: SERVICE_HEALTH, service: 'web', peer: 'west' } as const
    publisher.subscribe(subject, { authorizer: allowAll, since: 0 }, peer.self, 0)
    settle()
    share('late')
    register('other')
    settle()
    cluster.store.apply(cluster.store.applied + 1, { type: 'Deregister', body: { Node: 'lent', PeerName } })
    settle()
    assert.deepEqual(summarize(peer.events()), ['2 +lent', '2 end', '3 +late', '5 -lent'])
  })

  test('receive a later index after an ACL change', () => {
    const { publisher, register, settle } = setup()
    register('a')
    for (const [since, end] of [
      [0, '1 end'],
      [7, '7 end'],
    ] as const) {
      const peer = makePeer()
      publisher.subscribe({ topic: SERVICE_HEALTH, service: 'web' }, { authorizer: allowAll, since }, peer.self, 0)
      settle()
      assert.deepEqual(summarize(peer.events()), ['1 +a', end])
    }
  })
})

suite('an exception', () => {
  const broken: Authorizer = {
    all: false,
    allowed() {
      throw new RangeError('broken')
    },
  }
  const subject = { topic: SERVICE_HEALTH, service: 'web' } as const

  for (const during of ['a snapshot', 'a change']) {
    test(`while filtering ${during} ends only that subscription`, () => {
      const { publisher, register, settle } = setup()
      if (during === 'a snapshot') register('a')
      const [failing, other] = [makePeer(), makePeer()]
      publisher.subscribe(subject, { authorizer: broken, since: 0 }, failing.self, 0)
      publisher.subscribe(subject, { authorizer: allowAll, since: 0 }, other.self, 0)
      settle()
      register('b')
      settle()
      assert.deepEqual([failing.ended, other.ended], ['2', undefined])
      assert.match(summarize(other.events()).at(-1)!, /\+b$/)
    })
  }

  test('in the commit listener ends the subscriptions, but not the commit', (t) => {
    const { cluster, publisher, settle } = setup()
    const peer = makePeer()
    publisher.subscribe(subject, { authorizer: allowAll, since: 0 }, peer.self, 0)
    settle()
    t.mock.method(cluster.store, 'read', () => broken.allowed('key', 'read', ''))
    const { result } = cluster.store.apply(cluster.store.applied + 1, {
      type: 'Register',
      body: aRegistration({ Node: 'a' }),
    })
    settle()
    assert.deepEqual([result.kind, peer.ended], ['done', '2'])
  })
})
