import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { makeLog } from '../../../base/logging/log.ts'
import { HANDSHAKES } from '../../../host/admission.ts'
import type { Host } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { SecureConn } from '../../../host/tls/secure-conn.ts'
import { bindServerPort } from './accept.ts'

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
  return { dial, handshakes, hellos, peer, sockets, timers, clock }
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
