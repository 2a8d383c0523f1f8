/** Numbers on their way out: the lines that statsd, dogstatsd and statsite are sent, and the intervals. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttp } from 'node:http'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Ends } from '../../base/ends.ts'
import { silentLog } from '../../base/log.ts'
import { Registry } from '../../base/metrics.ts'
import type { Host } from '../../host/host.ts'
import { AF_UNIX, SOCK_DGRAM, systemLibrary, unixAddress } from '../../host/net/unix-datagram.ts'
import { nodeHost } from '../../host/node.ts'
import type { TelemetryConfig } from '../config/telemetry.ts'
import { metricsUrl, sendOtlp } from './otlp.ts'
import { startTelemetry } from './telemetry.ts'

const MSG_DONTWAIT = 0x40

const CONFIG: TelemetryConfig = {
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

/** Lines that come as datagrams, until one matches. */
async function datagrams(t: TestContext): Promise<{ address: string; until(pattern: RegExp): Promise<string[]> }> {
  const socket = createSocket('udp4')
  t.after(() => socket.close())
  await new Promise<void>((done) => socket.bind(0, '127.0.0.1', done))
  const lines: string[] = []
  let look = () => {}
  socket.on('message', (bytes) => {
    assert.ok(bytes.length <= 1400)
    lines.push(...bytes.toString().trimEnd().split('\n'))
    look()
  })
  return {
    address: `127.0.0.1:${socket.address().port}`,
    until(pattern) {
      return new Promise((done) => {
        look = () => lines.some((line) => pattern.test(line)) && done(lines)
        look()
      })
    },
  }
}

const SELF = { nodeId: 'f0e1', dataDir: '', server: true }

async function started(t: TestContext, more: Partial<TelemetryConfig>, parts: Partial<Host> = {}) {
  const ends = new Ends()
  t.after(() => ends.disposeAsync())
  return startTelemetry({ ...CONFIG, ...more }, { ...nodeHost(silentLog), ...parts }, SELF, ends)
}

test('statsd gets each value, and the sums of counters, with labels as parts of the name', async (t) => {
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

test('dogstatsd gets labels as tags, behind those of the configuration', async (t) => {
  const server = await datagrams(t)
  const { registry } = await started(t, { dogstatsdAddress: server.address, dogstatsdTags: ['env:test'] })
  registry.sample('fsm.kvs', { op: 'set' }).add(2)
  await server.until(/^consul\.fsm\.kvs:2\|ms\|#env:test,op:set$/)
})

const library = systemLibrary()

test('dogstatsd may listen at a Unix socket, and come later than the agent', {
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
  assert.deepEqual(warned, ['Metrics are lost, as nobody takes them'])
  await assert.rejects(started(t, { dogstatsdAddress: `unix:///${'x'.repeat(200)}` }), /socket path is too long/)
})

test('dogstatsd gets gauges without the name of the host, which it knows itself; statsd with it', async (t) => {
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

test('tags hold nothing that would end them', async (t) => {
  const server = await datagrams(t)
  const { registry } = await started(t, { dogstatsdAddress: server.address })
  registry.counter('rpc.query', { 'a,b': 'c:d|e f', alone: '' }).add(1)
  await server.until(/^consul\.rpc\.query:1\|c\|#a_b:c_d_e_f,alone$/)
})

test('a receiver may be named, and is looked for again while its name is unknown', async (t) => {
  const server = await datagrams(t)
  const port = server.address.split(':')[1]
  const asked: string[] = []
  const { wake } = nodeHost(silentLog)
  const { registry } = await started(
    t,
    { statsdAddress: `metrics.example:${port}` },
    {
      // The next look is due at once.
      wake: (at, run) => wake(Math.min(at, performance.now() + 10), run),
      async lookup(name) {
        asked.push(name)
        if (asked.length < 3) throw new Error('getaddrinfo ENOTFOUND')
        return ['127.0.0.1']
      },
    },
  )
  const timer = setInterval(() => registry.counter('a').add(1), 10)
  t.after(() => clearInterval(timer))
  await server.until(/^consul\.a:\d+\|c$/)
  assert.deepEqual(new Set(asked), new Set(['metrics.example']))
})

test('without retry_failed_connection an unknown name of a dogstatsd is a reason not to start', async (t) => {
  const config = { dogstatsdAddress: 'metrics.example:8125', retryFailedConnection: false }
  const lookup = () => Promise.reject(new Error('no such host'))
  await assert.rejects(started(t, config, { lookup }), /cannot find metrics.example:8125: no such host/)
})

test('the machine is measured where that is wanted', async (t) => {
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

test('statsite gets the same lines over TCP, again after it was away', async (t) => {
  let heard = ''
  let look = () => {}
  const server = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      heard += chunk
      look()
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
    heard = ''
    await new Promise<void>((done) => {
      look = () => /^consul\.again:\d+\|c$/m.test(heard) && done()
    })
  }
})

test('a filter that is reloaded holds from then on', async (t) => {
  const { registry, reload } = await started(t, {})
  registry.counter('a').add(1)
  reload({ ...CONFIG, block: ['consul.a'] })
  registry.counter('a').add(1)
  assert.ok(!registry.series().some(({ name }) => name === 'consul.a'))
})

test('an address without a port is refused', async (t) => {
  await assert.rejects(started(t, { statsdAddress: 'nowhere' }), /not an address with a port: nowhere/)
})

test('an OpenTelemetry collector gets counters, histograms and gauges', async (t) => {
  let heard = (_body: string) => {}
  const collector = createHttp((request, response) => {
    let body = ''
    request.on('data', (chunk) => {
      body += chunk
    })
    request.on('end', () => {
      response.end('{}')
      heard(body)
    })
  })
  await new Promise<void>((done) => collector.listen(0, '127.0.0.1', done))
  const { port } = collector.address() as { port: number }
  const registry = new Registry({ prefix: 'consul', host: 'web1', allow: [], block: [], otherwise: true }, 0)
  registry.gauge('raft.last_index', () => 7)
  const endpoint = `http://127.0.0.1:${port}/v1/metrics`
  const stop = await sendOtlp({ endpoint, registry, intervalMs: 50, nodeId: 'f0e1', hostname: 'web1' })
  t.after(() => {
    // The rest comes yet.
    heard = () => collector.close()
    stop()
  })
  registry.counter('rpc.query').add(3)
  registry.sample('fsm.kvs', { op: 'set' }).add(1.5)
  let who: Record<string, string> = {}
  const told = await new Promise<Told>((done) => {
    heard = (body) => {
      const [{ resource, scopeMetrics }] = (JSON.parse(body) as Export).resourceMetrics
      const [scope] = scopeMetrics
      who = Object.fromEntries(resource.attributes.map(({ key, value }) => [key, value.stringValue]))
      const byName = new Map(scope?.metrics.map((metric) => [metric.name, metric]))
      if (byName.size >= 3) done(byName)
    }
  })
  assert.deepEqual(who, { 'service.name': 'consul', 'service.instance.id': 'f0e1', 'host.name': 'web1' })
  assert.equal(told.get('consul.rpc.query')?.sum?.dataPoints[0]?.asDouble, 3)
  assert.equal(told.get('consul.raft.last_index')?.gauge?.dataPoints[0]?.asDouble, 7)
  const point = told.get('consul.fsm.kvs')?.histogram?.dataPoints[0]
  assert.deepEqual([point?.count, point?.sum, point?.attributes?.[0]?.key], [1, 1.5, 'op'])
})

test('a collector is named by its address alone, or by where it takes metrics', () => {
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
type Told = Map<string, Metric>
interface Export {
  resourceMetrics: [
    {
      resource: { attributes: { key: string; value: { stringValue: string } }[] }
      scopeMetrics: { metrics: Metric[] }[]
    },
  ]
}
