/**
 * The part of health.ts that serves reads which rely on a leader. They fail `quorumLossMs` after the last evidence of a
 * leader with a quorum. The polls usually renew that evidence, so further probes are sent only when it is overdue.
 */
import type { Instant, Millis } from '../../base/text/units.ts'

/** Evidence that is older than the poll interval by this much has missed a poll. */
const POLL_SLACK_MS: Millis = 1_000
/** Servers are asked again this long before a read would fail. */
const LAST_PROBE_MS: Millis = 700
const PROBE_INTERVAL_MS: Millis = 400
/** A consistent read may guard a lock. Older evidence would shorten the loss of contact that the lock survives. */
const CONSISTENT_PROBE_INTERVAL_MS: Millis = 1_000
/** In a long outage, reads arrive and fail all the time. */
const OUTAGE_PROBE_INTERVAL_MS: Millis = 2_000

/** The latest times for which any server of a datacenter has reported a leader with a quorum, and has responded. */
export interface Evidence {
  readonly quorumAt: Instant
  readonly respondedAt: Instant
}

export const NO_EVIDENCE: Evidence = { quorumAt: Number.NEGATIVE_INFINITY, respondedAt: Number.NEGATIVE_INFINITY }

export interface QuorumTimes {
  /** The interval at which the servers that hold blocking queries or streams are probed. */
  pollMs: Millis
  quorumLossMs: Millis
}

export interface Route {
  /** That of the servers which are called. */
  readonly datacenter: string
  /** False if they only forward the reads, so that any response is evidence. */
  readonly needsLeader: boolean
}

export interface WaitingReads {
  /** Until then the oldest read may wait without any evidence. */
  graceUntil: Instant
  hasConsistent: boolean
}

export function evidenceFor({ needsLeader }: Route, { quorumAt, respondedAt }: Evidence): Instant {
  return needsLeader ? quorumAt : respondedAt
}

export function overdueMs(pollMs: Millis): Millis {
  return pollMs + POLL_SLACK_MS
}

export class QuorumWait {
  readonly route: Route
  reads: WaitingReads | undefined
  wakeAt: Instant = Number.POSITIVE_INFINITY
  readonly #times: QuorumTimes
  #probedAt: Instant = Number.NEGATIVE_INFINITY

  constructor(route: Route, times: QuorumTimes) {
    this.route = route
    this.#times = times
  }

  /** @returns what is due now */
  advance(now: Instant, evidence: Evidence): 'expire' | 'probe' | undefined {
    this.wakeAt = Number.POSITIVE_INFINITY
    if (this.reads === undefined) return undefined
    const evidenceAt = evidenceFor(this.route, evidence)
    const lostAt = evidenceAt + this.#times.quorumLossMs
    const dueAt = Math.max(lostAt, this.reads.graceUntil)
    if (now >= dueAt) return 'expire'
    // A server that has reported an election is not asked again until the end, or thousands of agents would slow it down.
    const overdue = overdueMs(this.#times.pollMs)
    const isExplained = evidence.respondedAt >= Math.max(this.#probedAt, evidenceAt + overdue, now - overdue)
    const intervalMs = isExplained && now >= lostAt ? OUTAGE_PROBE_INTERVAL_MS : PROBE_INTERVAL_MS
    let probeAt = Math.max(isExplained ? dueAt - LAST_PROBE_MS : evidenceAt + overdue, this.#probedAt + intervalMs)
    if (this.reads.hasConsistent)
      probeAt = Math.min(probeAt, Math.max(this.#probedAt, evidenceAt) + CONSISTENT_PROBE_INTERVAL_MS)
    const isDue = now >= probeAt
    if (isDue) this.#probedAt = now
    this.wakeAt = Math.min(isDue ? now + PROBE_INTERVAL_MS : probeAt, dueAt)
    return isDue ? 'probe' : undefined
  }
}
