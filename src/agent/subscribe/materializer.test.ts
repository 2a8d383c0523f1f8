/** Tests that a materialized view never goes back in time and is never transiently empty, whatever the servers do. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aService } from '../../../test/support/cluster.ts'
import { makeLog } from '../../base/log.ts'
import { seededRandom } from '../../base/random.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { ResponseHandler } from '../../host/http2/client.ts'
import { DEREGISTER, REGISTER, SERVICE_HEALTH, type SubscribeEvent } from '../../model/catalog/subscribe.ts'
import { frame, makeUnframe } from '../../wire/grpc/frames.ts'
import { subscribeEvent, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../wire/protobuf/protobuf.ts'
import { Materializer } from './materializer.ts'

/** A subscription received by a fake server, with functions to respond. */
interface Subscription {
  server: string
  index: number
  send(...events: SubscribeEvent[]): void
  end(status?: number, message?: string): void
  cancelled: boolean
}

const settled = () => new Promise((done) => setImmediate(done))

/** @param greets whether the servers speak HTTP/2 */
function setup({ names = ['a', 'b', 'c'], greets = true, hasLeader = true } = {}) {
  const order = [...names]
  const subscriptions: Subscription[] = []
  const unsupported: string[] = []
  const timers = new Set<() => void>()
  const host = {
    now: () => 0,
    wake(_at: number, run: () => void) {
      const timer = () => {
        timers.delete(timer)
        run()
      }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    random: seededRandom(1),
  }
  const peerOf = (server: string) => ({
    closed: false,
    handshakeDone: greets,
    destroy() {},
    call(_path: string, _headers: object, body: Uint8Array, { data, close }: ResponseHandler) {
      const each: Subscription = {
        server,
        index: decode(subscribeRequest, makeUnframe(1 << 20)(body)[0]!).Index,
        send: (...events) => {
          for (const event of events) data(frame(encode(subscribeEvent, event)))
        },
        end: (status, message = '') =>
          close(status === undefined ? undefined : { 'grpc-status': String(status), 'grpc-message': message }),
        cancelled: false,
      }
      subscriptions.push(each)
      return {
        pause() {},
        resume() {},
        cancel() {
          each.cancelled = true
        },
      }
    },
  })
  const upstream = {
    peers: { at: (address: string) => Promise.resolve(peerOf(address)) },
    servers: () =>
      order.filter((name) => !unsupported.includes(name)).map((name) => ({ name, address: name }) as ServerInfo),
    failed: ({ name }: ServerInfo) => void order.push(...order.splice(order.indexOf(name), 1)),
    hasLeader: async () => hasLeader,
    unsupported: ({ name }: ServerInfo) => void unsupported.push(name),
  }
  const log = makeLog(
    'test',
    () => {},
    () => 'error',
  )
  const NamedSubject = { Key: 'web', Namespace: '', Partition: '', PeerName: '' }
  const subject = { Topic: SERVICE_HEALTH, Token: '', Datacenter: 'dc1', WildcardSubject: false, Key: '', PeerName: '' }
  const begin = (work: Iterator<unknown>) => {
    while (work.next().done !== true);
  }
  const materializer = new Materializer({ host, begin, upstream, subject: { ...subject, NamedSubject }, log })
  return {
    following: materializer,
    refused: unsupported,
    /** The most recent subscription. */
    async asked(): Promise<Subscription> {
      await settled()
      return subscriptions.at(-1)!
    },
    /** Fires all pending timers. */
    async fireTimers(): Promise<void> {
      await settled()
      for (const run of [...timers]) run()
      await settled()
    },
    async shows(above = 0): Promise<string> {
      const result = await materializer.next(above, 0, undefined)
      return result === undefined
        ? 'nothing'
        : `${result.index} ${result.instances.map(({ Node }) => Node.Node).join(' ')}`
    },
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
const snapshotOf = (Index: number, ...nodes: string[]): SubscribeEvent[] => [
  ...nodes.map((node) => event(Index, node)),
  { Index, EndOfSnapshot: true },
]
const NEW_SNAPSHOT: SubscribeEvent = { Index: 0, NewSnapshotToFollow: true }

suite('Materializer', () => {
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
    assert.equal(await shows(), '7 y')
  })

  test('rejects an older snapshot unless all servers send one', async () => {
    const { asked: subscription, shows, fireTimers } = setup()
    const first = await subscription()
    first.send(...snapshotOf(5, 'x'))
    first.end(2, 'this server stops')
    const second = await subscription()
    second.send(NEW_SNAPSHOT, ...snapshotOf(3, 'gone'))
    assert.equal(second.cancelled, true)
    assert.equal(await shows(), '5 x')
    await fireTimers()
    const third = await subscription()
    assert.equal(third.server, 'c')
    third.send(NEW_SNAPSHOT, ...snapshotOf(3, 'gone'))
    await fireTimers()
    const fourth = await subscription()
    fourth.send(NEW_SNAPSHOT, ...snapshotOf(3, 'gone'))
    await fireTimers()
    const waiting = shows(5)
    ;(await subscription()).send(NEW_SNAPSHOT, ...snapshotOf(3, 'old'))
    assert.equal(await waiting, '3 old')
  })

  test('never accepts an older snapshot while there is no leader', async () => {
    const { asked: subscription, shows, fireTimers } = setup({ names: ['a'], hasLeader: false })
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
    assert.deepEqual(old.refused, ['a', 'b', 'c'])
    const denied = setup()
    const waiting = denied.shows()
    ;(await denied.asked()).end(2, 'ACL not found')
    assert.equal(await waiting, 'nothing')
    assert.deepEqual(denied.refused, [])
  })

  test('gives up after repeated failures, such as servers that send nothing', async () => {
    const { following: materializer, fireTimers, shows } = setup()
    for (let i = 0; i < 20 && materializer.stoppedAt === null; i++) await fireTimers()
    assert.equal(await shows(), 'nothing')
  })
})
