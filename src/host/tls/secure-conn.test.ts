/** TLS connections that fail after their handshake. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { Duplex, PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { connect as connectTls, createServer as createTlsServer, TLSSocket } from 'node:tls'
import { makeTestCa, serverNames } from '../../../test/support/certificates.ts'
import { Abandoned } from '../net/abandoned.ts'
import { dialStream } from '../net/stream.ts'
import { secureDialer } from './secure-conn.ts'
import { makeTlsServer } from './server.ts'

test("a fatal alert closes the connection with Go's wording, even if TCP stays open", async (t) => {
  const ca = await makeTestCa('Own')
  const server = createTlsServer({ ...(await ca.issue(serverNames())), ca: ca.cert, requestCert: true })
  // Forwards the alert, but not the end of the connection.
  const relay = createServer({ allowHalfOpen: true }, (client) => {
    const upstream = connect((server.address() as AddressInfo).port, '127.0.0.1')
    for (const socket of [client, upstream]) {
      socket.on('error', () => {})
      t.after(() => socket.destroy())
    }
    client.pipe(upstream).pipe(client, { end: false })
  })
  for (const each of [server, relay]) {
    await once(each.listen(0, '127.0.0.1'), 'listening')
    t.after(() => each.close())
  }
  const plain = await dialStream({ host: '127.0.0.1', port: (relay.address() as AddressInfo).port })
  const dialer = secureDialer({ ca: [ca.cert], cert: '', key: '', minVersion: 'TLSv1.3', ciphers: [] })
  const conn = await dialer.connect(plain, undefined)
  conn.deadline(performance.now() + 60_000)
  t.after(() => conn.destroy())
  const started = performance.now()
  const error = await new Promise<Error | undefined>((close) => conn.open({ data() {}, end() {}, close }))
  assert.ok(performance.now() - started < 50_000, 'the connection stayed open until its deadline')
  assert.equal(error?.message, 'remote error: tls: certificate required')
})

test('a connection that ends right after its handshake completes it for the server too', async (t) => {
  const ca = await makeTestCa('Own')
  const options = { ...(await ca.issue(serverNames())), ca: [ca.cert], minVersion: 'TLSv1.3' as const, ciphers: [] }
  const server = createServer({ allowHalfOpen: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const tlsServer = makeTlsServer(options, { verify: false, protocols: [] })
  const accepted = once(server, 'connection').then(([plain]) => tlsServer.accept(plain))
  const plain = await dialStream({ host: '127.0.0.1', port: (server.address() as AddressInfo).port })
  const conn = await secureDialer(options).connect(plain, undefined)
  t.after(() => conn.destroy())
  conn.open({ data() {}, end() {}, close() {} })
  conn.end()
  const socket = await accepted
  await once(socket.resume(), 'end')
  socket.destroy()
})

for (const isSecured of [true, false]) {
  test(`an abandoned connection delivers nothing that the kernel still had to send${isSecured ? ', with TLS' : ''}`, async (t) => {
    const ca = await makeTestCa('Own')
    const server = isSecured ? createTlsServer(await ca.issue(serverNames())) : createServer()
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    const accepted = once(server, isSecured ? 'secureConnection' : 'connection')
    const plain = await dialStream({ host: '127.0.0.1', port: (server.address() as AddressInfo).port })
    const dialer = secureDialer({ ca: [ca.cert], cert: '', key: '', minVersion: 'TLSv1.3', ciphers: [] })
    const conn = isSecured ? await dialer.connect(plain, undefined) : plain
    const closed = new Promise((close) => conn.open({ data() {}, end() {}, close }))
    const [peer] = await accepted
    // The peer does not read, so the kernel takes more than it can deliver.
    const chunk = Buffer.alloc(1 << 14)
    let taken = 0
    for (; ; taken += chunk.length) {
      conn.write(chunk)
      await setImmediate()
      if (conn.unsent > 0) break
    }
    const error = new Abandoned('silent')
    conn.destroy(error)
    assert.equal(await closed, error)
    let received = 0
    peer.on('data', (data: Buffer) => (received += data.length)).on('error', () => {})
    await new Promise((resolve) => peer.on('close', resolve))
    assert.ok(received < taken, `${received} of ${taken} bytes arrived`)
  })
}

test('a server that lacks the internal method of Node.js still serves, and closes on a TLS error', async (t) => {
  const ca = await makeTestCa('Own')
  const options = { ...(await ca.issue(serverNames())), ca: [ca.cert], minVersion: 'TLSv1.3' as const, ciphers: [] }
  const tlsServer = makeTlsServer(options, { verify: false, protocols: [] })
  const accepted = Promise.withResolvers<TLSSocket>()
  const server = createServer((plain) => {
    const internals = TLSSocket.prototype as { _releaseControl?: unknown }
    const { _releaseControl } = internals
    internals._releaseControl = undefined
    accepted.resolve(tlsServer.accept(plain))
    internals._releaseControl = _releaseControl
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const plain = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const toServer = new PassThrough()
  toServer.pipe(plain)
  const client = connectTls({
    socket: Duplex.from({ readable: plain, writable: toServer } as never),
    rejectUnauthorized: false,
  })
  client.on('error', () => {})
  t.after(() => client.destroy())
  client.write('ping')
  const socket = await accepted.promise
  assert.equal(String((await once(socket, 'data'))[0]), 'ping')
  const closed = new Promise((resolve) => socket.once('close', resolve))
  // An application data record that fails authentication.
  plain.write(Buffer.concat([Buffer.from([23, 3, 3, 0, 32]), Buffer.alloc(32)]))
  await closed
})
