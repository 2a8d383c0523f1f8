/** The time by which an examination runs. A simulation supplies its own. */
import type { Instant, Millis } from '../../base/text/units.ts'
import { setTimeout, timeoutSignal } from '../../base/time/timers.ts'

export interface Clock {
  now(): Instant
  sleep(ms: Millis): Promise<void>
  /** As `AbortSignal.timeout`. */
  timeout(ms: Millis): AbortSignal
}

export const REAL_CLOCK: Clock = {
  now: () => performance.now(),
  sleep: (ms) => new Promise((done) => void setTimeout(done, ms)),
  timeout: timeoutSignal,
}
