/** Metrics recorded on workers and merged, compared with a registry that recorded everything itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { drain } from '../slices.ts'
import { labelled, type Metrics, Registry } from './metrics.ts'
import { DELTA_VALUES_MAX, mergeMetrics, PART_VALUES_MAX, splitDelta, workerMetrics } from './worker-metrics.ts'

function observedRegistry() {
  const naming = { prefix: 'consul', host: '', allow: [], block: ['consul.blocked'], allowByDefault: true }
  const registry = new Registry(naming, 0)
  const tapped = new Map<object, number[]>()
  registry.tap((series, value) => void tapped.set(series, [...(tapped.get(series) ?? []), value]))
  const report = () =>
    registry
      .series()
      .map((series) => {
        const { kind, name, labels, current, total } = series
        const values = tapped.get(series) ?? []
        const forwarded = kind === 'counter' ? values.reduce((sum, each) => sum + each, 0) : values.toSorted()
        return JSON.stringify({ kind, name, labels, current, total, recent: series.recent().toSorted(), forwarded })
      })
      .sort()
  return { registry, report }
}

function startWorker(registry: Registry) {
  const metrics = workerMetrics()
  const merger = mergeMetrics(registry)
  return { metrics, merger, flush: () => merger.add(structuredClone(metrics.take())) }
}

test('merged counters and samples equal those recorded on one thread', () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = seededRandom(seed)
    const [single, merged] = [observedRegistry(), observedRegistry()]
    const workers = [startWorker(merged.registry), startWorker(merged.registry)]
    const threads: Metrics[] = [merged.registry, ...workers.map(({ metrics }) => metrics)]
    for (let interval = 1; interval <= 3; interval++) {
      for (let step = 0; step < 200; step++) {
        const kind = random.int(2) === 0 ? 'counter' : 'sample'
        const name = ['rpc.query', 'dns.query', 'blocked.query', `unused.${step % 3}`][random.int(4)]!
        const [labels, value] = [{ method: String(random.int(2)) }, random.int(100)]
        for (const metrics of [single.registry, threads[random.int(3)]!]) {
          const instrument = metrics[kind](name, labels)
          if (!name.startsWith('unused')) instrument.add(value)
        }
        if (random.int(20) === 0) workers[random.int(2)]!.flush()
      }
      for (const { flush } of workers) flush()
      assert.deepEqual(merged.report(), single.report(), `seed ${seed}`)
      for (const { registry } of [single, merged]) drain(registry.rotate(interval * 10_000))
    }
  }
})

test('a delta has a bounded number of values, and an exact aggregate', () => {
  const registry = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const { metrics, merger } = startWorker(registry)
  const count = 2 * DELTA_VALUES_MAX + 5
  const sample = metrics.sample('a')
  for (let i = 0; i < count; i++) sample.add(2)
  const delta = metrics.take()
  assert.equal(delta.recorded[0]?.values.length, DELTA_VALUES_MAX)
  registry.sample('a').add(2)
  merger.add(delta)
  const [series] = registry.series()
  assert.deepEqual(series?.total, { count: count + 1, sum: 2 * (count + 1) })
  assert.deepEqual(series?.recent(), new Array(512).fill(2))
  assert.deepEqual(metrics.take(), { recorded: [], gauges: [] })
})

test('a delta is split into bounded parts that merge to the same result', () => {
  const [whole, split] = [observedRegistry(), observedRegistry()]
  const metrics = workerMetrics()
  for (let i = 0; i < 2 * PART_VALUES_MAX + 5; i++) metrics.sample('many').add(i)
  metrics.sample('few').add(1)
  metrics.counter('count').add(3)
  metrics.gauge('blocking', () => 7, {}, 'thread')
  const delta = metrics.take()
  mergeMetrics(whole.registry).add(delta)
  const merger = mergeMetrics(split.registry)
  for (const part of splitDelta(delta)) {
    assert.ok(part.recorded.reduce((sum, { values }) => sum + values.length, 0) <= PART_VALUES_MAX)
    merger.add(part)
  }
  assert.deepEqual(split.report(), whole.report())
  assert.equal(split.registry.latest().gauges[0]?.value, 7)
})

test('a thread gauge is the sum over live threads, and a process gauge is that of the main thread', () => {
  const { registry } = observedRegistry()
  const [one, two] = [startWorker(registry), startWorker(registry)]
  const counts = [1, 10, 100]
  for (const [n, metrics] of [registry, one.metrics, two.metrics].entries()) {
    labelled(metrics, { dc: 'dc1' }).gauge('blocking', () => counts[n]!, {}, 'thread')
    metrics.gauge('version', () => 1)
  }
  const gauges = () => registry.latest().gauges.map(({ value }) => value)
  one.flush()
  two.flush()
  assert.deepEqual(gauges(), [111, 1])
  counts[1] = 20
  one.flush()
  two.flush()
  assert.deepEqual(gauges(), [121, 1])
  counts[2] = 200
  two.merger.close()
  two.flush()
  assert.deepEqual(gauges(), [21, 1])
})
