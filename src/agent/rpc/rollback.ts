/**
 * Keeps whatever follows a query from going back to an older state. Any server may serve a stale read, also one that lags
 * or has restarted from an old snapshot. But indexes also decrease after a restore, and only the leader can tell which.
 */
import type { Index } from '../../base/units.ts'
import type { QueryMeta } from '../../model/query.ts'

/**
 * Options of a read that has every committed write. Without `RequireConsistent`, a newly elected Consul leader serves
 * reads before it has applied its log.
 */
export const CONSISTENT = { AllowStale: false, RequireConsistent: true } as const

/**
 * Whether a stale read's reply must be confirmed by the leader. Without a leader even a higher index is in doubt, because
 * a deletion can lower a query's index.
 * @param held the index of the result that the reply would replace; 0 if there is none
 */
export function mayBeOlder(reply: Partial<QueryMeta>, held: Index): boolean {
  const index = Math.max(1, reply.Index ?? held)
  return held > 0 && (index < held || (index > held && reply.KnownLeader === false))
}
