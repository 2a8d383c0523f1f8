import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { makeLog } from '../../../base/logging/log.ts'
import { Admission, HANDSHAKES } from '../../../host/admission.ts'
import type { Conn, Host } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { NODE_LOOP, SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import type { SecureConn } from '../../../host/tls/secure-conn.ts'
import { bindServerPort } from './accept.ts'
import { HandshakeQueue, SLOTS_MIN, SLOTS_WHILE_ACCEPTING } from './handshake-queue.ts'
import { RPC_TYPES } from './protocols.ts'
import { PREAMBLE, REPLY } from './queued-dial.ts'

const TLS = 3
const HANDSHAKE_RECORD = 22
const unused = () => assert.fail('not expected')

async function openPort(t: TestContext) {
  const log = makeLog(
    'agent',
    () => {},
    () => 'error',
  )
  // The clock stands still, so that no lease ends.
  const timers = new Set<{ at: number; run(): void }>()
  function wake(at: number, run: () => void) {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const clock = { now: 0 }
  const host: Host = withScheduler({ ...nodeHost(log), now: () => clock.now, wake })
  const handshakes: ((error: Error) => void)[] = []
  const hellos: number[][] = []
  function accept(_conn: unknown, hello: Uint8Array) {
    hellos.push([...hello])
    return new Promise<SecureConn>((_, reject) => handshakes.push(reject))
  }
  const port = await bindServerPort({
    host,
    log,
    bind: { host: '127.0.0.1', port: 0 },
    limits: { connsPerClientMax: 0, handshakeMs: 0 },
    tls: {
      rejectsPlaintext: true,
      nativeTls: false,
      accept,
      acceptBootstrap: unused,
      acceptNative: unused,
      mayBeServer: unused,
    },
  })
  const peer = { isServer: false }
  let lookups = 0
  const isServerAddress = () => ++lookups > 0 && peer.isServer
  port.open({ caller: { call: unused, peek: unused }, isServerAddress, snapshot: unused, raft: unused, grpc: unused })
  const sockets: Socket[] = []
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    return port.close()
  })
  async function dial(): Promise<void> {
    // The port looks at the address when it accepts a connection, and at the start of its handshake.
    const expected = lookups + 2
    sockets.push(connect(port.address.port, '127.0.0.1').on('error', () => {}))
    sockets.at(-1)!.write(Uint8Array.of(TLS, HANDSHAKE_RECORD))
    while (lookups < expected) await tick()
  }
  /** @returns the socket, and the server's first byte */
  async function dialWithPreamble(): Promise<[Socket, number]> {
    const socket = connect(port.address.port, '127.0.0.1').on('error', () => {})
    sockets.push(socket)
    socket.write(Uint8Array.of(PREAMBLE, RPC_TYPES['consul/rpc-multi'], 0, 0, 0))
    return [socket, (await once(socket, 'data'))[0][0]]
  }
  return { port, dial, dialWithPreamble, handshakes, hellos, peer, sockets, timers, clock }
}

test("clients' TLS handshakes run a few at a time, and a server's does not wait", { timeout: 60_000 }, async (t) => {
  const { dial, handshakes, peer } = await openPort(t)
  for (let i = 0; i < HANDSHAKES.slots + 5; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  peer.isServer = true
  await dial()
  assert.equal(handshakes.length, HANDSHAKES.slots + 1)
  handshakes[0]!(new Error('bad certificate'))
  while (handshakes.length < HANDSHAKES.slots + 2) await tick()
})

test('a client that has waited for two minutes is closed, and loses its turn', { timeout: 60_000 }, async (t) => {
  const { dial, handshakes, sockets, timers, clock } = await openPort(t)
  for (let i = 0; i < HANDSHAKES.slots + 2; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  const closed = sockets.slice(HANDSHAKES.slots).map((socket) => once(socket.resume(), 'close'))
  clock.now = HANDSHAKES.waitMsMax
  for (const { at, run } of [...timers]) if (at <= clock.now) run()
  await Promise.all(closed)
  await dial()
  for (const fail of handshakes.slice(0, 3)) fail(new Error('bad certificate'))
  while (handshakes.length === HANDSHAKES.slots) await tick()
  await tick()
  assert.equal(handshakes.length, HANDSHAKES.slots + 1)
})

test('a client keeps its place for a minute, with all of its hello, unless it gives up', {
  timeout: 60_000,
}, async (t) => {
  const { dial, handshakes, hellos, sockets, timers, clock } = await openPort(t)
  for (let i = 0; i < HANDSHAKES.slots + 2; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  const [impatient, patient] = sockets.slice(HANDSHAKES.slots) as [Socket, Socket]
  await new Promise((resolve) => patient.write(Uint8Array.of(3, 1), resolve))
  await once(impatient.end().resume(), 'close')
  clock.now = 60_000
  for (const { at, run } of [...timers]) if (at <= clock.now) run()
  while (handshakes.length === HANDSHAKES.slots) await tick()
  assert.deepEqual(hellos.slice(HANDSHAKES.slots), [[HANDSHAKE_RECORD, 3, 1]])
})

test('a client with the preamble starts its handshake when it is admitted', { timeout: 60_000 }, async (t) => {
  const { port, dial, dialWithPreamble, handshakes, hellos, peer } = await openPort(t)
  const [first, firstReply] = await dialWithPreamble()
  assert.equal(firstReply, REPLY.admitted)
  first.write(Uint8Array.of(TLS, HANDSHAKE_RECORD, 3))
  while (handshakes.length === 0) await tick()
  assert.deepEqual(hellos, [[HANDSHAKE_RECORD, 3]])
  for (let i = 1; i < HANDSHAKES.slots; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  const [second, notice] = await dialWithPreamble()
  assert.deepEqual([notice, port.waitingHandshakes()], [REPLY.admitted + 5, 1])
  peer.isServer = true
  assert.equal((await dialWithPreamble())[1], REPLY.admitted)
  handshakes[0]!(new Error('bad certificate'))
  assert.deepEqual([...(await once(second, 'data'))[0]], [REPLY.admitted])
})

test('the preamble leads to TLS only, and not before its turn', { timeout: 60_000 }, async (t) => {
  const { port, dial, dialWithPreamble, handshakes } = await openPort(t)
  const [plaintext] = await dialWithPreamble()
  plaintext.write(Uint8Array.of(RPC_TYPES['consul/rpc-multi'], 0))
  await once(plaintext, 'close')
  for (let i = 0; i < HANDSHAKES.slots; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  const [early] = await dialWithPreamble()
  early.write(Uint8Array.of(TLS, HANDSHAKE_RECORD))
  await once(early, 'close')
  while (port.waitingHandshakes() > 0) await tick()
  assert.equal(handshakes.length, HANDSHAKES.slots)
})

test('fewer handshakes run while connections wait to be accepted, or ticks are long', () => {
  const tasks: (() => void)[] = []
  const scheduler = { isCatchingUp: false, defer: (_: string, run: () => void) => tasks.push(run) }
  const queue = new HandshakeQueue({ host: { now: () => 0, wake: () => () => {}, scheduler } } as never)
  const running: (() => void)[] = []
  queue.onAcceptBacklog(true)
  for (let n = 0; n < 200; n++) {
    const leave = queue.add({ remote: { host: String(n) } } as Conn, () => running.push(leave))
  }
  /** @returns how many run after so many have ended */
  function finish(count: number): number {
    for (let left = count; left >= 0; left--) {
      while (tasks.length > 0) tasks.shift()!()
      if (left > 0) running.shift()!()
    }
    return running.length
  }
  assert.equal(finish(5), SLOTS_WHILE_ACCEPTING)
  queue.onAcceptBacklog(false)
  assert.equal(finish(5), HANDSHAKES.slots)
  scheduler.isCatchingUp = true
  assert.equal(finish(40), SLOTS_MIN)
  scheduler.isCatchingUp = false
  assert.equal(finish(5), HANDSHAKES.slots)
})

test('calls that wait for admission get whole slices, and do not alternate with handshakes', async () => {
  let now = 0
  const host = withScheduler({ ...NODE_LOOP, now: () => now, wake: () => () => {} })
  const handshakes = new HandshakeQueue({ host } as never)
  const calls = new Admission(host, { slots: Number.POSITIVE_INFINITY })
  let started = 0
  for (let n = 0; n < 100; n++) {
    const leave = handshakes.add({ remote: { host: String(n) } } as Conn, () => {
      now += SLICE_MS
      started += 1
      leave()
    })
  }
  await Promise.all(Array.from({ length: 100 }, () => calls.wait({})))
  assert.equal(started, 1)
})
