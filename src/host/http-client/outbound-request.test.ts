/**
 * Buffered requests, as logins, Vault and cloud APIs send them. `test/e2e/http-client` compares the client with Go's.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createHttps } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { selfSigned } from '../../../test/support/certificates.ts'
import type { OutboundRequest } from '../host.ts'
import { sendRequest } from './outbound-request.ts'
import { transfer } from './transfer.ts'

async function serve(t: TestContext, handler: RequestListener, scheme = 'http'): Promise<string> {
  const server = scheme === 'http' ? createServer(handler) : createHttps(await selfSigned(), handler)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function get(url: string, more: Partial<OutboundRequest> = {}): Promise<string> {
  const request = { method: 'GET', url, headers: {}, body: '', timeoutMs: 60_000, skipVerify: true, ...more } as const
  return Buffer.from((await sendRequest(request)).body).toString()
}

test('a response that is cut at any byte is an error, buffered or streamed', async (t) => {
  let response = ''
  const url = await serve(t, ({ socket }) => socket.end(response, 'latin1'))
  const { signal } = new AbortController()
  const download = () => transfer({ method: 'GET', url, headers: {}, onBody() {}, idleMs: 60_000, signal })
  for (const [head, body] of [
    ['Content-Length: 5', 'hello'],
    ['Transfer-Encoding: chunked', '2\r\nhe\r\n3\r\nllo\r\n0\r\n'],
  ] as const) {
    for (let length = 0; length < body.length; length++) {
      response = `HTTP/1.1 200 OK\r\n${head}\r\n\r\n${body.slice(0, length)}`
      await assert.rejects(get(url), { message: `Get "${url}": unexpected EOF` }, response)
      await assert.rejects(download(), { message: 'unexpected EOF' }, response)
    }
    response = `HTTP/1.1 200 OK\r\n${head}\r\n\r\n${body}`
    assert.deepEqual([await get(url), await download()], ['hello', 200])
  }
})

test('a request has a User-Agent', async (t) => {
  const url = await serve(t, ({ headers }, response) => response.end(headers['user-agent']))
  assert.equal(await get(url), 'Proconsul')
})

test('the size limit applies to the decompressed body', async (t) => {
  const zipped = gzipSync('x'.repeat(100_000))
  const url = await serve(t, (_, response) => response.setHeader('Content-Encoding', 'gzip').end(zipped))
  assert.equal((await get(url, { bodyBytesMax: 100_000 })).length, 100_000)
  await assert.rejects(get(url, { bodyBytesMax: 99_999 }), /response body exceeds 99999 bytes$/)
})

test('a timeout of more than 25 days does not expire at once', async (t) => {
  const url = await serve(t, (_, response) => void setTimeout(() => response.end('late'), 5))
  assert.equal(await get(url, { timeoutMs: 2 ** 32 }), 'late')
})

test('a request with credentials follows redirects only on its own server', async (t) => {
  const arrived: unknown[] = []
  const handler: RequestListener = ({ url, headers }, response) => {
    const location = new URLSearchParams(url!.slice(1)).get('to')
    if (location !== null) response.writeHead(307, { location })
    else arrived.push(headers.authorization ?? headers['content-length'] ?? 'anonymous')
    response.end()
  }
  const [plain, otherPort, secure] = [
    await serve(t, handler),
    await serve(t, handler),
    await serve(t, handler, 'https'),
  ]
  const refused = [
    [secure, plain],
    [plain, otherPort],
    [plain, plain.replace('127.0.0.1', 'localhost')],
    [plain, secure.replace('127.0.0.1', 'localhost')],
  ]
  for (const credentials of [{ headers: { Authorization: 'Bearer t' } }, { method: 'POST', body: 'token' }] as const) {
    for (const [from, to] of refused) await assert.rejects(get(`${from}/?to=${to}`, credentials), /refused a redirect/)
    assert.equal(arrived.length, 0)
    await get(`${secure}/?to=/moved`, credentials)
    await get(`${plain}/?to=${secure}`, credentials)
    assert.deepEqual(arrived.splice(0), 'body' in credentials ? ['5', '5'] : ['Bearer t', 'Bearer t'])
  }
  await get(`${plain}/?to=${otherPort}`)
  assert.deepEqual(arrived, ['anonymous'])
})

test('an internationalized host reaches a proxy in its ASCII form', async (t) => {
  const proxy = createServer().on('connect', ({ url }, socket) => socket.end(`HTTP/1.1 403 ${url}\r\n\r\n`))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => proxy.close())
  const proxyUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  await assert.rejects(get('https://büro.invalid/', { proxyUrl }), /: 403 xn--bro-hoa\.invalid:443$/)
})

test('with readsBody, the status is a response although the body is late, cut off or too large', async (t) => {
  const url = await serve(t, ({ url: path, socket }, response) => {
    response.writeHead(path === '/refused' ? 400 : 200).write('{"a"')
    if (path === '/cut') response.write(':', () => socket.destroy())
    else if (path !== '/late') response.end(':1}')
  })
  async function post(path: string, more: Partial<OutboundRequest>) {
    const request = { method: 'POST', url: url + path, headers: {}, body: '', timeoutMs: 600_000, ...more } as const
    const { status, body, lacksBody } = await sendRequest(request)
    return [status, lacksBody ? undefined : Buffer.from(body).toString()]
  }
  assert.deepEqual(await post('/late', { readsBody: 'unless-success' }), [200, undefined])
  assert.deepEqual(await post('/refused', { readsBody: 'unless-success' }), [400, '{"a":1}'])
  assert.deepEqual(await post('/whole', { readsBody: 'if-possible' }), [200, '{"a":1}'])
  assert.deepEqual(await post('/cut', { readsBody: 'if-possible' }), [200, undefined])
  assert.deepEqual(await post('/whole', { readsBody: 'if-possible', bodyBytesMax: 2 }), [200, undefined])
})
