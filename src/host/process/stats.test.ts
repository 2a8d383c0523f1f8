/** Process and host metrics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cpuPercentages, parseCpuLine } from './machine-stats.ts'
import { recentUtilization } from './process-stats.ts'
import { processText } from './prometheus.ts'

test('event loop utilization does not depend on the number of readers', () => {
  let [active, idle] = [0, 0]
  const busy = recentUtilization(() => ({ active, idle, utilization: 0 }))
  const seen: number[] = []
  for (let second = 1; second <= 60; second++) {
    active += 250
    idle += 750
    // Two readers, one right after the other, every second.
    seen.push(busy(second * 1000), busy(second * 1000))
  }
  assert.deepEqual(new Set(seen), new Set([0.25]))
  for (let second = 61; second <= 80; second++) {
    active += 1000
    busy(second * 1000)
  }
  assert.ok(busy(80_000) === 1, 'old samples leave the window')
})

test('CPU usage is a percentage of the time since the previous sample', () => {
  const first = parseCpuLine('cpu3 100 0 50 800 50 0 0 0 0 0')
  assert.deepEqual(first, { name: 'cpu3', user: 100, system: 50, idle: 800, iowait: 50, busy: 200 })
  assert.deepEqual(cpuPercentages(first, undefined), { total: 0, user: 0, idle: 100, iowait: 0, system: 0 })
  const next = parseCpuLine('cpu3 130 0 60 850 60 0 0 0 0 0')
  assert.deepEqual(cpuPercentages(next, first), { total: 50, user: 30, idle: 50, iowait: 10, system: 10 })
})

test('exports the standard Prometheus process metrics', () => {
  const text = processText()
  assert.match(text, /^# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total \d/m)
  assert.match(text, /^process_resident_memory_bytes [1-9]\d{6,}$/m)
  assert.match(text, /^process_start_time_seconds 1\d{9}/m)
})
