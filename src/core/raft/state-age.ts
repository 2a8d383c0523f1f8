/**
 * Tracks how old this server's state is. The invariant is that the state has every write that was acknowledged before
 * `freshAt`, so that a stale read can report an upper bound of its age. The time of the last contact would not do:
 * heartbeats also reach a server whose disk hangs, and also come from a leader that has been deposed without knowing
 * it.
 *
 * Once a quorum has confirmed the leader, each of its appends and heartbeats carries a commit index and shows a time
 * until which no other server can have led. Every write that was acknowledged before that time is at or below that
 * index. The pair is kept as a mark, and its time becomes `freshAt` once the index has been applied here. The time is
 * converted from the leader's clock to ours, and moved back by the estimated error of that conversion, so that the age
 * errs on the high side.
 *
 * A leader that sends no `LeaderStatus` gives less: the time of receipt stands in, and the age is only an estimate.
 */
import type { Index, Instant, Millis, Term } from '../../base/text/units.ts'
import type { AppendRequest } from './messages.ts'

/** Beyond this many unapplied commit indexes, newer ones replace the last. That only overstates the age. */
const MARKS_MAX = 64
/**
 * With each message, the estimated offset of the leader's clock may grow by this fraction of the time since the last
 * message, of which at most `DRIFT_INTERVAL_MS_MAX` counts. The estimate thus follows clock drift and, gradually, a
 * suspended machine, while a single delayed message barely moves it and so does not pass for a recent one.
 */
const DRIFT = 0.05
const DRIFT_INTERVAL_MS_MAX: Millis = 200

export class StateAge {
  /** The state has every write that was acknowledged before this time; null while no such time is known. */
  freshAt: Instant | null = null
  /** The last time at which a leader is known to have had a quorum. */
  quorumAt: Instant | null = null
  /** Oldest first. Once `commit` has been applied, `freshAt` advances to `at`. */
  readonly #marks: { commit: Index; term: Term; at: Instant }[] = []
  /** Our clock minus the leader's, as measured by the fastest message. */
  #clock: { term: Term; offsetMs: Millis; at: Instant } | undefined
  /** The offset is too large by the fastest message's transit time, which this round trip time bounds. */
  #roundTripMs: Millis = 0

  /**
   * @param mayBeOld whether this process has just stalled, so that the request may have waited in a socket buffer. Such
   * a request is ignored unless an earlier one of its term has given us the clock offset, which reveals the delay.
   */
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
    // The commit index covers all acknowledged writes only up to when it was sent, and only while the lease lasted.
    const leadingAt = Math.min(status.sentAt, status.quorumAt + status.leaseMs - (status.leaseCutMs ?? 0))
    // If the network has become slower, the offset drifts towards the new delay before the leader reports a longer
    // round trip. This term makes up for that, in proportion to how late the message is.
    const driftedMs = 2 * DRIFT * (now - status.sentAt - offsetMs)
    this.#mark(status.commit, term, leadingAt + offsetMs - this.#roundTripMs - driftedMs)
  }

  /**
   * Advances `freshAt` to the marks that the applied entry has reached. That entry must also be of the leader's term or
   * a later one: until such an entry commits, a new leader's commit index may lag behind its predecessor's (paper,
   * section 5.4.2).
   */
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
