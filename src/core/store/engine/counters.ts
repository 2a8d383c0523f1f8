/**
 * Writes Consul's index table, which records when each table or service last changed. Its entries are ordinary rows.
 * Read them with `ReadTxn.tableIndex`, which adds them to the watch set.
 */
import type { Index } from '../../../base/units.ts'
import type { WriteTxn } from './rows.ts'
import { counterKey } from './tables.ts'

export function setCounter(txn: WriteTxn, name: string, value: Index): void {
  txn.put('index', { Key: name, Value: value })
}

/** Sets the table index unless it is already at least `value`. */
export function raiseCounter(txn: WriteTxn, name: string, value: Index): void {
  if (txn.counter(name) < value) setCounter(txn, name, value)
}

export function deleteCounter(txn: WriteTxn, name: string): void {
  txn.delete('index', counterKey(name))
}
