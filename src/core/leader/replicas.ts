/** Decides from the servers' digests which of them differ, and keeps the result (docs/internals/replicas.md). */
import type { ComparedServer, ReplicaComparison, ReplicaDigests } from '../../model/cluster/replicas.ts'

export interface ServerReport {
  ID: string
  Name: string
  /** A string says why the server has no digests. */
  digests: ReplicaDigests | string
}

export type ComparisonRecord = Omit<ReplicaComparison, 'Majority'>

export const NO_COMPARISON: ComparisonRecord = { Index: 0, Time: '', Servers: [] }
export const NO_PEER = 'there is no other server to compare it with'

export const isDifferent = ({ Status }: ComparedServer): boolean => Status === 'different'

/**
 * Compares the largest group of servers whose digests have one format. A server differs in each table in which its
 * digest is not that of more than half of the group.
 */
export function judge(reports: readonly ServerReport[]): ComparedServer[] {
  const all = reports.flatMap(({ digests }) => (typeof digests === 'string' ? [] : [digests]))
  const group = all
    .map(({ Format }) => all.filter((other) => other.Format === Format))
    .reduce((largest, each) => (each.length > largest.length ? each : largest), [])
  return reports.map(({ ID, Name, digests }): ComparedServer => {
    const skipped = (Reason: string): ComparedServer => ({ ID, Name, Status: 'skipped', Reason })
    if (typeof digests === 'string') return skipped(digests)
    if (all.length === 1) return skipped(NO_PEER)
    if (group.length === 1 || !group.includes(digests)) return skipped('it runs another version than the other servers')
    const hasMajority = (table: string) =>
      2 * group.filter(({ Tables }) => Tables[table] === digests.Tables[table]).length > group.length
    const Tables = Object.keys(digests.Tables).filter((table) => !hasMajority(table))
    return Tables.length === 0 ? { ID, Name, Status: 'same' } : { ID, Name, Status: 'different', Tables: Tables.sort() }
  })
}

/** A server that differed still does while it cannot be compared, for example because it is down. */
export function withKnownDifferences(
  servers: readonly ComparedServer[],
  before: readonly ComparedServer[],
): ComparedServer[] {
  return servers.map((server) => {
    const known = server.Status === 'skipped' && before.find((each) => each.ID === server.ID && isDifferent(each))
    return known ? { ...known, Name: server.Name } : server
  })
}

/**
 * Leaves out the servers that have been removed since. A restored snapshot may have the record of another cluster.
 * @param ids those in the Raft configuration
 */
export function currentComparison(record: ComparisonRecord, ids: readonly string[]): ReplicaComparison {
  const Servers = record.Servers.filter(({ ID }) => ids.includes(ID))
  const { Index, Time } = Servers.length === 0 ? NO_COMPARISON : record
  const Majority = !Servers.some(isDifferent) || Servers.some(({ Status }) => Status === 'same')
  return { Index, Time, Majority, Servers }
}

/** A record that this version cannot read counts as none. */
export function parseComparison(text: string | undefined): ComparisonRecord {
  try {
    const { Index, Time, Servers } = JSON.parse(text ?? '') as ComparisonRecord
    const isValid = Index > 0 && Date.parse(Time) > 0 && Servers.every(({ ID }) => typeof ID === 'string')
    return isValid ? { Index, Time, Servers } : NO_COMPARISON
  } catch {
    return NO_COMPARISON
  }
}
