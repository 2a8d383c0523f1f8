/** The marks: critical checks that the leader gives to instances whose agent has reported bad news by gossip. */
import { fold } from '../../base/text/text.ts'

/**
 * - `failing`: the instance is critical, which `fail_open` may override;
 * - `withdrawn`: it is deregistered, in maintenance or has lost a tag. The prefix of maintenance keeps every version
 *   from failing open to it.
 */
export const MARK_PREFIXES = {
  failing: '_proconsul_unsynced:',
  withdrawn: '_service_maintenance:_proconsul_unsynced:',
} as const
export type MarkKind = keyof typeof MARK_PREFIXES
export const MARK_KINDS = ['failing', 'withdrawn'] as const

/** How the output of a mark for a lost tag begins. */
export const LOST_TAG = 'The instance has lost a tag'

export function markId(kind: MarkKind, serviceId: string): string {
  return MARK_PREFIXES[kind] + serviceId
}

/** No caller can register a check for which this is defined. */
export function markKindOf(checkId: string): MarkKind | undefined {
  if (!checkId.startsWith('_')) return undefined
  const id = fold(checkId)
  return MARK_KINDS.find((kind) => id.startsWith(MARK_PREFIXES[kind]))
}
