/**
 * The ACL rows of one kind that replication holds back. Each kind has its own watch, so a token can arrive before its
 * policy. Stored like that, it would lack the policy's grants and denials, and agents would cache it without the link.
 * Likewise, a policy's deletion can arrive before the update that gives a token the policy's successor.
 */
import type { Instant, Millis } from '../../base/text/units.ts'

/** Working replication brings a linked row within this time. */
export const UPDATE_OVERDUE_MS: Millis = 2_000
/** A deletion also revokes, so it waits no longer than agents cache a policy by default. */
export const DELETION_OVERDUE_MS: Millis = 30_000
const RETRY_MS_MIN: Millis = 20
const RETRY_MS_MAX: Millis = 10_000

export class WaitingRows {
  readonly #since = new Map<string, Instant>()
  readonly #overdueMs: Millis

  constructor(overdueMs: Millis) {
    this.#overdueMs = overdueMs
  }

  get size(): number {
    return this.#since.size
  }

  /** @returns whether the row is overdue */
  hold(id: string, now: Instant): boolean {
    const since = this.#since.get(id) ?? now
    this.#since.set(id, since)
    return now - since >= this.#overdueMs
  }

  keepOnly(ids: ReadonlySet<string>): void {
    for (const id of this.#since.keys()) if (!ids.has(id)) this.#since.delete(id)
  }

  /** The time until the rows are fetched again, which doubles as they wait. */
  retryMs(now: Instant): Millis {
    let shortest = RETRY_MS_MAX
    for (const since of this.#since.values()) {
      const waited = now - since
      shortest = Math.min(shortest, waited, waited < this.#overdueMs ? this.#overdueMs - waited : waited)
    }
    return Math.max(RETRY_MS_MIN, Math.ceil(shortest))
  }
}
