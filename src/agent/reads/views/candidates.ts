/**
 * Decides which queries get a view. A frequent query always does. An occasional one does if the agent has enough such
 * reads to pay for the probes, and within the agent's share of what the servers can hold. Queries that find nothing
 * must be frequent and have a small quota of their own, so unknown names cannot crowd out others.
 *
 * Many services that get a view at once are a surge, as when a busy agent starts. Further services are then likely to
 * be read again too, so they count as occasional from their first read, which saves two of the three RPCs before a
 * view.
 */
import { detached } from '../../../base/cache/heap-size.ts'
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { ReadRate } from '../../../core/servers/read-rate.ts'

/** A query is frequent with this many reads within one window. */
export const READS_MIN = 10
const WINDOW_MS: Millis = 10_000
/** A query is occasional if it is read again within this time. Its third read then opens a source, which costs two. */
export const REPEAT_MS: Millis = 60_000
/** Reads that are closer, such as the A and AAAA queries of one lookup, are no sign of further ones. */
const BURST_MS: Millis = 250
/** The views of occasional queries that all agents together keep on one server. */
export const OCCASIONAL_PER_SERVER = 10_000
/** Maximum number of queries whose reads are counted. Beyond it, counting starts over. */
export const CANDIDATES_MAX = 4_096
/** Quota and admission rate of the queries that find nothing. */
export const EMPTY_VIEWS_MAX = 128
const EMPTY_VIEWS_PER_SECOND = 1
export const EMPTY_VIEWS_BURST = 16
/** A surge begins when more services than this get a view within about a second. */
export const SURGE_VIEWS = 16
export const SURGE_MS: Millis = 5_000

interface Candidate {
  /** Within the window that starts at `countedFrom`. */
  reads: number
  countedFrom: Instant
  readAt: Instant
}

export class Candidates {
  readonly #agentsPerServer: () => number
  readonly #emptyRate: TokenBucket
  /** Of the reads that have a view, or could have. */
  readonly #repeatedRate = new ReadRate(WINDOW_MS / 2)
  readonly #candidates = new Map<string, Candidate>()
  readonly #admittedEmpty = new Set<string>()
  readonly #occasional = new Set<string>()
  readonly #calmRate: TokenBucket
  /** It applies only to the token that has last added to it. */
  #surge: { token: string; until: Instant } | undefined

  constructor(now: Instant, agentsPerServer: () => number) {
    this.#agentsPerServer = agentsPerServer
    this.#emptyRate = new TokenBucket(EMPTY_VIEWS_PER_SECOND, EMPTY_VIEWS_BURST, now)
    this.#calmRate = new TokenBucket(SURGE_VIEWS, SURGE_VIEWS, now)
  }

  get candidates(): number {
    return this.#candidates.size
  }

  /** Counts a read of a query that has a view. */
  onViewRead(now: Instant): void {
    this.#repeatedRate.add(now)
  }

  /**
   * Counts a successful read of a query without a view.
   * @param weight how many reads it counts as
   * @returns whether the query gets a view now
   */
  admit(key: string, empty: boolean, now: Instant, weight = 1): boolean {
    const candidate = this.#candidates.get(key)
    if (candidate === undefined) {
      if (this.#candidates.size >= CANDIDATES_MAX) this.#candidates.clear()
      this.#candidates.set(detached(key), { reads: weight, countedFrom: now, readAt: now })
      return false
    }
    const gapMs = now - candidate.readAt
    if (now - candidate.countedFrom >= WINDOW_MS) Object.assign(candidate, { reads: 0, countedFrom: now })
    candidate.reads += weight
    candidate.readAt = now
    const isWorthwhile = !empty && gapMs <= REPEAT_MS && this.#repeatedRate.add(now) && gapMs >= BURST_MS
    if (candidate.reads < READS_MIN && !(isWorthwhile && this.keepOccasional(key))) return false
    this.#candidates.delete(key)
    if (!empty) return true
    if (this.#admittedEmpty.size >= EMPTY_VIEWS_MAX || !this.#emptyRate.take(now)) return false
    this.#admittedEmpty.add(detached(key))
    return true
  }

  /** Counts a service that `admit` has accepted. Those that a surge admits do not prolong it. */
  onServiceAdmitted(token: string, now: Instant): void {
    if (!this.#calmRate.take(now)) this.#surge = { token: detached(token), until: now + SURGE_MS }
  }

  isSurging(token: string, now: Instant): boolean {
    return this.#surge?.token === token && now < this.#surge.until
  }

  /** Counts a view against the quota of occasional queries. @returns false if it exceeds that */
  keepOccasional(key: string): boolean {
    this.#occasional.delete(key)
    if (this.#admittedEmpty.has(key)) return false
    if (this.#occasional.size + 1 > OCCASIONAL_PER_SERVER / this.#agentsPerServer()) return false
    this.#occasional.add(detached(key))
    return true
  }

  onFrequent(key: string): void {
    this.#occasional.delete(key)
  }

  /** Frees the quota of a query that no longer has a view. */
  release(key: string): void {
    this.#admittedEmpty.delete(key)
    this.#occasional.delete(key)
  }
}
