import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { CacheBudget } from '../../base/cache/cache-budget.ts'
import { TRANSFER_LIMITS } from '../../base/limits/transfer-budget.ts'
import { type LogRecord, makeLog } from '../../base/logging/log.ts'
import { NO_METRICS } from '../../base/metrics/metrics.ts'
import { watchMemory } from './memory.ts'

const MB = 1 << 20

/** A process with a limit of 100 MB, on a clock that the test advances. */
function setUp() {
  const state = { now: 0, heap: 10, buffers: 0, collections: 0, collected() {} }
  const timers = new Set<{ at: number; run(): void }>()
  const raftLog = { bytes: 0, droppedBytes: 0 }
  const records: LogRecord[] = []
  const caches = new CacheBudget(0)
  const watch = watchMemory({
    host: {
      now: () => state.now,
      wake(at, run) {
        const timer = { at, run }
        timers.add(timer)
        return () => void timers.delete(timer)
      },
      metrics: NO_METRICS,
      memory: {
        totalBytes: () => 1000 * MB,
        heapLimitBytes: () => 750 * MB,
        usage: () => ({ heapBytes: state.heap * MB, bufferBytes: state.buffers * MB }),
        onCollected(listener) {
          state.collected = listener
          return () => {}
        },
        collect: () => void state.collections++,
      },
    },
    config: { memoryLimitMb: 100 },
    onReload() {},
    caches,
    isServer: true,
    log: makeLog(
      'agent',
      (record) => records.push(record),
      () => 'info',
    ),
  })
  function advance(ms: number): void {
    state.now += ms
    for (const timer of [...timers]) if (timer.at <= state.now && timers.delete(timer)) timer.run()
  }
  function liveAt(heap: number): string {
    state.heap = heap
    state.collected()
    advance(50)
    return watch.pressure()
  }
  watch.watchRaftLog(() => raftLog)
  return { state, raftLog, timers, records, watch, caches, advance, liveAt }
}

test('garbage triggers a collection without raising the pressure', () => {
  const { state, watch, advance } = setUp()
  advance(1000)
  assert.equal(state.collections, 0)
  state.heap = 200
  advance(1000)
  assert.deepEqual([watch.pressure(), state.collections], ['normal', 1])
})

test('buffers that are freed just after the collection do not count', () => {
  const { state, watch, advance } = setUp()
  state.buffers = 200
  state.collected()
  state.buffers = 0
  advance(50)
  assert.equal(watch.pressure(), 'normal')
})

test('levels rise at their thresholds, fall below them with a margin, and are logged once each', () => {
  const { records, liveAt } = setUp()
  const levels = [64, 66, 81, 91, 88, 86, 78, 76, 61].map(liveAt)
  assert.deepEqual(levels, ['normal', 'high', 'full', 'critical', 'critical', 'full', 'full', 'high', 'normal'])
  assert.deepEqual(
    records.map(({ level }) => level),
    ['warn', 'error', 'error', 'error', 'warn', 'info'],
  )
})

test('caches get an eighth of the limit, and are dropped before memory counts as full', () => {
  const { caches, records, liveAt } = setUp()
  const cache = new BoundedCache<number>({}, { budget: caches })
  for (let n = 0; n < 50; n++) cache.set(`${n}`, n, MB)
  assert.equal(cache.size, 12)
  assert.deepEqual([liveAt(79), cache.size], ['high', 12])
  assert.deepEqual([liveAt(85), cache.size], ['high', 0])
  assert.ok(records.every(({ level }) => level !== 'error'))
  assert.deepEqual([liveAt(73), caches.bytesMax < MB], ['high', true])
  assert.deepEqual([liveAt(50), caches.bytesMax], ['normal', 12.5 * MB])
})

test('the Raft log gets the room until the warning, and up to a fifth of the limit it causes no refusal', () => {
  const { state, raftLog, watch, liveAt } = setUp()
  state.buffers = 35
  raftLog.bytes = 35 * MB
  assert.deepEqual([liveAt(10), watch.logBytesMax()], ['normal', 40 * MB])
  assert.deepEqual([liveAt(60), watch.logBytesMax()], ['high', (100 * MB) / 32])
  // A collection that began before the compaction does not free the entries.
  Object.assign(raftLog, { bytes: 0, droppedBytes: 35 * MB })
  assert.equal(liveAt(60), 'high')
  assert.equal(liveAt(50), 'full')
})

test('a full server keeps requesting collections, until deleted values are freed', () => {
  const { state, watch, timers, advance, liveAt } = setUp()
  state.buffers = 75
  assert.equal(liveAt(10), 'full')
  advance(1000)
  assert.equal(state.collections, 1)
  state.buffers = 0
  advance(1000)
  assert.equal(watch.pressure(), 'normal')
  watch.stop()
  assert.equal(timers.size, 0)
})

/** A server whose state takes 10 MB of heap and 20 MB of buffers. */
function setUpServer() {
  const server = setUp()
  const growth = { packedBytes: 20 * MB, commandBytes: 0 }
  server.state.buffers = 20
  server.watch.watchState(() => ({ ...growth }))
  server.liveAt(10)
  return { ...server, growth }
}

test('old log entries get as much room as the state takes, and at least 32 MB', () => {
  const { watch, growth } = setUpServer()
  assert.equal(watch.oldLogBytesMax(), 32 * MB)
  growth.packedBytes = 50 * MB
  assert.equal(watch.oldLogBytesMax(), 60 * MB)
})

test('what requests hold causes no refusal, in buffers or on the heap, but shortens their grace period', () => {
  const { state, records, liveAt } = setUpServer()
  state.buffers = 200
  assert.deepEqual([liveAt(10), TRANSFER_LIMITS.isMemoryFull], ['high', true])
  assert.equal(liveAt(300), 'high')
  assert.ok(records.every(({ level }) => level !== 'error'))
  assert.equal(liveAt(700), 'critical', 'the limit of the heap itself')
  state.buffers = 20
  assert.equal(liveAt(10), 'normal')
})

test('while requests fill the memory, the state may grow by only an eighth of the limit', () => {
  const { state, growth, liveAt } = setUpServer()
  state.buffers = 200
  growth.packedBytes += 10 * MB
  assert.equal(liveAt(10), 'high')
  growth.packedBytes += 3 * MB
  assert.equal(liveAt(10), 'critical')
})

test('growth of the state is refused, whether in KV values, in rows, in the log or by a restore', () => {
  const values = setUpServer()
  values.state.buffers = 75
  values.growth.packedBytes = 75 * MB
  assert.equal(values.liveAt(10), 'full')

  const rows = setUpServer()
  rows.growth.commandBytes = 2 * MB
  assert.equal(rows.liveAt(65), 'full')

  const log = setUpServer()
  log.state.buffers = 95
  log.raftLog.bytes = 75 * MB
  assert.deepEqual([log.liveAt(10), log.watch.isLogOverfull(log.raftLog.bytes)], ['full', true])

  const restore = setUpServer()
  restore.state.heap = 65
  restore.watch.watchState(() => restore.growth)
  assert.equal(restore.liveAt(65), 'full')
})
