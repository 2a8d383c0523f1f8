/** What `/debug/pprof` shows of this process. The code that takes profiles is loaded at the first request. */
import type { Profiler } from '../host.ts'
import { lazyModule } from './descriptors.ts'

const loadSampler = lazyModule(() => import('./sampler.ts'))

export function openProfiler(): Profiler {
  let sampler: Pick<Profiler, 'take'> | undefined
  return {
    commandLine: () => process.argv.slice(1),
    resources,
    async take(request) {
      const { openSampler } = await loadSampler()
      sampler ??= openSampler(resources)
      return sampler.take(request)
    },
  }
}

/** Active handles and requests, the closest equivalent of goroutines: counts by kind, in descending order. */
function resources(): [kind: string, count: number][] {
  const counts = new Map<string, number>()
  for (const kind of process.getActiveResourcesInfo()) counts.set(kind, (counts.get(kind) ?? 0) + 1)
  return [...counts].sort(([a, countA], [b, countB]) => countB - countA || (a < b ? -1 : 1))
}
