/**
 * Shrinks a failing run by removing faults while an invariant is still violated, first in halves and finally one by one
 * (delta debugging: Zeller and Hildebrandt 2002).
 */
import type { Fault } from './faults.ts'
import { type Outcome, type RunOptions, simulate } from './run.ts'

/** Maximum number of attempts; each is a full simulation run. */
const ATTEMPTS_MAX = 400

/** @returns the failing run with the fewest faults found, or the original run if it passes */
export async function shrink(options: RunOptions, attemptsMax = ATTEMPTS_MAX): Promise<Outcome> {
  let best = await simulate(options)
  if (best.violation === undefined) return best
  let attempts = 0
  const fails = async (faults: Fault[]): Promise<boolean> => {
    attempts++
    const outcome = await simulate({ ...options, faults })
    if (outcome.violation === undefined) return false
    best = outcome
    return true
  }
  for (let parts = 2; best.faults.length > 0 && attempts < attemptsMax;) {
    const size = Math.ceil(best.faults.length / parts)
    let fewer = false
    for (let from = 0; from < best.faults.length && attempts < attemptsMax;) {
      const { faults } = best
      if (await fails([...faults.slice(0, from), ...faults.slice(from + size)])) fewer = true
      else from += size
    }
    if (size === 1 && !fewer) break
    if (!fewer || size > 1) parts = Math.min(parts * 2, Math.max(2, best.faults.length))
  }
  return best
}
