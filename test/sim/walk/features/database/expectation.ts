/**
 * Which lookups must have the database's one instance, and which must not.
 *
 * An instance that is in the catalog and healthy, and has lost no role, stays. One that has failed, or has lost the
 * role that is asked for, leaves within 10 s if the leader reads unsynced reports. One that the catalog lacks, or lacks
 * with that tag, does not appear before its agent syncs.
 */

export interface State {
  /** Registered, out of maintenance, and without a critical check of its own or of its node. */
  isHealthy: boolean
  tags: readonly string[]
}

export interface Situation {
  /** What a successful sync would write. */
  wanted: State
  /** What the catalog may have. It is only `wanted` unless the agent cannot sync. */
  listed: readonly State[]
  /** The tags that are roles. */
  roles: readonly string[]
  /** Whether the agent sends unsynced reports, and the leader reads them. */
  hasReports: boolean
  /** Whether the instance has failed or lost a role since its last sync. */
  wasWithdrawn: boolean
}

export type Expectation = 'present' | 'absent' | 'either'

/** @param tag of the lookup; "" for none */
export const matches = ({ isHealthy, tags }: State, tag: string): boolean =>
  isHealthy && (tag === '' || tags.includes(tag))

export function lostRoles({ wanted, listed, roles }: Situation): string[] {
  return roles.filter((role) => !wanted.tags.includes(role) && listed.some(({ tags }) => tags.includes(role)))
}

export function expectationOf(situation: Situation, tag: string): Expectation {
  const { wanted, listed, hasReports, wasWithdrawn } = situation
  // Gossip never adds an instance or a tag.
  if (!listed.some((state) => matches(state, tag))) return 'absent'
  const lost = lostRoles(situation)
  if (!wanted.isHealthy || lost.includes(tag)) return hasReports ? 'absent' : 'either'
  // A leader that ignores reports does not remove the unsynced check that its predecessor has written.
  const mayBeWithdrawn = lost.length > 0 || (wasWithdrawn && !hasReports)
  return !mayBeWithdrawn && [wanted, ...listed].every((state) => matches(state, tag)) ? 'present' : 'either'
}
