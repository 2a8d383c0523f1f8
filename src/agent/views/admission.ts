/**
 * Decides which queries get a view: those that are read repeatedly, within the limits. A view in use is never evicted
 * for a new one, and queries that find nothing have a small quota of their own, so unknown names cannot crowd out others.
 */
import type { Limit, ReportLimit } from '../../base/limits.ts'
import { TokenBucket } from '../../base/token-bucket.ts'
import type { Instant } from '../../base/units.ts'

/** Reads between two calls of `forget` after which a query is admitted. */
export const READS_MIN = 10
/** Maximum number of queries whose reads are counted. Beyond it, counting starts over. */
export const CANDIDATES_MAX = 4_096
export const VIEWS_MAX = 1_024
/** Quota and admission rate of the queries that find nothing. */
export const EMPTY_VIEWS_MAX = 128
const EMPTY_VIEWS_PER_SECOND = 1
export const EMPTY_VIEWS_BURST = 16

const VIEWS: Limit = {
  name: 'max_views',
  message: 'too many views of stale reads: sending further reads to the servers; spread them over more agents',
}

export class Admission {
  readonly #reportLimit: ReportLimit
  readonly #emptyRate: TokenBucket
  readonly #reads = new Map<string, number>()
  readonly #admitted = new Set<string>()
  readonly #admittedEmpty = new Set<string>()

  constructor(now: Instant, reportLimit: ReportLimit) {
    this.#reportLimit = reportLimit
    this.#emptyRate = new TokenBucket(EMPTY_VIEWS_PER_SECOND, EMPTY_VIEWS_BURST, now)
  }

  get candidates(): number {
    return this.#reads.size
  }

  /** Counts a successful read of a query without a view. @returns whether it gets one now */
  admit(key: string, empty: boolean, now: Instant): boolean {
    const reads = (this.#reads.get(key) ?? 0) + 1
    if (reads < READS_MIN) {
      if (reads === 1 && this.#reads.size >= CANDIDATES_MAX) this.forget()
      this.#reads.set(key, reads)
      return false
    }
    this.#reads.delete(key)
    if (this.#admitted.size >= VIEWS_MAX) {
      this.#reportLimit(VIEWS, { max: VIEWS_MAX })
      return false
    }
    if (empty && (this.#admittedEmpty.size >= EMPTY_VIEWS_MAX || !this.#emptyRate.take(now))) return false
    this.#admitted.add(key)
    if (empty) this.#admittedEmpty.add(key)
    return true
  }

  /** Frees the place of an evicted view. */
  release(key: string): void {
    this.#admitted.delete(key)
    this.#admittedEmpty.delete(key)
  }

  /** Discards the counts. */
  forget(): void {
    this.#reads.clear()
  }
}
