/**
 * Requests that only the leader serves: proposals, barriers, leadership verification, configuration changes, snapshot
 * restores and leadership transfer. Other servers reject them immediately. See the Raft paper, section 8, and the
 * thesis, sections 4.1 (membership changes), 3.10 (transfer) and 6.4 (reads).
 */
import { assert } from '../../base/assert.ts'
import type { Index, Millis, ServerId } from '../../base/text/units.ts'
import { applyChange, describeServers, validateConfiguration } from './configuration.ts'
import { type LeaderState, PENDING_CHANGES_MAX, type PendingRequest } from './leader-state.ts'
import type { ServerChange, SnapshotMeta } from './messages.ts'
import type { Progress } from './progress.ts'
import { sendHeartbeat, syncPeers } from './replication.ts'
import { NO_DATA, type RaftState } from './state.ts'

/** A verify round that takes longer asks the voters that it has left out. */
export const WIDEN_ROUND_MS: Millis = 3
/** A voter is left out of verify rounds only if its last heartbeat is more recent than this. */
export const LEFT_OUT_MS_MAX: Millis = 20

export function propose(raft: RaftState, ticket: number, data: Uint8Array, extensions: Uint8Array | null): void {
  const leaderState = writableLeader(raft, ticket)
  if (leaderState === null) return
  const index = raft.append('command', data, extensions)
  leaderState.proposals.push(index, ticket)
  raft.effects.push({ kind: 'accepted', ticket, index, term: raft.term })
}

export function barrier(raft: RaftState, ticket: number): void {
  const leaderState = writableLeader(raft, ticket)
  if (leaderState === null) return
  leaderState.awaitingApply.push({ ticket, index: raft.append('barrier', NO_DATA, null) })
}

/**
 * Confirms leadership for a linearizable read, without a log entry or a clock (ReadIndex; thesis, section 6.4). A
 * deposed leader may not know of its successor, whose writes its state lacks. So we note the commit index, wait until a
 * quorum has responded in our term to requests sent after the read arrived, and then wait until that index is applied.
 * The responses show that no successor had been elected when the read arrived, so the state then has every write that
 * was acknowledged before it.
 */
export function verify(raft: RaftState, ticket: number): void {
  const { leaderState } = raft
  if (leaderState === null) {
    raft.refuse(ticket, raft.role === 'shutdown' ? 'shutdown' : 'not-leader')
    return
  }
  // Until an entry of our term commits, our commit index may lag behind what earlier leaders committed.
  leaderState.verifyNext.push({ ticket, index: Math.max(raft.commitIndex, leaderState.startIndex) })
  if (raft.isSoleVoter() && leaderState.verifyNow.length === 0) beginVerifyRound(raft, leaderState)
}

/** Returns the leader state if this server may append now. Otherwise rejects the request and returns null. */
function writableLeader(raft: RaftState, ticket: number): LeaderState | null {
  const { leaderState } = raft
  if (leaderState === null) raft.refuse(ticket, raft.role === 'shutdown' ? 'shutdown' : 'not-leader')
  else if (leaderState.transfer !== null) raft.refuse(ticket, 'transfer-in-progress')
  else if (leaderState.restore !== null) raft.refuse(ticket, 'restore-in-progress')
  else if (raft.writes.failing) raft.refuse(ticket, 'disk')
  else return leaderState
  return null
}

/**
 * Starts a round of heartbeats that confirms our leadership for the waiting verify requests. Only one round is in
 * flight at a time, and requests that arrive meanwhile share the next. They cannot join the current one, because its
 * responses may predate both them and the election of a successor.
 *
 * Rounds in quick succession ask only the quorum that confirmed the previous one, which halves their messages. The
 * other voters are asked at intervals and when a round is late, and so take the place of one that is slow or silent.
 */
export function beginVerifyRound(raft: RaftState, leaderState: LeaderState): void {
  leaderState.round++
  leaderState.verifyNow = leaderState.verifyNext
  leaderState.verifyNext = []
  for (const { id } of raft.configurations.voters) {
    const peer = leaderState.peers.get(id)
    if (peer === undefined) continue
    const isLeftOut = peer.missedRound && raft.now < peer.heartbeatSentAt + LEFT_OUT_MS_MAX
    if (isLeftOut) peer.joinsRoundAt = raft.now + WIDEN_ROUND_MS
    else sendHeartbeat(raft, leaderState, peer)
  }
  settleVerifyRound(raft, leaderState)
}

export function settleVerifyRound(raft: RaftState, leaderState: LeaderState): void {
  if (leaderState.verifyNow.length === 0 || !leaderState.roundConfirmed(raft.configurations.voters)) return
  for (const peer of leaderState.peers.values()) {
    peer.missedRound = peer.round < leaderState.round
    peer.joinsRoundAt = Number.POSITIVE_INFINITY
  }
  for (const read of leaderState.verifyNow) leaderState.awaitingApply.push(read)
  leaderState.verifyNow = []
  settleApplied(raft, leaderState)
}

export function settleApplied(raft: RaftState, leaderState: LeaderState): void {
  if (leaderState.awaitingApply.length === 0) return
  const waiting: PendingRequest[] = []
  for (const each of leaderState.awaitingApply) {
    if (each.index <= raft.appliedIndex) raft.resolve(each.ticket)
    else waiting.push(each)
  }
  leaderState.awaitingApply = waiting
}

export function changeServers(raft: RaftState, ticket: number, change: ServerChange): void {
  const leaderState = writableLeader(raft, ticket)
  if (leaderState === null) return
  if (leaderState.changes.length >= PENDING_CHANGES_MAX) {
    raft.refuse(ticket, 'invalid', 'too many pending configuration changes')
    return
  }
  leaderState.changes.push({ ticket, change })
  startChange(raft, leaderState)
}

/**
 * Starts the next configuration change once the previous one and an entry of our own term are committed. Without the
 * first condition, configurations that differ by two servers could be in use at once, and their majorities need not
 * overlap. Without the second, an earlier leader's uncommitted change that we never received could return with a later
 * election, with the same result (Ongaro, raft-dev, "bug in single-server changes").
 */
export function startChange(raft: RaftState, leaderState: LeaderState): void {
  const { configurations } = raft
  while (
    leaderState.changes.length > 0 &&
    leaderState.transfer === null &&
    leaderState.restore === null &&
    raft.commitIndex >= leaderState.startIndex &&
    raft.commitIndex >= configurations.latestIndex
  ) {
    const { ticket, change } = leaderState.changes.shift()!
    const next = applyChange(configurations.latest, change)
    const error = validateConfiguration(next)
    if (error !== undefined) {
      raft.refuse(ticket, 'invalid', error)
    } else if (next === configurations.latest) {
      raft.resolve(ticket)
    } else {
      raft.emitLog('info', 'updating configuration', {
        command: CHANGE_NAMES[change.kind],
        'server-id': 'id' in change ? change.id : change.servers.map(({ id }) => id).join(','),
        'server-addr': 'address' in change ? change.address : '',
        servers: describeServers(next.servers),
      })
      const index = raft.append('configuration', raft.codec.encode(next), null)
      configurations.append(index, next)
      leaderState.change = { ticket, index }
      syncPeers(raft, leaderState)
    }
  }
}

/**
 * Replaces the state with a user-supplied snapshot, like `Restore` in hashicorp/raft. The snapshot gets an index beyond
 * the end of our log, so every follower is behind and receives it by InstallSnapshot. This leaves a gap in the log.
 * Pending proposals are refused, since the snapshot overwrites whatever they do.
 *
 * This is an exception to the commit rule: we treat the snapshot as committed before a quorum has it. If we fail before
 * then, the others continue with the old state and we must not acknowledge their entries: see `rejectDiverged` in
 * follower.ts.
 */
export function restoreSnapshot(raft: RaftState, ticket: number, index: Index): void {
  const leaderState = writableLeader(raft, ticket)
  if (leaderState === null) return
  const { configurations } = raft
  if (raft.commitIndex < Math.max(configurations.latestIndex, leaderState.startIndex)) {
    const advice = `wait until the configuration entry at ${configurations.latestIndex} has been applied`
    raft.refuse(ticket, 'invalid', `cannot restore snapshot now, ${advice} (have applied ${raft.appliedIndex})`)
    return
  }
  for (const proposed of leaderState.proposals.drain()) raft.refuse(proposed, 'restored')
  const meta: SnapshotMeta = {
    index: Math.max(raft.log.lastIndex, index) + 1,
    term: raft.term,
    configuration: configurations.latest,
    configurationIndex: configurations.latestIndex,
  }
  leaderState.restore = { ticket, meta }
  raft.replacing = ticket
  raft.effects.push({ kind: 'replace', ticket, meta })
}

/** Handles the result of storing a user-supplied snapshot and replacing the state with it. */
export function onStateReplaced(raft: RaftState, ticket: number, ok: boolean): void {
  if (raft.replacing !== ticket) return
  raft.replacing = null
  const { leaderState } = raft
  // We lost leadership meanwhile, which already rejected the request and discarded the snapshot.
  if (leaderState === null || leaderState.restore === null) {
    raft.resetElectionTimer()
    return
  }
  const { meta } = leaderState.restore
  leaderState.restore = null
  if (!ok) {
    raft.refuse(ticket, 'disk')
    startChange(raft, leaderState)
    return
  }
  const { log, writes, configurations } = raft
  assert(log.lastIndex < meta.index, 'the log grew during a snapshot restore')
  writes.replaced(log.firstIndex, meta.index)
  log.reset(meta.index, meta.term)
  leaderState.retained = undefined
  configurations.reset(meta.configuration, meta.configurationIndex, Number.POSITIVE_INFINITY)
  raft.snapshot = meta
  raft.commitIndex = meta.index
  raft.clusterCommitIndex = meta.index
  raft.appliedIndex = meta.index
  raft.emitLog('info', 'restored user snapshot', { index: meta.index })
  // Until a quorum has the snapshot, a server with the old state can still win an election. Moving `startIndex`
  // suspends the lease, and makes verify requests wait, until this no-op is committed. That includes those that are
  // already waiting, since their reads will see the new state.
  leaderState.startIndex = raft.append('noop', NO_DATA, null)
  for (const waiting of [leaderState.verifyNext, leaderState.verifyNow, leaderState.awaitingApply])
    for (const request of waiting) request.index = leaderState.startIndex
  leaderState.awaitingApply.push({ ticket, index: leaderState.startIndex })
  settleApplied(raft, leaderState)
}

export function transferLeadership(raft: RaftState, ticket: number, to: ServerId | null): void {
  const leaderState = writableLeader(raft, ticket)
  if (leaderState === null) return
  if (to === raft.id) {
    raft.refuse(ticket, 'invalid', 'cannot transfer leadership to itself')
    return
  }
  const peer =
    to === null
      ? leaderState.bestSuccessor(raft.configurations.voters, raft.now - raft.timing.leaderLeaseTimeoutMs)
      : raft.configurations.isVoter(to)
        ? leaderState.peers.get(to)
        : undefined
  if (peer === undefined) {
    raft.refuse(ticket, 'invalid', 'cannot find peer')
    return
  }
  startTransfer(raft, leaderState, peer, ticket, false)
}

/**
 * Starts a leadership transfer (thesis, section 3.10). New writes are refused meanwhile (`writableLeader`), so that the
 * target can catch up with our log. The deadline lets them resume if the target does not take over.
 */
export function startTransfer(
  raft: RaftState,
  leaderState: LeaderState,
  peer: Progress,
  ticket: number | null,
  isForced: boolean,
): void {
  const { id, address } = peer.server
  raft.emitLog('debug', 'starting leadership transfer', { id, address })
  leaderState.transfer = { ticket, to: id, deadline: raft.now + raft.timing.electionTimeoutMs, sent: false, isForced }
  advanceTransfer(raft, leaderState)
}

/**
 * Sends TimeoutNow once the target has our whole log, so that no voter refuses it for being behind. A forced transfer
 * does not wait, which is safe because the voters still compare logs. Voters elect the target without waiting for our
 * lease to end, so we give the lease up first. Otherwise we could serve reads that miss the new leader's writes.
 */
export function advanceTransfer(raft: RaftState, leaderState: LeaderState): void {
  const { transfer } = leaderState
  if (transfer === null || transfer.sent) return
  const peer = leaderState.peers.get(transfer.to)
  if (peer === undefined || (peer.match < raft.log.lastIndex && !transfer.isForced)) return
  transfer.sent = true
  leaderState.leaseBroken = true
  raft.send(peer.server, { type: 'timeout-now', term: raft.term }, { kind: 'timeout-now', peer: transfer.to })
}

export function abortTransfer(raft: RaftState, leaderState: LeaderState, message: string): void {
  if (leaderState.transfer === null) return
  raft.emitLog('debug', message, {})
  if (leaderState.transfer.ticket !== null) raft.refuse(leaderState.transfer.ticket, 'invalid', message)
  leaderState.transfer = null
  startChange(raft, leaderState)
}

/** The names that hashicorp/raft logs. */
const CHANGE_NAMES: Record<ServerChange['kind'], string> = {
  'add-voter': 'AddStaging',
  'add-nonvoter': 'AddNonvoter',
  're-address': 'UpdateAddresses',
  demote: 'DemoteVoter',
  remove: 'RemoveServer',
}
