/** Notices a deletion of all keys. An unset variable asks for one in the same words as an operator who means it. */
import type { ReadTxn } from '../../store/engine/rows.ts'
import type { Env } from '../table.ts'

/** Call it once the deletion is authorized. A copy without keys would only push a useful one out. */
export function reportWipe(txn: ReadTxn, env: Env): void {
  const [anyKey] = txn.prefix('kvs', '')
  if (anyKey !== undefined) env.wiping?.()
}
