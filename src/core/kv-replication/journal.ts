/**
 * Which keys of a prefix have changed lately. The source's leader keeps it in memory, so it depends neither on the KV
 * history nor on tombstones. A copy that is further behind compares digests instead.
 */
import type { Index } from '../../base/text/units.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { KeySpan } from '../../model/sites/kv-replication.ts'
import type { Change } from '../store/engine/rows.ts'
import { kvKey } from '../store/engine/tables.ts'
import { sameContent } from './plan.ts'
import { keySpan, treeSpan } from './spans.ts'

/** The spans of one reply are sorted in one step. */
const SPANS_MAX = 4096
const KEY_BYTES_MAX = 256 << 10

export class Journal {
  readonly #prefix: string
  /** The index of the last change of each key and tree, oldest first. A letter before the name says which it is. */
  readonly #changed = new Map<string, Index>()
  #bytes = 0
  /** All later changes are known. */
  #since: Index
  #last: Index

  /** @param index that of the last write to any key */
  constructor(prefix: string, index: Index) {
    this.#prefix = kvKey(prefix)
    this.#since = index
    this.#last = index
  }

  /** @returns whether the commit has changed what copies have. Locks and expiries are not copied */
  record(index: Index, changes: readonly Change[]): boolean {
    const prefix = this.#prefix
    for (const { table, key, range, before, after } of changes) {
      if (table !== 'kvs') continue
      if (range === undefined) {
        if (key.startsWith(prefix) && !sameContent(before as DirEntry | undefined, after as DirEntry | undefined))
          this.#add(`k${key}`, index)
      } else if (key.startsWith(prefix)) this.#add(`t${key}`, index)
      else if (prefix.startsWith(key) && range.hasUnder(prefix)) this.#add(`t${prefix}`, index)
    }
    return this.#last === index
  }

  isUnchangedSince(index: Index): boolean {
    return index >= this.#last
  }

  /** @returns disjoint spans in key order, with every key that has changed; undefined if some are forgotten */
  changedSince(index: Index): KeySpan[] | undefined {
    if (index < this.#since) return undefined
    const spans: KeySpan[] = []
    for (const [name, changedAt] of this.#changed) {
      if (changedAt > index) spans.push((name[0] === 't' ? treeSpan : keySpan)(name.slice(1)))
    }
    // Of two spans that overlap, one contains the other.
    spans.sort((a, b) => ((a.From === b.From ? a.To > b.To : a.From < b.From) ? -1 : 1))
    let end = ''
    return spans.filter(({ From, To }) => {
      if (From < end) return false
      end = To
      return true
    })
  }

  #add(name: string, index: Index): void {
    if (!this.#changed.delete(name)) this.#bytes += name.length
    this.#changed.set(name, index)
    this.#last = index
    if (this.#changed.size <= SPANS_MAX && this.#bytes <= KEY_BYTES_MAX) return
    // A quarter at a time, since an iterator has to pass the entries that were deleted before it.
    for (const [oldest, changedAt] of this.#changed) {
      if (this.#changed.size <= 0.75 * SPANS_MAX && this.#bytes <= 0.75 * KEY_BYTES_MAX) return
      this.#changed.delete(oldest)
      this.#bytes -= oldest.length
      this.#since = changedAt
    }
  }
}
