/** The status that the leader writes into API gateways and their routes. */
import type { ConfigEntry } from '../../../src/api/index.ts'

export interface Condition {
  Type: string
  Status: string
  Reason: string
  Message: string
  /** The listener or parent gateway that it is about. */
  Resource?: { Kind: string; Name: string; SectionName: string } | null
}

/** The conditions that report a problem. All are good if true, except `Conflicted`. */
export function problemsOf(entry: Pick<ConfigEntry, 'Kind'> & { Status?: unknown }): Condition[] {
  const conditions = (entry.Status as { Conditions?: Condition[] | null } | undefined)?.Conditions ?? []
  return conditions.filter(({ Type, Status }) => Status === (Type === 'Conflicted' ? 'True' : 'False'))
}
