/** A bounded map whose entries expire. */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { sizeOf } from '../../base/cache/heap-size.ts'
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'

export interface CacheEntry<V> {
  value: V
  until: Instant
}

export class TtlCache<V> {
  readonly #entries: BoundedCache<CacheEntry<V>>
  readonly #host: Pick<Host, 'now'>

  /**
   * @param isEssential the entries cannot be fetched again, so the budget of all caches spares them until they expire
   */
  constructor(host: Pick<Host, 'now'>, entriesMax: number, isEssential = false) {
    this.#host = host
    this.#entries = new BoundedCache({ entriesMax }, { isInUse: ({ until }) => isEssential && host.now() < until })
  }

  get(key: string): CacheEntry<V> | undefined {
    const entry = this.#entries.get(key)
    return entry !== undefined && this.#host.now() < entry.until ? entry : undefined
  }

  /** An unchanged value keeps its object, so that those who retain it share one copy. */
  set(key: string, value: V, ttl: Millis): CacheEntry<V> {
    const before = this.#entries.get(key)
    const entry = {
      value: before && deepEqual(before.value, value) ? before.value : value,
      until: this.#host.now() + ttl,
    }
    this.#entries.set(key, entry, sizeOf(entry))
    return entry
  }

  delete(key: string): void {
    this.#entries.delete(key)
  }

  deleteIf(matches: (value: V) => boolean): void {
    for (const [key, { value }] of this.#entries.entries()) if (matches(value)) this.#entries.delete(key)
  }
}
