/**
 * An upper bound on the memory that would remain if all requests ended now. A measurement cannot tell the state from
 * what requests hold, but the state grows only by what is applied: so any earlier measurement, plus the growth that
 * was possible since, is a bound too.
 */
import type { MemoryUsage } from '../../host/process/memory.ts'

/** The most heap that a byte of a command can become. A map of short keys comes closest. */
const HEAP_PER_COMMAND_BYTE = 32

/** Only the differences between two readings matter. */
export interface StateGrowth {
  /** What KV entries and their history take outside the heap. */
  packedBytes: number
  /** The size of all applied commands, without their KV values. */
  commandBytes: number
}

export class LastingMemory {
  #last: { bound: MemoryUsage; growth: StateGrowth } | undefined

  /** @param measured must include the whole state. @returns the new bound */
  update(measured: MemoryUsage, growth: StateGrowth): MemoryUsage {
    const last = this.#last ?? { bound: measured, growth }
    // The value of a chunked command counts as part of it until the last chunk.
    const commandBytes = Math.max(growth.commandBytes, last.growth.commandBytes)
    const applied = commandBytes - last.growth.commandBytes
    const packed = growth.packedBytes - last.growth.packedBytes
    const bound = {
      heapBytes: Math.min(measured.heapBytes, last.bound.heapBytes + applied * HEAP_PER_COMMAND_BYTE),
      bufferBytes: Math.max(
        growth.packedBytes,
        Math.min(measured.bufferBytes, last.bound.bufferBytes + applied + packed),
      ),
    }
    this.#last = { bound, growth: { packedBytes: growth.packedBytes, commandBytes } }
    return bound
  }

  /** Call when a snapshot replaces the state. */
  reset(): void {
    this.#last = undefined
  }
}
