/**
 * The deadlines of a node's TTL checks. They stand still during a restart in place, since the agent then takes no
 * updates.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import { Deadlines } from '../../base/time/deadlines.ts'

export class TtlTimers {
  readonly #deadlines = new Deadlines<string>()
  /** The checks whose present deadline is extended, and for how many updates. */
  readonly #extended = new Map<string, { byMs: Millis; updates: number }>()
  #pausedAt: Instant | undefined

  set(now: Instant, id: string, leftMs: Millis): void {
    this.#extended.delete(id)
    this.#deadlines.set(id, (this.#pausedAt ?? now) + leftMs)
  }

  /** Adds `byMs` to a deadline that is nearer than that, once for all updates that wait. */
  extend(now: Instant, id: string, byMs: Millis): void {
    const [extension, leftMs] = [this.#extended.get(id), this.leftMs(now, id)]
    if (extension !== undefined) extension.updates++
    else if (leftMs !== undefined && leftMs < byMs) {
      this.set(now, id, leftMs + byMs)
      this.#extended.set(id, { byMs, updates: 1 })
    }
  }

  /** Takes the extension back once no update waits. */
  endExtension(now: Instant, id: string): void {
    const [extension, leftMs] = [this.#extended.get(id), this.leftMs(now, id)]
    if (extension !== undefined && leftMs !== undefined && --extension.updates === 0)
      this.set(now, id, leftMs - extension.byMs)
  }

  delete(id: string): void {
    this.#extended.delete(id)
    this.#deadlines.delete(id)
  }

  /** Undefined if the check has expired, or has no TTL. */
  leftMs(now: Instant, id: string): Millis | undefined {
    const at = this.#deadlines.at(id)
    return at === undefined ? undefined : at - (this.#pausedAt ?? now)
  }

  takeDue(now: Instant): string | undefined {
    return this.#pausedAt === undefined ? this.#deadlines.takeDue(now) : undefined
  }

  next(): Instant | null {
    return this.#pausedAt === undefined ? this.#deadlines.next() : null
  }

  pause(now: Instant): void {
    this.#pausedAt ??= now
  }

  /** @param ids all checks that may have a deadline */
  resume(now: Instant, ids: Iterable<string>): void {
    if (this.#pausedAt === undefined) return
    for (const id of ids) {
      const leftMs = this.leftMs(now, id)
      if (leftMs !== undefined) this.#deadlines.set(id, now + leftMs)
    }
    this.#pausedAt = undefined
  }
}
