/**
 * Decides when a leader transfers leadership by itself. A leader that is in contact with its followers is never
 * replaced by an election, even if it holds the cluster back: its disk hangs or is far slower than theirs, it gets too
 * little CPU time, or its entries do not arrive. One whose link flaps keeps being elected again. It hands over only if
 * a majority of the voters would do better, so a cluster that is slow everywhere keeps its leader.
 *
 * These rules affect only availability. A handover is an ordinary transfer (`startTransfer` in leader-requests.ts).
 */
import type { Millis } from '../../base/text/units.ts'
import { abortTransfer, startTransfer } from './leader-requests.ts'
import type { LeaderState } from './leader-state.ts'
import type { Progress } from './progress.ts'
import { majority } from './quorum.ts'
import { NO_DATA, type RaftState } from './state.ts'
import { SLOW_MS } from './vitals.ts'

/** A follower counts as better if its delays are shorter than ours by at least this factor. */
const BETTER_FACTOR = 4
/**
 * Once a write has lasted this long, a no-op tests whether the followers' disks still work. Shared storage stalls for
 * all servers at about the same time, and a transfer would then gain nothing.
 */
const PROBE_MS: Millis = 2_000
/** Entries that reach no quorum for this long are stuck. It leaves time to replace a silent connection. */
const STUCK_MS: Millis = 7_000
/** A wait for a quorum counts as a stall from this time on, which allows for one retransmission. */
const STALL_MS: Millis = 500
/** The most that recent stalls may add up to. A loss of 20 % on all links stays below it. */
const STALLS_MS_MAX: Millis = 2_500
/** More data may simply take that long on a narrow link. */
const STALLED_BYTES_MAX = 256 << 10
/** A follower with longer writes may itself be why entries are stuck. */
const HEALTHY_DISK_MS_MAX: Millis = 1_000
/** A link flaps if it has cost the leader its quorum twice in this time. */
const FLAPPING_MS: Millis = 60_000
/** Covers the election that follows a loss of the quorum. */
const REELECTION_MS: Millis = 15_000
/** The pause after a transfer that has failed. */
const RETRY_MS: Millis = 2_000
/** For this long, a server that has handed over asks not to get leadership back. */
const HOLD_OFF_MS: Millis = 300_000

export function checkHandover(raft: RaftState, leaderState: LeaderState): void {
  const { now, vitals } = raft
  checkProgress(raft, leaderState)
  checkStalls(raft, leaderState)
  if (leaderState.transfer !== null || leaderState.restore !== null) leaderState.handoverAt = now + RETRY_MS
  if (now < leaderState.handoverAt) return
  const { diskMs, cpuMs } = vitals.sustained(now)
  const writingMs = vitals.writingMs(now)
  if (writingMs >= PROBE_MS && raft.writes.writingIndex > leaderState.probeIndex)
    leaderState.probeIndex = raft.append('noop', NO_DATA, null)

  // A follower that sends no report is judged by how long its last append took, which includes its write.
  const hasBetterDisk = ({ match, report, appendMs }: Progress) =>
    match > raft.writes.durableIndex &&
    match >= Math.max(raft.writes.writingIndex, leaderState.probeIndex) &&
    (report?.diskMs ?? appendMs) * BETTER_FACTOR <= writingMs
  // The load of being leader may itself be what starves us. The hold-off then keeps the servers from passing leadership
  // around in a circle.
  const hasBetterCpu = ({ report }: Progress) =>
    report !== undefined && !report.holdsOff && report.cpuMs * BETTER_FACTOR <= cpuMs
  if (diskMs > 0 && writingMs >= SLOW_MS) {
    const to = successor(raft, leaderState, (peer) => isResponsive(raft, peer) && hasBetterDisk(peer))
    handOver(raft, leaderState, to, "this server's disk is slow or hangs")
  }
  // A starved leader may be unable to replace a connection, so the last report of a silent follower counts too.
  if (cpuMs > 0)
    handOver(raft, leaderState, successor(raft, leaderState, hasBetterCpu), 'this server gets too little CPU time')
  // A leader with a flapping link tends to have the longest log, so it wins again whenever the link returns.
  const isSteady = (peer: Progress) => isResponsive(raft, peer) && peer.report?.holdsOff === false
  if (now - raft.quorumLostAt[1] < FLAPPING_MS) {
    handOver(raft, leaderState, successor(raft, leaderState, isSteady), 'this server keeps losing its quorum')
  } else if (hasSucceededItself(raft, leaderState)) {
    // One loss does not prove that the bad link is ours, so it starts no hold-off.
    const { holdOffUntil } = raft
    handOver(raft, leaderState, successor(raft, leaderState, isSteady), 'this server has just lost its quorum')
    raft.holdOffUntil = holdOffUntil
  }
}

/** Whether it has just lost its quorum, and won the next election. A second loss would add up to one long outage. */
function hasSucceededItself(
  { now, quorumLostAt, quorumLostInTerm, log }: RaftState,
  { startIndex }: LeaderState,
): boolean {
  return now - quorumLostAt[0] < REELECTION_MS && log.termAt(startIndex - 1) === quorumLostInTerm
}

/**
 * Hands over if entries have reached no quorum for `STUCK_MS` although the followers are responsive and their disks
 * healthy. No follower will get our whole log then, so this transfer is forced, and it replaces a transfer that is
 * still waiting for its target to catch up.
 */
function checkProgress(raft: RaftState, leaderState: LeaderState): void {
  const { now, log } = raft
  const { progress, restore } = leaderState
  const index = leaderState.replicated(raft.configurations.voters, log.lastIndex)
  const isIdle = (peer: Progress) =>
    isResponsive(raft, peer) &&
    peer.report?.mayLead === true &&
    peer.report.diskMs <= HEALTHY_DISK_MS_MAX &&
    peer.mode !== 'install'
  const isWaiting = restore === null && index < log.lastIndex && index === progress.index
  const to = isWaiting ? successor(raft, leaderState, isIdle) : undefined
  if (to !== undefined && now - progress.at < STUCK_MS) return
  leaderState.progress = { index, at: now }
  if (to === undefined) return
  const cause = 'heartbeats reach the followers but entries do not'
  if (leaderState.transfer?.sent === false) abortTransfer(raft, leaderState, `leadership transfer failed: ${cause}`)
  handOver(raft, leaderState, to, cause, true)
}

/**
 * Hands over if entries keep stalling on their way to a quorum, and neither their size nor the followers explain it. A
 * leader that loses most packets keeps its quorum for long, and commits almost nothing. The transfer is forced, since
 * its target would take as long to catch up.
 */
function checkStalls(raft: RaftState, leaderState: LeaderState): void {
  const { now, log } = raft
  const { stalls } = leaderState
  const index = leaderState.replicated(raft.configurations.voters, log.lastIndex)
  if (index === log.lastIndex || index !== stalls.index || raft.vitals.hasJustStalled)
    stalls.countsFrom = now + STALL_MS
  stalls.index = index
  const stalledMs = now - stalls.countsFrom
  if (stalledMs <= 0) return
  stalls.countsFrom = now
  const isHealthy = ({ report, mode, contactAt }: Progress) =>
    report?.holdsOff === false &&
    Math.max(report.diskMs, report.cpuMs) < SLOW_MS &&
    mode !== 'install' &&
    now - contactAt < STUCK_MS
  const to = leaderState.restore === null ? successor(raft, leaderState, isHealthy) : undefined
  if (to === undefined || log.lastIndex - index > log.entriesWithin(STALLED_BYTES_MAX)) return
  stalls.totalMs.set(now, stalls.totalMs.at(now) + stalledMs)
  // With prompt heartbeats, only a connection is silent, and it will be replaced.
  const isPathBad = now - leaderState.lateHeartbeatAt < STUCK_MS
  if (isPathBad && stalls.totalMs.at(now) >= STALLS_MS_MAX && now >= leaderState.handoverAt)
    handOver(raft, leaderState, to, 'entries keep stalling on their way to the followers', true)
}

function handOver(
  raft: RaftState,
  leaderState: LeaderState,
  to: Progress | undefined,
  cause: string,
  isForced = false,
) {
  if (to === undefined || leaderState.transfer !== null) return
  raft.emitLog('warn', `transferring leadership because ${cause}`, { to: to.server.id })
  raft.holdOffUntil = raft.now + HOLD_OFF_MS
  leaderState.handoverAt = raft.now + RETRY_MS
  startTransfer(raft, leaderState, to, null, isForced)
}

const isResponsive = ({ now, timing }: RaftState, peer: Progress) => peer.contactAt >= now - timing.leaderLeaseTimeoutMs

/** @returns a responsive voter that is better; undefined unless the better ones make a majority */
function successor(
  raft: RaftState,
  leaderState: LeaderState,
  isBetter: (peer: Progress) => boolean,
): Progress | undefined {
  const { voters } = raft.configurations
  const better = voters.filter(({ id }) => {
    const peer = leaderState.peers.get(id)
    return peer !== undefined && isBetter(peer)
  })
  const since = raft.now - raft.timing.leaderLeaseTimeoutMs
  const best = better.length >= majority(voters.length) ? leaderState.bestSuccessor(better, since) : undefined
  return best === undefined || best.report?.mayLead === false || !isResponsive(raft, best) ? undefined : best
}
