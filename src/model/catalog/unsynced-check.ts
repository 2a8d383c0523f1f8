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

export function unsyncedCheckId(kind: UnsyncedKind, serviceId: string): string {
  return UNSYNCED_PREFIXES[kind] + serviceId
}

/** No caller can register a check for which this is defined. */
export function unsyncedKindOf(checkId: string): UnsyncedKind | undefined {
  if (!checkId.startsWith('_')) return undefined
  const id = fold(checkId)
  return UNSYNCED_KINDS.find((kind) => id.startsWith(UNSYNCED_PREFIXES[kind]))
}

const CAUSES_LABEL = '. Checks: '

/** Ends the output of an unsynced check with the IDs of all the checks that it stands for, if those are known. */
export function withCauses(output: string, causes: readonly string[] | undefined): string {
  const [sentence] = output.split(CAUSES_LABEL, 1) as [string]
  return causes === undefined ? sentence : sentence + CAUSES_LABEL + JSON.stringify(causes)
}

/** @returns what `withCauses` was given; undefined for any other check */
export function causesOf({ CheckID, Output }: { CheckID: string; Output: string }): string[] | undefined {
  const at = unsyncedKindOf(CheckID) === undefined ? -1 : Output.indexOf(CAUSES_LABEL)
  if (at < 0) return undefined
  try {
    const causes: unknown = JSON.parse(Output.slice(at + CAUSES_LABEL.length))
    return Array.isArray(causes) && causes.length > 0 ? causes.map(String) : undefined
  } catch {
    // Consul's servers accept such a check from any caller.
    return undefined
  }
}
