/**
 * A cache bounded in entries and bytes, with second-chance (CLOCK) eviction: entries that were never read again go
 * first, so a scan of one-time keys does not displace the ones in use. A hit only sets a flag. Its values and keys also
 * count towards the budget of all caches (cache-budget.ts), which may evict an entry at any time.
 */
import { type CacheBudget, CacheShare } from './cache-budget.ts'
import { detached } from './heap-size.ts'

/** Without a limit of its own, only the shared budget bounds the cache. */
export interface CacheLimits {
  entriesMax?: number
  /** Of the sizes given to `set`. */
  bytesMax?: number
}

export interface CacheOptions<V> {
  /** Called when a limit or the budget removes an entry; not for `delete` or a replacement. */
  onEvict?(value: V): void
  /** The budget spares entries that are in use. The cache's own limits do not. */
  isInUse?(value: V): boolean
  budget?: CacheBudget
}

/** The heap cost of an entry, besides its key and value. */
const ENTRY_BYTES = 128
/** An eviction gives up after this many entries in use. The next one continues behind them. */
const SPARED_MAX = 256
/** The same for the budget, after it has given up: while entries in use exceed it, every `set` would search in vain. */
const SPARED_AGAIN_MAX = 4

interface Entry<V> {
  key: string
  value: V
  bytes: number
  /** Read since it was stored or last spared. */
  used: boolean
}

export class BoundedCache<V> {
  /** In eviction order. */
  readonly #entries = new Map<string, Entry<V>>()
  readonly #entriesMax: number
  readonly #bytesMax: number
  readonly #options: CacheOptions<V>
  readonly #share: CacheShare
  #bytes = 0
  #sparedMax = SPARED_MAX

  constructor(limits: CacheLimits, options: CacheOptions<V> = {}) {
    this.#entriesMax = limits.entriesMax ?? Number.POSITIVE_INFINITY
    this.#bytesMax = limits.bytesMax ?? Number.POSITIVE_INFINITY
    this.#options = options
    this.#share = new CacheShare((bytes) => this.#evictForBudget(bytes), options.budget)
  }

  get size(): number {
    return this.#entries.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get(key: string): V | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    entry.used = true
    return entry.value
  }

  /** Like `get`, but does not count as a use. */
  peek(key: string): V | undefined {
    return this.#entries.get(key)?.value
  }

  /**
   * Stores or replaces a value. One that exceeds `bytesMax` by itself only removes the key.
   * @param bytes the size of the value
   */
  set(key: string, value: V, bytes: number): void {
    const before = this.#entries.get(key)
    this.delete(key)
    if (bytes > this.#bytesMax) return
    while (this.#entries.size >= this.#entriesMax || this.#bytes + bytes > this.#bytesMax) if (!this.#evict(1)) return
    const entry = { key: before?.key ?? detached(key), value, bytes, used: before?.used ?? false }
    this.#share.reserve(costOf(entry))
    this.#entries.set(entry.key, entry)
    this.#bytes += bytes
  }

  delete(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    this.#bytes -= entry.bytes
    this.#share.release(costOf(entry))
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.delete(key)
  }

  /** The size that was given to `set`; undefined if the key is absent. */
  bytesOf(key: string): number | undefined {
    return this.#entries.get(key)?.bytes
  }

  /** Evicts one entry that is not in use, other than that of `spared`. @returns false if there is none */
  evictOne(spared: string): boolean {
    const { isInUse } = this.#options
    const kept = this.#entries.get(spared)?.value
    return this.#evict(1, (value) => value === kept || isInUse?.(value) === true)
  }

  /** The entries at the time of the call. Visiting them does not count as reading them. */
  entries(): [key: string, value: V][] {
    return Array.from(this.#entries.values(), ({ key, value }) => [key, value])
  }

  #evictForBudget(bytes: number): boolean {
    const { size } = this
    const isFreed = this.#evict(bytes, this.#options.isInUse, this.#sparedMax)
    this.#sparedMax = this.size < size ? SPARED_MAX : SPARED_AGAIN_MAX
    return isFreed
  }

  /** @returns whether that many bytes were freed */
  #evict(bytes: number, isInUse?: (value: V) => boolean, sparedMax = SPARED_MAX): boolean {
    let freed = 0
    let spared = 0
    // The iterator also visits the entries that are moved to the end.
    for (const [key, entry] of this.#entries) {
      if (entry.used || isInUse?.(entry.value)) {
        if (!entry.used && ++spared > sparedMax) break
        entry.used = false
        this.#entries.delete(key)
        this.#entries.set(key, entry)
        continue
      }
      this.delete(key)
      this.#options.onEvict?.(entry.value)
      freed += costOf(entry)
      if (freed >= bytes) return true
    }
    return false
  }
}

function costOf({ key, bytes }: Entry<unknown>): number {
  return ENTRY_BYTES + key.length + bytes
}
