/** Lists the changes under a prefix in the order of the log, for the change feed. */
import { textFromByteKey } from '../../../base/text.ts'
import type { Index } from '../../../base/units.ts'
import type { IndexedKeyChanges, KeyVersion } from '../../../model/kv-history.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { kvKey } from '../engine/tables.ts'
import { Link, NONE } from './packed-records.ts'
import { gone, goneUntil, type Visible, versionOf } from './reads.ts'
import { horizonOf, later, rulesFor } from './retention.ts'

export type ChangeBatch = Omit<IndexedKeyChanges, keyof QueryMeta>

/** After all changes of the index or, with a key, after those up to that key. */
export interface FeedPosition {
  index: Index
  key: string
}

/** A batch also ends with the change that takes its keys and values past this size. */
const BATCH_BYTES = 1 << 20

/**
 * Returns `Gone` unless all later changes are recorded, not only those of the batch: nothing but the next record of its
 * key shows that a record was dropped. So a batch costs a scan of all that follows it.
 */
export function* changesAfter(
  txn: ReadTxn,
  Prefix: string,
  after: FeedPosition,
  limit: number,
  visible: Visible,
): Slices<ChangeBatch> {
  const history = txn.history()
  const { versions, retention, applied } = history
  const { records } = versions
  const prefix = kvKey(Prefix)
  const unmoved = { Changes: null, Through: after.index, ThroughKey: after.key, More: false, Gone: null }
  const afterKey = kvKey(after.key)
  /** The last index of which the reader has every change. */
  const complete = afterKey === '' ? after.index : after.index - 1
  let oldest = retention && horizonOf(retention, prefix, true)
  if (retention === undefined || oldest === undefined) return { ...unmoved, Gone: gone(history, undefined) }
  const restore = retention.gaps.findLast(({ beforeIndex }) => beforeIndex > complete)
  if (restore !== undefined) return { ...unmoved, Gone: goneUntil(restore) }
  if (after.index > applied) return unmoved
  const slice = new SliceCounter()
  /** Per rule, the records to list, newest first. */
  const lists: number[][] = []
  for (const rule of oldest.index > complete ? [] : rulesFor(retention.rules, prefix, true)) {
    const list: number[] = []
    lists.push(list)
    for (let at = versions.last(rule!.list); at !== NONE && records.index(at) > complete; ) {
      const address = at
      at = records.link(address, Link.earlier)
      if (slice.full()) yield
      const key = versions.key(address)
      if (records.index(address) === after.index && key <= afterKey) break
      if (!versions.sees(address) || !key.startsWith(prefix)) continue
      if (visible !== undefined && !visible(textFromByteKey(key))) continue
      const previous = versions.older(address) === NONE ? records.previous(address) : undefined
      if (previous !== undefined && previous.time > 0) oldest = later(oldest, previous)
      if (!records.isPurge(address)) list.push(address)
    }
  }
  if (oldest.index > complete) return { ...unmoved, Gone: gone(history, oldest) }

  const found: KeyVersion[] = []
  for (let bytes = 0; ; ) {
    let first: number[] | undefined
    for (const list of lists) {
      if (list.length > 0 && (first === undefined || versions.precedes(list.at(-1)!, first.at(-1)!))) first = list
    }
    const address = first?.pop()
    const last = found.at(-1)
    if (address === undefined) {
      return { Changes: last === undefined ? null : found, Through: applied, ThroughKey: '', More: false, Gone: null }
    }
    if (last !== undefined && (found.length >= limit || bytes >= BATCH_BYTES)) {
      const ThroughKey = records.index(address) === last.ModifyIndex ? last.Key : ''
      return { Changes: found, Through: last.ModifyIndex, ThroughKey, More: true, Gone: null }
    }
    const key = versions.key(address)
    const newer = versions.newer(address)
    const value = newer === NONE ? txn.get('kvs', key) : records.before(newer)
    found.push(versionOf(textFromByteKey(key), records.change(address), value))
    bytes += key.length + (value?.Value?.length ?? 0)
    if (slice.full(value?.Value?.length ?? 0)) yield
  }
}
