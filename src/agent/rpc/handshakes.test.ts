import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { makeLog } from '../../base/log.ts'
import type { Host } from '../../host/host.ts'
import { nodeHost } from '../../host/node.ts'
import type { SecureConn } from '../../host/tls/secure-conn.ts'
import { bindServerPort, HANDSHAKES } from './accept.ts'

const TLS = 3
const unused = () => assert.fail('not expected')

test("clients' TLS handshakes run a few at a time, and a server's does not wait", { timeout: 60_000 }, async (t) => {
  const log = makeLog(
    'agent',
    () => {},
    () => 'error',
  )
  // The clock stands still, so that no lease ends.
  const host: Host = { ...nodeHost(log), now: () => 0, wake: () => () => {} }
  const handshakes: ((error: Error) => void)[] = []
  const accept = () => new Promise<SecureConn>((_, reject) => handshakes.push(reject))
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
  let isServer = false
  let lookups = 0
  const isServerAddress = () => ++lookups > 0 && isServer
  port.open({ caller: { call: unused, peek: unused }, isServerAddress, snapshot: unused, raft: unused, grpc: unused })
  const sockets: Socket[] = []
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    return port.close()
  })
  async function dial(): Promise<void> {
    // The port looks at the address when it accepts a connection, and at its first byte.
    const expected = lookups + 2
    sockets.push(connect(port.address.port, '127.0.0.1').on('error', () => {}))
    sockets.at(-1)!.write(Uint8Array.of(TLS))
    while (lookups < expected) await tick()
  }

  for (let i = 0; i < HANDSHAKES.slots + 5; i++) await dial()
  while (handshakes.length < HANDSHAKES.slots) await tick()
  isServer = true
  await dial()
  assert.equal(handshakes.length, HANDSHAKES.slots + 1)
  handshakes[0]!(new Error('bad certificate'))
  while (handshakes.length < HANDSHAKES.slots + 2) await tick()
})
