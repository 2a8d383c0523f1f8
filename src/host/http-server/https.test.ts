/**
 * HTTPS listeners: whom they let in, how many connections a client may have, and how one closes while handshakes are under
 * way.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { makeAuthority, serverNames } from '../../../test/support/certificates.ts'
import { makeTlsServer } from '../tls/server.ts'
import { listenHttp } from './http.ts'

test('a client with too many connections is told so, and a listener closes whatever hangs', async () => {
  const authority = await makeAuthority()
  const own = await authority.issue(serverNames())
  const terms = { ...own, ca: [authority.cert], minVersion: 'TLSv1.2', ciphers: [] } as const
  const server = makeTlsServer(terms, { verify: false, protocols: ['h2', 'http/1.1'] })
  const door = await listenHttp(
    { host: '127.0.0.1', port: 0 },
    () => 100,
    () => ({ status: 200, headers: [], body: 'fine' }),
    { secure: { server: () => server, handshakeMs: 60_000 }, connsPerClientMax: 2, closeGraceMs: 60_000 },
  )
  const { host, port } = door.address
  const ask = async () => {
    const socket = connectTls({ host, port, ca: authority.cert })
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
    return text(socket)
  }
  // It has begun a handshake, and goes no further.
  const hanging = connect(port, host)
  await new Promise<void>((done) => hanging.write('\x16\x03', () => done()))
  assert.match(await ask(), /^HTTP\/1\.1 200 OK[\s\S]*fine$/)
  const second = connect(port, host)
  await new Promise<void>((done) => second.once('connect', done))
  assert.match(await ask(), /^HTTP\/1\.1 429 Too Many Requests/)
  const closed = Promise.all(
    [hanging, second].map((socket) => new Promise((done) => socket.once('close', done).resume())),
  )
  await door.close()
  await closed
})

test('who must show a certificate is let in with one of the authority, and told so without', async () => {
  const authority = await makeAuthority()
  const own = await authority.issue(serverNames())
  const terms = { ...own, ca: [authority.cert], minVersion: 'TLSv1.2', ciphers: [] } as const
  const server = makeTlsServer(terms, { verify: true, protocols: ['h2', 'http/1.1'] })
  const door = await listenHttp(
    { host: '127.0.0.1', port: 0 },
    () => 100,
    () => ({ status: 200, headers: [], body: 'fine' }),
    { secure: { server: () => server, handshakeMs: 60_000 } },
  )
  const { host, port } = door.address
  const ask = async (papers: object) => {
    const socket = connectTls({ host, port, ca: authority.cert, ...papers })
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
    return text(socket).catch((error: NodeJS.ErrnoException) => error.code ?? '')
  }
  try {
    assert.match(await ask(await authority.issue({ uses: ['client'] })), /^HTTP\/1\.1 200 OK[\s\S]*fine$/)
    assert.match(await ask({}), /CERTIFICATE_REQUIRED$/)
    const strangers = [await (await makeAuthority()).issue(), await authority.issue({ uses: ['server'] })]
    const late = await authority.issue({ fromDays: -9, untilDays: -1 })
    for (const papers of [...strangers, late]) assert.doesNotMatch(await ask(papers), /HTTP/)
  } finally {
    await door.close()
  }
})
