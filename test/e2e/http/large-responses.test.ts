/**
 * Responses that are too large for one event loop tick, through a real listener. They are generated in chunks with
 * backpressure, other requests are served in between, and generation stops when the client disconnects.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { seededRandom } from '../../../src/base/random.ts'
import { sampleEntry } from '../../../src/core/store/testing/samples.ts'
import type { BodyChunks, HttpHandler, Listener } from '../../../src/host/host.ts'
import { listenHttp } from '../../../src/host/http-server/http.ts'
import { jsonArray, jsonText } from '../../../src/wire/json/json.ts'
import { kvJson } from '../../../src/wire/json/rows.ts'
import { aRequest, makeTestHttpApi, readBody } from '../../support/http-api.ts'

const KEYS = 20_000
/** Incompressible values. */
const random = seededRandom(3)
const ENTRIES = Array.from({ length: KEYS }, (_, i) =>
  sampleEntry(`k/${i}<&>`, { Value: random.bytes(1024), ModifyIndex: i + 1 }),
)
const META = { Index: KEYS, LastContact: 0, KnownLeader: true }

function makeLargeApi(dev: boolean) {
  const api = makeTestHttpApi({ dev })
  api.stubs.set('KVS.List', () => ({ ...META, Entries: ENTRIES }))
  api.stubs.set('KVS.ListKeys', () => ({ ...META, Keys: ENTRIES.map(({ Key }) => Key) }))
  return api
}

/** @param watch counts the chunks that are pulled, and is notified of the end */
function watched(body: BodyChunks, watch: { pulled: number; ended(): void }): BodyChunks {
  return (async function* () {
    try {
      for await (const chunk of body) {
        watch.pulled += 1
        yield Buffer.from(chunk)
      }
    } finally {
      watch.ended()
    }
  })()
}

async function listening(handle: HttpHandler, use: (port: number) => Promise<void>): Promise<void> {
  const listener: Listener = await listenHttp({ host: '127.0.0.1', port: 0 }, () => 0, handle, { closeGraceMs: 0 })
  try {
    await use(listener.address.port)
  } finally {
    await listener.close()
  }
}

async function getResponse(port: number, path: string): Promise<IncomingMessage> {
  const [response] = (await once(get({ host: '127.0.0.1', port, path, agent: false }), 'response')) as [IncomingMessage]
  return response
}

async function readAll(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  for await (const chunk of response) chunks.push(chunk as Buffer)
  return Buffer.concat(chunks).toString()
}

suite('a large response', () => {
  for (const dev of [false, true]) {
    test(`equals the unchunked encoding, ${dev ? 'pretty-printed' : 'compact'}`, async () => {
      const api = makeLargeApi(dev)
      const depth = dev ? 0 : -1
      const end = dev ? '\n' : ''
      const recurse = await api.request('GET', '/v1/kv/k/?recurse')
      const within = dev ? 1 : -1
      const entries = ENTRIES.map((entry) => kvJson(entry, within))
      assert.ok(recurse.text === jsonArray(entries, depth) + end)
      assert.equal(JSON.parse(recurse.text).length, KEYS)
      const keys = await api.request('GET', '/v1/kv/k/?keys')
      const texts = ENTRIES.map(({ Key }) => jsonText(Key))
      assert.ok(keys.text === jsonArray(texts, depth) + end)
      const compressed = await api.request('GET', '/v1/kv/k/?keys', { headers: { 'Accept-Encoding': 'gzip' } })
      assert.ok(gunzipSync(compressed.body as Uint8Array).toString() === keys.text)
      assert.deepEqual(
        compressed.headers.filter((text) => text !== 'gzip' && text !== 'Content-Encoding'),
        keys.headers,
      )
    })
  }

  test('does not block other requests, and arrives complete', async () => {
    const api = makeLargeApi(false)
    const watch = { pulled: 0, ended: () => {} }
    let chunks = 0
    await listening(
      async (request) => {
        const response = await api.handle(request)
        if (typeof response.body !== 'object' || response.body instanceof Uint8Array) return response
        return { ...response, body: watched(response.body, watch) }
      },
      async (port) => {
        const large = await getResponse(port, '/v1/kv/k/?recurse')
        assert.equal(large.headers['transfer-encoding'], 'chunked')
        assert.equal(large.headers['x-consul-index'], String(KEYS))
        // Nothing is read yet, so the server pauses this response once the socket buffers are full.
        const small = await getResponse(port, '/v1/status/leader')
        assert.equal(small.statusCode, 200)
        await readAll(small)
        const pulledBefore = watch.pulled
        const text = await readAll(large)
        chunks = watch.pulled
        assert.ok(pulledBefore < chunks, `${pulledBefore} of ${chunks} chunks`)
        assert.ok(
          text ===
            jsonArray(
              ENTRIES.map((entry) => kvJson(entry, -1)),
              -1,
            ),
        )
      },
    )
    assert.ok(chunks > 100)
  })

  for (const headers of [{}, { 'Accept-Encoding': 'gzip' }] as Record<string, string>[]) {
    const how = 'Accept-Encoding' in headers ? 'compressed' : 'plain'
    test(`stops when the client disconnects, ${how}`, async () => {
      const api = makeLargeApi(false)
      const ended = Promise.withResolvers<void>()
      const watch = { pulled: 0, ended: () => ended.resolve() }
      await listening(
        async (request) => {
          const response = await api.handle(request)
          return { ...response, body: watched(response.body as BodyChunks, watch) }
        },
        async (port) => {
          const call = get({ host: '127.0.0.1', port, path: '/v1/kv/k/?recurse', headers, agent: false })
          call.on('error', () => {})
          const [response] = (await once(call, 'response')) as [IncomingMessage]
          await once(response, 'readable')
          response.destroy()
          await ended.promise
        },
      )
      const complete = { pulled: 0, ended: () => {} }
      const { body } = await api.handle(aRequest('GET', '/v1/kv/k/?recurse'))
      await readBody({ status: 200, headers: [], body: watched(body as BodyChunks, complete) })
      assert.ok(watch.pulled < complete.pulled, `${watch.pulled} of ${complete.pulled} chunks`)
    })
  }

  test('is aborted, not terminated normally, if generating it fails', async () => {
    await listening(
      () => ({
        status: 200,
        headers: [],
        body: (function* () {
          yield 'half'
          throw new Error('broken')
        })(),
      }),
      async (port) => {
        await assert.rejects(getResponse(port, '/').then(readAll), { code: 'ECONNRESET' })
      },
    )
  })
})
