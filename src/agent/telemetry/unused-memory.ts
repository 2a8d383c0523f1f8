/**
 * Returns the memory of deleted data to the operating system. That takes three steps, none of which a quiet process
 * would take by itself: the store gives up its pages, a garbage collection frees them, and the C library releases them.
 * Each thread with a heap of its own runs this.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Rows } from '../../core/store/engine/rows.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Memory, MemoryUsage } from '../../host/process/memory.ts'
import { everyAligned } from '../../host/sleep.ts'

const POLL_MS: Millis = 1_000
/**
 * The least garbage in buffers that is worth a collection. A collection's cost grows with the heap, and so does this.
 */
const GARBAGE_BYTES_MIN = 16 << 20
const GARBAGE_PER_HEAP_BYTE = 1 / 4
/** Under load V8 collects more often than this, and none is requested. */
const COLLECT_AFTER_MS: Millis = 5_000
/** Buffers that have survived a collection may have died since, as those of slow requests do. */
const RECOLLECT_AFTER_MS: Millis = 60_000

export interface UnusedMemoryDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'memory'>
  /** On servers and in read workers. */
  rows?: Pick<Rows, 'reclaim' | 'packedBytes'>
  /** The size of the Raft log in memory. */
  logBytes?(): number
}

export function releaseUnusedMemory({ host, rows, logBytes }: UnusedMemoryDeps): Cancel {
  const collector = host.memory && new BufferCollector(host, host.memory)
  let isReclaiming = false
  let isStopped = false

  function reclaim(): void {
    do isReclaiming = !isStopped && (rows?.reclaim() ?? false)
    while (isReclaiming && host.scheduler.hasTime())
    if (isReclaiming) host.scheduler.defer('background', reclaim)
  }

  function poll(): void {
    if (!isReclaiming) reclaim()
    if (!isReclaiming) collector?.poll((rows?.packedBytes() ?? 0) + (logBytes?.() ?? 0))
  }

  const cancelPoll = everyAligned(host, POLL_MS, poll)
  return () => {
    isStopped = true
    cancelPoll()
    collector?.stop()
  }
}

/** V8 collects when memory is allocated, not when it is abandoned. This requests a collection for abandoned buffers. */
class BufferCollector {
  readonly stop: () => void
  readonly #clock: Pick<Host, 'now'>
  readonly #memory: Memory
  #collectedAt: Instant
  /** The least size of the unexplained buffers since the last request. They have survived it. */
  #survivingBytes = 0

  constructor(clock: Pick<Host, 'now'>, memory: Memory) {
    this.#clock = clock
    this.#memory = memory
    this.#collectedAt = clock.now()
    this.stop = memory.onCollected(() => {
      this.#collectedAt = clock.now()
    })
  }

  /** @param liveBytes the buffers that are known to be in use */
  poll(liveBytes: number): void {
    const usage = this.#memory.usage()
    const unexplainedBytes = Math.max(0, usage.bufferBytes - liveBytes)
    this.#survivingBytes = Math.min(this.#survivingBytes, unexplainedBytes)
    if (this.#isDue(unexplainedBytes, usage)) {
      this.#survivingBytes = unexplainedBytes
      this.#collectedAt = this.#clock.now()
      this.#memory.collect()
    }
    this.#memory.trim?.(usage.bufferBytes)
  }

  #isDue(unexplainedBytes: number, { heapBytes }: MemoryUsage): boolean {
    const sinceMs = this.#clock.now() - this.#collectedAt
    if (sinceMs < COLLECT_AFTER_MS) return false
    const suspectBytes = unexplainedBytes - (sinceMs < RECOLLECT_AFTER_MS ? this.#survivingBytes : 0)
    return suspectBytes > Math.max(GARBAGE_BYTES_MIN, heapBytes * GARBAGE_PER_HEAP_BYTE)
  }
}
