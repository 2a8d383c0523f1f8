/** Probes that may reach only listed networks, against this file's own servers on loopback addresses. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import dns from 'node:dns/promises'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer as createHttp } from 'node:http'
import { constants, createServer as createHttp2, createSecureServer, type ServerHttp2Stream } from 'node:http2'
import { syncBuiltinESMExports } from 'node:module'
import { type AddressInfo, createServer as createTcp, type Server, type Socket } from 'node:net'
import { suite, type TestContext, test } from 'node:test'
import { createServer as createTls, type TLSSocket } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { AllowedNetworks } from '../../base/net/allowed-networks.ts'
import type { Probe, ProbeTls } from '../../model/catalog/check-settings.ts'
import { runProbe } from './probes.ts'

const ALLOWED = '127.0.0.2'
const FORBIDDEN = '127.0.0.3'
const NOT_LISTED = 'is not in proconsul.external_checks.allowed_networks'
const PEM = readFileSync(new URL('../testdata/tls/good.pem', import.meta.url), 'utf8')
const KEYS = { cert: PEM, key: PEM }
const LAX: ProbeTls = { skipVerify: true, serverName: '' }
/** The timeout is longer than any test, so only a limit can end a probe of an endless response. */
const COMMON = { networks: new AllowedNetworks([`${ALLOWED}/32`]), timeout: 3_600_000 }
/** Only Linux has more than one loopback address by default. */
const LINUX = { skip: process.platform !== 'linux' }

const run = (probe: Probe) => runProbe(probe, new AbortController().signal)

function http(url: string, tls = LAX): Probe {
  return { kind: 'http', url, method: 'GET', headers: {}, body: '', redirects: true, tls, outputMax: 64, ...COMMON }
}

function streamProbes(address: string, tls: ProbeTls | null): Probe[] {
  return [
    http(`${tls === null ? 'http' : 'https'}://${address}/`, tls ?? LAX),
    { kind: 'tcp', address, tls, ...COMMON },
    { kind: 'grpc', target: `${address}/web`, tls, ...COMMON },
    { kind: 'h2ping', address, tls, ...COMMON },
  ]
}

async function listen(t: TestContext, server: Server, host = ALLOWED, port = 0) {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})))
  await once(server.listen(port, host), 'listening')
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  const bound = (server.address() as AddressInfo).port
  return { port: bound, address: `${host}:${bound}`, sockets }
}

/** A listener that no probe may reach. */
async function forbidden(t: TestContext, host = FORBIDDEN, port = 0) {
  const listener = await listen(
    t,
    createTcp((socket) => socket.destroy()),
    host,
    port,
  )
  // Connections are accepted in order, so the listener has seen any earlier one when it closes this one.
  async function assertUnreached(): Promise<void> {
    await run({ kind: 'h2ping', address: listener.address, tls: null, timeout: COMMON.timeout })
    assert.equal(listener.sockets.length, 1)
  }
  return { ...listener, assertUnreached }
}

/** Replaces the system resolver. The last answer is repeated. */
function resolveTo(t: TestContext, ...answers: string[][]) {
  const lookup = t.mock.method(dns, 'lookup', async () =>
    (answers.length > 1 ? answers.shift() : answers[0])!.map((address) => ({ address })),
  )
  syncBuiltinESMExports()
  t.after(() => {
    lookup.mock.restore()
    syncBuiltinESMExports()
  })
  return lookup.mock
}

function serveGrpc(stream: ServerHttp2Stream): void {
  stream.on('error', () => {})
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  stream.end(Uint8Array.of(0, 0, 0, 0, 2, 8, 1))
}

suite('allowed networks of probes', LINUX, () => {
  // First, since the environment is read once.
  test('a proxy from the environment is not used', async (t) => {
    const proxy = await forbidden(t, ALLOWED)
    Object.assign(process.env, { HTTP_PROXY: proxy.address, HTTPS_PROXY: proxy.address, NO_PROXY: 'other.test' })
    resolveTo(t, [ALLOWED])
    const plain = await listen(
      t,
      createHttp((_, response) => response.end()),
    )
    const secure = await listen(t, createSecureServer(KEYS).on('stream', serveGrpc))
    for (const probe of [http(`http://web.test:${plain.port}`), ...streamProbes(`web.test:${secure.port}`, LAX)]) {
      const { status, output } = await run(probe)
      assert.equal(status, 'passing', output)
    }
    await proxy.assertUnreached()
  })

  test('every kind is refused without a connection', async (t) => {
    const { address, assertUnreached } = await forbidden(t)
    for (const probe of [...streamProbes(address, null), ...streamProbes(address, LAX)]) {
      const { output, ...result } = await run(probe)
      assert.deepEqual(result, { status: 'critical', refused: true })
      assert.ok(output.includes(address) && output.endsWith(`: ${FORBIDDEN} ${NOT_LISTED}`), output)
    }
    await assertUnreached()
  })

  test('a Unix socket is refused', async (t) => {
    const name = `proconsul-restriction-${process.pid}`
    const server = createHttp2().on('stream', serveGrpc)
    await once(server.listen(`\0${name}`), 'listening')
    t.after(() => server.close())
    const probe = { kind: 'grpc', target: `unix:@${name}`, tls: null, ...COMMON } as const
    const { output, ...result } = await run(probe)
    assert.deepEqual(result, { status: 'critical', refused: true })
    assert.ok(output.endsWith(`: a Unix socket ${NOT_LISTED}`), output)
    assert.equal((await run({ ...probe, networks: undefined })).status, 'passing')
  })

  test('UDP sends only to an allowed address', async (t) => {
    for (const host of [ALLOWED, FORBIDDEN]) {
      let received = 0
      const server = createSocket('udp4').on('message', (_, from) =>
        server.send(`${++received}`, from.port, from.address),
      )
      await once(server.bind(0, host), 'listening')
      t.after(() => server.close())
      const address = `${host}:${server.address().port}`
      const { status, refused } = await run({ kind: 'udp', address, ...COMMON })
      await run({ kind: 'udp', address, timeout: COMMON.timeout })
      assert.deepEqual(
        [status, refused, received],
        host === ALLOWED ? ['passing', undefined, 2] : ['critical', true, 1],
      )
    }
  })

  test('every redirect is checked', async (t) => {
    const { address, assertUnreached } = await forbidden(t)
    const locations: Record<string, string> = { '/': '/next', '/next': `http://${address}/secret` }
    const first = await listen(
      t,
      createHttp(({ url = '' }, response) => response.writeHead(302, { location: locations[url] }).end()),
    )
    assert.deepEqual(await run(http(`http://user:word@${first.address}/`)), {
      status: 'critical',
      refused: true,
      output: `Refused to check http://user:hidden@${first.address}/: ${FORBIDDEN} ${NOT_LISTED}`,
    })
    await assertUnreached()
  })

  test('a name is resolved once per connection, and its other addresses are skipped', async (t) => {
    const { port, assertUnreached } = await forbidden(t)
    await listen(
      t,
      createHttp((_, response) => response.end()),
      ALLOWED,
      port,
    )
    const lookups = resolveTo(t, [FORBIDDEN, ALLOWED], [FORBIDDEN])
    const url = `http://web.test:${port}/`
    assert.equal((await run(http(url))).status, 'passing')
    assert.equal(lookups.callCount(), 1)
    const { output } = await run(http(url))
    assert.equal(output, `Refused to check ${url}: web.test resolves to ${FORBIDDEN}, which ${NOT_LISTED}`)
    await assertUnreached()
  })

  test('the retry of a refused HTTP/2 stream is checked too', async (t) => {
    const { port, assertUnreached } = await forbidden(t)
    const server = createSecureServer(KEYS).on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => {}).close(constants.NGHTTP2_REFUSED_STREAM)
    })
    const { sockets } = await listen(t, server, ALLOWED, port)
    resolveTo(t, [ALLOWED], [FORBIDDEN])
    assert.equal((await run(http(`https://web.test:${port}/`))).refused, true)
    assert.equal(sockets.length, 1)
    await assertUnreached()
  })

  test('an empty host is loopback, and other spellings reach nothing', async (t) => {
    const local = await forbidden(t, '127.0.0.1')
    const { port, assertUnreached } = await forbidden(t)
    for (const address of [`:${local.port}`, `[::ffff:${FORBIDDEN}]:${port}`]) {
      for (const probe of streamProbes(address, null)) assert.equal((await run(probe)).refused, true, address)
    }
    for (const host of ['2130706435', '0x7f.0.0.3', '0177.0.0.3', '127.3']) {
      for (const probe of streamProbes(`${host}:${port}`, null)) assert.match((await run(probe)).output, /no such host/)
    }
    await local.assertUnreached()
    await assertUnreached()
  })

  test('verifies the server, and presents only the certificate that the probe has', async (t) => {
    const presented: boolean[] = []
    const server = createSecureServer({ ...KEYS, requestCert: true, rejectUnauthorized: false })
    server.on('stream', (stream: ServerHttp2Stream) => {
      presented.push((stream.session!.socket as TLSSocket).getPeerCertificate().raw !== undefined)
      serveGrpc(stream)
    })
    const { address } = await listen(t, server)
    const ca = readFileSync(new URL('../testdata/tls/authority.pem', import.meta.url), 'utf8')
    const tls = { skipVerify: false, serverName: 'web.example', ca }
    for (const each of [{ ...tls, credentials: { ca: [ca], ...KEYS } }, tls]) {
      for (const probe of streamProbes(address, each)) assert.equal((await run(probe)).status, 'passing')
    }
    assert.deepEqual(presented, [true, true, false, false])
    assert.match((await run(http(`https://${address}`, { ...tls, serverName: '' }))).output, /failed to verify/)
  })
})

/** Sends `first` once the client has spoken, and then `piece` until the client closes the connection. */
function flood(first: string | Uint8Array, piece: string | Uint8Array) {
  return (socket: Socket) => {
    const more = (error?: Error | null) => void (error || socket.write(piece, more))
    socket.on('error', () => {}).once('data', () => socket.write(first, more))
  }
}

function frame(type: number, flags: number, stream: number, payload: number[] = []): Buffer {
  return Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, stream, ...payload])
}

suite('hostile targets', LINUX, () => {
  const OK = 'HTTP/1.1 200 OK\r\n'
  const SETTINGS = frame(4, 0, 0)

  test('an endless body is judged by its status', async (t) => {
    const bodies = [
      flood(`${OK}\r\n`, 'x'.repeat(50_000)),
      flood(`${OK}Transfer-Encoding: chunked\r\n\r\n`, '1\r\nx\r\n'.repeat(9_000)),
    ]
    for (const body of bodies) {
      for (const [scheme, server] of Object.entries({ http: createTcp(body), https: createTls(KEYS, body) })) {
        const url = `${scheme}://${(await listen(t, server)).address}`
        assert.deepEqual(await run(http(url)), {
          status: 'passing',
          output: `HTTP GET ${url}: 200 OK Output: ${'x'.repeat(64)}`,
        })
      }
    }
  })

  test('endless headers are critical', async (t) => {
    for (const [piece, limit] of [
      ['x'.repeat(9_000), /32768 bytes/],
      ['a:\n'.repeat(9_000), /1024 lines/],
    ] as const) {
      const { address } = await listen(t, createTcp(flood(OK, piece)))
      const { status, output } = await run(http(`http://${address}`))
      assert.equal(status, 'critical')
      assert.match(output, limit)
    }
  })

  test('a huge Location is not followed', async (t) => {
    const location = '/'.padEnd(4097, 'x')
    const { address, sockets } = await listen(
      t,
      createHttp((_, response) => response.writeHead(302, { location }).end()),
    )
    assert.match((await run(http(`http://${address}`))).output, /Location header exceeds 4096 characters$/)
    assert.equal(sockets.length, 1)
  })

  test('a response that drips byte by byte is cut off', async (t) => {
    const server = createTcp({ noDelay: true }, (socket) => {
      const drip = (error?: Error | null) => void (error || setImmediate(() => socket.write('x', drip)))
      drip()
    })
    const { output } = await run(http(`http://${(await listen(t, server)).address}`))
    assert.match(output, /: response exceeded 256 reads$/)
  })

  test('compression is neither requested nor undone', async (t) => {
    const server = createHttp(({ headers }, response) => {
      response.writeHead(headers['accept-encoding'] ? 500 : 200, { 'content-encoding': 'gzip' })
      response.end(gzipSync('z'.repeat(1 << 20)))
    })
    const { status, output } = await run(http(`http://${(await listen(t, server)).address}`))
    assert.equal(status, 'passing')
    assert.doesNotMatch(output, /zzzz/)
  })

  test('a flood of HTTP/2 frames that emit no event is cut off', async (t) => {
    const frames = flood(SETTINGS, Buffer.concat(Array(2_000).fill(frame(0xee, 0, 0, Array(20).fill(0)))))
    const plain = await listen(t, createTcp(frames))
    const secure = await listen(t, createTls({ ...KEYS, ALPNProtocols: ['h2'] }, frames))
    for (const probe of [...streamProbes(plain.address, null).slice(2), ...streamProbes(secure.address, LAX)]) {
      if (probe.kind !== 'tcp') assert.match((await run(probe)).output, /response exceeded \d+ (bytes|reads)/)
    }
  })

  test('a server cannot push streams', async (t) => {
    let mayPush: boolean | undefined
    const server = createHttp2().on('stream', (stream: ServerHttp2Stream) => {
      mayPush = stream.pushAllowed
      if (mayPush) stream.pushStream({ ':path': '/' }, (_, pushed) => pushed.on('error', () => {}).close(2))
      setImmediate(serveGrpc, stream)
    })
    const { address } = await listen(t, server)
    assert.equal((await run({ kind: 'grpc', target: address, tls: null, ...COMMON })).status, 'passing')
    assert.equal(mayPush, false)
  })
})
