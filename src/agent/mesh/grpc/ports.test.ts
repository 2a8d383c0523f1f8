import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Disposables } from '../../../base/disposables.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { HANDSHAKES } from '../../../host/admission.ts'
import type { Conn, ConnHandler, Host } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { loadConfig } from '../../config/build.ts'
import { bindGrpcPorts } from './ports.ts'

test('TLS handshakes run a few at a time, also if their first bytes arrive together long after the connections', async () => {
  const later: (() => void)[] = []
  let accept = (_: Conn) => {}
  const real = nodeHost(silentLog)
  const host: Host = withScheduler({
    ...real,
    // The clock stands still, so that no lease ends.
    now: () => 0,
    wake: () => () => {},
    soon: (run) => void later.push(run),
    async listen(address, onConnection) {
      accept = onConnection
      return { address, async close() {} }
    },
  })
  async function settle(): Promise<void> {
    do {
      for (const run of later.splice(0)) run()
      await new Promise(setImmediate)
    } while (later.length > 0)
  }
  const { config } = loadConfig({ args: ['-dev'], hostname: 'a', interfaces: real.interfaces() })
  const handshakes: { port: number; fail(error: Error): void }[] = []
  const acceptGrpc = ({ remote }: Conn) => new Promise<never>((_, fail) => handshakes.push({ port: remote.port, fail }))
  const ports = await bindGrpcPorts({
    config: { ...config, ports: { ...config.ports, grpc: -1, grpcTls: 8503 } },
    host,
    tls: { acceptGrpc, acceptPeer: acceptGrpc },
    disposables: new Disposables(),
  })
  ports.open(undefined)
  const handlers: ConnHandler[] = []
  for (let port = 0; port < HANDSHAKES.slots + 5; port++) {
    const open = (handler: ConnHandler) => void handlers.push(handler)
    accept({ remote: { host: '127.0.0.1', port }, open, pause() {}, deadline() {}, destroy() {} } as unknown as Conn)
  }
  await settle()
  for (const handler of handlers) handler.data(Uint8Array.of(22))
  await settle()
  assert.equal(handshakes.length, HANDSHAKES.slots)

  // A client that has gone loses its turn.
  handlers[HANDSHAKES.slots]!.close(undefined)
  handshakes[0]!.fail(new Error('bad certificate'))
  await settle()
  assert.deepEqual(
    handshakes.slice(HANDSHAKES.slots).map(({ port }) => port),
    [HANDSHAKES.slots + 1],
  )
})
