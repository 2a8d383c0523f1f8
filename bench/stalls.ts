/**
 * Preloaded into a process with `node --import`, this reports the process's longest event loop stalls to its parent: in
 * wall-clock time, and in main thread CPU time, which other programs on the machine do not affect.
 *
 * A timer fires every millisecond, so the gap between two firings is one event loop tick, including garbage collection
 * and page faults. The parent sends `reset` or `read` over the IPC channel of `fork`.
 */
import { performance } from 'node:perf_hooks'

export interface StallStats {
  /** Longest event loop tick since the last `reset`, in milliseconds of wall-clock time and of CPU time. */
  clockMs: number
  processorMs: number
  /** CPU time of the main thread since the last `reset`. */
  busyMs: number
  residentMb: number
}

let clock = performance.now()
let cpu = threadCpuMs()
let startedAt = cpu
let worstClock = 0
let worstCpu = 0

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function tick(): void {
  const now = performance.now()
  const spent = threadCpuMs()
  worstClock = Math.max(worstClock, now - clock)
  worstCpu = Math.max(worstCpu, spent - cpu)
  clock = now
  cpu = spent
}

if (process.send !== undefined) {
  setInterval(tick, 1).unref()
  process.on('message', (message) => {
    tick()
    if (message === 'reset') {
      worstClock = 0
      worstCpu = 0
      startedAt = cpu
    } else {
      const residentMb = process.memoryUsage.rss() / 2 ** 20
      process.send?.({ clockMs: worstClock, processorMs: worstCpu, busyMs: cpu - startedAt, residentMb })
    }
  })
  process.channel?.unref()
}
