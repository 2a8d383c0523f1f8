/**
 * Tracks whether this server has applied everything that was committed when it first heard from a leader. After a
 * restart the state comes from a snapshot, and later entries are applied only once a leader announces its commit index.
 * A read before that could miss committed writes, even ones that this server acknowledged.
 */
import type { RaftState } from './state.ts'

/** @param commit the leader's commit index; 0 means unknown */
export function noteLeaderCommit(raft: RaftState, commit: number): void {
  if (commit > 0) raft.catchUpTo ??= commit
}

/**
 * Once true, this stays true through leader changes. A new leader's commit index is reliable only after an entry of its
 * own term has committed (paper, section 5.4.2).
 */
export function isCaughtUp(raft: RaftState): boolean {
  if (raft.abstains) return false
  if (raft.caughtUp) return true
  const { leaderState, appliedIndex, catchUpTo } = raft
  if (leaderState !== null) raft.caughtUp = appliedIndex >= leaderState.startIndex
  else if (catchUpTo !== null && appliedIndex >= catchUpTo) raft.caughtUp = raft.log.termAt(appliedIndex) === raft.term
  return raft.caughtUp
}
