/**
 * The series of a registry: which exist, when they expire, and which make room for new ones. Many are named after
 * services, tags, events or servers, which come and go. Recording a value reads no clock: a sweep sees that a count has
 * changed.
 */
import { SERIES_MAX } from '../limits/table.ts'
import { SliceCounter, type Slices } from '../slices.ts'
import type { Instant, Millis } from '../text/units.ts'

/** Maximum length of a series' key, which is its name and labels, and of the keys of all series together. */
export const SERIES_CHARS_MAX = 512
const ALL_SERIES_CHARS_MAX = 2 << 20
/** The cost of removing a series. */
const SWEEP_UNITS = 8

/** @param keyChars the length of the keys of the existing series */
export function hasRoomFor(key: string, series: number, keyChars: number): boolean {
  return series < SERIES_MAX && keyChars + key.length <= ALL_SERIES_CHARS_MAX
}

export interface TableEntry {
  readonly key: string
  readonly baseName: string
  /** Whether it neither expires nor is evicted. */
  readonly isPermanent: boolean
  /** Totals since it was added, or since it expired. */
  readonly total: { count: number; sum: number }
  /**
   * The table sets these. `usedAt` is the first sweep that saw `total.count` at `seenCount`, or undefined before it.
   */
  isListed: boolean
  seenCount: number
  usedAt: Instant | undefined
}

/** The series whose names share their first two parts, such as `health.service`, least recently used first. */
interface Family<T> {
  readonly entries: Set<T>
  /** Where eviction continues. A new iterator would first have to skip the slots of all that were evicted. */
  hand?: Iterator<T, undefined> | undefined
  keyChars: number
}

export class SeriesTable<T extends TableEntry> {
  readonly #byKey = new Map<string, T>()
  /** Only the series that are not permanent. */
  readonly #families = new Map<string, Family<T>>()
  readonly #onChange: (change: 'added' | 'removed') => void
  #keyChars = 0

  constructor(onChange: (change: 'added' | 'removed') => void) {
    this.#onChange = onChange
  }

  get(key: string): T | undefined {
    return this.#byKey.get(key)
  }

  values(): Iterable<T> {
    return this.#byKey.values()
  }

  /** Evicts others if the table is full. The entry stays unlisted only if all others are permanent. */
  add(entry: T): void {
    while (!hasRoomFor(entry.key, this.#byKey.size, this.#keyChars)) if (!this.#evict()) return
    this.#byKey.set(entry.key, entry)
    this.#keyChars += entry.key.length
    entry.isListed = true
    // Its first value does not show that it is in use.
    entry.seenCount = 1
    entry.usedAt = undefined
    if (!entry.isPermanent) {
      const name = familyName(entry)
      const family = this.#families.get(name) ?? { entries: new Set(), keyChars: 0 }
      this.#families.set(name, family)
      family.entries.add(entry)
      family.keyChars += entry.key.length
    }
    this.#onChange('added')
  }

  delete(entry: T): void {
    this.#byKey.delete(entry.key)
    this.#keyChars -= entry.key.length
    entry.isListed = false
    resetTotals(entry)
    const name = familyName(entry)
    const family = this.#families.get(name)
    if (family?.entries.delete(entry)) {
      family.keyChars -= entry.key.length
      if (family.entries.size === 0) this.#families.delete(name)
    }
    this.#onChange('removed')
  }

  /**
   * @param retentionMs a series without a new value for this long loses its totals
   * @param removalMs and is removed after this long
   */
  *sweep(now: Instant, retentionMs: Millis, removalMs: Millis): Slices<void> {
    const slice = new SliceCounter()
    for (const family of [...this.#families.values()]) {
      family.hand = undefined
      for (const entry of [...family.entries]) {
        if (slice.full(SWEEP_UNITS)) yield
        // It was evicted between two slices.
        if (!family.entries.has(entry)) continue
        refresh(family, entry)
        entry.seenCount = entry.total.count
        entry.usedAt ??= now
        if (now - entry.usedAt >= removalMs) this.delete(entry)
        else if (now - entry.usedAt >= retentionMs) resetTotals(entry)
      }
    }
  }

  /** Takes from the largest family, so that a flood of names displaces only its own kind. */
  #evict(): boolean {
    let largest: Family<T> | undefined
    for (const family of this.#families.values()) if (family.keyChars > (largest?.keyChars ?? 0)) largest = family
    if (largest === undefined) return false
    largest.hand ??= largest.entries.values()
    // One that was refreshed comes up again at the end.
    let entry = largest.hand.next().value!
    while (refresh(largest, entry)) entry = largest.hand.next().value!
    this.delete(entry)
    return true
  }
}

/** Moves an entry to the end of its family if it has new values. @returns whether it had */
function refresh<T extends TableEntry>({ entries }: Family<T>, entry: T): boolean {
  if (entry.total.count <= entry.seenCount) return false
  entry.seenCount = entry.total.count
  entry.usedAt = undefined
  entries.delete(entry)
  entries.add(entry)
  return true
}

function resetTotals(entry: TableEntry): void {
  entry.total.count = 0
  entry.total.sum = 0
  entry.seenCount = 0
}

function familyName({ baseName }: TableEntry): string {
  return baseName.split('.', 2).join('.')
}
