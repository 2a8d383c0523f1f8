/**
 * The part of health.ts for blocking reads that rely on a leader. They fail `quorumLossMs` after the last evidence of a
 * leader with a quorum. A server does the same (agent/dispatch/servers/call.ts), but the agent may not hear from it.
 * Both count from the same evidence, so the times of several hops do not add up. The polls usually renew the evidence,
 * so further probes are sent only when it is overdue.
 */

import { assert } from '../../base/assert.ts'
import { InFlightSet } from '../../base/data/in-flight.ts'
import { isScannable } from '../../base/invariants.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Cancellation } from '../../model/cancellation.ts'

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
  /** The RPC hold timeout, for which any read may wait. */
  holdMs: Millis
}

export interface WaitingRead {
  /** That of the servers which are called. */
  readonly datacenter: string
  /** False if they only forward the reads, so that any response is evidence. */
  readonly needsLeader: boolean
  readonly isConsistent: boolean
  readonly arrivedAt: Instant
  /** Only the driver aborts it. */
  readonly signal: Cancellation
}

export function evidenceFor({ needsLeader }: WaitingRead, { quorumAt, respondedAt }: Evidence): Instant {
  return needsLeader ? quorumAt : respondedAt
}

/** The reads that agree in `datacenter` and `needsLeader`. */
export class QuorumWait {
  readonly datacenter: string
  wakeAt: Instant = Number.POSITIVE_INFINITY
  readonly #times: QuorumTimes
  /** In the order of their arrival. */
  readonly #reads = new InFlightSet<WaitingRead>()
  #consistentReads = 0
  #probedAt: Instant = Number.NEGATIVE_INFINITY

  constructor(datacenter: string, times: QuorumTimes) {
    this.datacenter = datacenter
    this.#times = times
  }

  /** @returns whether the read changes the schedule, so that `advance` must be called */
  add(read: WaitingRead): boolean {
    this.#reads.add(read)
    const isFirstConsistent = read.isConsistent && this.#consistentReads++ === 0
    return isFirstConsistent || this.wakeAt === Number.POSITIVE_INFINITY
  }

  delete(read: WaitingRead): void {
    if (this.#reads.delete(read) && read.isConsistent) this.#consistentReads--
  }

  /** @returns the reads that have run out of time, and whether the others need a probe now */
  advance(now: Instant, evidence: Evidence): { expired: WaitingRead[]; needsProbe: boolean } {
    const { pollMs, quorumLossMs, holdMs } = this.#times
    const expired: WaitingRead[] = []
    for (const read of this.#reads) {
      const evidenceAt = evidenceFor(read, evidence)
      // An agent that had no reads has not polled, so a new read leaves time for that.
      const dueAt = Math.max(evidenceAt + quorumLossMs, read.arrivedAt + Math.max(holdMs, pollMs + POLL_SLACK_MS))
      if (now < dueAt) {
        const probeAt = this.#probeAt(now, evidenceAt, evidence.respondedAt, dueAt)
        const needsProbe = now >= probeAt
        if (needsProbe) this.#probedAt = now
        this.wakeAt = Math.min(needsProbe ? now + PROBE_INTERVAL_MS : probeAt, dueAt)
        return { expired, needsProbe }
      }
      this.delete(read)
      expired.push(read)
    }
    this.wakeAt = Number.POSITIVE_INFINITY
    return { expired, needsProbe: false }
  }

  check(): void {
    assert(this.#reads.size === 0 || this.wakeAt < Number.POSITIVE_INFINITY, 'waiting reads have a timer')
    if (!isScannable(this.#reads.size)) return
    let [consistentReads, arrivedAt] = [0, Number.NEGATIVE_INFINITY]
    for (const read of this.#reads) {
      assert(read.arrivedAt >= arrivedAt, 'the first read is the first to run out of time')
      arrivedAt = read.arrivedAt
      if (read.isConsistent) consistentReads += 1
    }
    assert(consistentReads === this.#consistentReads, 'the consistent reads are counted')
  }

  /** @param dueAt when the oldest read fails */
  #probeAt(now: Instant, evidenceAt: Instant, respondedAt: Instant, dueAt: Instant): Instant {
    const overdueMs = this.#times.pollMs + POLL_SLACK_MS
    // A server that has reported an election is not asked again until the end, or thousands of agents would slow it
    // down.
    const isExplained = respondedAt >= Math.max(this.#probedAt, evidenceAt + overdueMs, now - overdueMs)
    const isOutage = isExplained && now >= evidenceAt + this.#times.quorumLossMs
    const allowedAt = this.#probedAt + (isOutage ? OUTAGE_PROBE_INTERVAL_MS : PROBE_INTERVAL_MS)
    const probeAt = Math.max(isExplained ? dueAt - LAST_PROBE_MS : evidenceAt + overdueMs, allowedAt)
    if (this.#consistentReads === 0) return probeAt
    return Math.min(probeAt, Math.max(this.#probedAt, evidenceAt) + CONSISTENT_PROBE_INTERVAL_MS)
  }
}
