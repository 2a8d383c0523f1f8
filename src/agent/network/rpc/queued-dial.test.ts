/** A client agent's pool and router against the servers' queues of handshakes, in virtual time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { LOG_TAG } from '../../../core/gossip/log-format.ts'
import type { Address, Conn, ConnHandler } from '../../../host/host.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { FEATURE_TAG, PREVIOUS_LEVEL } from '../../../model/features.ts'
import { World } from '../../../sim/world.ts'
import { sendHedged } from '../../dispatch/servers/hedging.ts'
import { runRouter } from '../../dispatch/servers/router.ts'
import { peersHost } from '../tls/dial.ts'
import { HandshakeQueue, type Purpose } from './handshake-queue.ts'
import { makePeers } from './peers.ts'
import { makePool } from './pool.ts'
import { RPC_TYPES } from './protocols.ts'
import { PREAMBLE, STAYS } from './queued-dial.ts'

const [A, B] = ['10.0.0.1:8300', '10.0.0.2:8300']

const [YAMUX_PING, YAMUX_ACK, YAMUX_HEADER_BYTES] = [2, 2, 12]

function setUp(t: TestContext, level = PREVIOUS_LEVEL) {
  const world = new World()
  const clock = withScheduler({
    now: () => world.now,
    wake: (at: number, run: () => void) => world.at(at, run),
    soon: (run: () => void) => void world.after(0, run),
    random: seededRandom(1),
  })

  function makeServer() {
    const server = {
      isFrozen: false,
      /** Set if it does not know the preamble. */
      refusal: undefined as Uint8Array | undefined,
      othersAreIdle: false,
      dials: 0,
      pings: 0,
      /** The protocols of the connections that it has admitted. */
      admitted: [] as number[],
      queue: new HandshakeQueue({
        host: clock,
        reportLimit() {},
        hasIdleServer: async (): Promise<boolean> => server.othersAreIdle,
      }),
      /** Adds clients that never finish their handshakes, of which it admits 320 a second. */
      crowd(size: number, purpose: Purpose = 'calls') {
        for (let n = 0; n < size; n++) server.queue.add({ remote: { host: `c${n}` } } as Conn, () => {}, purpose)
      },
    }
    return server
  }
  const servers = { [A]: makeServer(), [B]: makeServer() }

  async function dial(to: Address): Promise<Conn> {
    const server = servers[`${to.host}:${to.port}`]!
    server.dials += 1
    let handler: ConnHandler | undefined
    let leave = () => {}
    let cancelDeadline = () => {}
    let isClosed = false
    const close = (error?: Error) => {
      if (isClosed) return
      isClosed = true
      leave()
      world.after(2, () => handler?.close(error))
    }
    const reply = (bytes: Uint8Array) => server.isFrozen || world.after(1, () => handler?.data(bytes))
    const accepted = { remote: { host: 'agent' }, write: reply, destroy: close } as unknown as Conn
    return {
      open: (opened: ConnHandler) => (handler = opened),
      write(bytes: Uint8Array) {
        const [first, protocol, flags] = bytes
        if (first === 0 && protocol === YAMUX_PING) {
          server.pings += 1
          reply(bytes.slice(0, YAMUX_HEADER_BYTES).fill(YAMUX_ACK, 3, 4))
        }
        if (first !== PREAMBLE) return true
        if (server.refusal !== undefined) return server.refusal.length > 0 ? reply(server.refusal) : close()
        const purpose = protocol === RPC_TYPES['consul/rpc-grpc'] ? 'streams' : 'calls'
        leave = server.queue.addWithNotices(accepted, () => server.admitted.push(protocol!), purpose, flags === STAYS)
      },
      deadline(at: number | null) {
        cancelDeadline()
        if (at !== null) cancelDeadline = world.at(at, () => close(Object.assign(new Error(), { code: 'ETIMEDOUT' })))
      },
      destroy: close,
      cork() {},
      uncork() {},
    } as unknown as Conn
  }

  const members = ['10.0.0.1', '10.0.0.2'].map((addr) => {
    const tags = { role: 'consul', build: '1.16.4', port: '8300', vsn: '2', dc: 'dc1', [LOG_TAG]: '1' }
    return { name: addr, addr, status: 'alive', tags: { ...tags, [FEATURE_TAG]: String(level) } }
  })
  const tls = {
    async secure(conn: Conn, _: string, admitted?: () => Promise<void>) {
      await admitted?.()
      return conn
    },
  }
  const deps = { host: { ...clock, dial }, tls, datacenter: 'dc1', bindAddr: '0.0.0.0', ownServers: () => members }
  const host = peersHost(deps as never)
  const pool = makePool(host)
  const peers = makePeers({
    ...host,
    openHttp2: () => ({ handshakeDone: true, calls: 0, call() {}, destroy() {} }) as never,
  })
  const lan = { serf: { members: () => members, roster: { servers: () => members } } }
  const routing = { host, pools: { lan, onMember() {} }, area: 'lan', datacenter: 'dc1', holdMs: 7000, pool }
  const router = runRouter({ ...routing, log: silentLog } as never)
  const suspected: number[] = []
  pool.onSuspect((_, stage) => stage === 'suspect' && suspected.push(world.now))
  t.after(() => {
    for (const part of [router, peers, pool]) part.stop()
  })

  /** @returns how and when it has ended, once it has */
  function track(work: Promise<unknown>) {
    const outcome: { at?: number; error?: string } = {}
    work.then(
      () => Object.assign(outcome, { at: world.now }),
      (error: Error) => Object.assign(outcome, { at: world.now, error: error.message }),
    )
    return outcome
  }

  return {
    world,
    a: servers[A]!,
    b: servers[B]!,
    pool,
    router,
    suspected,
    call: (address: string) => track(pool.call(address, 'Status.Leader', {})),
    probe: (address: string) => track(router.monitor.probe(address)),
    stream: (address: string) => track(peers.at({ address })),
    untilOpen: (address: string) => world.run(world.now + 120_000, () => pool.link(address)?.isOpen === true),
    /** Opens a connection on which nothing waits. */
    async connect(address: string) {
      track(pool.call(address, 'Status.Leader', {}, { timeoutMs: 10 }))
      await world.run(world.now + 20)
      assert.ok(pool.link(address)?.isOpen)
    },
  }
}

test('an agent waits for half a minute in the queue with one dial, and so does its probe', async (t) => {
  const { world, a, call, probe, untilOpen, suspected } = setUp(t)
  a.crowd(10_000)
  const outcomes = [call(A), probe(A)]
  assert.ok(await untilOpen(A))
  assert.ok(world.now > 30_000)
  assert.deepEqual({ dials: a.dials, suspected, outcomes }, { dials: 1, suspected: [], outcomes: [{}, {}] })
})

test('so does a connection for streams', async (t) => {
  const { world, a, stream } = setUp(t)
  a.crowd(10_000, 'streams')
  const outcome = stream(A)
  await world.run(60_000, () => outcome.at !== undefined)
  assert.deepEqual([a.dials, outcome.error, outcome.at! > 30_000], [1, undefined, true])
})

test('a connection for calls goes before those for streams', async (t) => {
  const { world, a, call, untilOpen } = setUp(t)
  a.crowd(10_000, 'streams')
  call(A)
  await untilOpen(A)
  assert.ok(world.now < 100, `${world.now} ms`)
})

for (const waiting of [50, 10_000])
  test(`a server that freezes with ${waiting} in its queue is left by calls within 5 s, and by streams within 10 s`, async (t) => {
    const frozenAt = waiting === 50 ? 50 : 9_100
    const { world, a, call, stream, suspected } = setUp(t)
    a.crowd(waiting)
    a.crowd(waiting, 'streams')
    const [ofCall, ofStream] = [call(A), stream(A)]
    await world.run(frozenAt)
    a.isFrozen = true
    await world.run(60_000)
    for (const { error } of [ofCall, ofStream]) assert.match(error!, /i\/o timeout/)
    assert.ok(ofCall.at! - frozenAt <= 4_500, `calls: ${ofCall.at}`)
    assert.ok(ofStream.at! - frozenAt <= 8_000, `streams: ${ofStream.at}`)
    // Reads are hedged from then on, and DNS has 2 s.
    if (waiting === 50) assert.ok(suspected[0]! - frozenAt < 1_500, `suspect: ${suspected[0]}`)
  })

test('a server sends its clients away while another one is idle', async (t) => {
  const { world, a, call } = setUp(t)
  a.crowd(10_000)
  const outcome = call(A)
  await world.run(5_000)
  a.othersAreIdle = true
  await world.run(6_000)
  assert.match(outcome.error!, /the server is busy, and another one is not/)
  assert.ok(outcome.at! > 5_000)
})

test('it sends the newer half away at a time', async (t) => {
  const { world, a } = setUp(t)
  a.crowd(10_000)
  a.othersAreIdle = true
  const closed: number[] = []
  for (let n = 0; n < 1_000; n++) {
    const conn = { remote: { host: `w${n}` }, write() {}, destroy: () => closed.push(n) }
    a.queue.addWithNotices(conn as unknown as Conn, () => {}, 'calls')
  }
  await world.run(900)
  assert.deepEqual([closed.length, closed[0]], [500, 500])
  await world.run(4_000)
  assert.equal(closed.length, 1_000)
})

test('it keeps those that it will serve within two seconds', async (t) => {
  const { a, call, untilOpen } = setUp(t)
  a.crowd(600)
  a.othersAreIdle = true
  call(A)
  assert.ok(await untilOpen(A))
})

test('an agent with a working connection does not wait for another', async (t) => {
  const { world, a, router, connect, call, probe, suspected } = setUp(t)
  await connect(B)
  a.crowd(10_000)
  const waitingBefore = a.queue.waiting
  const probed = probe(A)
  await world.run(world.now + 10)
  assert.ok(probed.at !== undefined && a.queue.waiting <= waitingBefore)
  const calledAt = world.now
  call(A)
  await world.run(calledAt + 10)
  assert.equal(router.responsive('dc1')[0]!.address, B)
  await world.run(calledAt + 1_000)
  assert.deepEqual(suspected, [calledAt + 750])
})

test('an agent holds one place for its probes', async (t) => {
  const { world, a, b, probe } = setUp(t)
  for (const server of [a, b]) server.crowd(10_000)
  const first = probe(A)
  await world.run(100)
  const second = probe(B)
  await world.run(20_000)
  assert.deepEqual([first.at, second.at! < 200], [undefined, true])
})

for (const [what, refusal] of [
  ['closes the connection', new Uint8Array()],
  ['sends an alert', Uint8Array.of(21, 3, 3, 0, 2, 2, 70)],
] as const)
  test(`a server that ${what} at the preamble is dialed again without it`, async (t) => {
    const { a, connect } = setUp(t)
    a.refusal = refusal
    await connect(A)
    assert.equal(a.dials, 2)
  })

test('a client that comes back is not sent away again', async (t) => {
  const { world, a, call, untilOpen } = setUp(t)
  a.crowd(5_000)
  a.othersAreIdle = true
  const first = call(A)
  await world.run(2_000)
  assert.match(first.error!, /the server is busy/)
  call(A)
  assert.ok(await untilOpen(A))
  assert.equal(a.dials, 2)
})

test('a stale read does not wait in the queue, but is sent to another server as well', async (t) => {
  for (const readAt of [0, 5_000]) {
    const { world, a, pool, router, probe } = setUp(t)
    a.crowd(10_000)
    probe(A)
    await world.run(readAt)
    const sent: [string, number][] = []
    const attempt = ({ address }: { address: string }) => {
      sent.push([address, world.now - readAt])
      return pool.call(address, 'Catalog.ListNodes', {})
    }
    sendHedged(router, router.of('dc1')[0]!, 'Catalog.ListNodes', { AllowStale: true }, attempt).catch(() => {})
    await world.run(readAt + 400)
    assert.deepEqual(
      sent.map(([address]) => address),
      [A, B],
    )
  }
})

test('an earlier release gets no preamble', async (t) => {
  const { a, connect } = setUp(t, PREVIOUS_LEVEL - 1)
  await connect(A)
  assert.deepEqual([a.dials, a.admitted], [1, []])
})

test('a server that answers pings but not the probe is pinged less and less often, unless a call waits', async (t) => {
  for (const [method, expected] of [
    ['Status.RaftStats', 4],
    ['Status.Leader', 29],
  ] as const) {
    const { world, a, probe, call } = setUp(t)
    probe(A)
    if (method === 'Status.Leader') call(A)
    await world.run(9_000)
    assert.equal(a.pings, expected)
  }
})
