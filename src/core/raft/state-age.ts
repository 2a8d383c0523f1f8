/**
 * Tracks how old this server's state is. It is as fresh as the last moment for which it has applied everything that a
 * leader with a quorum had committed. Contact alone shows nothing: heartbeats also reach a server whose disk hangs.
 */
import type { Index, Instant, Millis, Term } from '../../base/text/units.ts'
import type { AppendRequest } from './messages.ts'

/** Beyond this many unapplied commit indexes, newer ones replace the last. That only overstates the age. */
const MARKS_MAX = 64
/**
 * With each message, the estimated offset of the leader's clock may grow by this fraction of the time since the last one,
 * which counts up to a limit. That follows drift and a suspended machine, but not a message that was held up.
 */
const DRIFT = 0.05
const DRIFT_INTERVAL_MS_MAX: Millis = 200

export class StateAge {
  /** The state has every write that was acknowledged before this time. null if that is known of no time. */
  freshAt: Instant | null = null
  /** The last time at which a leader is known to have had a quorum. */
  quorumAt: Instant | null = null
  /** What `freshAt` becomes once an index has been applied. */
  readonly #marks: { commit: Index; term: Term; at: Instant }[] = []
  /** Our clock minus the leader's, as measured by the fastest message. */
  #clock: { term: Term; offsetMs: Millis; at: Instant } | undefined
  /** That offset is too large by the message's time of travel, which is at most this. */
  #roundTripMs: Millis = 0

  /** @param mayBeOld whether the request may have waited to be read */
  onAppend(now: Instant, { term, status, commit }: AppendRequest, mayBeOld: boolean): void {
    if (mayBeOld && this.#clock?.term !== term) return
    if (status === undefined) {
      // Consul and earlier releases send no times, and no commit index in heartbeats.
      this.advance(null, now)
      if (commit > 0) this.#mark(commit, term, now)
      return
    }
    const offsetMs = this.#offsetMs(now, term, now - status.sentAt)
    this.#roundTripMs = status.roundTripMs ?? this.#roundTripMs
    if (status.quorumAt === null) return
    this.advance(null, status.quorumAt + offsetMs)
    const leadingAt = Math.min(status.sentAt, status.quorumAt + status.leaseMs - (status.leaseCutMs ?? 0))
    // Until the leader has measured a round trip that has grown, the offset drifts towards the delay.
    const driftedMs = 2 * DRIFT * (now - status.sentAt - offsetMs)
    this.#mark(status.commit, term, leadingAt + offsetMs - this.#roundTripMs - driftedMs)
  }

  /** A leader's commit index counts only with an entry of its term (paper, section 5.4.2). */
  onApplied(index: Index, term: Term): void {
    const marks = this.#marks
    while (marks.length > 0 && marks[0]!.commit <= index && marks[0]!.term <= term)
      this.advance(marks.shift()!.at, null)
  }

  advance(freshAt: Instant | null, quorumAt: Instant | null): void {
    if (freshAt !== null) this.freshAt = Math.max(freshAt, this.freshAt ?? freshAt)
    if (quorumAt !== null) this.quorumAt = Math.max(quorumAt, this.quorumAt ?? quorumAt)
  }

  #mark(commit: Index, term: Term, at: Instant): void {
    const marks = this.#marks
    if (marks.at(-1)?.term !== term) marks.length = 0
    else if (marks.length === MARKS_MAX || marks.at(-1)!.commit === commit) marks.pop()
    marks.push({ commit, term, at })
  }

  #offsetMs(now: Instant, term: Term, measuredMs: Millis): Millis {
    const last = this.#clock
    const driftedMs =
      last?.term === term ? last.offsetMs + Math.min(now - last.at, DRIFT_INTERVAL_MS_MAX) * DRIFT : measuredMs
    this.#clock = { term, offsetMs: Math.min(measuredMs, driftedMs), at: now }
    return this.#clock.offsetMs
  }
}
