/** What this process costs: memory, collections, and how busy its thread is. */
import { type EventLoopUtilization, PerformanceObserver, performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { INTERVAL_MS, type Metrics } from '../../base/metrics.ts'
import type { Instant } from '../../base/units.ts'

/** Under the names of Go's runtime where they mean the same here, and the event loop's in place of goroutines. */
export function measureProcess(metrics: Metrics): () => void {
  const pauses = metrics.sample('runtime.gc_pause_ns')
  let runs = 0
  let paused = 0
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) {
      runs += 1
      paused += duration * 1e6
      pauses.add(duration * 1e6)
    }
  })
  observer.observe({ entryTypes: ['gc'] })
  const busy = busyShare(() => performance.eventLoopUtilization())
  metrics.gauge('runtime.alloc_bytes', () => getHeapStatistics().used_heap_size)
  metrics.gauge('runtime.sys_bytes', residentBytes)
  metrics.gauge('runtime.total_gc_runs', () => runs)
  metrics.gauge('runtime.total_gc_pause_ns', () => paused)
  metrics.gauge('runtime.event_loop_utilization', () => busy(performance.now()))
  return () => observer.disconnect()
}

/** 0 where the system does not tell: a container or a new root may lack /proc. */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    return 0
  }
}

/** So far back that share looks at least; twice as far at most, as long as somebody asks that often. */
const SHARE_MS = INTERVAL_MS

/**
 * How busy the event loop was lately, whoever asks and however many do: all see the same stretch of time.
 * @param look the event loop's times since the start
 */
export function busyShare(look: () => EventLoopUtilization): (now: Instant) => number {
  let [old, young] = [
    { at: 0, active: 0, idle: 0 },
    { at: 0, active: 0, idle: 0 },
  ]
  return (now) => {
    const { active, idle } = look()
    if (now - young.at >= SHARE_MS) [old, young] = [young, { at: now, active, idle }]
    const [busy, all] = [active - old.active, active - old.active + idle - old.idle]
    return all > 0 ? busy / all : 0
  }
}
