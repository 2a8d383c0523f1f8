/**
 * Returns freed native memory to the operating system. glibc does so by itself only at the top of an arena, so what V8's
 * optimizing compilers and a burst of buffers have freed would stay resident permanently. See malloc_trim(3).
 */
import { loadFfi } from './ffi.ts'
import { residentBytes } from './process-stats.ts'

/** Growth of resident memory that is worth a trim. */
const GROWTH_BYTES_MIN = 2 << 20
/** The first trim loads `node:ffi`, which costs 2 MB itself. An agent without load stays below this. */
const FIRST_GROWTH_BYTES_MIN = 6 << 20
/** Event loop utilization below which the process is idle. Under load, freed memory is about to be reused. */
const IDLE_UTILIZATION = 0.1

/** The process. Tests replace it. */
export interface TrimmerDeps {
  /** 0 if unknown. */
  residentBytes(): number
  /** The event loop's cumulative times. */
  loopTimes(): { active: number; idle: number }
  trim(): void
}

/** @returns a function to call periodically, which trims if the process has grown and was idle since the last call */
export function makeTrimmer(deps: TrimmerDeps = PROCESS): () => void {
  let previous = { active: 0, idle: 0 }
  /** The least resident memory since the last trim. */
  let lowest = Number.POSITIVE_INFINITY
  let growthMin = FIRST_GROWTH_BYTES_MIN
  return () => {
    const times = deps.loopTimes()
    const [active, idle] = [times.active - previous.active, times.idle - previous.idle]
    previous = times
    const resident = deps.residentBytes()
    if (resident === 0) return
    lowest = Math.min(lowest, resident)
    if (resident - lowest < growthMin || active >= (active + idle) * IDLE_UTILIZATION) return
    lowest = resident
    growthMin = GROWTH_BYTES_MIN
    deps.trim()
  }
}

interface Pthreads {
  pthread_create(thread: BigUint64Array, attributes: bigint, start: bigint, argument: bigint): number
  pthread_detach(thread: bigint): number
}

/**
 * Returns a function that starts `malloc_trim(0)` on a thread of its own, since it takes milliseconds. Its signature
 * is compatible with that of a thread's start routine. Returns undefined without glibc or `node:ffi`.
 */
export function loadMallocTrim(): (() => void) | undefined {
  try {
    const ffi = loadFfi()
    if (ffi === undefined) return undefined
    const { lib, functions } = ffi.dlopen<Pthreads>(null, {
      pthread_create: { arguments: ['buffer', 'pointer', 'pointer', 'pointer'], return: 'i32' },
      pthread_detach: { arguments: ['u64'], return: 'i32' },
    })
    const mallocTrim = ffi.dlsym(lib, 'malloc_trim')
    const thread = new BigUint64Array(1)
    return () => {
      if (functions.pthread_create(thread, 0n, mallocTrim, 0n) === 0) functions.pthread_detach(thread[0]!)
    }
  } catch {
    // musl has no malloc_trim, and Node's permission model may deny `node:ffi`.
    return undefined
  }
}

let trim: (() => void) | undefined

const PROCESS: TrimmerDeps = {
  residentBytes,
  loopTimes: () => performance.eventLoopUtilization(),
  trim() {
    trim ??= loadMallocTrim() ?? (() => {})
    trim()
  },
}
