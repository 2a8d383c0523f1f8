/**
 * Detects whether a peer supports pre-vote. Consul 1.8.7 does not: on an unknown message it closes the connection and
 * logs an error, so it must never receive one. The first pre-vote on a connection is therefore preceded by a probe that
 * every version can parse: a heartbeat with term 0 and no leader. Consul rejects it as stale or, if it has no term yet,
 * accepts it without learning of a leader. Our servers reject it with `noRetryBackoff` set, which no other server does.
 *
 * Probing per connection cannot go stale: if a Consul server replaces one of ours at the same address, the new
 * connection is probed again. A gossip tag would lag and would appear in every member listing. Also, a Consul peer
 * counts as granting the pre-vote only after it has responded, so a partitioned server does not increase its term.
 */
import type { AppendReply, AppendRequest, RaftReply, RaftRequest } from '../../core/raft/messages.ts'

export const PRE_VOTE_PROBE: AppendRequest = {
  type: 'append',
  term: 0,
  leader: '',
  prevIndex: 0,
  prevTerm: 0,
  entries: null,
  commit: 0,
}

export const PRE_VOTE_SUPPORTED: AppendReply = {
  type: 'append',
  term: 0,
  lastIndex: 0,
  success: false,
  noRetryBackoff: true,
}

/** The probe is recognized by term 0, which no real leader has. */
export function isPreVoteProbe(body: RaftRequest): boolean {
  return body.type === 'append' && body.term === 0
}

/** @param body the response to the probe */
export function confirmsPreVote(body: RaftReply): boolean {
  return body.type === 'append' && !body.success && body.noRetryBackoff
}
