/** How often agents report their callers. */
import type { Millis } from '../../base/text/units.ts'

export const INTERVAL_MIN_MS: Millis = 20_000
/** The servers of a datacenter get at most this many regular reports per second. */
const REPORTS_PER_SECOND = 250

export function reportIntervalMs(members: number): Millis {
  return Math.max(INTERVAL_MIN_MS, (members / REPORTS_PER_SECOND) * 1000)
}
