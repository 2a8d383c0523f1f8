/**
 * Returns freed native memory to the operating system. glibc does so by itself only at the top of an arena, so what
 * V8's optimizing compilers and a burst of buffers have freed would stay resident permanently. See malloc_trim(3).
 */
import { loadFfi } from './ffi.ts'
import { residentBytes } from './process-stats.ts'

/** Growth of resident memory that is worth a trim. */
const GROWTH_BYTES_MIN = 2 << 20
/** The first trim loads `node:ffi`, which costs 2 MB itself. An agent without load stays below this. */
const FIRST_GROWTH_BYTES_MIN = 6 << 20
/** Event loop utilization below which the process is idle. Under load, freed memory is about to be reused. */
const IDLE_UTILIZATION = 0.1
/** A busy process is trimmed too, if it has not reused this much freed memory in so many calls. */
const BUSY_FREED_BYTES_MIN = 64 << 20
const BUSY_CALLS_MIN = 30

/** The process. Tests replace it. */
export interface TrimmerDeps {
  /** 0 if unknown. */
  residentBytes(): number
  /** The event loop's cumulative times. */
  loopTimes(): { active: number; idle: number }
  trim(): void
}

/**
 * @returns a function to call periodically with the size of the thread's buffers. It trims if the process has grown or
 *   has freed buffers, and was idle since the last call
 */
export function makeTrimmer(deps: TrimmerDeps = PROCESS): (bufferBytes: number) => void {
  let previous = { active: 0, idle: 0 }
  /** Since the last trim: the least resident memory, and the largest size of the buffers. */
  let lowest = Number.POSITIVE_INFINITY
  let bufferPeak = 0
  let unreusedCalls = 0
  let growthMin = FIRST_GROWTH_BYTES_MIN
  return (bufferBytes) => {
    const times = deps.loopTimes()
    const [active, idle] = [times.active - previous.active, times.idle - previous.idle]
    previous = times
    const resident = deps.residentBytes()
    if (resident === 0) return
    lowest = Math.min(lowest, resident)
    bufferPeak = Math.max(bufferPeak, bufferBytes)
    const freed = bufferPeak - bufferBytes
    unreusedCalls = freed >= BUSY_FREED_BYTES_MIN ? unreusedCalls + 1 : 0
    const isIdle = active < (active + idle) * IDLE_UTILIZATION
    const isDue = isIdle ? Math.max(resident - lowest, freed) >= growthMin : unreusedCalls >= BUSY_CALLS_MIN
    if (!isDue) return
    lowest = resident
    bufferPeak = bufferBytes
    unreusedCalls = 0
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
