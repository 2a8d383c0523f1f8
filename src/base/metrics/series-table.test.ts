/** Expiry and eviction of series, on the main thread and on workers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERIES_MAX } from '../limits/table.ts'
import { drain } from '../slices.ts'
import { Registry } from './metrics.ts'
import { DELTAS_REMEMBERED, mergeMetrics, workerMetrics } from './worker-metrics.ts'

const NAMING = { prefix: '', host: '', allow: [], block: [], allowByDefault: true }
const MINUTE_MS = 60_000

function setUp() {
  const registry = new Registry(NAMING, 0)
  const totals = () => registry.series().map(({ name, labels, total }) => [name, ...Object.values(labels), total.sum])
  let now = 0
  function idle(ms: number, retentionMs = MINUTE_MS): void {
    drain(registry.expire(now, retentionMs))
    now += ms
    drain(registry.expire(now, retentionMs))
  }
  return { registry, totals, idle }
}

test('a series expires without new values, unless it is described, a gauge, or a rare event', () => {
  const { registry, totals, idle } = setUp()
  registry.describe({ counter: { described: '' } })
  registry.gauge('gauge', () => 1)
  registry.counter('limit.reached', { limit: 'a' }).add(1)
  registry.sample('gone').add(1)
  for (const name of ['busy', 'described']) registry.counter(name).add(1)
  registry.counter('described', { service: 'gone' }).add(1)
  idle(MINUTE_MS - 1)
  assert.equal(totals().length, 6)
  registry.counter('busy').add(1)
  idle(1)
  assert.deepEqual(totals(), [
    ['busy', 2],
    ['described', 1],
    ['gauge', 0],
    ['limit.reached', 'a', 1],
  ])
})

test('an instrument outlives its series, and shares the next one with later instruments', () => {
  const { registry, totals, idle } = setUp()
  const [first, second] = [registry.counter('a'), registry.counter('b')]
  for (const counter of [first, second]) counter.add(5)
  idle(MINUTE_MS)
  registry.rename({ ...NAMING, prefix: 'x' })
  registry.counter('b').add(1)
  for (const counter of [first, second]) counter.add(1)
  assert.deepEqual(totals(), [
    ['x.a', 1],
    ['x.b', 2],
  ])
})

test('a retention shorter than an interval loses no value of the interval', () => {
  const { registry, totals, idle } = setUp()
  registry.counter('a').add(3)
  idle(1000, 1000)
  assert.deepEqual(totals(), [['a', 0]])
  drain(registry.rotate(10_000))
  assert.equal(registry.latest().counters[0]?.aggregate.sum, 3)
})

test('a flood of names displaces only the idle series of its own kind', () => {
  const { registry, totals } = setUp()
  const lookups = (service: string) => registry.counter('health.service.query', { service })
  registry.sample('api.http', { path: 'old' }).add(1)
  for (let i = 0; i < 2 * SERIES_MAX; i++) {
    lookups(`gone-${i}`).add(1)
    if (i % 1000 === 0) lookups('busy').add(1)
  }
  registry.sample('api.http', { path: 'new' }).add(1)
  registry.gauge('peering.healthy', () => 1)
  lookups('new').add(1)
  assert.equal(totals().length, SERIES_MAX)
  assert.deepEqual(
    totals().filter(([, label]) => !String(label).startsWith('gone-')),
    [
      ['api.http', 'old', 1],
      ['api.http', 'new', 1],
      ['health.service.query', 'busy', 40],
      ['health.service.query', 'new', 1],
      ['peering.healthy', 0],
    ],
  )
})

test('a cache of instruments keeps no expired name', () => {
  const { registry, idle } = setUp()
  const worker = workerMetrics()
  const caches = [registry, worker].map((metrics) => metrics.instrumentCache().set('a', metrics.counter('a')))
  idle(MINUTE_MS)
  for (let i = 0; i < DELTAS_REMEMBERED; i++) worker.take()
  assert.deepEqual(
    caches.map(({ size }) => size),
    [0, 0],
  )
})

test('a worker records a new name after any number of departed ones, and an old instrument still counts', () => {
  const { registry, totals } = setUp()
  const worker = workerMetrics()
  const old = worker.counter('old')
  for (let i = 0; i < SERIES_MAX; i++) {
    worker.counter(`gone.${i}`)
    if (i % 1000 === 999) worker.take()
  }
  for (const counter of [old, worker.counter('old'), worker.counter('new')]) counter.add(1)
  mergeMetrics(registry).add(worker.take())
  assert.deepEqual(totals(), [
    ['new', 1],
    ['old', 2],
  ])
})

test('a full table is swept in slices, between which series may be added and evicted', () => {
  const { registry } = setUp()
  for (let n = 0; n < SERIES_MAX; n++) registry.counter('health.service', { service: `old-${n}` }).add(1)
  drain(registry.expire(0, MINUTE_MS))
  const sweep = registry.expire(MINUTE_MS, MINUTE_MS)
  sweep.next()
  assert.ok(registry.series().length > SERIES_MAX - 500)
  for (let n = 0; n < 2000; n++) registry.counter('health.service', { service: `new-${n}` }).add(1)
  drain(sweep)
  assert.deepEqual(
    registry.series().map(({ total }) => total.count),
    Array(2000).fill(1),
  )
})
