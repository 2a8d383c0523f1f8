/**
 * Periodic work runs at multiples of its interval, so that unrelated timers fire together. In an idle process, waking up
 * with cold caches costs more than most of that work.
 */
import type { Instant, Millis } from '../text/units.ts'

/** The last multiple of the interval that is not after `at`. */
export function alignedDown(at: Instant, intervalMs: Millis): Instant {
  return Math.floor(at / intervalMs) * intervalMs
}

/** A timer of the system can fire this much before its time. */
const EARLY_MS_MAX: Millis = 2

/** When a timer that has just fired is due again. */
export function nextAligned(now: Instant, intervalMs: Millis): Instant {
  return alignedDown(now + EARLY_MS_MAX, intervalMs) + intervalMs
}
