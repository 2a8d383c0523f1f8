/** Tests that streamed health never goes back in time and is never transiently empty, whatever the servers do. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aService } from '../../../../test/support/cluster.ts'
import { CarryOver } from '../../../base/carry-over.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { ResponseHandler } from '../../../host/http2/client.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { DEREGISTER, REGISTER, type SubscribeEvent } from '../../../model/catalog/subscribe.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Caller } from '../../../model/rpc.ts'
import { World } from '../../../sim/world.ts'
import { frame, makeUnframe } from '../../../wire/grpc/frames.ts'
import { subscribeEvent, subscribeRequest } from '../../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../../wire/protobuf/protobuf.ts'
import { PLAIN_ROUTING } from '../../dispatch/servers/router.testing.ts'
import { ResultTable } from '../table/table.ts'
import { HealthStreams } from './health-streams.ts'
import { Sources, type SourcesDeps } from './sources.ts'
import { WatchedReads } from './watched-reads.ts'

/** A subscription received by a fake server, with functions to respond. */
interface Subscription {
  server: string
  index: number
  viewAgeMs: number | undefined
  send(...events: SubscribeEvent[]): void
  end(status?: number, message?: string): void
  cancelled: boolean
  paused: boolean
}

const settled = () => new Promise((done) => setImmediate(done))

/** @param greets whether the servers speak HTTP/2 */
function setup({ names = ['a', 'b', 'c'], greets = true, proconsul = true, carryOver = new CarryOver() } = {}) {
  const order = [...names]
  const subscriptions: Subscription[] = []
  const world = new World()
  const host = withScheduler({
    now: () => world.now,
    wake: (at: number, run: () => void) => world.at(at, run),
    soon: queueMicrotask,
    random: seededRandom(1),
    metrics: NO_METRICS,
    log: silentLog,
  })
  const peerOf = (server: string) => ({
    closed: false,
    handshakeDone: greets,
    ping() {},
    destroy() {},
    call(_path: string, _headers: object, body: Uint8Array, { data, close }: ResponseHandler) {
      const { Index: index, ViewAgeMs: viewAgeMs } = decode(subscribeRequest, makeUnframe(1 << 20)(body)[0]!)
      const each: Subscription = {
        server,
        index,
        viewAgeMs,
        send: (...events) => {
          for (const event of events) data(frame(encode(subscribeEvent, event)))
        },
        end: (status, message = '') =>
          close(status === undefined ? undefined : { 'grpc-status': String(status), 'grpc-message': message }),
        cancelled: false,
        paused: false,
      }
      subscriptions.push(each)
      return {
        pause() {
          each.paused = true
        },
        resume() {
          each.paused = false
        },
        cancel() {
          each.cancelled = true
        },
      }
    },
  })
  const router = {
    of: () => order.map((name) => ({ name, address: name, proconsul }) as ServerInfo),
    failed: ({ name }: ServerInfo) => void order.push(...order.splice(order.indexOf(name), 1)),
    contact: PLAIN_ROUTING.contact,
    monitor: {
      statusOf: () => undefined,
      onSubscribe: async () => {},
      probe: async () => ({}),
    },
  }
  const peers = {
    at: async ({ address }: ServerInfo) => peerOf(address),
    watchedAt: host.now,
    evict() {},
    stop() {},
  }
  const streams = new HealthStreams({
    host,
    datacenter: 'dc1',
    peers,
    pool: { watchStream: () => () => {} },
    router,
    log: silentLog,
  })
  /** The leader's result; undefined while there is no leader. */
  const leader: { state?: [index: number, node: string] } = {}
  const rpcWaits: QueryOptions['MaxQueryTime'][] = []
  async function call(_: string, { RequireConsistent, MaxQueryTime }: QueryOptions) {
    rpcWaits.push(MaxQueryTime)
    if (!RequireConsistent) return { Index: 0 }
    if (leader.state === undefined) throw new ConsulError('no-leader')
    return { Index: leader.state[0], KnownLeader: true, Nodes: [{ Node: { Node: leader.state[1] } }] }
  }
  const config = { datacenter: 'dc1', defaultQueryTime: 300e9, maxQueryTime: 600e9 }
  const caller = { call } as Caller
  const sources = new Sources({ host, datacenter: 'dc1', streams, direct: caller, carryOver } as unknown as SourcesDeps)
  const health = new WatchedReads({ host, results: new ResultTable(host), config, caller, sources })
  async function shows(MinQueryIndex = 0): Promise<string> {
    const args = { ServiceName: 'web', UseCache: true, MinQueryIndex }
    const { Index, Nodes, streamed } = await health.call('Health.ServiceNodes', args)
    return streamed ? `${Index} ${Nodes!.map(({ Node }) => Node.Node).join(' ')}` : 'nothing'
  }
  return {
    leader,
    peers,
    streams,
    rpcWaits,
    shows,
    /** The result of the request that opens the subscription. */
    opened: shows(),
    refused: () => names.filter((name) => !streams.accepts({ name } as ServerInfo)),
    /** The most recent subscription. */
    async asked(): Promise<Subscription> {
      await settled()
      return subscriptions.at(-1)!
    },
    /** Lets any backoff pass. */
    fireTimers: (ms = 4_000) => world.run(world.now + ms),
  }
}

const NODE = {
  ID: '',
  Address: '',
  Datacenter: 'dc1',
  TaggedAddresses: null,
  Meta: null,
  CreateIndex: 1,
  ModifyIndex: 1,
}
const event = (Index: number, Node: string, Op: typeof REGISTER | typeof DEREGISTER = REGISTER): SubscribeEvent => ({
  Index,
  ServiceHealth: {
    Op,
    CheckServiceNode: { Node: { ...NODE, Node }, Service: aService({ Service: 'web' }), Checks: [] },
  },
})
function largeEvent(Index: number, Node: string): SubscribeEvent {
  const large = event(Index, Node)
  large.ServiceHealth!.CheckServiceNode.Node.Address = 'a'.repeat(40_000)
  return large
}
const snapshotOf = (Index: number, ...nodes: string[]): SubscribeEvent[] => [
  ...nodes.map((node) => event(Index, node)),
  { Index, EndOfSnapshot: true },
]
const resumed = (Index: number, UptimeMs: number): SubscribeEvent => ({ Index, EndOfSnapshot: true, UptimeMs })
const NEW_SNAPSHOT: SubscribeEvent = { Index: 0, NewSnapshotToFollow: true }

suite('streamed health', () => {
  test('a watch that falls back to an RPC waits only for the rest of its time', async () => {
    const { asked, shows, fireTimers, rpcWaits } = setup({ names: ['a'] })
    const { send, end } = await asked()
    send(...snapshotOf(5, 'x'))
    const watch = shows(5)
    await fireTimers(200_000)
    end(2, 'ACL not found')
    await fireTimers()
    await watch
    assert.ok(rpcWaits.at(-1)! <= 100e9, `it waits for ${rpcWaits.at(-1)} ns`)
  })

  test('after a restart, only the leader lowers the index, and without one the query becomes an RPC', async () => {
    const carryOver = new CarryOver()
    const before = setup({ carryOver })
    ;(await before.asked()).send(...snapshotOf(9, 'new'))
    await before.opened
    for (const [state, expected] of [
      [[9, 'new'], '9 new'],
      [[3, 'restored'], '3 restored'],
      [undefined, 'nothing'],
    ] as const) {
      const { leader, asked, opened } = setup({ carryOver: new CarryOver(carryOver.save()) })
      if (state !== undefined) leader.state = [...state]
      ;(await asked()).send(...snapshotOf(5, 'old'))
      assert.equal(await opened, expected)
    }
  })

  test('serves the snapshot, then each change', async () => {
    const { asked: subscription, shows } = setup()
    const { send, index } = await subscription()
    assert.equal(index, 0)
    const first = shows()
    send(...snapshotOf(5, 'y', 'x'))
    assert.equal(await first, '5 x y')
    const next = shows(5)
    send(event(6, 'x', DEREGISTER))
    assert.equal(await next, '6 y')
    assert.equal(await shows(), '6 y')
  })

  test('applies a large event in time slices, before those that follow it', async () => {
    const { asked: subscription, shows } = setup()
    const stream = await subscription()
    stream.send(...snapshotOf(5, 'x'))
    stream.send(largeEvent(6, 'y'), largeEvent(7, 'z'), event(8, 'y', DEREGISTER))
    assert.equal(stream.paused, true)
    assert.equal(await shows(7), '8 x z')
    await settled()
    assert.equal(stream.paused, false)
    stream.send(event(9, 'x', DEREGISTER))
    assert.equal(await shows(8), '9 z')
  })

  test('resumes before a large event that was not applied when its stream ended', async () => {
    const { asked: subscription, shows } = setup()
    const first = await subscription()
    first.send(...snapshotOf(5, 'x'))
    assert.equal(await shows(), '5 x')
    first.send(largeEvent(6, 'y'))
    first.end()
    const second = await subscription()
    assert.deepEqual([second.server, second.index, first.paused], ['b', 5, false])
    second.send(resumed(5, 60_000), event(7, 'z'))
    assert.equal(await shows(5), '7 x z')
  })

  test('fails over with its index, and serves the old view until the new snapshot is complete', async () => {
    const { asked: subscription, shows } = setup()
    const first = await subscription()
    first.send(...snapshotOf(5, 'x', 'y'))
    first.end()
    const second = await subscription()
    assert.deepEqual([second.server, second.index], ['b', 5])
    second.send(NEW_SNAPSHOT, event(7, 'y'))
    assert.equal(await shows(), '5 x y')
    second.send({ Index: 7, EndOfSnapshot: true })
    await settled()
    assert.equal(await shows(), '7 y')
  })

  test('leaves a server that is silent after a failover', async () => {
    const { asked: subscription, fireTimers } = setup()
    const first = await subscription()
    first.send(...snapshotOf(5, 'x'))
    first.end()
    const second = await subscription()
    fireTimers(16_000)
    await settled()
    fireTimers()
    assert.deepEqual([(await subscription()).server, second.cancelled], ['c', true])
  })

  for (const [what, proconsul, UptimeMs] of [
    ['Consul', false, undefined],
    ['an earlier release', true, 0],
    ['a server that has started since', true, 1_000],
    ['a server of another cluster', true, undefined],
  ] as const)
    test(`takes a snapshot from ${what}, and wakes its callers if that differs at the same index`, async () => {
      const { asked: subscription, shows, fireTimers, streams } = setup({ proconsul })
      const first = await subscription()
      first.send(...snapshotOf(5, 'lost'))
      await settled()
      const waiting = shows(5)
      await fireTimers(2_000)
      if (what === 'a server of another cluster') streams.onForeignServer()
      first.end()
      if (UptimeMs !== undefined) (await subscription()).send(resumed(5, UptimeMs))
      const next = await subscription()
      assert.deepEqual([next.server, next.index], ['b', 0])
      next.send(...snapshotOf(5, 'new'))
      assert.equal(await waiting, '5 new')
    })

  test('tells the server how old its view is when the connection is open', async () => {
    const { asked: subscription, fireTimers, peers } = setup()
    const first = await subscription()
    first.send(...snapshotOf(5, 'x'))
    await fireTimers(2_000)
    const { at } = peers
    const dialed = Promise.withResolvers<void>()
    peers.at = (server) => dialed.promise.then(() => at(server))
    first.end()
    await fireTimers(30_000)
    dialed.resolve()
    const { index, viewAgeMs } = await subscription()
    assert.deepEqual({ index, viewAgeMs }, { index: 5, viewAgeMs: 32_000 })
  })

  test('rejects an older snapshot, unless the leader has it too', async () => {
    const { asked: subscription, shows, fireTimers, leader } = setup()
    const first = await subscription()
    leader.state = [5, 'x']
    first.send(...snapshotOf(5, 'x'))
    first.end(2, 'this server stops')
    const second = await subscription()
    second.send(NEW_SNAPSHOT, ...snapshotOf(3, 'gone'))
    const third = await subscription()
    assert.deepEqual([second.cancelled, third.server, await shows()], [true, 'c', '5 x'])
    third.send(...snapshotOf(3, 'gone'))
    assert.equal(await subscription(), third, 'pauses before the next attempt')
    await fireTimers()
    const waiting = shows(5)
    leader.state = [3, 'old']
    ;(await subscription()).send(...snapshotOf(3, 'old'))
    assert.equal(await waiting, '3 old')
  })

  test('never serves part of a change', async () => {
    const { asked: subscription, shows } = setup()
    const { send } = await subscription()
    send(...snapshotOf(5, 'x'))
    await settled()
    send(event(5, 'x', DEREGISTER))
    await settled()
    assert.equal(await shows(), '5 x')
    const next = shows(5)
    send(event(6, 'y'))
    assert.equal(await next, '6 y')
  })

  test('never accepts an older snapshot while there is no leader', async () => {
    const { asked: subscription, shows, fireTimers } = setup({ names: ['a'] })
    const first = await subscription()
    first.send(...snapshotOf(5, 'x'))
    first.end(2, 'this server stops')
    for (let attempt = 0; attempt < 3; attempt++) {
      ;(await subscription()).send(NEW_SNAPSHOT, ...snapshotOf(3, 'old'))
      assert.equal(await shows(), '5 x')
      await fireTimers()
    }
  })

  test('discards its view on a reset, and wakes waiting callers whatever the index', async () => {
    const { asked: subscription, shows } = setup()
    const first = await subscription()
    first.send(...snapshotOf(50, 'x'))
    await settled()
    const waiting = shows(50)
    first.end(10)
    const second = await subscription()
    assert.equal(second.index, 0)
    const late = shows(50)
    second.send(...snapshotOf(5, 'z'))
    assert.deepEqual(await Promise.all([waiting, late]), ['5 z', '5 z'])
  })

  test('gives up at once if no server supports streaming or the token is rejected', async () => {
    const old = setup({ greets: false })
    for (const server of ['a', 'b', 'c']) {
      const { end, server: name } = await old.asked()
      assert.equal(name, server)
      end()
    }
    assert.equal(await old.shows(), 'nothing')
    assert.deepEqual(old.refused(), ['a', 'b', 'c'])
    const denied = setup()
    const waiting = denied.shows()
    ;(await denied.asked()).end(2, 'ACL not found')
    assert.equal(await waiting, 'nothing')
    assert.deepEqual(denied.refused(), [])
  })

  test('gives up after repeated failures, such as servers that send nothing', async () => {
    const { opened, fireTimers } = setup()
    await fireTimers(100_000)
    assert.equal(await opened, 'nothing')
  })
})
