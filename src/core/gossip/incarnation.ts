/** The incarnation number with which a node starts. */
import type { WallMs } from '../../base/text/units.ts'

const EPOCH: WallMs = Date.UTC(2020, 0, 1)
/** Half of the 32 bits on the wire, so that a clock that is far ahead leaves room for refutations. */
const FIRST_MAX = 2 ** 31

/**
 * Counts seconds, so that a restarted node outranks whatever the pool remembers of its earlier runs, even without its
 * data directory. A wrong clock only costs a refutation.
 */
export function firstIncarnation(date: WallMs): number {
  return Math.min(Math.max(1, Math.floor((date - EPOCH) / 1000)), FIRST_MAX)
}
