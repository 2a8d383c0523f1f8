/** Memory usage of this process, and the garbage collections that make it measurable. */
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { memoryLimitBytes } from './capacity.ts'
import { makeTrimmer } from './malloc-trim.ts'

export interface MemoryUsage {
  heapBytes: number
  /** Buffers outside the heap: KV values, log entries, network data. */
  bufferBytes: number
}

export interface Memory {
  /** The machine's memory, or the limit of an enclosing cgroup if that is lower. */
  totalBytes(): number
  /** V8 aborts the process when its heap exceeds this. */
  heapLimitBytes(): number
  /** Includes garbage, except right after a collection. */
  usage(): MemoryUsage
  /** Calls the listener after each full collection. @returns a function that unsubscribes */
  onCollected(listener: () => void): () => void
  /** Requests a full, incremental collection. */
  collect(): void
  /**
   * Returns freed native memory to the operating system when that is worthwhile. Call it about once a second.
   * @param bufferBytes as of `usage`
   */
  trim?(bufferBytes: number): void
}

/**
 * Maximum heap size for which `measureMemory` is called with `execution: 'eager'`. That mode finishes a collection
 * already in progress in one pause, which is short enough for Raft only on a small heap. The default mode never pauses,
 * and starts within 20 s.
 */
const EAGER_HEAP_BYTES_MAX = 256 << 20

let collecting = false

export const processMemory: Memory = {
  totalBytes: () => memoryLimitBytes(),
  heapLimitBytes: () => getHeapStatistics().heap_size_limit,

  usage() {
    try {
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      return { heapBytes: heapUsed, bufferBytes: arrayBuffers }
    } catch {
      // `process.memoryUsage` reads /proc, which fails without a free file descriptor. Fall back to V8's count of
      // external memory, which reflects freed buffers late.
      const heap = getHeapStatistics()
      return { heapBytes: heap.used_heap_size, bufferBytes: heap.external_memory }
    }
  },

  onCollected(listener) {
    const observer = new PerformanceObserver((list) => {
      const kinds = list.getEntries().map((entry) => (entry as { detail?: { kind?: number } }).detail?.kind)
      if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) listener()
    })
    observer.observe({ entryTypes: ['gc'] })
    return () => observer.disconnect()
  },

  // `measureMemory` is the only API that starts incremental marking; `gc()` and the inspector stop the thread for the
  // whole heap.
  collect() {
    if (collecting) return
    collecting = true
    const execution = getHeapStatistics().used_heap_size <= EAGER_HEAP_BYTES_MAX ? 'eager' : 'default'
    const done = () => {
      collecting = false
    }
    process.getBuiltinModule('node:vm').measureMemory({ execution }).then(done, done)
  },

  trim: makeTrimmer(),
}
