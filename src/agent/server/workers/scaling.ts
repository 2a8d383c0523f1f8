/** Decides how many read workers should run. Pure: the caller measures, and starts and stops the threads. */
import type { Instant, Millis } from '../../../base/text/units.ts'

/** One measurement. Loads are fractions of a core. */
export interface Load {
  mainBusy: number
  /** Of each worker that takes new connections. */
  workersBusy: readonly number[]
  /** The estimated share, over all threads, of the work that workers can take. */
  reads: number
  /** The machine's unused CPU time. Infinite if it is unknown, or not to be considered. */
  idleCores: number
}

export interface Bounds {
  min: number
  max: number
}

/** A thread is saturated above this load. */
export const BUSY = 0.7
/** With less idle time than this, another thread would only take time from the others, and serve smaller batches. */
const IDLE_CORES_MIN = 0.6
/** Below this load per serving thread, something else than reads keeps it busy, and another worker would not help. */
const READS_MIN = 0.1
/** Below this, the main thread can serve all reads besides its other work. */
const READS_IDLE = 0.04
/** A worker stops if the others would stay below this load. */
const SPARE = 0.35
/** Workers take all reads from the main thread, so a single one adds little. */
const FIRST_WORKERS = 2
/** Limits how fast clients are made to reconnect, and so the TLS handshakes that this causes. */
export const SHED_PER_POLL_MAX = 16
export const GROW_AFTER_MS: Millis = 1_000
export const SHRINK_AFTER_MS: Millis = 30_000
/** Workers that have this much load without reads only relay and apply writes, which slows the writes down. */
const WASTED = 0.2
export const WASTED_AFTER_MS: Millis = 1_000

export class Scaling {
  #wanted = 0
  /** When the workers were last seen idle or serving reads. */
  #usefulAt: Instant = 0
  #trend: { target: number; since: Instant } | undefined

  /** @returns the number of workers that should run. `max` takes precedence over `min`. */
  step(now: Instant, load: Load, { min, max }: Bounds): number {
    const bounded = (count: number) => Math.min(max, Math.max(min, count))
    this.#wanted = bounded(this.#wanted)
    if (load.reads >= READS_IDLE || sum(load.workersBusy) < WASTED) this.#usefulAt = now
    // Workers that are still starting are not in the measurement.
    const target = bounded(
      load.workersBusy.length < this.#wanted && load.reads >= READS_IDLE ? this.#wanted : targetOf(load),
    )
    if (target === this.#wanted) this.#trend = undefined
    else if (this.#trend === undefined || target > this.#wanted !== this.#trend.target > this.#wanted) {
      this.#trend = { target, since: now }
    } else if (now - this.#trend.since >= this.#delay(now, target)) {
      this.#wanted = target
      this.#trend = undefined
    }
    return this.#wanted
  }

  #delay(now: Instant, target: number): Millis {
    if (target > this.#wanted) return GROW_AFTER_MS
    return now - this.#usefulAt > WASTED_AFTER_MS ? 0 : SHRINK_AFTER_MS
  }
}

const sum = (loads: readonly number[]) => loads.reduce((total, busy) => total + busy, 0)

function targetOf({ mainBusy, workersBusy, reads, idleCores }: Load): number {
  const count = workersBusy.length
  if (reads < READS_IDLE) return 0
  const hasCore = idleCores >= IDLE_CORES_MIN
  if (count === 0) return hasCore && mainBusy > BUSY && reads > READS_MIN ? FIRST_WORKERS : 0
  const total = sum(workersBusy)
  if (hasCore && total > BUSY * count && reads > READS_MIN * count) return count + 1
  return count > FIRST_WORKERS && total < SPARE * (count - 1) ? count - 1 : count
}

const MB = 1 << 20
/** A worker without state: its code, young generation and buffers. */
const EMPTY_WORKER_BYTES = 48 * MB
/** All threads together may use this share of the memory limit, which leaves space for garbage and growth. */
const PLANNED_SHARE = 0.6

/**
 * How many workers fit into memory, each with a copy of the state.
 * @returns `planned`, up to which workers may start, and `fitting`, beyond which they must stop at once
 */
export function workersInMemory(limitBytes: number, stateBytes: number): { planned: number; fitting: number } {
  const within = (bytes: number) => Math.max(0, Math.floor(bytes / workerBytes(stateBytes)) - 1)
  return { planned: within(limitBytes * PLANNED_SHARE), fitting: within(limitBytes) }
}

export function workerBytes(stateBytes: number): number {
  return EMPTY_WORKER_BYTES + stateBytes
}
