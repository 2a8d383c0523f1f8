/**
 * Requests through local test proxies. The host names are fictitious and never resolved: the proxies receive them and
 * connect to a test server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { createServer as createHttps } from 'node:https'
import { type AddressInfo, connect, createServer as createTcp, type Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { inspect } from 'node:util'
import type { Probe } from '../../model/catalog/check-settings.ts'
import { runProbe } from '../probes/probes.ts'
import { openConnection, ProxyError } from './open.ts'
import { makeProxySelector } from './proxies.ts'
import { parseUrl } from './url.ts'

const LOOPBACK = '127.0.0.1'
const PEM = readFileSync(new URL('../testdata/tls/good.pem', import.meta.url))
const TLS = { skipVerify: true, serverName: '' }
const NEVER = new AbortController().signal

const requests: string[] = []
const record = ({ method, url, headers }: IncomingMessage) =>
  requests.push([method, url, headers.host, headers['proxy-authorization'] ?? ''].join(' '))
const secure = createHttps({ key: PEM, cert: PEM }, (request, response) => {
  record(request)
  response.end('direct')
})
const proxy = createServer((request, response) => {
  record(request)
  response.end('by proxy')
})
proxy.on('connect', (request, socket) => {
  record(request)
  if (request.url?.startsWith('refused.')) return void socket.end('HTTP/1.1 403 Not this one\r\n\r\n')
  const upstream = connect((secure.address() as AddressInfo).port, LOOPBACK, () => {
    socket.write('HTTP/1.1 200 Connection established\r\n\r\n')
    upstream.pipe(socket).pipe(upstream)
  })
  for (const end of [upstream, socket]) end.on('error', () => {})
})
/** A SOCKS5 proxy that accepts any credentials and connects every host to the TLS test server. */
const socks = createTcp((socket) => {
  socket.on('error', () => {})
  const replies = ['0502', '0100', '05000001000000000000']
  socket.on('data', function take(chunk) {
    requests.push(chunk.toString('hex'))
    const reply = replies.shift()
    if (replies.length > 0) return void socket.write(Buffer.from(reply!, 'hex'))
    socket.off('data', take)
    const upstream = connect((secure.address() as AddressInfo).port, LOOPBACK, () => {
      socket.write(Buffer.from(reply!, 'hex'))
      upstream.pipe(socket).pipe(upstream)
    })
    upstream.on('error', () => {})
  })
})

const servers: Server[] = [secure, proxy, socks]
const at = (server: Server) => `${LOOPBACK}:${(server.address() as AddressInfo).port}`
before(async () => {
  for (const server of servers) await new Promise<void>((done) => server.listen(0, LOOPBACK, done))
  process.env.http_proxy = `http://me:secret@${at(proxy)}`
  process.env.HTTPS_PROXY = at(proxy)
})
after(() => {
  for (const server of [secure, proxy]) server.closeAllConnections()
  for (const server of servers) server.close()
})

function http(url: string): Promise<{ status: string; output: string }> {
  const probe: Probe & { kind: 'http' } = {
    kind: 'http',
    url,
    method: 'GET',
    headers: {},
    body: '',
    redirects: true,
    tls: TLS,
    timeout: 60_000,
    outputMax: 4096,
  }
  requests.length = 0
  return runProbe(probe, NEVER)
}

test('checks use the proxy from the environment, except for loopback addresses', async () => {
  const plain = await http('http://shop.example/a//b?c')
  assert.deepEqual(plain, { status: 'passing', output: 'HTTP GET http://shop.example/a//b?c: 200 OK Output: by proxy' })
  assert.deepEqual(requests, ['GET http://shop.example/a//b?c shop.example Basic bWU6c2VjcmV0'])

  const https = await http('https://shop.example/a')
  assert.deepEqual(https, { status: 'passing', output: 'HTTP GET https://shop.example/a: 200 OK Output: direct' })
  assert.deepEqual(requests, ['CONNECT shop.example:443 shop.example:443 ', 'GET /a shop.example '])

  assert.equal(
    (await http('https://refused.example/')).output,
    `Get "https://refused.example/": proxyconnect tcp: ${at(proxy)} did not connect to refused.example:443: 403 Not this one (via proxy ${at(proxy)})`,
  )
  assert.equal((await http(`https://${at(secure)}/`)).status, 'passing')
  assert.deepEqual(requests, [`GET / ${at(secure)} `])
})

test('a SOCKS proxy receives the host name, port and credentials', async () => {
  requests.length = 0
  const selectProxy = makeProxySelector({ HTTPS_PROXY: `socks5://me:pw@${at(socks)}` })
  const options = { tls: TLS, protocol: 'http/1.1', timeoutMs: 60_000, signal: NEVER, selectProxy }
  const { socket } = await openConnection(parseUrl('https://shop.example/'), options)
  socket.destroy()
  const name = Buffer.from('shop.example').toString('hex')
  assert.deepEqual(requests, ['05020002', '01026d65027077', `050100030c${name}01bb`])
})

test('a SOCKS proxy carries requests to an IPv6 address, with a zone too', async () => {
  const selectProxy = makeProxySelector({ HTTPS_PROXY: `socks5://me:pw@${at(socks)}` })
  const options = { tls: TLS, protocol: 'http/1.1', timeoutMs: 60_000, signal: NEVER, selectProxy }
  for (const host of ['2001:db8::1', '2001:db8::1%25a']) {
    requests.length = 0
    const { socket } = await openConnection(parseUrl(`https://[${host}]:8443/`), options)
    socket.write('GET / HTTP/1.0\r\n\r\n')
    assert.match(await text(socket), /direct$/)
    assert.equal(requests[2], `0501000420010db8${'0'.repeat(23)}120fb`)
  }
})

test('a SOCKS handshake that is refused, unanswered or impossible fails without the password', async (t) => {
  const stopped = new AbortController()
  let replies: string[] = []
  const server = createTcp((socket) => {
    socket.on('error', () => {})
    socket.on('data', () =>
      replies.length > 0 ? socket.write(replies.shift()!, 'hex') : stopped.abort(new Error('late')),
    )
  })
  t.after(() => server.close())
  await once(server.listen(0, LOOPBACK), 'listening')
  for (const [password, answers, expected] of [
    ['s3cret', ['0502', '0101'], /Authentication failed/],
    ['s3cret', ['0500', '05050001000000000000'], /did not connect to shop.example:80: .*ConnectionRefused/],
    ['s3cret'.repeat(50), ['0502'], /longer than 255 bytes/],
    ['s3cret', [], /^late$/],
  ] as const) {
    replies = [...answers]
    const selectProxy = makeProxySelector({ HTTP_PROXY: `socks5://me:${password}@${at(server)}` })
    const options = { tls: TLS, protocol: '', timeoutMs: 60_000, signal: stopped.signal, selectProxy }
    await assert.rejects(openConnection(parseUrl('http://shop.example/'), options), (error: Error) => {
      assert.match(error.message, expected)
      return !inspect(error, { depth: 9 }).includes('s3cret')
    })
  }
})

test('an unreachable proxy is reported as a proxy error', async () => {
  const selectProxy = makeProxySelector({ HTTP_PROXY: '127.0.0.1:1' })
  const opened = openConnection(parseUrl('http://shop.example/'), {
    tls: TLS,
    protocol: 'http/1.1',
    timeoutMs: 60_000,
    signal: NEVER,
    selectProxy,
  })
  await assert.rejects(opened, (error) => {
    return error instanceof ProxyError && (error.cause as NodeJS.ErrnoException).code === 'ECONNREFUSED'
  })
})
