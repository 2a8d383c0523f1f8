/**
 * State that exists only while this server is leader: follower progress, pending requests, and the quorum calculations
 * over them. It produces no effects. See the Raft paper, sections 5.3, 5.4.2 and 8, and the thesis, sections 6.4
 * (reads) and 3.10 (transfer).
 */
import type { Index, Instant, Millis, ServerId } from '../../base/text/units.ts'
import { Decaying } from '../../base/time/decaying.ts'
import type { AppendRequest, Server, ServerChange, SnapshotMeta } from './messages.ts'
import type { Progress } from './progress.ts'
import { reachedByMajority } from './quorum.ts'
import type { RetainedLog } from './retained-log.ts'
import { Tickets } from './tickets.ts'

/**
 * Maximum number of queued configuration changes. They come from operators and autopilot, so there are normally few.
 */
export const PENDING_CHANGES_MAX = 64

export interface PendingRequest {
  ticket: number
  index: Index
}

export class LeaderState {
  /** First index of this term, or the first after a snapshot restore. Our state may be stale until it commits. */
  startIndex: Index
  /** The highest index sent to any peer. */
  sentIndex: Index = 0
  readonly peers = new Map<ServerId, Progress>()
  /** The compacted entries that followers still need. They end where the log begins. */
  retained: RetainedLog | undefined
  /** The last append sent, reused for other followers at the same position. */
  lastAppend: AppendRequest | null = null
  readonly proposals = new Tickets()
  /** Barriers and verified reads, which resolve once `index` is applied. */
  awaitingApply: PendingRequest[] = []
  /** Verify requests waiting for the next round. `verifyNow` holds those of the current round. */
  verifyNext: PendingRequest[] = []
  verifyNow: PendingRequest[] = []
  round = 0
  /** The configuration change in progress. `changes` holds the queued ones. */
  change: PendingRequest | null = null
  changes: { ticket: number; change: ServerChange }[] = []
  /**
   * The leadership transfer in progress. One that this server started by itself (handover.ts) has no ticket. A forced
   * transfer does not wait for the target to catch up.
   */
  transfer: { ticket: number | null; to: ServerId; deadline: Instant; sent: boolean; isForced: boolean } | null = null
  /** No handover starts before this time. */
  handoverAt: Instant = Number.NEGATIVE_INFINITY
  /** The last no-op that was appended to test the followers' disks. */
  probeIndex: Index = 0
  /** The highest index that has reached a quorum, and since when it has been stuck there (handover.ts). */
  progress: { index: Index; at: Instant } = { index: -1, at: 0 }
  /** From when the wait for a quorum after this index counts as a stall, and the recent total (handover.ts). */
  readonly stalls = { index: -1, countsFrom: 0, totalMs: new Decaying(10_000) }
  /** When the response to a heartbeat last came late. */
  lateHeartbeatAt: Instant = Number.NEGATIVE_INFINITY
  /** The restore of a user-supplied snapshot in progress. */
  restore: { ticket: number; meta: SnapshotMeta } | null = null
  /** Stays infinite for a sole voter, which cannot lose its lease. */
  leaseCheckAt: Instant = Number.POSITIVE_INFINITY
  /** Cached lease expiry. No other server can be leader before then. */
  leaseUntil: Instant = Number.NEGATIVE_INFINITY
  /**
   * Set once TimeoutNow is sent, because voters then grant the target their votes despite our lease. It stays set for
   * the rest of the term, even if the transfer fails, since the request may still arrive.
   */
  leaseBroken = false
  private readonly self: ServerId
  private readonly scratch: number[] = []

  constructor(self: ServerId, startIndex: Index) {
    this.self = self
    this.startIndex = startIndex
  }

  /** The highest index that is durable on a quorum of `voters`; `own` is our durable index. */
  replicated(voters: Server[], own: Index): Index {
    if (voters.length === 1 && voters[0]!.id === this.self) return own
    return this.quorumValue(voters, own, (peer) => peer.match)
  }

  /** When we last had contact with a quorum, counting ourselves. */
  contactAt(voters: Server[], now: Instant): Instant {
    return this.quorumValue(voters, now, (peer) => peer.contactAt)
  }

  /** The latest time for which a quorum has confirmed our leadership; null if it has not responded yet. */
  quorumAt(voters: Server[], now: Instant): Instant | null {
    const at = this.quorumValue(voters, now, (peer) => peer.ackedSentAt)
    return Number.isFinite(at) ? at : null
  }

  /**
   * Whether the leader lease holds, so that reads can skip the verify round (thesis, section 6.4.1).
   *
   * While it holds, no other server can be elected, so no write can be acknowledged without us. A follower that accepts
   * a request of ours promises not to vote for another server until after the lease (`acceptLeader` in follower.ts),
   * and keeps that promise across a restart (the constructor of `RaftState`). The lease lasts as long as the promises
   * of a majority, since a candidate would need the vote of at least one of those servers. Each promise is counted from
   * when we sent the request, which is before the follower made it, so a slow response does not extend the lease.
   *
   * Unlike the safety of the log, this depends on clocks. They need not agree, but ours must keep running while the
   * process or the machine is paused, and must not be slower than a voter's by more than `LEASE_MARGIN` in election.ts
   * allows. Otherwise we could serve reads that miss a successor's writes. docs/reference/http-api.md lists the cases.
   */
  leaseHolds(voters: Server[], now: Instant, leaseMs: Millis): boolean {
    if (this.leaseBroken) return false
    return now < this.leaseUntil || now < this.leaseEnd(voters, now, leaseMs)
  }

  /** When the lease ends unless a quorum responds again. */
  leaseEnd(voters: Server[], now: Instant, leaseMs: Millis): Instant {
    if (this.leaseBroken) return Number.NEGATIVE_INFINITY
    this.leaseUntil = this.quorumValue(voters, now + leaseMs, (peer) => peer.promisedUntil(leaseMs))
    return this.leaseUntil
  }

  /** Whether a quorum has responded to a request sent during the current round. */
  roundConfirmed(voters: Server[]): boolean {
    return this.quorumValue(voters, this.round, (peer) => peer.round) >= this.round
  }

  /**
   * The other voter to transfer leadership to: one that has responded since `since` and can lead, then one that has
   * also answered a heartbeat since, then the one with the highest match index, then one that has not just handed over.
   */
  bestSuccessor(voters: Server[], since: Instant): Progress | undefined {
    const isFit = (peer: Progress) => peer.contactAt >= since && !peer.unreachable && peer.report?.mayLead !== false
    // TimeoutNow takes the connection of the heartbeats, which can be silent while appends get through.
    const isSilent = (peer: Progress) => peer.heartbeatAnsweredAt < since
    const holdsOff = ({ report }: Progress) => report?.holdsOff === true
    return voters
      .flatMap(({ id }) => this.peers.get(id) ?? [])
      .sort(
        (a, b) =>
          Number(isFit(b)) - Number(isFit(a)) ||
          Number(isSilent(a)) - Number(isSilent(b)) ||
          b.match - a.match ||
          Number(holdsOff(a)) - Number(holdsOff(b)),
      )[0]
  }

  /** The largest value that a majority of `voters` has reached. `own` counts only if we are one of them. */
  private quorumValue(voters: Server[], own: number, read: (peer: Progress) => number): number {
    const values = this.scratch
    if (values.length > voters.length) values.length = voters.length
    for (let i = 0; i < voters.length; i++) {
      const { id } = voters[i]!
      if (id === this.self) values[i] = own
      else {
        const peer = this.peers.get(id)
        values[i] = peer === undefined ? 0 : read(peer)
      }
    }
    return reachedByMajority(values, 0)
  }
}
