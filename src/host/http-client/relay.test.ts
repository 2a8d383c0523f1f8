import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, test } from 'node:test'
import type { RelayRequest } from '../host.ts'
import { relayRequest } from './relay.ts'

async function withServer<T>(handler: RequestListener, run: (url: string) => Promise<T>): Promise<T> {
  const server = createServer(handler)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    return await run(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  } finally {
    server.closeAllConnections()
    server.close()
  }
}

const requestTo = (url: string, more: Partial<RelayRequest> = {}): RelayRequest => ({
  url,
  headers: [],
  timeoutMs: 10_000,
  bodyBytesMax: 1000,
  signal: new AbortController().signal,
  ...more,
})

async function read(body: unknown): Promise<string> {
  let text = ''
  for await (const chunk of body as AsyncIterable<Uint8Array>) text += Buffer.from(chunk).toString()
  return text
}

suite('relayed requests', () => {
  test('request and response are forwarded unchanged, except for hop-by-hop headers', async () => {
    const handler: RequestListener = (request, response) => {
      response.setHeader('Keep-Alive', 'timeout=5')
      response.setHeader('Connection', 'close, x-own')
      response.setHeader('X-Own', 'of the connection')
      response.writeHead(418, { 'Set-Cookie': ['a=1', 'b=2'], 'Content-Type': 'text/x' })
      response.end(JSON.stringify([request.url, request.rawHeaders]))
    }
    await withServer(handler, async (url) => {
      const headers = ['Cookie', 'c=3', 'Connection', 'keep-alive, X-Hop', 'X-Hop', 'mine', 'X-Kept', '1']
      const { status, headers: received, body } = await relayRequest(requestTo(`${url}/a%2Fb?q=%20x`, { headers }))
      assert.equal(status, 418)
      assert.deepEqual(received, ['Set-Cookie', 'a=1', 'Set-Cookie', 'b=2', 'Content-Type', 'text/x'])
      const host = url.slice('http://'.length)
      const sent = ['Host', host, 'Cookie', 'c=3', 'X-Kept', '1', 'Connection', 'close']
      assert.deepEqual(JSON.parse(await read(body)), ['/a%2Fb?q=%20x', sent])
    })
  })

  test('credentials in the URL are sent as basic auth', async () => {
    const handler: RequestListener = (request, response) => response.end(request.headers.authorization)
    await withServer(handler, async (url) => {
      const { body } = await relayRequest(requestTo(url.replace('//', '//me:secret@')))
      assert.equal(await read(body), `Basic ${Buffer.from('me:secret').toString('base64')}`)
    })
  })

  test('fails when the upstream hangs, stalls, sends too much or is down', async () => {
    await withServer(
      () => {},
      (url) => assert.rejects(relayRequest(requestTo(url, { timeoutMs: 50 })), /^Error: no response within 0.05 s$/),
    )
    await withServer(
      (_, response) => response.write('begun'),
      async (url) => {
        const request = requestTo(url)
        const { body } = await relayRequest(request)
        // Shortened only now, so that the headers may take their time.
        request.timeoutMs = 50
        await assert.rejects(read(body))
      },
    )
    await withServer(
      (_, response) => response.end('x'.repeat(1001)),
      (url) => assert.rejects(relayRequest(requestTo(url)), /response body of 1001 bytes exceeds 1000 bytes/),
    )
    await withServer(
      (_, response) => {
        response.write('x'.repeat(600))
        response.end('x'.repeat(600))
      },
      async (url) => {
        const { body } = await relayRequest(requestTo(url))
        await assert.rejects(read(body), /exceeds 1000 bytes/)
      },
    )
    const closed = await withServer(
      () => {},
      async (url) => url,
    )
    await assert.rejects(relayRequest(requestTo(closed)), /connection refused/)
    await assert.rejects(relayRequest(requestTo('ftp://127.0.0.1/')), /not an http or https URL/)
  })

  test('aborting the signal ends the response', async () => {
    await withServer(
      (_, response) => response.write('begun'),
      async (url) => {
        const controller = new AbortController()
        const { body } = await relayRequest(requestTo(url, { signal: controller.signal }))
        const reading = assert.rejects(read(body))
        controller.abort()
        await reading
      },
    )
  })
})
