/** Read workers start under load and stop after it without a failed request; a hung one is replaced. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { Session } from 'node:inspector/promises'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { MOVABLE_STREAMS_MAX } from '../../../src/agent/server/workers/requests.ts'
import { startAgent } from '../../../src/index.ts'
import { queryDns } from '../../support/dns-client.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT } from '../../support/secured.ts'

const OPTIONS = { timeout: 240_000 }

test('load starts workers and moves its connections to them, and they end after it', OPTIONS, async (t) => {
  const server = await startWorkerServer({ min: 0, max: 2 })
  t.after(server.stop)
  await server.put('/v1/kv/a', 'value')
  assert.equal(server.threads.length, 0)

  // Pipelined, so that the server's share of this thread dwarfs the client's.
  const requests = `GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nX-Consul-Token: ${MANAGEMENT}\r\n\r\n`.repeat(200)
  let loaded = true
  const flood = async () => {
    while (loaded) {
      const socket = connect(server.ports.http, '127.0.0.1').on('error', () => {})
      socket.end(requests)
      await new Promise((resolve) => socket.resume().on('close', resolve))
    }
  }
  const persistent = server.connection()
  let reconnects = 0
  const check = async () => {
    while (loaded) {
      const { body, headers } = await persistent('GET', '/v1/kv/a?raw')
      assert.equal(body, 'value')
      if (headers.connection === 'close') reconnects += 1
    }
  }
  const load = Promise.all([flood(), flood(), flood(), flood(), check()])
  await server.serving(2)
  await server.until('the persistent connection has moved', async () => reconnects > 0)
  loaded = false
  await load
  assert.ok((await server.metric('workers_reads')) > 0)

  await server.serving(0)
  assert.equal((await persistent('GET', '/v1/kv/a?raw')).body, 'value')
  await server.until('the threads have ended', async () => server.threads.every(({ threadId }) => threadId === -1))
  assert.equal((await queryDns(server.ports.dns, 'server.node.consul')).type, 'response')
  assert.equal(await server.metric('workers_failed'), 0)
})

test(
  "of HTTP/2 clients only Go's with few streams is asked to move, and a retired worker can serve again",
  OPTIONS,
  async (t) => {
    const server = await startWorkerServer({ min: 1, max: 1 })
    t.after(server.stop)
    await server.put('/v1/kv/a', 'value')
    const [go, java] = ['Go-http-client/2.0', 'Java-http-client/17'].map((userAgent) => {
      const session = connectHttp2(`https://127.0.0.1:${server.ports.https}`, { ca: server.ca.cert })
      t.after(() => session.destroy())
      const headers = { ':path': '/v1/kv/a?raw', 'user-agent': userAgent, 'x-consul-token': MANAGEMENT }
      return { session, read: () => text(session.request(headers)) }
    })
    assert.deepEqual([await go!.read(), await java!.read()], ['value', 'value'])

    const watcher = connectHttp2(`https://127.0.0.1:${server.ports.https}`, { ca: server.ca.cert })
    t.after(() => watcher.destroy())
    const asGo = { 'user-agent': 'Go-http-client/2.0', 'x-consul-token': MANAGEMENT }
    for (let i = 0; i < MOVABLE_STREAMS_MAX; i++) {
      watcher.request({ ':path': '/v1/kv/a?index=999999', ...asGo }).on('error', () => {})
    }

    await server.reload({ proconsul: { read_workers: { max: 0 } } })
    await server.serving(0)
    await server.until('Go is asked to move', async () => go!.session.closed || (await go!.read()) === '')
    await server.put('/v1/kv/a', 'later')
    assert.equal(await java!.read(), 'later')
    assert.equal(java!.session.closed, false)
    // The second request would throw after a GOAWAY.
    for (let i = 0; i < 2; i++) assert.equal(await text(watcher.request({ ':path': '/v1/kv/a?raw', ...asGo })), 'later')
    assert.equal(watcher.closed, false)
    assert.equal(await server.metric('workers_running'), 1)

    await server.reload({ proconsul: { read_workers: { min: 1, max: 1 } } })
    await server.serving(1)
    assert.equal(server.threads.length, 1)
  },
)

test('a hung worker holds up neither writes nor other connections, and is replaced', OPTIONS, async (t) => {
  const server = await startWorkerServer({ min: 2, max: 2 })
  t.after(server.stop)
  const inspector = new Session()
  inspector.connect()
  t.after(() => inspector.disconnect())
  const attached = once(inspector, 'NodeWorker.attachedToWorker')
  await inspector.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
  const [{ params }] = await attached
  const message = JSON.stringify({
    id: 1,
    method: 'Runtime.evaluate',
    params: { expression: 'setTimeout(() => { for (;;); })' },
  })
  await inspector.post('NodeWorker.sendMessageToWorker', { sessionId: params.sessionId, message })

  await server.serving(1)
  for (let i = 0; i < 10; i++) {
    assert.equal((await server.fresh('PUT', '/v1/kv/a', { body: String(i) })).body, 'true')
    assert.equal((await server.fresh('GET', '/v1/kv/a?raw')).body, String(i))
    assert.equal((await queryDns(server.ports.dns, 'server.node.consul')).type, 'response')
  }
  await server.serving(2)
  const failure = server.log.find(({ message }) => message === 'read worker failed')
  assert.equal(failure?.fields.error, 'it does not respond')
})

test('a second agent on the same ports fails, and a stop ends the blocking queries of workers', OPTIONS, async (t) => {
  const server = await startWorkerServer({ min: 2, max: 2 })
  t.after(server.stop)
  const free = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }
  for (const taken of [{ http: server.ports.http }, { dns: server.ports.dns }]) {
    await assert.rejects(startAgent({ config: { ports: { ...free, ...taken } } }), /address already in use/)
  }
  const idle = await server.metric('rpc_queries_blocking')
  const waiting = server.fresh('GET', '/v1/kv/a?index=999999')
  await server.until('blocked', async () => (await server.metric('rpc_queries_blocking')) > idle)
  await server.agent.stop()
  assert.equal((await waiting).status, 404)
  assert.deepEqual(
    server.threads.map(({ threadId }) => threadId),
    [-1, -1],
  )
})

test('no worker starts without memory for it, or with an audit log', OPTIONS, async (t) => {
  const server = await startWorkerServer({ min: 1, max: 1 })
  t.after(server.stop)
  await server.reload({ proconsul: { read_workers: { min: 1, max: 1 }, memory_limit_mb: 64 } })
  await server.until('the worker is ended', async () => server.threads[0]!.threadId === -1)
  await server.until('the reason is logged', async () =>
    server.log.some(({ message }) => /not enough memory/.test(message)),
  )
  assert.equal(server.threads.length, 1)

  const reasons: unknown[] = []
  const sink = {
    type: 'file',
    format: 'json',
    path: `${server.folder}/audit.json`,
    delivery_guarantee: 'best-effort',
    rotate_bytes: 1e6,
  }
  const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }
  const config = { ports, audit: { enabled: true, sink: { sink } }, proconsul: { read_workers: { min: 1 } } }
  const audited = await startAgent({ config, log: ({ fields }) => reasons.push(fields.reason) })
  await audited.stop()
  assert.ok(reasons.includes('the audit log records every request in order'))
})
