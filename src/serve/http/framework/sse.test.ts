import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRequest, makeTestHttpApi } from '../../../../test/support/http-api.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { Registry } from '../../../base/metrics/metrics.ts'
import { ConsulError } from '../../../model/errors.ts'
import { Exchange } from './exchange.ts'
import { NO_PARAMS } from './params.ts'
import { openStream } from './stream.ts'

const EVENTS = { headers: { Accept: 'text/event-stream' } }

/** Opens an event stream on a server whose RPC replies the test controls. */
function watch(url: string, headers: Record<string, string> = {}) {
  const server = makeTestHttpApi()
  server.local = false
  const asked: Record<string, unknown>[] = []
  const waiting: ((reply: unknown) => void)[] = []
  server.stubs.set('Catalog.ListNodes', (args) => {
    asked.push(args)
    return new Promise((resolve) => waiting.push(resolve))
  })
  let disconnect: () => void = () => {}
  const request = aRequest('GET', url, {
    headers: { accept: 'text/event-stream', ...headers },
    onGone: (run) => {
      const before = disconnect
      disconnect = () => {
        before()
        run()
      }
    },
  })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    response: Promise.resolve(server.handle(request)),
    asked,
    async answer(reply: unknown) {
      await settle()
      waiting.shift()!(
        reply instanceof Error ? Promise.reject(reply) : { KnownLeader: true, LastContact: 0, ...(reply as object) },
      )
      await settle()
    },
    leave: () => disconnect(),
    settle,
  }
}

function reader(body: unknown) {
  const chunks = (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]()
  return async () => {
    const { value, done } = await chunks.next()
    return done ? undefined : Buffer.from(value).toString()
  }
}

suite('event streams', () => {
  test('send the current state, then an event for each change', async () => {
    const { response, asked, answer, leave: disconnect } = watch('/v1/catalog/nodes?token=t')
    await answer({ Index: 5, Nodes: [] })
    const { status, headers, live, body } = await response
    assert.deepEqual([status, live, headers[3]], [200, true, 'text/event-stream'])
    const next = reader(body)
    assert.equal(await next(), 'id: 5\ndata: []\n\n')
    assert.deepEqual([asked[1]!.MinQueryIndex, asked[1]!.Token], [5, 't'])
    await answer({ Index: 8, Nodes: null })
    assert.equal(await next(), 'id: 8\ndata: []\n\n')
    assert.equal(asked[2]!.MinQueryIndex, 8)
    disconnect()
    assert.equal(await next(), undefined)
  })

  test('read again without blocking after a result that changed without its index', async () => {
    const { response, asked, answer, leave, settle } = watch('/v1/catalog/nodes')
    await answer({
      Index: 5,
      Nodes: [{ Node: 'n', Address: '', ID: '', Datacenter: '', CreateIndex: 1, ModifyIndex: 1 }],
    })
    await response
    await answer({ Index: 5, Nodes: [] })
    while (asked.length < 3) await settle()
    await answer({ Index: 5, Nodes: [] })
    assert.deepEqual(
      asked.map(({ MinQueryIndex }) => MinQueryIndex || 0),
      [0, 5, 0, 5],
    )
    leave()
  })

  test('resume after Last-Event-ID', async () => {
    const { response, answer, asked } = watch('/v1/catalog/nodes', { 'last-event-id': '5' })
    await answer({ Index: 5, Nodes: [] })
    const next = reader((await response).body)
    await answer({ Index: 6, Nodes: [] })
    assert.equal(await next(), 'id: 6\ndata: []\n\n')
    assert.equal(asked[1]!.MinQueryIndex, 5)
  })

  test('end with a failure event on a later error', async () => {
    const { response, answer } = watch('/v1/catalog/nodes')
    await answer({ Index: 5, Nodes: [] })
    const next = reader((await response).body)
    await next()
    await answer(new ConsulError('no-leader'))
    assert.equal(await next(), 'event: failure\ndata: No cluster leader\n\n')
    assert.equal(await next(), undefined)
  })

  test('send an initial transient error as an event, so that a browser reconnects', async () => {
    for (const code of ['no-leader', 'no-servers', 'retry-later'] as const) {
      const { response, answer } = watch('/v1/catalog/nodes')
      await answer(new ConsulError(code))
      const { status, headers, body } = await response
      assert.deepEqual([status, headers.includes('text/event-stream')], [200, true])
      assert.match(String(body), /^retry: \d+\nevent: failure\ndata: .+\n\n$/)
    }
    for (const code of ['permission-denied', 'no-path-to-datacenter'] as const) {
      const { response, answer } = watch('/v1/catalog/nodes')
      await answer(new ConsulError(code))
      assert.ok((await response).status >= 400)
    }
  })

  test('apply only to blocking endpoints; others respond as usual', async () => {
    const server = makeTestHttpApi()
    const plain = await server.request('GET', '/v1/status/leader', EVENTS)
    assert.deepEqual([plain.status, plain.live, plain.text], [200, undefined, '"127.0.0.1:8300"\n'])
    assert.equal((await server.request('GET', '/v1/health/service/', EVENTS)).status, 400)
    assert.equal((await server.request('PUT', '/v1/kv/a', { ...EVENTS, body: 'x' })).text, 'true\n')
  })

  test('limit the event size and the backlog of a slow reader', async () => {
    const server = makeTestHttpApi()
    const row = { ID: 'x'.repeat(3000), Node: 'n', Address: '', Datacenter: '', TaggedAddresses: null, Meta: null }
    const rows = Array.from({ length: 2000 }, () => ({ ...row, CreateIndex: 1, ModifyIndex: 1 }))
    server.stubs.set('Catalog.ListNodes', () => ({ Index: 5, KnownLeader: true, LastContact: 0, Nodes: rows }))
    const response = await server.request('GET', '/v1/catalog/nodes', EVENTS)
    assert.deepEqual([response.status, response.text], [500, 'the result is too large to be followed as events'])

    const measured = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
    const log = makeLog(
      '',
      () => {},
      () => 'warn',
    )
    const backend = { now: () => 0, log, registry: measured }
    const stream = openStream(new Exchange({ backend } as never, aRequest('GET', '/'), '/', NO_PARAMS, ''), 10)
    // As with a monitor, the warning is written to the full stream and dropped too.
    log.tap('warn', ({ message }) => void stream.push(message))
    assert.equal(stream.push('x'.repeat(2 << 20)), true)
    assert.equal(stream.push('y'), false)
    await stream.body[Symbol.asyncIterator]().next()
    for (let i = 0; i < 10; i++) assert.equal(stream.push('z'), true)
    assert.equal(stream.push('z'), false)
    assert.deepEqual(
      measured.series().map(({ labels, total }) => [labels.limit, total.sum]),
      [['http_stream_backlog', 3]],
    )
  })

  test('are used only if the client prefers them to JSON', async () => {
    const server = makeTestHttpApi()
    const typeFor = async (accept: string) => {
      let disconnect = () => {}
      const request = aRequest('GET', '/v1/catalog/nodes', { headers: { accept } })
      request.onAbort = (run) => {
        disconnect = run
      }
      const { headers } = await server.handle(request)
      disconnect()
      return headers[headers.indexOf('Content-Type') + 1]
    }
    const events = ['text/event-stream', '*/*, text/event-stream', 'application/json;q=0.5, text/event-stream;q=0.9']
    for (const accept of events) assert.equal(await typeFor(accept), 'text/event-stream', accept)
    const json = [
      'application/json, text/event-stream',
      'text/event-stream; q=0.1, application/json',
      'text/event-stream;q=0',
    ]
    for (const accept of json) assert.equal(await typeFor(accept), 'application/json', accept)
  })

  test('end when the agent stops, including multiplexed streams', async () => {
    for (const url of ['/v1/catalog/nodes', '/v1/follow?url=/v1/agent/members&url=/v1/catalog/nodes']) {
      const server = makeTestHttpApi()
      const { body } = await server.handle(aRequest('GET', url, EVENTS))
      const next = reader(body)
      assert.match((await next())!, /^id: /)
      server.stop()
      while ((await next()) !== undefined);
    }
  })

  test('report a missing key as a not-found event', async () => {
    const server = makeTestHttpApi()
    const response = await server.handle(
      aRequest('GET', '/v1/kv/none', { headers: { accept: 'a/b, text/event-stream' } }),
    )
    assert.match((await reader(response.body)())!, /^event: not-found\nid: \d+\ndata: \n\n/)
  })
})
