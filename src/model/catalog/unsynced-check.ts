/** Unsynced checks: the critical checks that the leader gives to instances on their agent's unsynced report. */
import { fold } from '../../base/text/text.ts'

/**
 * - `failing`: the instance is critical, which `fail_open` may override;
 * - `excluded`: it is deregistered, in maintenance or has lost a role. The prefix of maintenance keeps every version
 *   from failing open to it.
 */
export const UNSYNCED_PREFIXES = {
  failing: '_proconsul_unsynced:',
  excluded: '_service_maintenance:_proconsul_unsynced:',
} as const
export type UnsyncedKind = keyof typeof UNSYNCED_PREFIXES
export const UNSYNCED_KINDS = ['failing', 'excluded'] as const

/** How the output of the check for a lost role begins. An agent of 0.6.0 looks for it. */
export const LOST_TAG = 'The instance has lost a tag'

export function unsyncedCheckId(kind: UnsyncedKind, serviceId: string): string {
  return UNSYNCED_PREFIXES[kind] + serviceId
}

/** No caller can register a check for which this is defined. */
export function unsyncedKindOf(checkId: string): UnsyncedKind | undefined {
  if (!checkId.startsWith('_')) return undefined
  const id = fold(checkId)
  return UNSYNCED_KINDS.find((kind) => id.startsWith(UNSYNCED_PREFIXES[kind]))
}
