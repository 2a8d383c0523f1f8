/**
 * Tells when a leader's entries or snapshot would overwrite committed state. Within one cluster, Raft rules that out
 * except after a failed restore. A leader of another cluster that sends no cluster ID looks like any other, though.
 */
import type { Index } from '../../base/text/units.ts'
import type { Configuration, Conflict, SnapshotMeta } from './messages.ts'
import type { RaftState } from './state.ts'

/**
 * @param from the index of the first entry that our log lacks
 * @param next the first configuration among the new entries
 */
export function conflictOfAppend(raft: RaftState, from: Index, next: Configuration | undefined): Conflict | undefined {
  const { log, configurations } = raft
  const { latest, latestIndex } = configurations
  // Two logs that began in the same term match by index and term. But a cluster changes one server at a time.
  if (next !== undefined && latestIndex > 0 && from > latestIndex && changedServers(latest, next) > 1) return 'certain'
  if (from > log.lastIndex) return undefined
  // A leader changes the configuration only once the first entry of its term is committed.
  if (from < latestIndex && (log.termAt(from - 1) ?? 0) < (log.termAt(latestIndex) ?? 0)) return 'certain'
  // The commit index is not stored, so any entry from before the restart may be committed.
  return from <= raft.loadedIndex ? 'possible' : undefined
}

/** Whether a snapshot contradicts an entry that is known to be committed. */
export function contradictsCommitted({ log, commitIndex }: RaftState, { index, term }: SnapshotMeta): boolean {
  return index <= commitIndex ? log.conflictsWith(index, term) : term < (log.termAt(commitIndex) ?? 0)
}

function changedServers(a: Configuration, b: Configuration): number {
  const shared = a.servers.filter(({ id }) => b.servers.some((server) => server.id === id)).length
  return a.servers.length + b.servers.length - 2 * shared
}
