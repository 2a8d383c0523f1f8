/** Instruments, intervals, names and filters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../slices.ts'
import { quantiles, standardDeviation } from './aggregate.ts'
import { type MetricsNaming, Registry } from './metrics.ts'

const NAMING: MetricsNaming = { prefix: 'consul', host: '', allow: [], block: [], allowByDefault: true }

function makeRegistry(overrides: Partial<MetricsNaming> = {}): Registry {
  return new Registry({ ...NAMING, ...overrides }, 0)
}

test('an interval contains the values recorded since the previous one', () => {
  const registry = makeRegistry()
  const puts = registry.sample('kvs.apply')
  puts.add(1)
  puts.add(3)
  registry.counter('rpc.query').add(1)
  drain(registry.rotate(10_000))
  puts.add(7)
  const { startedAt, samples, counters } = registry.latest()
  assert.equal(startedAt, 0)
  assert.deepEqual(
    samples.map(({ series, aggregate }) => [series.name, aggregate]),
    [['consul.kvs.apply', { count: 2, sum: 4, sumOfSquares: 10, min: 1, max: 3 }]],
  )
  assert.equal(counters[0]?.series.name, 'consul.rpc.query')
  drain(registry.rotate(20_000))
  assert.deepEqual(
    registry.latest().samples.map(({ aggregate }) => aggregate.sum),
    [7],
  )
  assert.deepEqual(registry.latest().counters, [], 'nothing was counted')
})

test('values for quantiles are dropped after the following interval', () => {
  const registry = makeRegistry()
  const puts = registry.sample('kvs.apply')
  const recent = () => registry.series()[0]!.recent()
  puts.add(1)
  drain(registry.rotate(10_000))
  puts.add(2)
  assert.deepEqual(recent(), [2, 1])
  drain(registry.rotate(20_000))
  assert.deepEqual(recent(), [2])
  drain(registry.rotate(30_000))
  assert.deepEqual(recent(), [])
  assert.deepEqual(registry.series()[0]?.total, { count: 2, sum: 3 }, 'totals are not reset')
})

test('quantiles use only the newest values', () => {
  const registry = makeRegistry()
  for (let i = 0; i < 2000; i++) registry.sample('a').add(i)
  const recent = registry.series()[0]!.recent()
  assert.deepEqual([recent.length, Math.min(...recent)], [512, 2000 - 512])
})

test('latest returns the current interval until the first one finishes', () => {
  const registry = makeRegistry()
  registry.counter('a').add(2)
  assert.equal(registry.latest().counters[0]?.aggregate.sum, 2)
  assert.equal(registry.latest().counters[0]?.aggregate.sum, 2, 'reading does not reset the interval')
})

test('instruments are shared by name and labels', () => {
  const registry = makeRegistry()
  assert.equal(registry.counter('a', { op: 'set' }), registry.counter('a', { op: 'set' }))
  assert.notEqual(registry.counter('a', { op: 'set' }), registry.counter('a', { op: 'get' }))
})

test('gauges are read at collection time and include the hostname', () => {
  const registry = makeRegistry({ host: 'web1' })
  let value = 1
  registry.gauge('raft.last_index', () => value)
  registry.gauge('unknown', () => Number.NaN)
  value = 5
  drain(registry.rotate(1))
  const shown = registry.latest().gauges.map(({ series, value: now }) => [series.name, now])
  assert.deepEqual(shown, [['consul.web1.raft.last_index', 5]])
  assert.deepEqual(
    registry.series().map(({ nameWithoutHost }) => nameWithoutHost),
    ['consul.raft.last_index', 'consul.unknown'],
  )
})

test('the longest matching prefix allows or blocks a name, and block wins a tie', () => {
  const names = (overrides: Partial<MetricsNaming>) => {
    const registry = makeRegistry(overrides)
    for (const name of ['http.get', 'http.put', 'rpc.query']) registry.counter(name).add(1)
    return registry.series().map(({ name }) => name)
  }
  assert.deepEqual(names({ block: ['consul.http'], allow: ['consul.http.put'] }), [
    'consul.http.put',
    'consul.rpc.query',
  ])
  assert.deepEqual(names({ allowByDefault: false, allow: ['consul.rpc'] }), ['consul.rpc.query'])
  assert.deepEqual(names({ block: ['consul.http'], allow: ['consul.http'] }), ['consul.rpc.query'])
})

test('naming rules can change at run time', () => {
  const registry = makeRegistry()
  const counter = registry.counter('a')
  registry.rename({ ...NAMING, prefix: 'x', block: ['x.a'] })
  counter.add(1)
  assert.deepEqual(registry.series(), [])
  registry.rename({ ...NAMING, prefix: '' })
  counter.add(1)
  assert.deepEqual(
    registry.series().map(({ name, total }) => [name, total.sum]),
    [['a', 1]],
  )
})

test('a tap receives every recorded value', () => {
  const registry = makeRegistry()
  const recorded: string[] = []
  registry.tap(({ name, kind }, value) => recorded.push(`${kind} ${name} ${value}`))
  registry.sample('a').add(1.5)
  registry.counter('b').add(1)
  assert.deepEqual(recorded, ['sample consul.a 1.5', 'counter consul.b 1'])
})

test('described metrics exist from the start, with their help text', () => {
  const registry = makeRegistry()
  registry.describe({ counter: { 'rpc.query': 'Reads.' }, gauge: { 'autopilot.healthy': 'Whether all is well.' } })
  registry.counter('rpc.query', { node: 'a' }).add(1)
  registry.counter('other').add(1)
  const shown = registry.series().map(({ name, help, isDescribed, total }) => [name, help, isDescribed, total.count])
  assert.deepEqual(shown, [
    ['consul.autopilot.healthy', 'Whether all is well.', true, 0],
    ['consul.other', '', false, 1],
    ['consul.rpc.query', 'Reads.', true, 0],
    ['consul.rpc.query', 'Reads.', false, 1],
  ])
  assert.equal(registry.latest().counters.length, 2, 'an interval includes only series with values')
})

test('limits the number of series', () => {
  const registry = makeRegistry()
  for (let i = 0; i < 30_000; i++) registry.counter('n', { name: String(i) }).add(1)
  assert.equal(registry.series().length, 20_000)
})

test('quantiles and standard deviation', () => {
  assert.deepEqual(quantiles([3, 1, 2, 4], [0.5, 0.99]), [2, 4])
  assert.deepEqual(quantiles([], [0.5]), [Number.NaN])
  const of = (...values: number[]) => {
    const registry = makeRegistry()
    for (const value of values) registry.sample('a').add(value)
    return standardDeviation(registry.latest().samples[0]!.aggregate)
  }
  assert.equal(of(5), 0)
  assert.equal(of(2, 4, 4, 4, 5, 5, 7, 9).toFixed(4), '2.1381')
})
