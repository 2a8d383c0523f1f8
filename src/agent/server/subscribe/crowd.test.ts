/** Subscribers with different tokens share their events, and each gets exactly what its token may read. */

import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import fc from '../../../../test/support/fast-check.ts'
import { type Random, seededRandom } from '../../../base/random.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from '../../../core/acl/permissions.ts'
import type { Rule } from '../../../core/acl/rules.ts'
import { mayReadInstance } from '../../../core/methods/catalog/health.ts'
import { healthSnapshot } from '../../../core/store/catalog/health-updates.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { REGISTER, SERVICE_HEALTH, type SubscribeEvent } from '../../../model/catalog/subscribe.ts'
import { makeUnframe } from '../../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../../wire/grpc/subscribe.ts'
import { decode } from '../../../wire/protobuf/protobuf.ts'
import { RevocableToken } from '../../acl/resolved-token.ts'
import { View } from '../../reads/views/stream-view.ts'
import { guardPermissions } from './permission-guard.ts'
import { Publisher, SNAPSHOTS } from './publisher.ts'
import { Subscriber } from './subscriber.ts'
import { seesSame } from './visibility.ts'

const WEB = { topic: SERVICE_HEALTH, service: 'web' } as const

/** A name that ends with `*` is a prefix. */
const rule = (resource: 'node' | 'service', name: string, level: Rule['level'] = 'read'): Rule => ({
  resource,
  prefix: name.endsWith('*'),
  name: name.replace('*', ''),
  level,
})
const tokenOf = (rules: Rule[], policy: DefaultPolicy = 'deny') => makeAuthorizer(new Permissions(rules), policy, '')
const nodeIdentity = (node: string, ...more: Rule[]) =>
  tokenOf([rule('node', node, 'write'), rule('service', '*'), ...more])
const seesAll = (node = 'own') => nodeIdentity(node, rule('node', '*'))
const lines = (instances: Iterable<CheckServiceNode>) =>
  [...instances].map(({ Node, Service }) => `${Node.Node}/${Service.ID} ${Service.Service} ${Service.Port}`)

function setup(instances = 0) {
  const later: (() => void)[] = []
  let now = 0
  const host = withScheduler({
    now: () => now++ / 16,
    wake: () => () => {},
    soon: (run: () => void) => void later.push(run),
  })
  const alarms = new Set<{ at: number; run(): void }>()
  let time = 0
  const wake = (at: number, run: () => void) => {
    const alarm = { at, run }
    alarms.add(alarm)
    return () => void alarms.delete(alarm)
  }
  const timers = { ...host, now: () => time, wake }
  const { scheduler } = host
  const cluster = makeCluster()
  const newPublisher = () => new Publisher(timers, cluster.store, scheduler)
  const publisher = newPublisher()

  function connect(
    authorizer: Authorizer,
    { view = new View(), to = publisher, unchangedSince = 0, servedAt = 1 } = {},
  ) {
    const unframe = makeUnframe(1 << 20)
    const client = { view, writable: true, frames: [] as Uint8Array[], events: [] as SubscribeEvent[], decodes: true }
    function write(bytes: Uint8Array): boolean {
      client.frames.push(bytes)
      for (const message of client.decodes ? unframe(bytes) : []) {
        const event = decode(subscribeEvent, message)
        client.events.push(event)
        if (event.NewSnapshotToFollow) client.view = new View()
        else client.view.apply(event)
      }
      return client.writable
    }
    const subscriber = new Subscriber({ write, end: (error) => assert.fail(error) }, scheduler)
    const leave = to.subscribe(WEB, { authorizer, since: 0, unchangedSince, servedAt }, subscriber, view.index)
    return Object.assign(client, { authorizer, subscriber, leave })
  }

  const register = (Node: string, Port = 1, ID = 'web', Service = 'web') =>
    cluster.call('Catalog.Register', aRegistration({ Node, Service: aService({ ID, Service, Port }) }))
  for (let i = 0; i < instances; i++) register(`n${i}`)
  return {
    cluster,
    scheduler,
    publisher,
    newPublisher,
    connect,
    register,
    expected: (authorizer: Authorizer) =>
      cluster.store.read((txn) =>
        lines([...healthSnapshot(txn, WEB).instances].filter((each) => mayReadInstance(authorizer, each))),
      ),
    pass(ms: number) {
      time += ms
      for (const alarm of [...alarms]) if (alarm.at <= time && alarms.delete(alarm)) alarm.run()
    },
    work(ticks = Number.POSITIVE_INFINITY) {
      for (let tick = 0; tick < ticks && later.length > 0; tick++) later.shift()!()
    },
  }
}

function countEncodings(t: TestContext): () => number {
  const { mock } = t.mock.method(subscribeEvent, 'write')
  return () => mock.calls.filter(({ arguments: [, event] }) => event.ServiceHealth).length
}

const instancesIn = (events: SubscribeEvent[]) =>
  events.flatMap((event) => event.EventBatch?.Events ?? [event]).flatMap((e) => e.ServiceHealth?.CheckServiceNode ?? [])

suite('a crowd with a token each', () => {
  const TOKENS: Record<string, (i: number) => Authorizer> = {
    'every node': (i) => seesAll(`n${i}`),
    'its own node': (i) => nodeIdentity(`n${i}`),
    'all nodes but one': (i) => tokenOf([rule('node', '*'), rule('node', `n${i}`, 'deny'), rule('service', 'web')]),
    'a prefix': (i) => nodeIdentity(`n${i}`, rule('node', `n${i % 10}*`)),
  }
  for (const [name, tokenAt] of Object.entries(TOKENS)) {
    test(`that reads ${name} costs one encoding per instance and change`, (t) => {
      const { connect, register, expected, work, publisher } = setup(50)
      const encodings = countEncodings(t)
      const clients = Array.from({ length: 50 }, (_, i) => connect(tokenAt(i)))
      work()
      assert.equal(encodings(), 50)
      assert.ok(publisher.cachedBytes < 50 * 1024, `${publisher.cachedBytes}`)
      for (let i = 0; i < 50; i++) register(`n${i}`, 2)
      work()
      assert.equal(encodings(), 100)
      for (const { view, authorizer } of clients) assert.deepEqual(lines(view.instances), expected(authorizer))
    })
  }

  test('gets a removal as one write of one buffer', () => {
    const { cluster, connect, work } = setup(3)
    const clients = Array.from({ length: 20 }, (_, i) => connect(seesAll(`n${i}`)))
    work()
    for (const { frames } of clients) frames.length = 0
    cluster.call('Catalog.Deregister', { Node: 'n1' })
    work()
    const frames = clients.flatMap(({ frames }) => frames)
    assert.deepEqual([frames.length, new Set(frames).size], [20, 1])
  })

  test('gets the first change of a deployment at once, and the others together', () => {
    const { connect, register, expected, work, pass } = setup(20)
    const clients = Array.from({ length: 50 }, (_, i) => connect(seesAll(`n${i}`)))
    work()
    const { frames, view } = clients[0]!
    frames.length = 0
    for (let i = 0; i < 20; i++) {
      register(`n${i}`, 2)
      work()
      assert.equal(frames.length, 1)
    }
    pass(50)
    work()
    assert.deepEqual([frames.length, lines(view.instances)], [2, expected(seesAll())])
  })

  test('of node identities costs no work for the instances of other nodes', (t) => {
    const { connect, register, work } = setup(50)
    const encodings = countEncodings(t)
    const authorizer = nodeIdentity('n7')
    const { mock } = t.mock.method(authorizer, 'allowed')
    connect(authorizer)
    work()
    assert.equal(encodings(), 1)
    register('n8', 2)
    work()
    const checked = mock.calls.filter(({ arguments: [resource, access] }) => resource === 'node' && access === 'read')
    assert.equal(checked.length, 1)
  })

  test('gets large snapshots a few at a time, and nothing under backpressure', () => {
    const { connect, work } = setup(400)
    const clients = Array.from({ length: 3 * SNAPSHOTS.slots }, (_, i) => connect(seesAll(`n${i}`)))
    for (const client of clients) Object.assign(client, { writable: false, decodes: false })
    const drain = () => {
      for (const { subscriber } of clients) subscriber.drained()
      work()
    }
    work()
    assert.ok(clients.every(({ frames }) => frames.length === 1))
    for (let i = 0; i < 5; i++) drain()
    assert.equal(clients.filter(({ frames }) => frames.length > 4).length, SNAPSHOTS.slots)
    for (const client of clients) client.writable = true
    drain()
    assert.deepEqual(new Set(clients.map(({ frames }) => frames.length)), new Set([14]))
    assert.equal(new Set(clients.flatMap(({ frames }) => frames)).size, 14)
  })
})

suite('a view from another server', () => {
  function moved(authorizer = seesAll()) {
    const world = setup(5)
    const first = world.connect(authorizer, { to: world.newPublisher() })
    world.work()
    first.leave()
    return { ...world, view: first.view }
  }

  test('is confirmed if the service has not changed', () => {
    const { connect, register, view, work } = moved()
    register('n0', 1, 'db', 'db')
    const { events } = connect(seesAll(), { view })
    work()
    assert.deepEqual([events.length, events[0]?.Index, instancesIn(events), view.instances.length], [1, 5, [], 5])
  })

  test('gets only the changes that it has missed', () => {
    const { connect, register, view, work, expected } = moved()
    connect(seesAll())
    register('n1', 2)
    work()
    const client = connect(seesAll(), { view })
    work()
    assert.deepEqual(lines(instancesIn(client.events)), ['n1/web web 2'])
    assert.deepEqual(lines(client.view.instances), expected(seesAll()))
  })

  const REASONS: Record<string, (world: ReturnType<typeof moved>) => { events: SubscribeEvent[] }> = {
    'the permissions have changed since': ({ connect, view }) => connect(seesAll(), { view, unchangedSince: 6 }),
    'this server has started since': ({ connect, view }) => connect(seesAll(), { view, servedAt: -1 }),
    'the token sees only some nodes': ({ connect, view }) => connect(nodeIdentity('n1'), { view }),
    'the default policy decides': ({ connect, view }) => connect(tokenOf([], 'allow'), { view }),
    'the service never had its index': ({ connect, view }) =>
      connect(seesAll(), { view: Object.assign(view, { index: 9 }) }),
    'the changes since are unknown': ({ connect, view, register }) => {
      register('n1', 2)
      return connect(seesAll(), { view })
    },
    'the state was restored since': ({ connect, view, cluster }) => {
      Object.assign(cluster.store, { lastRestore: { at: 6 } })
      return connect(seesAll(), { view })
    },
  }
  for (const [reason, reconnect] of Object.entries(REASONS)) {
    test(`is replaced if ${reason}`, () => {
      assert.equal(reconnect(moved()).events[0]?.NewSnapshotToFollow, true)
    })
  }
})

suite('after a change of the token', () => {
  for (const [outcome, next, ports] of [
    ['continues if it sees the same', nodeIdentity('n0', rule('service', 'db', 'write')), [1, 2]],
    ['ends without another event if it cannot adapt', nodeIdentity('n1'), [1]],
  ] as const) {
    test(`a subscription ${outcome}`, async () => {
      const { connect, register, work, scheduler } = setup(2)
      const { subscriber, authorizer, events } = connect(nodeIdentity('n0'))
      const resolved = new RevocableToken(authorizer, undefined)
      const { promise, resolve } = Promise.withResolvers<RevocableToken>()
      let changes = 0
      guardPermissions(resolved, subscriber, {
        scheduler,
        resolve: () => promise,
        adapt: (one, other) => seesSame(one, other, WEB),
        onChange: () => void changes++,
      })
      work()
      resolved.revoke()
      register('n0', 2)
      work()
      assert.equal(instancesIn(events).length, 1)
      resolve(new RevocableToken(next, undefined))
      await promise
      work()
      assert.deepEqual([instancesIn(events).map(({ Service }) => Service.Port), changes], [ports, 2 - ports.length])
    })
  }

  const allBut = (node: string) => nodeIdentity('own', rule('node', '*'), rule('node', node, 'deny'))

  /** Clients with complete views, and a later commit that stands for the change of their policy. */
  function subscribed(instances: number, ...authorizers: Authorizer[]) {
    const world = setup(instances)
    const clients = authorizers.map((authorizer) => world.connect(authorizer))
    world.work()
    for (const { events } of clients) events.length = 0
    world.register('n0', 1, 'db', 'db')
    return { ...world, clients }
  }

  test('a crowd gets only the instances that it gains and loses, encoded once and at a later index', (t) => {
    const { clients, publisher, work, expected } = subscribed(50, ...Array.from({ length: 20 }, () => allBut('n1')))
    const encodings = countEncodings(t)
    for (const { subscriber } of clients) assert.ok(publisher.reauthorize(WEB, subscriber, allBut('n2')))
    work()
    assert.equal(encodings(), 2)
    for (const { events, view } of clients) {
      assert.deepEqual([events.length, instancesIn(events).length, view.index, view.partial], [1, 2, 51, false])
      assert.deepEqual(lines(view.instances), expected(allBut('n2')))
    }
  })

  test('a subscriber whose instances are not concerned gets nothing, and later changes follow the new rules', () => {
    const { clients, publisher, register, work } = subscribed(3, seesAll())
    const { subscriber, events } = clients[0]!
    assert.ok(publisher.reauthorize(WEB, subscriber, allBut('new')))
    register('new')
    register('n1', 2)
    work()
    assert.deepEqual(lines(instancesIn(events)), ['n1/web web 2'])
  })

  test('a subscriber that loses many instances gets the new index with the last of them', () => {
    const { clients, publisher, work } = subscribed(100, seesAll())
    const { subscriber, events, view } = clients[0]!
    assert.ok(publisher.reauthorize(WEB, subscriber, tokenOf([])))
    work()
    assert.deepEqual([events.map(({ Index }) => Index), view.instances], [[100, 100, 100, 101], []])
  })

  const OBSTACLES: Record<string, (world: ReturnType<typeof subscribed>) => void> = {
    'a change is not yet published': ({ register }) => void register('n1', 2),
    'it has not been sent a published change': ({ register, work, clients }) => {
      clients[0]!.subscriber.setSuspended(true)
      register('n1', 2)
      work()
    },
    'no later index exists': ({ register, work }) => {
      register('n1', 2)
      work()
    },
    'a frame is queued': ({ clients }) => {
      clients[0]!.subscriber.setSuspended(true)
      clients[0]!.subscriber.sendShared(new Uint8Array(1))
    },
  }
  for (const [obstacle, cause] of Object.entries(OBSTACLES)) {
    test(`a subscription cannot adapt if ${obstacle}`, () => {
      const world = subscribed(3, seesAll())
      cause(world)
      assert.equal(world.publisher.reauthorize(WEB, world.clients[0]!.subscriber, allBut('n1')), false)
    })
  }
})

suite('random tokens', () => {
  const NODES = ['a', 'ab', 'abc', 'b', 'B2', 'c']
  const pick = <T>(random: Random, items: readonly T[]): T => items[random.int(items.length)]!

  function randomToken(random: Random, policy: DefaultPolicy): Authorizer {
    const rules = (resource: 'node' | 'service', names: string[]) =>
      Array.from({ length: random.int(4) }, () =>
        rule(resource, pick(random, names), pick(random, ['read', 'read', 'write', 'deny'] as const)),
      )
    if (random.int(4) === 0) return seesAll()
    return tokenOf(
      [...rules('node', [...NODES, '*', 'a*', 'ab*']), ...rules('service', ['*', '*', 'web', 'W*'])],
      policy,
    )
  }

  test('get no instance that they may not read, and converge to all that they may', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.constantFrom('allow', 'deny'), (seed, policy) => {
        const random = seededRandom(seed)
        const { cluster, connect, register, expected, work, publisher, newPublisher } = setup()
        const servers = [publisher, newPublisher()]
        const write = (node: string) =>
          register(node, random.int(99), `i${random.int(60)}`, pick(random, ['web', 'web', 'Web', 'db']))
        for (let i = 0; i < 80; i++) write(pick(random, ['a', 'a', ...NODES]))
        const all = [connect(seesAll())]
        const clients = [...all]
        for (let i = 0; i < 40; i++) {
          const at = random.int(clients.length)
          const client = clients[at]!
          const action = random.int(8)
          if (action === 0) {
            clients.push(connect(randomToken(random, policy), { to: pick(random, servers) }))
            all.push(clients.at(-1)!)
          } else if (action === 1) {
            client.leave()
            const view = client.view.index === 0 ? new View() : client.view
            clients[at] = connect(client.authorizer, { view, to: pick(random, servers) })
            all.push(clients[at])
          } else if (action === 2) {
            client.writable = !client.writable
            client.subscriber.drained()
          } else if (action === 3) cluster.call('Catalog.Deregister', { Node: pick(random, NODES.slice(1)) })
          else if (action === 4) cluster.call('Catalog.Register', aRegistration({ Node: 'a', Address: `10.0.0.${i}` }))
          else write(pick(random, NODES))
          work(random.int(4))
        }
        for (const client of clients) Object.assign(client, { writable: true }).subscriber.drained()
        work()
        for (const { authorizer, view } of clients) assert.deepEqual(lines(view.instances), expected(authorizer))
        for (const { authorizer, events } of all)
          assert.ok(instancesIn(events).every((instance) => mayReadInstance(authorizer, instance)))
      }),
      { numRuns: 30 },
    )
  })

  test('that replace each other converge too, and add no instance that the current one may not read', async () => {
    let adapted = 0
    await fc.assert(
      fc.property(fc.nat(), fc.constantFrom('allow', 'deny'), (seed, policy) => {
        const random = seededRandom(seed)
        const { cluster, connect, register, expected, work, publisher } = setup()
        const write = () =>
          register(pick(random, NODES), random.int(99), `i${random.int(20)}`, pick(random, ['web', 'Web', 'db']))
        for (let i = 0; i < 80; i++) write()
        const clients = Array.from({ length: 3 }, () => connect(randomToken(random, policy)))
        function assertOnlyReadable({ events, authorizer }: (typeof clients)[number]): void {
          const updates = events.splice(0).flatMap((event) => event.EventBatch?.Events ?? [event])
          const added = instancesIn(updates.filter(({ ServiceHealth }) => ServiceHealth?.Op === REGISTER))
          assert.ok(added.every((instance) => mayReadInstance(authorizer, instance)))
        }
        for (let i = 0; i < 60; i++) {
          const at = random.int(clients.length)
          const client = clients[at]!
          const action = random.int(6)
          if (action === 0) write()
          else if (action === 1) cluster.call('Catalog.Deregister', { Node: pick(random, NODES), ServiceID: `i${i}` })
          else if (action === 2) {
            client.writable = random.int(3) > 0
            client.subscriber.drained()
          } else {
            assertOnlyReadable(client)
            register('other', i, 'db', 'db')
            client.authorizer = randomToken(random, policy)
            if (publisher.reauthorize(WEB, client.subscriber, client.authorizer)) adapted += 1
            else {
              client.leave()
              clients[at] = connect(client.authorizer)
            }
          }
          work(random.int(6))
        }
        for (const client of clients) Object.assign(client, { writable: true }).subscriber.drained()
        work()
        for (const client of clients) {
          assertOnlyReadable(client)
          assert.deepEqual([lines(client.view.instances), client.view.partial], [expected(client.authorizer), false])
        }
      }),
      { numRuns: 50 },
    )
    assert.ok(adapted > 200, `${adapted}`)
  })

  test('count as seeing the same only if they do', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.constantFrom('allow', 'deny'), (seed, policy) => {
        const random = seededRandom(seed)
        const [one, other] = [randomToken(random, policy), randomToken(random, policy)]
        const decisions = ({ allowed }: Authorizer) =>
          [...NODES, 'abd', 'ax', 'z', 'web', 'Web'].map((name) => [
            allowed('node', 'read', name),
            allowed('service', 'read', name),
          ])
        if (seesSame(one, other, WEB)) assert.deepEqual(decisions(one), decisions(other))
      }),
      { numRuns: 1000 },
    )
  })
})
