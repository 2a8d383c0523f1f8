/** Lists the changes under a prefix in the order of the log, for the change feed. */
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import { textFromByteKey } from '../../../base/text/text.ts'
import type { Index } from '../../../base/text/units.ts'
import type { IndexedKeyChanges, KeyVersion } from '../../../model/kv/history.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { kvKey } from '../engine/tables.ts'
import { NONE } from './packed-records.ts'
import { gone, goneUntil, type Visible, versionOf } from './reads.ts'
import { type Horizon, horizonOf, later, type Rule, rulesFor } from './retention.ts'
import type { ListCursor, VersionView } from './version-log.ts'

export type ChangeBatch = Omit<IndexedKeyChanges, keyof QueryMeta>

/** After all changes of the index or, with a key, after those up to that key. */
export interface FeedPosition {
  index: Index
  key: string
  /** The `Checked` of the batch that ended here. */
  checked?: Index | undefined
}

/** A batch also ends with the change that takes its keys and values past this size. */
const BATCH_BYTES = 1 << 20

/**
 * Returns `Gone` unless all later changes are recorded, not only those of the batch: nothing but the next record of its
 * key shows that a record was dropped. So a reader's first batch scans the whole backlog, and each later one the
 * records that were added since.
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
  const unmoved = { Changes: null, Through: after.index, ThroughKey: after.key, Checked: 0, More: false, Gone: null }
  const afterKey = kvKey(after.key)
  /** The last index of which the reader has every change. */
  const complete = afterKey === '' ? after.index : after.index - 1
  const horizon = retention && horizonOf(retention, prefix, true)
  if (retention === undefined || horizon === undefined) return { ...unmoved, Gone: gone(history, undefined) }
  const restore = retention.gaps.findLast(({ beforeIndex }) => beforeIndex > complete)
  if (restore !== undefined) return { ...unmoved, Gone: goneUntil(restore) }
  if (after.index > applied) return unmoved
  if (horizon.index > complete) return { ...unmoved, Gone: gone(history, horizon) }

  const rules = rulesFor(retention.rules, prefix, true) as Rule[]
  const isListed = (key: string) => key.startsWith(prefix) && (visible === undefined || visible(textFromByteKey(key)))
  // New rules can drop records without adding any.
  const { checked = 0 } = after
  const since = checked < retention.rulesIndex ? complete : Math.max(checked, complete)
  const oldest = later(horizon, yield* lastDropped(versions, rules, complete, since, isListed))
  if (oldest.index > complete) return { ...unmoved, Gone: gone(history, oldest) }

  const isAfter = (address: number) =>
    records.index(address) > after.index || (records.index(address) > complete && versions.key(address) > afterKey)
  const heads: ListCursor[] = []
  for (const { list } of rules) heads.push(yield* versions.seek(list, isAfter))
  const slice = new SliceCounter()
  const found: KeyVersion[] = []
  let bytes = 0
  for (const address of versions.merge(heads)) {
    if (slice.full()) yield
    if (address === NONE || records.isPurge(address)) continue
    const key = versions.key(address)
    if (!isListed(key)) continue
    const last = found.at(-1)
    if (last !== undefined && (found.length >= limit || bytes >= BATCH_BYTES)) {
      for (const { at } of heads) if (at !== NONE) versions.bookmark(at)
      const ThroughKey = records.index(address) === last.ModifyIndex ? last.Key : ''
      return { Changes: found, Through: last.ModifyIndex, ThroughKey, Checked: applied, More: true, Gone: null }
    }
    const newer = versions.newer(address)
    const value = newer === NONE ? txn.get('kvs', key) : records.before(newer)
    found.push(versionOf(textFromByteKey(key), records.change(address), value))
    bytes += key.length + (value?.Value?.length ?? 0)
    if (slice.full(rowUnits(value?.Value?.length))) yield
  }
  return { ...unmoved, Changes: found.length === 0 ? null : found, Through: applied, ThroughKey: '', Checked: applied }
}

/**
 * The last change above `complete` that `Versions` or a purge has dropped; a lower one if there is none. Both drop
 * records only when they add one to the same key.
 * @param since none had been dropped at this index
 */
function* lastDropped(
  versions: VersionView,
  rules: readonly Rule[],
  complete: Index,
  since: Index,
  isListed: (key: string) => boolean,
): Slices<Horizon> {
  const { records } = versions
  const slice = new SliceCounter()
  let last: Horizon = { index: 0, time: 0 }
  for (const { list, limits } of rules) {
    const cursor = versions.fromLast(list)
    while (cursor.at !== NONE && records.index(cursor.at) > since) {
      const at = cursor.take()
      if (slice.full()) yield
      if (at === NONE || !isListed(versions.key(at))) continue
      let oldest = at
      let older = versions.older(at)
      if (older !== NONE && (limits.Versions === 0 || records.index(older) > since)) continue
      for (; older !== NONE && records.index(older) > complete; older = versions.older(older)) {
        oldest = older
        if (slice.full()) yield
      }
      const previous = older === NONE ? records.previous(oldest) : undefined
      if (previous !== undefined && previous.time > 0) last = later(last, previous)
    }
  }
  return last
}
