/**
 * A clock for timers that expire what others keep alive. It stands still while this process does not run, since no
 * renewal can be read then. Its owner must read it more often than `GAP_MS_MAX` for as long as it has timers.
 */
import type { Instant, Millis } from '../text/units.ts'

/** Of a longer time between two readings, only this much counts. */
const GAP_MS_MAX: Millis = 500
/** How often to read the clock. */
export const RUNNING_TICK_MS: Millis = 250

export class RunningClock {
  /** In milliseconds. The owner may set its origin. */
  time = 0
  readAt: Instant = 0

  /** @param isIdle whether there were no timers since the last reading, so that a gap is no stall */
  read(now: Instant, isIdle: boolean): number {
    this.time += isIdle ? now - this.readAt : Math.min(now - this.readAt, GAP_MS_MAX)
    this.readAt = now
    return this.time
  }

  /** When the clock will show `time`, unless the process stalls. */
  instantOf(time: number): Instant {
    return time - this.time + this.readAt
  }
}
