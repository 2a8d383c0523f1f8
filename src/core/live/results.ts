/**
 * The results that callers share, by key. It bounds them by their consumer's retention and by the budget of all caches,
 * and closes an entry exactly once when it leaves. Each consumer has its own, so that flooding one empties no other.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { CACHES } from '../../base/cache/cache-budget.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Instant, Millis } from '../../base/text/units.ts'

export interface Retention {
  readonly entriesMax?: number
  readonly bytesMax?: number
  /** The heap cost of an entry and its pending read, besides its query and result. */
  readonly entryBytes: number
  /** Whether a new or growing entry displaces those that were not read recently. */
  readonly whenFull: 'evict' | 'refuse'
  /** How often idle entries are removed. Absent if entries do not expire. */
  readonly sweepMs?: Millis
}

/** The work of sweeping an entry, which may close its stream. */
const SWEEP_UNITS = 64

export type Removal = 'evicted' | 'idle' | 'dropped'

export interface Retained {
  readonly key: string
  /** Whether a caller is waiting for it. It is then neither evicted nor idle. */
  readonly inUse?: boolean
  isIdle?(now: Instant): boolean
  close?(removal: Removal): void
}

export class Results<E extends Retained> {
  readonly #retention: Retention
  readonly #entries = new BoundedCache<E>(
    {},
    { isInUse: (entry) => entry.inUse === true, onEvict: (entry) => entry.close?.('evicted') },
  )

  constructor(retention: Retention) {
    this.#retention = retention
  }

  get size(): number {
    return this.#entries.size
  }

  get bytes(): number {
    return this.#entries.bytes
  }

  get(key: string): E | undefined {
    return this.#entries.get(key)
  }

  /** A copy, so entries may be removed meanwhile. */
  all(): E[] {
    return this.#entries.entries().map(([, entry]) => entry)
  }

  /**
   * Adds an entry, or records its new size. Another entry under its key is overwritten, without being closed.
   * @param bytes the size of its query and result
   * @returns false if it does not fit; nothing has then changed
   */
  set(entry: E, bytes: number): boolean {
    const { entryBytes, whenFull, entriesMax = Number.POSITIVE_INFINITY, bytesMax } = this.#retention
    const limit = bytesMax === undefined ? Number.POSITIVE_INFINITY : Math.min(bytesMax, CACHES.bytesMax)
    const cost = entryBytes + bytes
    if (cost > limit) return false
    for (;;) {
      const before = this.#entries.bytesOf(entry.key)
      const excess = this.bytes - (before ?? 0) + cost - limit
      if (excess <= 0 && (before !== undefined || this.size < entriesMax)) break
      if (whenFull === 'refuse') return false
      // Entries in use may exceed the limits: their callers hold them anyway.
      if (!this.#entries.evictOne(entry.key)) break
    }
    this.#entries.set(entry.key, entry, cost)
    return true
  }

  drop(entry: E, removal: Removal = 'dropped'): void {
    if (this.get(entry.key) !== entry) return
    this.#entries.delete(entry.key)
    entry.close?.(removal)
  }

  *sweep(now: Instant): Slices<void> {
    const slice = new SliceCounter()
    for (const entry of this.all()) {
      if (slice.full(SWEEP_UNITS)) yield
      const isPresent = this.#entries.peek(entry.key) === entry
      if (isPresent && !entry.inUse && entry.isIdle?.(now)) this.drop(entry, 'idle')
    }
  }

  clear(): void {
    for (const entry of this.all()) this.drop(entry)
  }
}
