/**
 * Keeps old log entries on disk only. An entry that is durable and applied is needed again only by a follower that
 * lags, so it is evicted from memory, and a leader reads it back for such a follower. Evicted entries are committed, so
 * they cannot change during a read.
 */
import type { Entry } from './messages.ts'
import type { Progress } from './progress.ts'
import { sendableTermAt } from './retention.ts'
import type { RaftState } from './state.ts'

export function evictApplied({ log, logCache, appliedIndex, writes, leaderState }: RaftState): void {
  if (logCache === undefined) return
  const evictable = Math.min(appliedIndex, writes.durableIndex)
  let replicated = evictable
  if (leaderState !== null) for (const peer of leaderState.peers.values()) replicated = Math.min(replicated, peer.match)
  log.evict(replicated, logCache.bytes)
  log.evict(evictable, logCache.unreplicatedBytes)
}

/** Has the driver read the follower's next entries. No append is sent to it meanwhile, but heartbeats are. */
export function startRead(raft: RaftState, peer: Progress): void {
  const id = ++raft.lastRequestId
  peer.readBack = { state: 'reading', id }
  raft.effects.push({ kind: 'read', id, from: peer.next, to: raft.log.evictedIndex })
}

export function onRead(raft: RaftState, id: number, entries: Entry[]): void {
  for (const peer of raft.leaderState?.peers.values() ?? []) {
    if (peer.readBack?.state !== 'reading' || peer.readBack.id !== id) continue
    const matchesLog = entries.length > 0 && entries.every(({ index, term }) => sendableTermAt(raft, index) === term)
    peer.readBack = matchesLog ? { state: 'read', entries } : { state: 'failed' }
  }
}
