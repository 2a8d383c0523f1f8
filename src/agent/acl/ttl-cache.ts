/** A bounded map whose entries expire. When it is full, the entry that was set longest ago is evicted. */
import type { Instant, Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'

export interface CacheEntry<V> {
  value: V
  until: Instant
}

export class TtlCache<V> {
  readonly #entries = new Map<string, CacheEntry<V>>()
  readonly #host: Pick<Host, 'now'>
  readonly #sizeMax: number

  constructor(host: Pick<Host, 'now'>, sizeMax: number) {
    this.#host = host
    this.#sizeMax = sizeMax
  }

  get(key: string): CacheEntry<V> | undefined {
    const entry = this.#entries.get(key)
    return entry !== undefined && this.#host.now() < entry.until ? entry : undefined
  }

  set(key: string, value: V, ttl: Millis): CacheEntry<V> {
    const entry = { value, until: this.#host.now() + ttl }
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    if (this.#entries.size > this.#sizeMax) this.#entries.delete(this.#entries.keys().next().value!)
    return entry
  }

  delete(key: string): void {
    this.#entries.delete(key)
  }

  deleteIf(matches: (value: V) => boolean): void {
    for (const [key, { value }] of this.#entries) if (matches(value)) this.#entries.delete(key)
  }
}
