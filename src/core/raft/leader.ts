/**
 * The leader role: taking office, checking the lease, handling follower responses and advancing the commit index. See
 * the Raft paper, sections 5.3 and 5.4.2, and the thesis, section 6.2 (a partitioned leader steps down).
 */
import { formatGoDuration } from '../../base/go/duration.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { describeServer } from './configuration.ts'
import { checkHandover } from './handover.ts'
import { abortTransfer, advanceTransfer, settleVerifyRound, startChange } from './leader-requests.ts'
import { LeaderState } from './leader-state.ts'
import type { AppendReply, InstallReply } from './messages.ts'
import type { Progress } from './progress.ts'
import { sendHeartbeat, syncPeers } from './replication.ts'
import { releaseRetained } from './retention.ts'
import { NO_DATA, type RaftState, type Sent, type SentReplication } from './state.ts'
import { SLOW_MS } from './vitals.ts'

/** Minimum interval between lease checks. */
const LEASE_CHECK_MS_MIN = 10

type ReplicationRequest = Extract<Sent, { kind: 'append' | 'install' | 'heartbeat' }>

/**
 * Takes office and appends a no-op. Entries of earlier terms commit only together with one of our term
 * (`advanceLeader`), so without it an idle leader would never learn which of its entries are committed.
 */
export function becomeLeader(raft: RaftState): void {
  raft.campaign = null
  raft.elections = 0
  raft.sent.clear()
  raft.role = 'leader'
  raft.leader = raft.address
  const startIndex = raft.log.lastIndex + 1
  const leaderState = new LeaderState(raft.id, startIndex)
  raft.leaderState = leaderState
  raft.emitLog('info', 'entering leader state', { leader: raft.describe() })
  raft.emitRole()
  syncPeers(raft, leaderState)
  raft.append('noop', NO_DATA, null)
}

export function tickLeader(raft: RaftState, leaderState: LeaderState): void {
  if (leaderState.transfer !== null && raft.now >= leaderState.transfer.deadline) {
    abortTransfer(raft, leaderState, 'leadership transfer timeout')
  }
  if (raft.now >= leaderState.leaseCheckAt && !checkLease(raft, leaderState)) return
  raft.recordLeaderAge()
  releaseRetained(raft)
  checkHandover(raft, leaderState)
  for (const peer of leaderState.peers.values()) {
    if (raft.now >= peer.heartbeatDueAt) sendHeartbeat(raft, leaderState, peer)
  }
}

/**
 * Steps down if no quorum has responded within the lease timeout, so that callers get an error and look for another
 * leader (thesis, section 6.2). Reads do not depend on this timer, which may fire late: each checks the lease itself
 * (`LeaderState.leaseHolds`).
 * @returns false if we stepped down
 */
function checkLease(raft: RaftState, leaderState: LeaderState): boolean {
  if (raft.isSoleVoter()) {
    leaderState.leaseCheckAt = Number.POSITIVE_INFINITY
    return true
  }
  const leaseMs = raft.timing.leaderLeaseTimeoutMs
  const contactAt = leaderState.contactAt(raft.configurations.voters, raft.now)
  for (const { id } of raft.configurations.voters) {
    const silentMs = raft.now - (leaderState.peers.get(id)?.contactAt ?? raft.now)
    if (silentMs <= leaseMs) continue
    const level = silentMs <= 3 * leaseMs ? 'warn' : 'debug'
    raft.emitLog(level, 'failed to contact', { 'server-id': id, time: formatGoDuration(silentMs * NANOS_PER_MS) })
  }
  if (raft.now - contactAt > leaseMs) {
    raft.emitLog('warn', 'failed to contact quorum of nodes, stepping down', {})
    raft.leasesLost++
    raft.quorumLostInTerm = raft.term
    raft.quorumLostAt = [raft.now, raft.quorumLostAt[0]]
    raft.becomeFollower(raft.term)
    return false
  }
  leaderState.leaseCheckAt = Math.max(contactAt + leaseMs, raft.now + LEASE_CHECK_MS_MIN)
  return true
}

/**
 * Applies the commit rule, then settles the requests that waited for the commit.
 *
 * An entry is committed once it is durable on a majority of the voters and belongs to our term. Earlier entries are
 * committed with it. An entry of an earlier term cannot be committed by counting its replicas, because a server whose
 * log ends in a later term could still be elected and overwrite it (paper, section 5.4.2 and figure 8).
 *
 * We send entries to the followers while our own write is still in flight (thesis, section 10.2.1), so we count as a
 * replica only up to our durable index. A crash would erase a copy in memory, and could leave the entry on a minority.
 */
export function advanceLeader(raft: RaftState, leaderState: LeaderState): void {
  const { configurations, log } = raft
  const reached = leaderState.replicated(configurations.voters, raft.writes.durableIndex)
  if (reached > raft.clusterCommitIndex && log.termAt(reached) === raft.term) raft.clusterCommitIndex = reached
  if (!raft.advance()) return
  leaderState.proposals.settleTo(raft.commitIndex)
  if (leaderState.change !== null && leaderState.change.index <= raft.commitIndex) {
    raft.resolve(leaderState.change.ticket)
    leaderState.change = null
  }
  // A leader that removes or demotes itself leads until that change is committed (thesis, section 4.2.2).
  if (raft.commitIndex >= configurations.latestIndex && !configurations.isVoter(raft.id)) {
    raft.emitLog('info', 'removed ourself, transitioning to follower', {})
    raft.becomeFollower(raft.term)
  } else {
    startChange(raft, leaderState)
  }
}

/**
 * Handles a disk failure on a sole voter. No other server can take over, so it stays leader and keeps serving reads.
 * Pending writes are rejected, and entries that were neither persisted nor sent to a peer are dropped. An entry that a
 * non-voter may have received must stay: a different entry with the same index and term would break log matching.
 */
export function withdrawUnpersisted(raft: RaftState, leaderState: LeaderState): void {
  const { durableIndex } = raft.writes
  for (const ticket of leaderState.proposals.drain()) raft.refuse(ticket, 'disk')
  leaderState.awaitingApply = leaderState.awaitingApply.filter((each) => {
    if (each.index <= Math.max(durableIndex, leaderState.startIndex)) return true
    raft.refuse(each.ticket, 'disk')
    return false
  })
  for (const { ticket } of leaderState.changes) raft.refuse(ticket, 'disk')
  leaderState.changes = []
  if (leaderState.change !== null) raft.refuse(leaderState.change.ticket, 'disk')
  leaderState.change = null
  const from = Math.max(durableIndex, leaderState.sentIndex) + 1
  if (from > raft.log.lastIndex) return
  raft.truncate(from)
  for (const peer of leaderState.peers.values()) peer.next = Math.min(peer.next, from)
  syncPeers(raft, leaderState)
  if (raft.log.lastIndex < leaderState.startIndex) raft.append('noop', NO_DATA, null)
}

/** Handles a follower's response, in our term, to an append, heartbeat or snapshot. */
export function onPeerResponse(
  raft: RaftState,
  leaderState: LeaderState,
  sent: ReplicationRequest,
  body: AppendReply | InstallReply,
): void {
  const peer = leaderState.peers.get(sent.peer)
  if (peer === undefined) return
  // Even a rejection shows that the follower was still in our term, so it counts for the lease and for verification.
  peer.contacted(raft.now, sent)
  if (sent.kind === 'heartbeat' && raft.now - sent.at >= SLOW_MS) leaderState.lateHeartbeatAt = raft.now
  if (sent.kind === 'heartbeat') peer.heartbeatAnswered(raft.now, sent.at, (body as AppendReply).report)
  else if (body.success) onPeerAccepted(raft, leaderState, peer, sent)
  else if (sent.epoch === peer.epoch) onPeerRejected(raft, peer, sent, body)
  if (sent.kind === 'append' && (body as AppendReply).awaitsCommit && body.success) peer.awaitedIndex = sent.upTo
  // The response may have committed our own removal, in which case we have stepped down.
  if (raft.leaderState === leaderState) settleVerifyRound(raft, leaderState)
}

function onPeerAccepted(raft: RaftState, leaderState: LeaderState, peer: Progress, sent: SentReplication): void {
  const before = peer.match
  if (sent.kind === 'install') peer.diverged = false
  if (peer.accepted(sent.epoch, sent.upTo, raft.now, raft.log.lastIndex)) {
    raft.emitLog('info', 'pipelining replication', { peer: describeServer(peer.server) })
  }
  if (peer.match === before) return
  peer.appendMs = raft.now - sent.at
  if (peer.removedAtIndex !== null && peer.match >= peer.removedAtIndex) leaderState.peers.delete(peer.server.id)
  advanceTransfer(raft, leaderState)
  advanceLeader(raft, leaderState)
}

function onPeerRejected(
  raft: RaftState,
  peer: Progress,
  sent: SentReplication,
  body: AppendReply | InstallReply,
): void {
  const name = describeServer(peer.server)
  if (body.type === 'install') {
    peer.restartAt(peer.next)
    peer.failed(raft.now)
    raft.emitLog('warn', 'installSnapshot rejected to', { peer: name })
    return
  }
  // `lastIndex: 0` without `noRetryBackoff` means that the follower has diverged and is requesting a snapshot. A
  // follower with an empty log would set the flag.
  if (body.lastIndex === 0 && !body.noRetryBackoff && sent.prevIndex > 0) {
    peer.diverged = true
    peer.restartAt(sent.prevIndex + 1)
    peer.failed(raft.now)
    raft.emitLog('warn', 'follower state has diverged, sending a snapshot', { peer: name })
    return
  }
  if (body.noRetryBackoff) {
    peer.restartAt(Math.min(sent.prevIndex, body.lastIndex + 1))
    peer.resetBackoff()
  } else {
    // Not a log mismatch: the follower cannot accept entries right now.
    peer.restartAt(Math.min(sent.prevIndex + 1, body.lastIndex + 1))
    peer.failed(raft.now)
  }
  raft.emitLog('warn', 'appendEntries rejected, sending older logs', { peer: name, next: peer.next })
}

/** Handles a request to a follower that got no usable response. */
export function onPeerRequestLost(
  raft: RaftState,
  leaderState: LeaderState,
  sent: ReplicationRequest,
  error: string,
): void {
  const peer = leaderState.peers.get(sent.peer)
  if (peer === undefined) return
  if (sent.kind === 'heartbeat') {
    peer.inflightHeartbeats--
    peer.missedHeartbeat = true
    peer.unreachable = true
    const backoff = formatGoDuration(Math.max(0, Math.round(peer.heartbeatDueAt - raft.now)) * NANOS_PER_MS)
    raft.logFailedRequest(sent.peer, 'failed to heartbeat to', {
      peer: peer.server.address,
      'backoff time': backoff,
      error,
    })
    return
  }
  if (sent.epoch !== peer.epoch) return
  peer.unreachable = true
  const fields = { peer: describeServer(peer.server), error }
  if (sent.kind === 'install') {
    peer.restartAt(peer.next)
    raft.logFailedRequest(sent.peer, 'failed to install snapshot', fields)
  } else {
    // When pipelining, everything after the last known match may be lost too.
    peer.restartAt(peer.match === 0 ? sent.prevIndex + 1 : Math.min(peer.match, sent.prevIndex) + 1)
    raft.logFailedRequest(sent.peer, 'failed to appendEntries to', fields)
  }
  peer.failed(raft.now)
  if (peer.removedAtIndex !== null) leaderState.peers.delete(sent.peer)
}
