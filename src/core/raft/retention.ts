/**
 * Delays compaction on a leader's disk for the followers that are catching up. Otherwise a follower whose snapshot takes
 * longer to transfer than the trailing entries last would need another snapshot after each one. The log in memory is
 * compacted as usual, and the retained entries are read back like evicted ones (eviction.ts).
 */
import type { Index, Millis, Term } from '../../base/text/units.ts'
import { describeServer } from './configuration.ts'
import type { LeaderState } from './leader-state.ts'
import type { Progress } from './progress.ts'
import { RetainedLog } from './retained-log.ts'
import type { RaftState } from './state.ts'

/** A follower that accepts nothing for this long loses its entries. It outlasts a restart, and several reconnects. */
export const STALLED_MS: Millis = 60_000

/** The term of an entry that a follower can continue from. */
export function sendableTermAt({ log, leaderState }: RaftState, index: Index): Term | undefined {
  return log.termAt(index) ?? leaderState?.retained?.termAt(index)
}

/** Drops the entries up to `to` from the log, and from the disk those that no follower needs. */
export function compactLog(raft: RaftState, to: Index): void {
  const { log, leaderState } = raft
  if (leaderState !== null && raft.logCache !== undefined) retain(raft, leaderState, to)
  log.compactTo(to)
  raft.writes.compacted(leaderState?.retained?.base ?? to)
  releaseRetained(raft)
}

function retain(raft: RaftState, leaderState: LeaderState, to: Index): void {
  let base = to
  for (const peer of leaderState.peers.values()) {
    peer.retainsLog = isCatchingUp(raft, peer, to)
    if (peer.retainsLog) base = Math.min(base, peer.continuesAfter)
  }
  if (base < to) leaderState.retained ??= new RetainedLog(base, raft.log.termAt(base))
  leaderState.retained?.extend(raft.log, to)
}

/** Frees the retained entries that are no longer needed, or that exceed the bound. */
export function releaseRetained(raft: RaftState): void {
  const { leaderState, retainedBytesMax } = raft
  if (leaderState?.retained === undefined) return
  const { retained } = leaderState
  const compacted = raft.log.firstIndex - 1
  let base = compacted
  for (const peer of leaderState.peers.values()) {
    peer.retainsLog = isCatchingUp(raft, peer, compacted)
    if (!peer.retainsLog) continue
    if (retained.bytesAfter(peer.continuesAfter) <= retainedBytesMax) base = Math.min(base, peer.continuesAfter)
    else reportOutrun(raft, peer)
  }
  const before = retained.base
  retained.dropTo(base)
  if (retained.base > before) raft.writes.compacted(retained.base)
  if (base === compacted) leaderState.retained = undefined
}

/** Whether the follower makes progress, and needs entries up to `index` that we still have. */
function isCatchingUp(raft: RaftState, peer: Progress, index: Index): boolean {
  if (peer.continuesAfter >= index || sendableTermAt(raft, peer.continuesAfter) === undefined) return false
  // The transport ends a transfer that makes no progress.
  if (peer.mode === 'install') return true
  // One that went down while it was current gets no more than the trailing entries.
  if ((peer.unreachable || peer.missedHeartbeat) && !peer.retainsLog) return false
  return !peer.diverged && raft.now - peer.acceptedAt < STALLED_MS
}

function reportOutrun(raft: RaftState, peer: Progress): void {
  peer.exceededLogBytes = raft.retainedBytesMax
  raft.emitLog(
    'warn',
    'follower needs more log than the leader may keep, and will get a new snapshot; ' +
      "speed up its link or disk, write less, or free space on the leader's disk",
    { peer: describeServer(peer.server), 'limit-bytes': raft.retainedBytesMax },
  )
}
