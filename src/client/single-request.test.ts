/** Requests without `keepAlive`, against servers that respond with given bytes. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import type { ApiRequest } from '../api/transport/client.ts'
import { nodeTransport } from './transport.ts'

/** @param response undefined for none */
async function serve(t: TestContext, response?: string) {
  const received = Promise.withResolvers<string>()
  const server = createServer((socket) => {
    t.after(() => socket.destroy())
    socket.on('error', () => {})
    socket.once('data', (data) => {
      received.resolve(String(data))
      if (response !== undefined) socket.end(response)
    })
  }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const send = (path: string, more?: Partial<ApiRequest>) =>
    nodeTransport({})({ method: 'GET', url: `http://${host}${path}`, headers: {}, ...more })
  return { host, send, received: received.promise }
}

test('sends the body with its length, and reads any header and a chunked body', async (t) => {
  const head = 'HTTP/1.1 200 OK\r\nX-Consul-Index: 7\r\nTransfer-Encoding: chunked\r\n\r\n'
  const { host, send, received } = await serve(t, `${head}2\r\ntr\r\n2\r\nue\r\n0\r\n\r\n`)
  const { status, header, body } = await send('/v1/kv/a/../b?cas=1', { method: 'PUT', body: 'é' })
  assert.deepEqual([status, header('X-Consul-Index'), header('Location'), String(body)], [200, '7', null, 'true'])
  const fields = [`Host: ${host}`, 'Content-Length: 2', 'Accept-Encoding: identity', 'Connection: close']
  assert.equal(await received, ['PUT /v1/kv/a/../b?cas=1 HTTP/1.1', ...fields, '', 'é'].join('\r\n'))
})

test('a missing or incomplete response fails as a reset connection does', async (t) => {
  for (const response of ['', 'HTTP/1.1 200 OK\r\n', 'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart']) {
    const { send } = await serve(t, response)
    const error = await send('/').then(assert.ifError, (failure: Error) => failure)
    assert.match(String(error), /^TransportError: Get "[^"]+": EOF$/)
    assert.equal(Object(error?.cause).code, 'ECONNRESET')
  }
})

test('neither a header nor the path can add a line to the request', async (t) => {
  const { send } = await serve(t)
  await assert.rejects(send('/', { headers: { 'X-Consul-Token': 'a\r\nb: c' } }), /invalid header field value/)
  await assert.rejects(send('/ HTTP/1.1\r\nb: c'), /unescaped characters/)
})

test('its signal ends the wait for a response', async (t) => {
  const { send, received } = await serve(t)
  const controller = new AbortController()
  const pending = send('/', { signal: controller.signal })
  await received
  controller.abort()
  await assert.rejects(pending, /aborted/)
})

test('streams a body with any framing, and fails where it is cut off', async (t) => {
  async function read(rest: string): Promise<string> {
    const { send } = await serve(t, `HTTP/1.1 200 OK\r\n${rest}`)
    return text((await send('/', { streamed: true })).chunks!)
  }
  const large = 'x'.repeat(300_000)
  assert.equal(await read('Content-Length: 2\r\n\r\nab'), 'ab')
  assert.equal(await read(`\r\n${large}`), large)
  const chunked = `Transfer-Encoding: chunked\r\n\r\n${large.length.toString(16)}\r\n${large}\r\n`
  assert.equal(await read(`${chunked}0\r\n\r\n`), large)
  await assert.rejects(read(chunked), { code: 'ECONNRESET' })
  await assert.rejects(read('Content-Length: 3\r\n\r\nab'), { code: 'ECONNRESET' })
})
