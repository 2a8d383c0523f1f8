/**
 * Measures how long this server waits for its disk and for the CPU. Followers report that to the leader, which compares
 * it with its own (handover.ts). The thresholds describe hardware, so they do not scale with the Raft timing.
 */

import type { Instant, Millis } from '../../base/text/units.ts'
import { alignedDown } from '../../base/time/aligned.ts'
import { Decaying } from '../../base/time/decaying.ts'

/** A longer write, or a timer that is later than this, counts as slow. */
export const SLOW_MS: Millis = 250
/** Delays count as sustained once recent slow writes, or recent stalls, add up to this much time. */
const SUSTAINED_MS: Millis = 3_000
/** The interval of the timer whose lateness shows that the process did not run. */
const SAMPLE_MS: Millis = 200
/** One pause of the process counts for at most this long: it is over when it is measured, and may not recur. */
const STALL_COUNTED_MS_MAX: Millis = 1_000

class Delays {
  readonly #peak = new Decaying(5_000)
  readonly #slowTime = new Decaying(10_000)

  add(now: Instant, delayMs: Millis): void {
    this.#peak.raise(now, Math.min(delayMs, 2 * SUSTAINED_MS))
    if (delayMs >= SLOW_MS) this.#slowTime.set(now, Math.min(this.#slowTime.at(now) + delayMs, 2 * SUSTAINED_MS))
  }

  /** @param ongoingMs a delay that has not ended yet */
  recentMs(now: Instant, ongoingMs: Millis): Millis {
    return Math.round(Math.max(this.#peak.at(now), ongoingMs))
  }

  /** Like `recentMs`, but 0 unless the delays have lasted. */
  sustainedMs(now: Instant, ongoingMs: Millis): Millis {
    const slowMs = this.#slowTime.at(now) + (ongoingMs >= SLOW_MS ? ongoingMs : 0)
    return slowMs >= SUSTAINED_MS ? this.recentMs(now, ongoingMs) : 0
  }
}

export interface DelayReport {
  diskMs: Millis
  cpuMs: Millis
}

export class Vitals {
  /** Infinite on a single server, which has no peer to compare itself with. */
  sampleAt: Instant = Number.POSITIVE_INFINITY
  /** The last sample was late, so the messages that are read now may have waited a long time in socket buffers. */
  hasJustStalled = false
  readonly #disk = new Delays()
  readonly #cpu = new Delays()
  /** When the write in flight started, moved forward by the stalls since, so that those are not blamed on the disk. */
  #writeStartedAt: Instant | null = null

  setSampling(now: Instant, on: boolean): void {
    this.sampleAt = on ? Math.min(this.sampleAt, now + SAMPLE_MS) : Number.POSITIVE_INFINITY
  }

  /** Call with every input. */
  advance(now: Instant): void {
    if (now < this.sampleAt) return
    const lateMs = now - this.sampleAt
    this.hasJustStalled = lateMs >= SLOW_MS
    // After a stall, the socket buffers get a whole interval to drain.
    this.sampleAt = this.hasJustStalled ? now + SAMPLE_MS : alignedDown(now + SAMPLE_MS, SAMPLE_MS)
    this.#cpu.add(now, Math.min(lateMs, STALL_COUNTED_MS_MAX))
    if (this.#writeStartedAt !== null) this.#writeStartedAt += lateMs
  }

  writeStarted(now: Instant): void {
    this.#writeStartedAt = now
  }

  writeEnded(now: Instant): void {
    this.#disk.add(now, this.writingMs(now))
    this.#writeStartedAt = null
  }

  /** For how long the write in flight has lasted while the process ran; 0 if there is none. */
  writingMs(now: Instant): Millis {
    return this.#writeStartedAt === null ? 0 : Math.min(now, this.sampleAt) - this.#writeStartedAt
  }

  /** The longest recent delays. */
  recent(now: Instant): DelayReport {
    return { diskMs: this.#disk.recentMs(now, this.writingMs(now)), cpuMs: this.#cpu.recentMs(now, 0) }
  }

  /** Like `recent`, with 0 for a delay that has not lasted. */
  sustained(now: Instant): DelayReport {
    return { diskMs: this.#disk.sustainedMs(now, this.writingMs(now)), cpuMs: this.#cpu.sustainedMs(now, 0) }
  }
}
