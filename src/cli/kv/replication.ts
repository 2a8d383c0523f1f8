/** How commands word the state of a replicated prefix. */
import type { KVConflict, KVReplication } from '../../api/index.ts'
import { formatGoDuration } from '../../base/go/duration.ts'

/** Each follows the key's name. */
export const CONFLICT_REASONS: Record<KVConflict['Reason'], string> = {
  extra: 'is not in the primary',
  differs: 'has another value or other flags',
  locked: 'is locked',
  expiring: 'has an expiry',
}

export function showLag({ State, LagMs }: Pick<KVReplication, 'State' | 'LagMs'>): string {
  return State === 'current' || State === 'behind' ? formatGoDuration(Math.ceil(LagMs / 1000) * 1e9) : '-'
}
