/** Concurrent gRPC calls on one connection, against a real HTTP/2 server. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createListener } from 'node:net'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { unaryCall } from './grpc-calls.ts'
import { makePeers } from './peers.ts'

const OK = { ':status': 200, 'grpc-status': '0' }

test('calls share a connection and end separately; it closes when it is idle, or the last has had no response', async (t) => {
  const server = createServer()
  const sessions: ServerHttp2Session[] = []
  const waiting = Promise.withResolvers<ServerHttp2Stream>()
  server.on('session', (session) => sessions.push(session.on('error', () => {})))
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => {}).resume()
    if (headers[':path'] === '/kept') waiting.resolve(stream)
    if (headers[':path'] === '/later') stream.respond(OK, { endStream: true })
  })
  // The first byte selects the protocol.
  const listener = createListener((socket) =>
    socket.once('readable', () => {
      socket.read(1)
      server.emit('connection', socket)
    }),
  )
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const host = nodeHost(silentLog)
  const timers: { ms: number; run(): void }[] = []
  const peers = makePeers({
    ...host,
    wake(at, run) {
      timers.push({ ms: Math.round(at - host.now()), run })
      return host.wake(at, run)
    },
  })
  t.after(() => {
    peers.stop()
    listener.close()
  })
  const call = (path: string, signal?: Cancellation) =>
    peers.use(`127.0.0.1:${(listener.address() as AddressInfo).port}`, (peer) =>
      unaryCall(host, peer, { path, request: new Uint8Array() }, { signal, replyBytesMax: 100 }),
    )

  const signal = new Cancellation()
  const [canceled, kept] = [call('/canceled', signal), call('/kept')]
  const stream = await waiting.promise
  signal.abort()
  await assert.rejects(canceled, /request canceled/)
  const closed = new Promise((done) => sessions[0]!.once('close', done))
  stream.respond(OK, { endStream: true })
  await kept
  assert.equal(sessions.length, 1)

  await call('/later')
  assert.equal(sessions.length, 1)
  timers.findLast(({ ms }) => ms > 4_000 && ms <= 5_000)!.run()
  await closed
  await call('/later')
  assert.equal(sessions.length, 2)

  const lost = new Cancellation()
  const closedAgain = new Promise((done) => sessions[1]!.once('close', done))
  const unanswered = call('/canceled', lost)
  await once(server, 'stream')
  lost.abort()
  await assert.rejects(unanswered, /request canceled/)
  await closedAgain
})
