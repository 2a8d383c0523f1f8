/**
 * Reads a page of the keys with a prefix, or counts them. A page visits its own entries and one more: it seeks to its
 * start, past each branch that a separator collapses, and past keys that the filter excludes.
 *
 * The index of a result is the highest of its entries' and of the last deletion anywhere in the store. It rises with
 * every change of the result, needs no scan of the prefix or its tombstones, and does not depend on excluded keys.
 */
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import { byteKey, textFromByteKey } from '../../../base/text/text.ts'
import type { Index } from '../../../base/text/units.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { IndexedKeyCount, IndexedKeyPage, KeyPageRequest, KeyRange } from '../../../model/kv/page.ts'
import type { Found } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { after, afterAll, type KeyFilter, seekTo } from './key-order.ts'
import { cursorOf, headOf } from './page-cursor.ts'

/** A seek costs as much as reading several rows. */
const SEEK_UNITS = 5

/**
 * Visits the names from a position on, in order, until `visit` returns false. A name is a key or a branch, and comes
 * with its first allowed entry.
 */
function* scan(
  txn: ReadTxn,
  range: KeyRange,
  start: string,
  filter: KeyFilter | undefined,
  visit: (name: string, entry: DirEntry) => boolean,
): Slices<void> {
  const prefix = byteKey(range.Prefix)
  const separator = byteKey(range.Separator)
  const slice = new SliceCounter()
  let position: string | undefined = start < prefix ? prefix : start
  while (position?.startsWith(prefix)) {
    const from: string = position
    position = undefined
    for (const entry of txn.prefix('kvs', prefix, seekTo(prefix, from))) {
      if (slice.full(rowUnits(entry.Value === null ? 0 : entry.Value.length))) yield
      const key = byteKey(entry.Key)
      if (key < from) continue
      if (filter !== undefined && !filter.allows(key)) {
        position = filter.nextAllowed(key)
        break
      }
      const branch = branchOf(key, prefix, separator)
      if (!visit(branch ?? key, entry)) return
      if (branch === undefined) continue
      position = afterAll(branch)
      break
    }
    if (slice.full(SEEK_UNITS)) yield
  }
}

/** The key up to its first separator past the prefix, if it has one. */
function branchOf(key: string, prefix: string, separator: string): string | undefined {
  const at = separator === '' || !key.startsWith(prefix) ? -1 : key.indexOf(separator, prefix.length)
  return at < 0 ? undefined : key.slice(0, at + separator.length)
}

/** The position at which the names after `range.After` begin. */
function* startOf(txn: ReadTxn, range: KeyRange, filter: KeyFilter | undefined): Slices<string> {
  let last = byteKey(range.After)
  if (last === '') return ''
  const head = headOf(last)
  if (head !== undefined) {
    const cursor = last
    yield* scan(txn, range, head, filter, (name) => {
      if (name.startsWith(head) && cursorOf(name) === cursor) last = name
      return last === cursor && name.startsWith(head)
    })
    // The key has been deleted. Repeating its neighbors is better than missing some.
    if (last === cursor) return head
  }
  const branch = branchOf(last, byteKey(range.Prefix), byteKey(range.Separator))
  return branch === undefined ? after(last) : afterAll(branch)
}

/**
 * @param highest of the entries visited, or 0. Deleting the whole store leaves no tombstone, so 0 needs the table's.
 */
function indexOf(txn: ReadTxn, highest: Index): Index {
  return Math.max(highest || txn.tableIndex('kvs'), txn.tableIndex('tombstones'))
}

export function* kvPageSlices(
  txn: ReadTxn,
  request: KeyRange & Pick<KeyPageRequest, 'Size' | 'KeysOnly'>,
  filter?: KeyFilter,
): Slices<Found<IndexedKeyPage>> {
  const entries: DirEntry[] = []
  const keys: string[] = []
  let left = request.Size > 0 ? request.Size : Number.POSITIVE_INFINITY
  let highest = 0
  let last = ''
  let more = false
  yield* scan(txn, request, yield* startOf(txn, request, filter), filter, (name, entry) => {
    // The entry after the page counts too, since it decides whether there is a next page.
    if (entry.ModifyIndex > highest) highest = entry.ModifyIndex
    more = left-- === 0
    if (more) return false
    last = name
    if (request.KeysOnly) keys.push(textFromByteKey(name))
    else entries.push(entry)
    return true
  })
  return {
    Index: indexOf(txn, highest),
    Entries: entries.length === 0 ? null : entries,
    Keys: keys.length === 0 ? null : keys,
    NextAfter: more ? textFromByteKey(cursorOf(last)) : '',
  }
}

export function* kvCountSlices(txn: ReadTxn, range: KeyRange, filter?: KeyFilter): Slices<Found<IndexedKeyCount>> {
  let count = 0
  let highest = 0
  yield* scan(txn, range, yield* startOf(txn, range, filter), filter, (_, entry) => {
    if (entry.ModifyIndex > highest) highest = entry.ModifyIndex
    count += 1
    return true
  })
  return { Index: indexOf(txn, highest), Count: count }
}
