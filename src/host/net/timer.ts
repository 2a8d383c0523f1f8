/** A timer for the housekeeping of a listener. It does not keep the process alive. */
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'

/** @returns the function that cancels it */
export function afterUnref(ms: Millis, run: () => void): () => void {
  const timer = setTimeout(run, ms).unref()
  return () => clearTimeout(timer)
}
