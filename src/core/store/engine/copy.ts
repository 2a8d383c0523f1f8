/** Copies a whole state, which rolls back what a list of changes cannot: the KV history and bulk writes. */
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import type { History, HistoryView } from '../kv-history/history.ts'
import { NONE } from '../kv-history/packed-records.ts'
import type { ReadTxn, WriteTxn } from './rows.ts'
import { TABLE_NAMES } from './tables.ts'

/** @param to an empty state */
export function* copyState(from: ReadTxn, history: HistoryView, to: WriteTxn): Slices<void> {
  const slice = new SliceCounter()
  for (const table of TABLE_NAMES) {
    for (const row of from.prefix(table, '')) {
      to.put(table, row)
      if (slice.full(rowUnits('Value' in row && row.Value instanceof Uint8Array ? row.Value.length : 0))) yield
    }
  }
  yield* copyHistory(history, to.history(), slice)
}

function* copyHistory(from: HistoryView, to: History, slice: SliceCounter): Slices<void> {
  const { retention, versions } = from
  to.applied = from.applied
  to.loadedIndex = from.loadedIndex
  if (retention === undefined) return
  to.retention = { ...retention, rules: retention.rules.map((rule) => ({ ...rule, records: 0, bytes: 0 })) }
  for (const { list } of retention.rules) {
    for (const cursor = versions.fromFirst(list); cursor.at !== NONE;) {
      const at = cursor.take()
      if (at !== NONE) to.load(versions.read(at))
      if (slice.full(rowUnits(at === NONE ? 0 : versions.records.valueBytes(at)))) yield
    }
  }
}
