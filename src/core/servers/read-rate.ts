/** Whether reads are frequent enough for the probes of views to cost less than they would. */
import type { Instant, Millis } from '../../base/text/units.ts'

/** Views take up to two probes a second. */
const READS_PER_SECOND_MIN = 2

export class ReadRate {
  readonly #windowMs: Millis
  #windowEnd: Instant = 0
  #reads = 0
  #readsBefore = 0

  constructor(windowMs: Millis) {
    this.#windowMs = windowMs
  }

  /** Counts a read. @returns whether this window or the one before it has enough */
  add(now: Instant, weight = 1): boolean {
    if (now >= this.#windowEnd) {
      this.#readsBefore = now < this.#windowEnd + this.#windowMs ? this.#reads : 0
      this.#reads = 0
      this.#windowEnd = now + this.#windowMs
    }
    this.#reads += weight
    return Math.max(this.#reads, this.#readsBefore) >= (READS_PER_SECOND_MIN * this.#windowMs) / 1000
  }
}
