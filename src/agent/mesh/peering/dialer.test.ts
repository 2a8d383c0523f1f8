/** The dialer against a scripted acceptor on Node's HTTP/2 server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { suite, type TestContext, test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { Conn } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { World } from '../../../sim/world.ts'
import { frame, GRPC, GRPC_HEADERS, messageHeader } from '../../../wire/grpc/frames.ts'
import { encodePeerMessage } from '../../../wire/grpc/peer-stream.ts'
import { Dialer } from './dialer.ts'

const HEAD = { ':status': 200, ...GRPC_HEADERS }
const HEARTBEAT = frame(encodePeerMessage({ type: 'heartbeat', IntervalMs: 0 }))

/** @returns why the dialer fails or, if a stream was accepted, how many messages it delivered and why it closed */
async function dial(t: TestContext, serve: (stream: ServerHttp2Stream) => void): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1')
  server.on('stream', (stream: ServerHttp2Stream) => serve(stream.on('error', () => {})))
  server.on('session', (session) => t.after(() => session.destroy()))
  t.after(() => server.close())
  await once(server, 'listening')
  const to = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const host = nodeHost(
    makeLog(
      'agent',
      () => {},
      () => 'error',
    ),
  )
  return new Promise((resolve) => {
    let messages = 0
    const dialer = new Dialer({
      host,
      open: { PeerID: 'id', StreamSecretID: 'secret', Remote: null },
      onFailing: resolve,
      connect: () => host.dial(to, 60_000),
      onAccepted: () => ({
        progress() {},
        drain() {},
        message: () => void messages++,
        closed: ({ message }) => resolve(`${messages} received, ${message}`),
      }),
    })
    t.after(() => dialer.stop())
    dialer.setAddresses(['peer:8503'])
  })
}

const refuse = (status: number, message: string) => (stream: ServerHttp2Stream) =>
  stream.respond({ ...HEAD, 'grpc-status': status, 'grpc-message': messageHeader(message) }, { endStream: true })

suite('a dialer', () => {
  test("explains the acceptor's refusals", async (t) => {
    const cases: [number, string, RegExp][] = [
      [GRPC.invalidArgument, 'initial subscription for unknown PeerID: id', /^the peer no longer knows this peering/],
      [GRPC.aborted, 'peering is marked as deleted: id', /^the peer no longer knows this peering/],
      [GRPC.permissionDenied, 'invalid peering stream secret', /^the peer rejected the stream secret/],
      [GRPC.failedPrecondition, 'follower', /^no leader at 1 of the peer's 1 addresses$/],
      [GRPC.internal, `\x1b[2J\n${'x'.repeat(5_000)}`, /^peer:8503 ended the stream: {2}\[2J x{395}\.\.\.$/],
    ]
    for (const [status, message, expected] of cases) assert.match(await dial(t, refuse(status, message)), expected)
  })

  test('reads the messages and the status of a stream that the acceptor ends', async (t) => {
    const outcome = await dial(t, (stream) => {
      stream.respond(HEAD, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': GRPC.unavailable, 'grpc-message': 'bye' }))
      stream.end(Buffer.concat([HEARTBEAT, HEARTBEAT]))
    })
    assert.equal(outcome, '2 received, peer:8503 ended the stream: bye')
  })

  test('completes the handshake of an attempt that it no longer needs, and then closes it in order', async (t) => {
    const world = new World()
    const host = { ...new PeerCluster(world).host, random: seededRandom(1) }
    const pending: { signal: AbortSignal; resolve(conn: Conn): void }[] = []
    const dialer = new Dialer({
      host,
      open: { PeerID: 'id', StreamSecretID: 'secret', Remote: null },
      onFailing() {},
      connect: (_, signal) => new Promise((resolve) => pending.push({ signal, resolve })),
      onAccepted: () => assert.fail('nothing has connected'),
    })
    t.after(() => dialer.stop())
    dialer.setAddresses(['peer:8503'])
    await world.run(10_100)
    const calls: string[] = []
    const conn: Partial<Conn> = {
      open() {},
      deadline() {},
      end: () => void calls.push('end'),
      destroy: () => void calls.push('destroy'),
    }
    pending[0]!.resolve(conn as Conn)
    await world.run(10_200)
    assert.deepEqual([pending[0]!.signal.aborted, calls], [false, ['end']])
    dialer.stop()
    assert.ok(pending.slice(1).every(({ signal }) => signal.aborted))
  })

  test('refuses an oversized message by its prefix', async (t) => {
    const outcome = await dial(t, (stream) => {
      stream.respond(HEAD)
      stream.write(Buffer.from([0, 0x7f, 0, 0, 0]))
    })
    assert.match(outcome, /longer than the 8388608 allowed/)
  })
})
