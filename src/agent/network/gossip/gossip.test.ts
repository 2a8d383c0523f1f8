/** Tests pools over loopback sockets: joining with and without encryption, events, leaving, and malformed input. */

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { after, suite, test } from 'node:test'
import { freePorts } from '../../../../test/support/process.ts'
import { NO_LOOPBACK_RANGE } from '../../../../test/support/system-features.ts'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { type Metrics, NO_METRICS, Registry } from '../../../base/metrics/metrics.ts'
import { DEV, LAN } from '../../../core/gossip/config.ts'
import type { NodeState, PushPull } from '../../../core/gossip/messages.ts'
import { OUR_VSN } from '../../../core/gossip/nodes.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { nodeHost } from '../../../host/node.ts'
import { encodeTags } from '../../../wire/gossip/serf.ts'
import { encodeStream, StreamReader } from '../../../wire/gossip/stream.ts'
import { parseJoin } from './addresses.ts'
import { type GossipPool, openPool, type PoolDeps } from './gossip.ts'
import type { PoolKeys } from './keyring.ts'

/** Generous even for a slow machine. */
const KEY_TRIES = 20
const KEY = new TextEncoder().encode('0123456789abcdef')
const keyringOf = (...keys: Uint8Array[]): PoolKeys => ({ keys, save: async () => {} })
const plain = keyringOf()
const open = new Set<GossipPool>()
after(() => Promise.all([...open].map((pool) => pool.stop())))

interface TestPool {
  pool: GossipPool
  address: string
  records: LogRecord[]
  /** Resolves once this event or log message has occurred. */
  waitFor(event: string): Promise<void>
}

async function start(
  name: string,
  overrides: Partial<PoolDeps> = {},
  metrics: Metrics = NO_METRICS,
): Promise<TestPool> {
  const records: LogRecord[] = []
  const events: string[] = []
  const waiting: { event: string; done(): void }[] = []
  const emit = (event: string) => {
    events.push(event)
    for (const { event: wanted, done } of waiting) if (wanted === event) done()
  }
  const pool = await openPool({
    host: {
      ...nodeHost(
        makeLog(
          'agent',
          (record) => {
            records.push(record)
            emit(record.message)
          },
          () => 'debug',
        ),
      ),
      metrics,
    },
    role: 'server',
    pool: 'lan',
    name,
    bind: { host: '127.0.0.1', port: 0 },
    advertise: '127.0.0.1',
    tags: { role: 'consul' },
    memberlist: { ...LAN, ...DEV },
    keyring: plain,
    verifyIncoming: true,
    verifyOutgoing: true,
    rejectionReason: () => undefined,
    onMember: (event: string, member: SerfMember) => emit(`${event} ${member.name}`),
    onUserEvent: (event, payload) => emit(`event ${event} ${Buffer.from(payload ?? []).toString()}`),
    ...overrides,
  })
  open.add(pool)
  return {
    pool,
    address: `127.0.0.1:${pool.port}`,
    records,
    waitFor: (event) =>
      new Promise((done) => {
        if (events.includes(event)) done()
        else waiting.push({ event, done })
      }),
  }
}

suite('gossip pools', () => {
  for (const keyring of [plain, keyringOf(KEY)]) {
    test(`members join, exchange events, fail and leave${keyring.keys.length > 0 ? ', encrypted' : ''}`, async () => {
      const [a, b, c] = [await start('a', { keyring }), await start('b', { keyring }), await start('c', { keyring })]
      assert.equal(await b.pool.join([a.address]), 1)
      assert.equal(await c.pool.join([a.address, '127.0.0.1:1']), 1)
      await Promise.all([a.waitFor('join c'), b.waitFor('join c'), c.waitFor('join b')])
      assert.deepEqual(
        a.pool
          .members()
          .map(({ Name, Status, Tags, ProtocolMax, DelegateCur }) => [
            Name,
            Status,
            Tags.role,
            ProtocolMax,
            DelegateCur,
          ]),
        ['a', 'b', 'c'].map((name) => [name, 1, 'consul', 5, 4]),
      )
      await b.pool.fire('deploy', Buffer.from('v2'), false)
      await Promise.all([a, b, c].map(({ waitFor }) => waitFor('event deploy v2')))
      await a.pool.setTags({ role: 'consul', mood: 'well' })
      await c.waitFor('update a')
      assert.equal(c.pool.serf.member('a')?.tags.mood, 'well')

      await c.pool.stop()
      await Promise.all([a.waitFor('failed c'), b.waitFor('failed c')])
      await a.pool.forceLeave('c', true)
      await b.waitFor('reap c')

      const leaving = Promise.allSettled([b.pool.leave()])
      await a.waitFor('leave b')
      assert.equal(a.pool.serf.member('b')?.status, 'left')
      await b.pool.stop()
      await leaving
      await a.pool.stop()
    })
  }

  test('stopping a pool rejects its pending leave', async () => {
    const [a, b] = [await start('a'), await start('b')]
    await b.pool.join([a.address])
    await Promise.all([assert.rejects(b.pool.leave(), /shutting down/), b.pool.stop()])
    await a.pool.stop()
  })

  test('a join fails with a closed port, a wrong key or a missing key', async () => {
    const sealed = await start('sealed', { keyring: keyringOf(KEY) })
    const other = await start('other', { keyring: keyringOf(KEY.map((byte) => byte + 1)) })
    const plain = await start('plain')
    await assert.rejects(plain.pool.join(['127.0.0.1:1']), /dial tcp 127\.0\.0\.1:1: connect: connection refused/)
    await assert.rejects(plain.pool.join([sealed.address]), /remote state|encrypted|EOF/i)
    await assert.rejects(other.pool.join([sealed.address]))
    assert.deepEqual(
      [sealed, other, plain].map(({ pool }) => pool.members().length),
      [1, 1, 1],
    )
  })

  test('a key rotation is persisted by all members and locks out the old key', async () => {
    const NEW = KEY.map((byte) => byte ^ 1)
    const text = (key: Uint8Array) => Buffer.from(key).toString('base64')
    const saved = new Map<string, string[]>()
    const persisted = (name: string): PoolKeys => ({
      keys: [KEY],
      save: async (keys) => void saved.set(name, keys.map(text)),
    })
    const [a, b] = [
      await start('k-a', { keyring: persisted('k-a') }),
      await start('k-b', { keyring: persisted('k-b') }),
    ]
    await b.pool.join([a.address])
    await a.waitFor('join k-b')
    const change = (operation: 'install' | 'use' | 'remove', key: Uint8Array) =>
      a.pool.keys({ operation, key: text(key), relayFactor: 1 })
    for (const [operation, key] of [
      ['install', NEW],
      ['use', NEW],
      ['remove', KEY],
    ] as const) {
      // A member may miss the gossiped query, so retry.
      let error = (await change(operation, key)).error
      for (let tries = 1; error !== '' && tries < KEY_TRIES; tries++) ({ error } = await change(operation, key))
      assert.equal(error, '')
    }
    assert.deepEqual((await b.pool.keys({ operation: 'list', key: '', relayFactor: 0 })).primaryKeys, {
      [text(NEW)]: 2,
    })
    assert.deepEqual([saved.get('k-a'), saved.get('k-b')], [[text(NEW)], [text(NEW)]])
    const late = await start('k-late', { keyring: keyringOf(KEY) })
    await assert.rejects(late.pool.join([a.address]))
    const knowing = await start('k-knowing', { keyring: keyringOf(KEY, NEW) })
    await assert.rejects(knowing.pool.join([a.address]))
    const fresh = await start('k-fresh', { keyring: keyringOf(NEW) })
    assert.equal(await fresh.pool.join([a.address]), 1)
  })

  test('encryption can be enabled in stages in a running pool', async () => {
    const lenient = { keyring: keyringOf(KEY), verifyIncoming: false }
    const plain = await start('p-plain')
    // The stages are: decrypt only, also encrypt, and require encryption.
    const understands = await start('p-understands', { ...lenient, verifyOutgoing: false })
    assert.equal(await understands.pool.join([plain.address]), 1)
    await plain.waitFor('join p-understands')
    const seals = await start('p-seals', lenient)
    assert.equal(await seals.pool.join([understands.address]), 1)
    await understands.waitFor('join p-seals')
    const insists = await start('p-insists', { keyring: keyringOf(KEY) })
    assert.equal(await insists.pool.join([seals.address]), 1)
    await assert.rejects(insists.pool.join([plain.address]))
  })

  test('rejects members outside the allowed networks', { skip: NO_LOOPBACK_RANGE }, async () => {
    const strict = await start('strict', { allowed: (address) => address !== '127.0.0.66' })
    const stranger = await start('stranger', { bind: { host: '127.0.0.66', port: 0 }, advertise: '127.0.0.66' })
    const friend = await start('friend')
    await stranger.pool.join([strict.address])
    await friend.pool.join([strict.address])
    await strict.waitFor('join friend')
    assert.deepEqual(
      strict.pool
        .members()
        .map(({ Name }) => Name)
        .sort(),
      ['friend', 'strict'],
    )
    assert.ok(strict.records.some(({ message }) => message.includes('Rejected node stranger (127.0.0.66)')))
  })

  test('malformed input is logged and counted, and has no other effect', async () => {
    const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
    const { pool, records, waitFor } = await start('steady', {}, metrics)
    const socket = createSocket('udp4')
    const broken = [
      Buffer.from([99]),
      Buffer.from([0, 0xc1]),
      Buffer.from([7, 9]),
      Buffer.from([9, 1, 2]),
      Buffer.alloc(0),
    ]
    for (const packet of broken) socket.send(packet, pool.port, '127.0.0.1')
    const stream = connect(pool.port, '127.0.0.1')
    stream.on('error', () => {})
    stream.resume()
    stream.write(Buffer.from([99, 1, 2, 3]))
    await once(stream, 'close')
    // UDP may drop packets, so keep sending until enough errors are logged.
    const errorCount = () => records.filter(({ level }) => level === 'error').length
    while (errorCount() < broken.length) {
      socket.send(Buffer.from([99]), pool.port, '127.0.0.1')
      await new Promise((done) => setImmediate(done))
    }
    assert.equal(pool.members().length, 1)
    assert.ok(records.some(({ message }) => /failed to receive: received invalid msgType \(99\)/.test(message)))
    const counted = metrics.series().find(({ name }) => name === 'memberlist.msg.fault')
    assert.equal(counted?.total.sum, errorCount())
    assert.deepEqual(counted?.labels, { network: 'lan' })
    socket.close()
    await waitFor('join steady')
  })

  test('a port in use fails with Consul’s message and leaves nothing open', async () => {
    const { pool } = await start('first')
    const bind = { host: '127.0.0.1', port: pool.port }
    await assert.rejects(start('second', { bind }), {
      message: `Failed to start Consul server: Failed to start LAN Serf: Failed to create memberlist: Could not set up network transport: failed to obtain an address: Failed to start TCP listener on "127.0.0.1" port ${pool.port}: listen tcp 127.0.0.1:${pool.port}: bind: address already in use`,
    })
    // Free for TCP, but taken for UDP.
    const { serfWan: port } = await freePorts()
    const socket = createSocket('udp4')
    socket.bind(port, '127.0.0.1')
    await once(socket, 'listening')
    const third = start('third', { bind: { host: '127.0.0.1', port }, pool: 'wan' }).finally(() => socket.close())
    await assert.rejects(third, {
      message: `Failed to start Consul server: Failed to start WAN Serf: Failed to start UDP listener on "127.0.0.1" port ${port}: listen udp 127.0.0.1:${port}: bind: address already in use`,
    })
  })
})

test('parses join addresses', () => {
  for (const [text, host, port] of [
    ['10.0.0.1', '10.0.0.1', 8301],
    ['10.0.0.1:99', '10.0.0.1', 99],
    ['node.dc2/10.0.0.1:99', '10.0.0.1', 99],
    ['server.example', 'server.example', 8301],
    ['server.example:77', 'server.example', 77],
    ['::1', '::1', 8301],
    ['[::1]', '::1', 8301],
    ['[::1]:88', '::1', 88],
  ] as const)
    assert.deepEqual(parseJoin(text, 8301), { host, port })
  assert.equal(parseJoin('10.0.0.1', 25_003).port, 25_003)
})

suite('a pool of thousands', () => {
  const MEMBERS = 3000
  /** It neither probes nor gossips, since the other members do not exist. */
  const memberlist = {
    ...LAN,
    probeIntervalMs: 3_600_000,
    gossipIntervalMs: 0,
    pushPullIntervalMs: 0,
    tcpTimeoutMs: 60_000,
  }

  function memberOf(Name: string, Port: number): NodeState {
    return { Name, Addr: '127.0.0.1', Port, Meta: encodeTags({ id: Name }), Incarnation: 1, State: 0, Vsn: OUR_VSN }
  }

  async function join({ pool }: TestPool, names: string[]): Promise<NodeState[]> {
    const nodes = names.map((name) => memberOf(name, pool.port))
    const request: PushPull = { type: 'pushPull', Join: true, nodes, userState: new Uint8Array() }
    const socket = connect(pool.port, '127.0.0.1').end(encodeStream(request, true))
    const reply = new StreamReader().feed(await buffer(socket))
    assert.equal(reply?.type, 'pushPull')
    return reply.nodes
  }

  async function startLarge(): Promise<TestPool> {
    const seed = await start('seed', { memberlist })
    await join(
      seed,
      Array.from({ length: MEMBERS }, (_, n) => `member-${n}`),
    )
    await seed.waitFor(`join member-${MEMBERS - 1}`)
    return seed
  }

  test('a join adds the members over many ticks, and resolves when it has all', async () => {
    const seed = await startLarge()
    const batches: number[] = []
    let batch = 0
    const onMember = () => {
      if (batch++ > 0) return
      queueMicrotask(() => {
        batches.push(batch)
        batch = 0
      })
    }
    const { pool } = await start('joiner', { memberlist, onMember })
    assert.equal(await pool.join([seed.address]), 1)
    assert.equal(pool.serf.roster.size, MEMBERS + 2)
    assert.ok(Math.max(...batches) <= MEMBERS / 10, `events per tick: ${batches}`)
  })

  test('the last member of a large state can still have the join rejected, and none is added', async () => {
    const seed = await startLarge()
    const rejectionReason = (all: readonly unknown[]) => (all.length > MEMBERS ? 'too many' : undefined)
    const { pool } = await start('joiner', { memberlist, rejectionReason })
    await assert.rejects(pool.join([seed.address]), /too many/)
    assert.equal(pool.serf.roster.size, 1)
  })

  test('a crowd of joining nodes gets the whole pool, and is added to it', async () => {
    const seed = await startLarge()
    const names = Array.from({ length: 20 }, (_, n) => `late-${n}`)
    const replies = await Promise.all(names.map((name) => join(seed, [name])))
    for (const nodes of replies) assert.ok(nodes.length > MEMBERS)
    assert.equal(seed.pool.serf.roster.size, 1 + MEMBERS + names.length)
  })
})
