/** Estimates the load that the members' unsynced reports put on gossip. A report that stands unchanged costs nothing. */
import type { Instant, Millis } from '../../base/text/units.ts'
import { cannotSync, hasPrecedence, UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'

/** Two broadcasts a second. Gossip among 10,000 members carries about three. */
export const BROADCAST_MS: Millis = 500
/** Gossip is crowded while this many reports wait to spread. */
const CROWD_REPORTS_MIN = 64
/** A smaller pool carries more, since it repeats each broadcast less often. Up to this size, all members may report at once. */
const UNCROWDED_MEMBERS = 256

/** All reports, or those with precedence. */
type Lane = 'all' | 'first'
type Member = { name: string; status: string; tags: Readonly<Record<string, string>> }

export class UnsyncedTraffic {
  /** When the changed reports will have spread. */
  readonly #spreadAt: Record<Lane, Instant> = { all: Number.NEGATIVE_INFINITY, first: Number.NEGATIVE_INFINITY }
  /** By the name of each live member that has one. */
  readonly #reports = new Map<string, string>()
  /** The number of live members. */
  readonly alive: () => number

  constructor(alive: () => number) {
    this.alive = alive
  }

  /** The number of live members that say that they cannot sync. */
  get unsynced(): number {
    return this.#reports.size
  }

  backlogMs(now: Instant, lane: Lane): Millis {
    return Math.max(0, this.#spreadAt[lane] - now)
  }

  /** When gossip stops being crowded, or has stopped. */
  calmAt(lane: Lane): Instant {
    const crowd = Math.max(CROWD_REPORTS_MIN, UNCROWDED_MEMBERS ** 2 / this.alive())
    return this.unsynced <= crowd ? Number.NEGATIVE_INFINITY : this.#spreadAt[lane] - crowd * BROADCAST_MS
  }

  /** @param isUpdate false for a member that was unknown or gone, whose report may be old */
  observe(now: Instant, { name, status, tags }: Member, isUpdate: boolean): void {
    if (status !== 'alive' || !cannotSync(tags)) {
      this.#reports.delete(name)
      return
    }
    const text = tags[UNSYNCED_TAG]!
    const isNews = isUpdate && text !== this.#reports.get(name)
    this.#reports.set(name, text)
    if (!isNews) return
    // A member's broadcast replaces its previous one.
    const latest = now + this.alive() * BROADCAST_MS
    for (const lane of hasPrecedence(text) ? (['all', 'first'] as const) : (['all'] as const))
      this.#spreadAt[lane] = Math.min(latest, Math.max(now, this.#spreadAt[lane]) + BROADCAST_MS)
  }
}
