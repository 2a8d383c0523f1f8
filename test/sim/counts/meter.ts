/** Counts the function calls and the heap allocation of this thread. */
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector'
import { GCProfiler, getHeapStatistics } from 'node:v8'

/** Calls by "FILE FUNCTION". The anonymous functions of a file share an entry. */
export type Calls = Record<string, number>

export const MEASURES = ['calls', 'promises', 'heapBytes'] as const
export type Totals = Record<(typeof MEASURES)[number], number>

export interface Counts extends Totals {
  functions: Calls
}

/** Optimized code allocates less, and when V8 optimizes or discards code depends on the machine. */
export const UNOPTIMIZED = ['--no-turbofan', '--no-maglev', '--no-sparkplug', '--no-flush-bytecode']

/**
 * Adds what the collector has freed to the growth of the heap. V8's `total_allocated_bytes` varies far more.
 * @returns a function that ends the count, and gives the bytes
 */
export function countAllocation(): () => number {
  const collections = new GCProfiler()
  collections.start()
  const usedBefore = getHeapStatistics().used_heap_size
  return () => {
    let bytes = getHeapStatistics().used_heap_size - usedBefore
    for (const { beforeGC, afterGC } of collections.stop().statistics)
      bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    return bytes
  }
}

export const sumOf = (calls: Calls): number => Object.values(calls).reduce((sum, count) => sum + count, 0)

/**
 * Misses functions that have run before.
 * @param fileOf names a script; undefined leaves it out
 * @returns a function that gives the calls since it was last called
 */
export function countCalls(fileOf: (url: string) => string | undefined): () => Calls {
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  return () => {
    let scripts: Profiler.ScriptCoverage[] = []
    // A session with its own thread responds synchronously.
    session.post('Profiler.takePreciseCoverage', (_error, { result }) => {
      scripts = result
    })
    const calls: Calls = {}
    for (const { url, functions } of scripts) {
      const file = fileOf(url)
      if (file === undefined) continue
      for (const { functionName, ranges } of functions) {
        const name = `${file} ${functionName || '(anonymous)'}`
        if (ranges[0]!.count > 0) calls[name] = (calls[name] ?? 0) + ranges[0]!.count
      }
    }
    return calls
  }
}

/** Adds counts up, each multiplied by its weight. */
export function weightedSum(...terms: [counts: Counts, weight: number][]): Counts {
  const sum: Counts = { calls: 0, promises: 0, heapBytes: 0, functions: {} }
  for (const [counts, weight] of terms) {
    for (const measure of MEASURES) sum[measure] += counts[measure] * weight
    for (const [name, calls] of Object.entries(counts.functions))
      sum.functions[name] = (sum.functions[name] ?? 0) + calls * weight
  }
  return sum
}
