/**
 * The leader's replication state for one follower: match and next index, in-flight requests, and when to send next. It
 * does the flow control; replication.ts builds the messages.
 *
 *     probe     one append at a time, until a success shows where the logs match
 *     pipeline  many appends in flight, each assuming that the earlier ones succeed
 *     install   only a snapshot is in flight
 *
 * See the Raft paper, section 5.3 (nextIndex and matchIndex), and the thesis, section 10.2.1 (pipelining).
 */

import type { Index, Instant, Millis } from '../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../base/time/backoff.ts'
import type { Entry, FollowerReport, Server } from './messages.ts'
import { Pace } from './pace.ts'

/**
 * Maximum number of appends in flight per follower: enough to fill a high-latency link, while limiting the memory that
 * a slow follower can tie up.
 */
export const INFLIGHT_APPENDS_MAX = 32
/** A follower that lags by this many appends is throttled (pace.ts). */
const FAR_BEHIND_APPENDS = 2 * INFLIGHT_APPENDS_MAX
/** Stops heartbeats from piling up for a peer that hangs. */
export const INFLIGHT_HEARTBEATS_MAX = 16
const ROUND_TRIP_STEP_MS: Millis = 20
/** Bounds the empty appends that a follower gets on request. Under frequent writes, the next entries do their job. */
export const AWAITED_COMMIT_INTERVAL_MS: Millis = 10
/** Backoff after failed sends. It doubles from the third failure on. */
const BACKOFF: BackoffPolicy = { firstMs: 10, maxMs: 10_240 }

type ReadBack = { state: 'reading'; id: number } | { state: 'read'; entries: Entry[] } | { state: 'failed' }

export class Progress {
  server: Server
  mode: 'probe' | 'pipeline' | 'install' = 'probe'
  /** Next entry to send. */
  next: Index
  /** The follower's log is durable and equal to ours up to here. */
  match: Index = 0
  /**
   * Incremented whenever in-flight requests are abandoned. Responses from an older epoch do not affect flow control.
   */
  epoch = 0
  inflightAppends = 0
  inflightHeartbeats = 0
  /** When the follower last responded. */
  contactAt: Instant
  /** Send time of the newest request that the follower responded to. Used for the leader lease. */
  ackedSentAt: Instant = Number.NEGATIVE_INFINITY
  /** The newest round of leadership verification in which the follower responded. */
  round = 0
  /** The last round was confirmed before the follower had responded in it. */
  missedRound = false
  /** When to ask the follower, if the current round has left it out. */
  joinsRoundAt: Instant = Number.POSITIVE_INFINITY
  heartbeatAt: Instant
  heartbeatSentAt: Instant = Number.NEGATIVE_INFINITY
  heartbeatAnsweredAt: Instant
  /** When to send an empty append to propagate the commit index. */
  idleAt: Instant
  /** How much of the log before the last append that append has declared committed. */
  sentCommit: Index = 0
  /** The follower has asked to learn at once when this index is committed (`AppendReply.awaitsCommit`). */
  awaitedIndex: Index = 0
  /** End of the backoff after failures. */
  retryAt: Instant = 0
  /** Index of the configuration entry that removed the follower. Replication stops after that entry. */
  removedAtIndex: Index | null = null
  /** The follower's state has diverged from ours, so it needs a snapshot. */
  diverged = false
  /** The last read of evicted entries for this follower (eviction.ts). */
  readBack: ReadBack | undefined
  /** When the follower last accepted an append or a snapshot. */
  acceptedAt: Instant
  /** Compacted entries stay on disk for this follower (retention.ts). */
  retainsLog = false
  /** The bound on those entries, if the follower has exceeded it and has not caught up since. */
  exceededLogBytes: number | undefined
  /** A request has failed, and the follower has not responded since. */
  unreachable = false
  /** The last heartbeat got no response. */
  missedHeartbeat = false
  /** From the last response to a heartbeat. Absent for Consul. */
  report: FollowerReport | undefined
  /** How long the follower took to acknowledge the last request that advanced `match`. */
  appendMs: Millis = Number.POSITIVE_INFINITY
  /** The round trip time of heartbeats. It falls at once but rises only in steps, so that one pause barely counts. */
  roundTripMs: Millis = 0
  private readonly pace = new Pace(INFLIGHT_APPENDS_MAX)
  /** The lag, in entries, at which throttling starts. */
  private readonly farBehind: number
  private failures = 0
  /** The last time to which `expediteCommit` has advanced an empty append. */
  private expeditedAt: Instant = Number.NEGATIVE_INFINITY
  /** The last index of the snapshot in flight. */
  private installIndex: Index = 0

  /** @param appendEntriesMax the maximum number of entries per append */
  constructor(server: Server, next: Index, now: Instant, appendEntriesMax: number) {
    this.server = server
    this.next = next
    this.farBehind = FAR_BEHIND_APPENDS * appendEntriesMax
    this.contactAt = now
    this.acceptedAt = now
    this.heartbeatAt = now
    this.heartbeatAnsweredAt = now
    this.idleAt = now
  }

  /**
   * Until when our lease may rely on this follower not voting for another server. The promise is limited to the lease
   * that the follower reports, because after a restart it knows only its own timing. A server that sends no report,
   * such as Consul, promises nothing, since it may vote as soon as it has restarted.
   */
  promisedUntil(leaseMs: Millis): Instant {
    return this.ackedSentAt + Math.min(leaseMs, this.report?.leaseMs ?? 0)
  }

  get heartbeatDueAt(): Instant {
    return Math.min(this.heartbeatAt, this.joinsRoundAt)
  }

  /** The last index to replicate to the follower. */
  target(lastIndex: Index): Index {
    return this.removedAtIndex === null ? lastIndex : Math.min(this.removedAtIndex, lastIndex)
  }

  /** The follower needs the entries after this index, even if the appends in flight are lost. */
  get continuesAfter(): Index {
    if (this.mode === 'install') return this.installIndex
    return this.mode === 'pipeline' ? Math.min(this.match, this.next - 1) : this.next - 1
  }

  private get isBusy(): boolean {
    return this.mode === 'install' || this.readBack?.state === 'reading'
  }

  /** Whether to send an append now, either with entries or empty to propagate the commit index. */
  wantsAppend(now: Instant, lastIndex: Index): boolean {
    if (this.isBusy || now < this.retryAt || !this.pace.allows(now, lastIndex)) return false
    if (this.inflightAppends >= (this.mode === 'pipeline' ? INFLIGHT_APPENDS_MAX : 1)) return false
    return this.next <= this.target(lastIndex) || (this.inflightAppends === 0 && now >= this.idleAt)
  }

  /** When `wantsAppend` can next turn true without further input. */
  appendDueAt(lastIndex: Index): Instant {
    if (this.isBusy || this.inflightAppends > 0) return Number.POSITIVE_INFINITY
    const allowedAt = Math.max(this.retryAt, this.pace.dueAt)
    return this.next <= this.target(lastIndex) ? allowedAt : Math.max(allowedAt, this.idleAt)
  }

  /** Advances the next empty append, because `awaitedIndex` is committed. */
  expediteCommit(now: Instant): void {
    this.awaitedIndex = 0
    if (this.expeditedAt <= now) this.expeditedAt = Math.max(now, this.expeditedAt + AWAITED_COMMIT_INTERVAL_MS)
    this.idleAt = Math.min(this.idleAt, this.expeditedAt)
  }

  sentAppend(now: Instant, upTo: Index, lastIndex: Index, idleAt: Instant): void {
    this.inflightAppends++
    if (this.mode === 'pipeline') {
      if (lastIndex - upTo >= this.farBehind) this.pace.sending(now, this.next, lastIndex)
      this.next = upTo + 1
      if (upTo === lastIndex) this.exceededLogBytes = undefined
    }
    this.idleAt = idleAt
  }

  sentInstall(index: Index): void {
    this.installIndex = index
    this.mode = 'install'
    this.readBack = undefined
    this.resetInflight()
  }

  /** Records any response from the follower. */
  contacted(now: Instant, { round, at }: { round: number; at: Instant }): void {
    this.contactAt = now
    if (at > this.ackedSentAt) this.ackedSentAt = at
    this.unreachable = false
    if (round > this.round) this.round = round
  }

  heartbeatAnswered(now: Instant, sentAt: Instant, report: FollowerReport | undefined): void {
    this.heartbeatAnsweredAt = now
    this.roundTripMs = Math.min(now - sentAt, 2 * this.roundTripMs + ROUND_TRIP_STEP_MS)
    this.inflightHeartbeats--
    this.report = report
    // The follower is back, and may be needed for a quorum.
    if (this.missedHeartbeat) this.resetBackoff()
    this.missedHeartbeat = false
  }

  resetBackoff(): void {
    this.failures = 0
    this.retryAt = 0
  }

  /**
   * Records a successful append or snapshot.
   * @returns whether this starts pipelining
   */
  accepted(epoch: number, upTo: Index, now: Instant, lastIndex: Index): boolean {
    // A success proves what the follower has stored even if we have abandoned the request, so any epoch counts here.
    if (upTo > this.match) this.match = upTo
    if (this.next <= upTo) this.next = upTo + 1
    this.acceptedAt = now
    this.resetBackoff()
    if (epoch !== this.epoch) return false
    if (this.mode !== 'install' && --this.inflightAppends === 0) this.pace.drained(now, upTo, lastIndex)
    const startsPipelining = this.mode !== 'pipeline'
    this.mode = 'pipeline'
    if (startsPipelining) this.inflightAppends = 0
    return startsPipelining
  }

  /** Falls back to probing from `next`. */
  restartAt(next: Index): void {
    this.mode = 'probe'
    this.resetInflight()
    this.next = Math.max(1, next)
  }

  private resetInflight(): void {
    this.epoch++
    this.inflightAppends = 0
    this.pace.reset()
  }

  failed(now: Instant): void {
    this.failures++
    this.retryAt = now + backoffMs(BACKOFF, Math.max(this.failures - 1, 1))
  }
}
