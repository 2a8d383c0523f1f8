/** Tests the metric sinks: statsd, DogStatsD, statsite and OpenTelemetry. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttp, type RequestListener } from 'node:http'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import { Disposables } from '../../base/disposables.ts'
import { makeLog, silentLog } from '../../base/logging/log.ts'
import { Registry } from '../../base/metrics/metrics.ts'
import { drain } from '../../base/slices.ts'
import type { Host } from '../../host/host.ts'
import { AF_UNIX, loadLibc, SOCK_DGRAM, unixAddress } from '../../host/net/unix-datagram.ts'
import { nodeHost } from '../../host/node.ts'
import { otlpTransport } from '../../host/otlp-transport.ts'
import type { TelemetryConfig } from '../config/blocks/telemetry.ts'
import { CERTIFICATE_TELEMETRY } from './expiry.testing.ts'
import { metricsUrl, sendOtlp } from './otlp.ts'
import { startTelemetry } from './telemetry.ts'

const MSG_DONTWAIT = 0x40

const CONFIG: TelemetryConfig = {
  certificate: CERTIFICATE_TELEMETRY,
  health: {
    enabled: false,
    services: [],
    excludedServices: [],
    servicesMax: 1,
    perInstance: false,
    instanceSeriesMax: 1,
  },
  prefix: 'consul',
  disableHostname: true,
  allow: [],
  block: [],
  filterDefault: true,
  prometheusRetention: 0,
  statsdAddress: '',
  statsiteAddress: '',
  dogstatsdAddress: '',
  dogstatsdTags: [],
  retryFailedConnection: true,
  hostMetrics: false,
  otlpEndpoint: '',
}

/** A UDP server that collects lines and can wait for one that matches. */
async function datagrams(t: TestContext): Promise<{ address: string; until(pattern: RegExp): Promise<string[]> }> {
  const socket = createSocket('udp4')
  t.after(() => socket.close())
  await new Promise<void>((done) => socket.bind(0, '127.0.0.1', done))
  const lines: string[] = []
  let check = () => {}
  socket.on('message', (bytes) => {
    assert.ok(bytes.length <= 1400)
    lines.push(...bytes.toString().trimEnd().split('\n'))
    check()
  })
  return {
    address: `127.0.0.1:${socket.address().port}`,
    until(pattern) {
      return new Promise((done) => {
        check = () => lines.some((line) => pattern.test(line)) && done(lines)
        check()
      })
    },
  }
}

const SELF = { nodeId: 'f0e1', dataDir: '', server: true }

async function started(t: TestContext, overrides: Partial<TelemetryConfig>, hostOverrides: Partial<Host> = {}) {
  const disposables = new Disposables()
  t.after(() => disposables.disposeAsync())
  return startTelemetry({ ...CONFIG, ...overrides }, { ...nodeHost(silentLog), ...hostOverrides }, SELF, disposables)
}

test('statsd receives sample values and counter sums, with labels in the name', async (t) => {
  const server = await datagrams(t)
  const { registry } = await started(t, { statsdAddress: server.address })
  registry.sample('fsm.kvs', { op: 'set' }).add(1.5)
  registry.counter('rpc.query').add(1)
  registry.counter('rpc.query').add(2)
  for (let i = 0; i < 500; i++) registry.sample('many').add(i + 1 / 3)
  const lines = await server.until(/^consul\.rpc\.query:3\|c$/)
  assert.ok(lines.includes('consul.fsm.kvs.set:1.5|ms'))
  assert.ok(lines.includes('consul.many:499.333|ms'))
  registry.counter('rpc.query').add(1)
  await server.until(/^consul\.rpc\.query:1\|c$/)
  assert.ok(lines.some((line) => /^consul\.runtime\.sys_bytes:\d+\|g$/.test(line)))
})

test('DogStatsD receives labels as tags, after the configured tags', async (t) => {
  const server = await datagrams(t)
  const { registry } = await started(t, { dogstatsdAddress: server.address, dogstatsdTags: ['env:test'] })
  registry.sample('fsm.kvs', { op: 'set' }).add(2)
  await server.until(/^consul\.fsm\.kvs:2\|ms\|#env:test,op:set$/)
})

test("DogStatsD goes to a name's IPv4 address, where Datadog's agent listens", async (t) => {
  const server = await datagrams(t)
  const dogstatsdAddress = server.address.replace('127.0.0.1', 'localhost')
  const { registry } = await started(t, { dogstatsdAddress }, { lookup: async () => ['::1', '127.0.0.1'] })
  registry.sample('fsm.kvs').add(2)
  await server.until(/^consul\.fsm\.kvs:2/)
})

test('collected gauges are pushed without the hostname, unless they are filtered or only for Prometheus', async (t) => {
  const server = await datagrams(t)
  const timers: (() => void)[] = []
  const wake: Host['wake'] = (_, run) => {
    timers.push(run)
    return () => {}
  }
  const config = { statsdAddress: server.address, disableHostname: false, block: ['consul.blocked'] }
  const { registry } = await started(t, config, { wake })
  const batches = Array.from({ length: 300 }, (_, value) => [{ labels: { service_name: `a:b|${value}` }, value }])
  const names = ['scraped', 'blocked', 'pushed']
  registry.addCollector(async () => names.map((name) => ({ name, help: '', isPushed: name !== 'scraped', batches })))
  for (const run of timers.splice(0)) run()
  const lines = await server.until(/^consul\.pushed\.a_b_299:299\|g$/)
  assert.deepEqual(new Set(lines.flatMap((line) => /(\w+)\.a_b_/.exec(line)?.[1] ?? [])), new Set(['pushed']))
})

const library = loadLibc()

test('DogStatsD may use a Unix socket that appears after the agent starts', {
  skip: library === undefined,
}, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-dogstatsd-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'dsd.socket')
  const warned: string[] = []
  const log = { ...silentLog, warn: (message: string) => void warned.push(message) }
  const { registry } = await started(t, { dogstatsdAddress: `unix://${path}` }, { log })
  while (warned.length === 0) await setTimeout(10)
  const fd = library!.socket(AF_UNIX, SOCK_DGRAM, 0)
  t.after(() => library!.close(fd))
  const at = unixAddress(path)
  assert.equal(library!.bind(fd, at, at.length), 0)
  registry.sample('fsm.kvs', { op: 'set' }).add(2)
  const bytes = new Uint8Array(2000)
  let length = -1
  while (length < 0) {
    await setTimeout(10)
    length = Number(library!.recv(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT))
  }
  assert.match(Buffer.from(bytes.subarray(0, length)).toString(), /^consul\.fsm\.kvs:2\|ms\|#op:set$/m)
  assert.deepEqual(warned, ['dropped metrics: the socket is not accepting datagrams'])
  await assert.rejects(started(t, { dogstatsdAddress: `unix:///${'x'.repeat(200)}` }), /socket path is too long/)
})

test('gauge names include the host name for statsd but not for DogStatsD', async (t) => {
  const [tagged, plain] = [await datagrams(t), await datagrams(t)]
  await started(
    t,
    { disableHostname: false, dogstatsdAddress: tagged.address, statsdAddress: plain.address },
    {
      hostname: () => 'web1.example',
    },
  )
  await tagged.until(/^consul\.runtime\.sys_bytes:\d+\|g$/)
  await plain.until(/^consul\.web1\.example\.runtime\.sys_bytes:\d+\|g$/)
})

test('separators in tags are replaced', async (t) => {
  const server = await datagrams(t)
  const { registry } = await started(t, { dogstatsdAddress: server.address })
  registry.counter('rpc.query', { 'a,b': 'c:d|e f', alone: '' }).add(1)
  await server.until(/^consul\.rpc\.query:1\|c\|#a_b:c_d_e_f,alone$/)
})

test("a sink's host name is resolved again until it exists", async (t) => {
  const server = await datagrams(t)
  const port = server.address.split(':')[1]
  const lookups: string[] = []
  const { wake } = nodeHost(silentLog)
  const { registry } = await started(
    t,
    { statsdAddress: `metrics.example:${port}` },
    {
      // Shorten all timers, so that the next lookup happens at once.
      wake: (at, run) => wake(Math.min(at, performance.now() + 10), run),
      async lookup(name) {
        lookups.push(name)
        if (lookups.length < 3) throw new Error('getaddrinfo ENOTFOUND')
        return ['127.0.0.1']
      },
    },
  )
  const timer = setInterval(() => registry.counter('a').add(1), 10)
  t.after(() => clearInterval(timer))
  await server.until(/^consul\.a:\d+\|c$/)
  assert.deepEqual(new Set(lookups), new Set(['metrics.example']))
})

test('without retry_failed_connection, an unresolvable DogStatsD address fails startup', async (t) => {
  const config = { dogstatsdAddress: 'metrics.example:8125', retryFailedConnection: false }
  const lookup = () => Promise.reject(new Error('no such host'))
  await assert.rejects(started(t, config, { lookup }), /cannot find metrics.example:8125: no such host/)
})

test('host metrics are sent if enabled', async (t) => {
  const server = await datagrams(t)
  const { wake } = nodeHost(silentLog)
  await started(
    t,
    { statsdAddress: server.address, hostMetrics: true },
    {
      wake: (at, run) => wake(Math.min(at, performance.now() + 20), run),
    },
  )
  const lines = await server.until(/^consul\.host\.cpu\.idle\.cpu0:/)
  assert.ok(lines.some((line) => /^consul\.host\.memory\.total:[1-9]\d+\|g$/.test(line)))
})

test('statsite receives the same lines over TCP, also after a reconnect', async (t) => {
  let received = ''
  let check = () => {}
  const server = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      received += chunk
      check()
      socket.destroy()
    })
  })
  t.after(() => server.close())
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  const { port } = server.address() as { port: number }
  const { registry } = await started(t, { statsiteAddress: `127.0.0.1:${port}` })
  const timer = setInterval(() => registry.counter('again').add(1), 20)
  t.after(() => clearInterval(timer))
  for (let round = 0; round < 2; round++) {
    received = ''
    await new Promise<void>((done) => {
      check = () => /^consul\.again:\d+\|c$/m.test(received) && done()
    })
  }
})

test('a reloaded filter takes effect', async (t) => {
  const { registry, reload } = await started(t, {})
  registry.counter('a').add(1)
  reload({ ...CONFIG, block: ['consul.a'] })
  registry.counter('a').add(1)
  assert.ok(!registry.series().some(({ name }) => name === 'consul.a'))
})

test('series expire after prometheus_retention_time', async (t) => {
  const { registry } = await started(t, { prometheusRetention: 1 })
  registry.counter('health.service.query', { service: 'web' }).add(1)
  const isReported = () => registry.series().some(({ labels, total }) => labels.service === 'web' && total.count > 0)
  assert.ok(isReported())
  while (isReported()) await setTimeout(50)
})

test('an address without a port is rejected', async (t) => {
  await assert.rejects(started(t, { statsdAddress: 'nowhere' }), /not an address with a port: nowhere/)
})

test('an OpenTelemetry collector gets counters, histograms and gauges, and no expired series', async (t) => {
  let received = (_body: string) => {}
  const collector = createHttp((request, response) => {
    let body = ''
    request.on('data', (chunk) => {
      body += chunk
    })
    request.on('end', () => {
      response.end('{}')
      received(body)
    })
  })
  await new Promise<void>((done) => collector.listen(0, '127.0.0.1', done))
  const { port } = collector.address() as { port: number }
  const registry = new Registry({ prefix: 'consul', host: 'web1', allow: [], block: [], allowByDefault: true }, 0)
  registry.gauge('raft.last_index', () => 7)
  const endpoint = `http://127.0.0.1:${port}/v1/metrics`
  const stop = await sendOtlp({ endpoint, registry, log: silentLog, intervalMs: 50, nodeId: 'f0e1', hostname: 'web1' })
  t.after(() => {
    // Close the collector after the final export.
    received = () => collector.close()
    stop()
  })
  registry.counter('rpc.query').add(3)
  registry.sample('fsm.kvs', { op: 'set' }).add(1.5)
  let attributes: Record<string, string> = {}
  const exported = await new Promise<MetricsByName>((done) => {
    received = (body) => {
      const [{ resource, scopeMetrics }] = (JSON.parse(body) as Export).resourceMetrics
      const [scope] = scopeMetrics
      attributes = Object.fromEntries(resource.attributes.map(({ key, value }) => [key, value.stringValue]))
      const byName = new Map(scope?.metrics.map((metric) => [metric.name, metric]))
      if (byName.size >= 3) done(byName)
    }
  })
  assert.deepEqual(attributes, { 'service.name': 'consul', 'service.instance.id': 'f0e1', 'host.name': 'web1' })
  assert.equal(exported.get('consul.rpc.query')?.sum?.dataPoints[0]?.asDouble, 3)
  assert.equal(exported.get('consul.raft.last_index')?.gauge?.dataPoints[0]?.asDouble, 7)
  const point = exported.get('consul.fsm.kvs')?.histogram?.dataPoints[0]
  assert.deepEqual([point?.count, point?.sum, point?.attributes?.[0]?.key], [1, 1.5, 'op'])

  drain(registry.expire(0, 60_000))
  drain(registry.expire(60_000, 60_000))
  for (let i = 0; i < 2100; i++) registry.counter('health.service.query', { service: `web-${i}` }).add(1)
  const later = await new Promise<Metric[]>((done) => {
    received = (body) => {
      const { metrics } = (JSON.parse(body) as Export).resourceMetrics[0].scopeMetrics[0]!
      if (metrics.some(({ name }) => name === 'consul.health.service.query')) done(metrics)
    }
  })
  assert.deepEqual(
    later.map(({ name, sum, gauge }) => [name, (sum ?? gauge)?.dataPoints.length]),
    [
      ['consul.health.service.query', 2100],
      ['consul.raft.last_index', 1],
    ],
  )
})

test('OTLP follows its variables, and logs a lasting failure once, and its end', async (t) => {
  const variables = { OTEL_EXPORTER_OTLP_HEADERS: 'x-team=B%C3%BCro', OTEL_EXPORTER_OTLP_METRICS_COMPRESSION: 'gzip' }
  Object.assign(process.env, variables)
  const requests: string[] = []
  const collector = createHttp(async (request, response) => {
    const team = Buffer.from(String(request.headers['x-team']), 'latin1')
    requests.push(`${team} ${Object.keys(JSON.parse(String(gunzipSync(await buffer(request)))))}`)
    response.writeHead(requests.length <= 3 ? 401 : 200).end('who?')
  })
  await new Promise<void>((done) => collector.listen(0, '127.0.0.1', done))
  const endpoint = `127.0.0.1:${(collector.address() as { port: number }).port}`
  const registry = new Registry({ prefix: 'consul', host: '', allow: [], block: [], allowByDefault: true }, 0)
  registry.gauge('raft.last_index', () => 7)
  const logged: unknown[] = []
  let recovered = () => {}
  const log = makeLog(
    'test',
    ({ level, fields }) => {
      logged.push(fields?.error ?? level)
      if (level === 'info') recovered()
    },
    () => 'info',
  )
  const stop = await sendOtlp({ endpoint, registry, log, intervalMs: 20, nodeId: 'f0e1', hostname: 'web1' })
  t.after(() => {
    for (const name of Object.keys(variables)) delete process.env[name]
    stop()
    collector.unref()
  })
  await new Promise<void>((done) => (recovered = done))
  assert.deepEqual([logged, requests[0]], [['401 Unauthorized: who?', 'info'], 'Büro resourceMetrics'])
})

/** Exports every 20 ms. @returns the fields of the first warning, and all that follow */
async function otlpWarnings(t: TestContext, serve: RequestListener) {
  const collector = createHttp(serve)
  await new Promise<void>((done) => collector.listen(0, '127.0.0.1', done))
  const endpoint = `127.0.0.1:${(collector.address() as { port: number }).port}`
  const registry = new Registry({ prefix: 'consul', host: '', allow: [], block: [], allowByDefault: true }, 0)
  registry.gauge('raft.last_index', () => 7)
  const warnings: Record<string, unknown>[] = []
  const first = Promise.withResolvers<void>()
  const warn = (_: string, fields = {}) => first.resolve(void warnings.push(fields))
  const stop = await sendOtlp({
    endpoint,
    registry,
    log: { ...silentLog, warn },
    intervalMs: 20,
    nodeId: '',
    hostname: '',
  })
  t.after(() => {
    stop()
    collector.close().closeAllConnections()
  })
  await first.promise
  return warnings
}

test("OTLP logs the collector's rejection of some points, once", async (t) => {
  const partialSuccess = { rejectedDataPoints: '3', errorMessage: 'too old' }
  const replies = [{}, { partialSuccess: {} }, null, { partialSuccess }, {}, { partialSuccess }, {}]
  const drained = Promise.withResolvers<void>()
  const warnings = await otlpWarnings(t, (request, response) => {
    request.resume().on('end', () => response.end(JSON.stringify(replies.shift())))
    if (replies.length === 0) drained.resolve()
  })
  await drained.promise
  assert.deepEqual(
    warnings.map(({ rejected_points, reason }) => [rejected_points, reason]),
    [[3, 'too old']],
  )
})

test('OTLP waits as long as its variables say, within a bound', async (t) => {
  const silent = createHttp()
  await new Promise<void>((done) => silent.listen(0, '127.0.0.1', done))
  t.after(() => silent.close().closeAllConnections())
  const url = `http://127.0.0.1:${(silent.address() as { port: number }).port}`
  const timers = t.mock.method(globalThis, 'setTimeout')
  for (const [env, expectedMs] of [
    [{}, 2_000],
    [{ OTEL_EXPORTER_OTLP_TIMEOUT: '15000' }, 15_000],
    [{ OTEL_EXPORTER_OTLP_TIMEOUT: '15000', OTEL_EXPORTER_OTLP_METRICS_TIMEOUT: '9000' }, 9_000],
    [{ OTEL_EXPORTER_OTLP_TIMEOUT: '0' }, 60_000],
    [{ OTEL_EXPORTER_OTLP_TIMEOUT: '99999999999' }, 60_000],
    [{ OTEL_EXPORTER_OTLP_TIMEOUT: '5s' }, 2_000],
  ] as const) {
    const stopping = new AbortController()
    timers.mock.resetCalls()
    const posted = otlpTransport({ url, env, signal: stopping.signal, parseHeaders: () => ({}) })(Buffer.from('{}'))
    assert.equal(timers.mock.calls[0]?.arguments[1], expectedMs)
    stopping.abort(new Error('stopped'))
    await assert.rejects(posted, /stopped/)
  }
})

test('the OTLP endpoint may be a base address or a full metrics URL', () => {
  for (const [endpoint, url] of [
    ['http://otel:4318', 'http://otel:4318/v1/metrics'],
    ['https://otel:4318/', 'https://otel:4318/v1/metrics'],
    ['127.0.0.1:4318', 'http://127.0.0.1:4318/v1/metrics'],
    ['http://otel/v1/metrics', 'http://otel/v1/metrics'],
    ['https://otel/mine?key=1', 'https://otel/mine?key=1'],
  ]) {
    assert.equal(metricsUrl(endpoint!), url)
  }
})

interface Point {
  asDouble?: number
  count?: number
  sum?: number
  attributes?: { key: string }[]
}
type Metric = { name: string } & Partial<Record<'sum' | 'gauge' | 'histogram', { dataPoints: Point[] }>>
type MetricsByName = Map<string, Metric>
interface Export {
  resourceMetrics: [
    {
      resource: { attributes: { key: string; value: { stringValue: string } }[] }
      scopeMetrics: { metrics: Metric[] }[]
    },
  ]
}
