/** Tests failover together with reused connections. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { connect, TransportError } from './index.ts'

test('a write that an agent received before it crashed is not repeated on the next', async (t) => {
  const listen = async (listener: RequestListener) => {
    const server = createServer(listener).listen(0, '127.0.0.1')
    t.after(() => server.close().closeAllConnections())
    await once(server, 'listening')
    return server
  }
  const crashing = await listen(({ url }, response) => {
    if (url === '/v1/kv/first') response.end('true')
    else crashing.close().closeAllConnections()
  })
  const repeated: unknown[] = []
  const next = await listen(({ url }, response) => void response.end(String(repeated.push(url) > 0)))
  const addresses = [crashing, next].map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`)
  const { kv } = connect({ addresses, keepAlive: true, env: {} })
  await kv.put('first', '')
  await assert.rejects(kv.put('second', ''), TransportError)
  await kv.put('third', '')
  assert.deepEqual(repeated, ['/v1/kv/third'])
})

test('after a reset, a read is sent again, and a write only if none of it was sent', async (t) => {
  const received: string[] = []
  let resets = 0
  const server = createServer(({ method, url, socket }, response) => {
    received.push(`${method} ${url}`)
    if (resets-- > 0) socket.resetAndDestroy()
    else response.end('true')
  }).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const { kv, status } = connect({ address, keepAlive: true, env: {} })
  await kv.put('first', '')
  server.closeAllConnections()
  await kv.put('after-idle', '')
  resets = 1
  await status.leader()
  resets = 1
  await assert.rejects(kv.put('reset', ''), TransportError)
  const read = 'GET /v1/status/leader'
  assert.deepEqual(received, ['PUT /v1/kv/first', 'PUT /v1/kv/after-idle', read, read, 'PUT /v1/kv/reset'])
})
