/**
 * The last reading of the expiry clock in the log (model/kv/expiry.ts). It is a row of the index table, because every
 * version of Consul restores any row of that table. The row exists only while keys have an expiry.
 */
import { CLOCK_STOPPED, type ClockMs } from '../../../model/kv/expiry.ts'
import type { Change, ReadTxn, Tables, WriteTxn } from '../engine/rows.ts'

export const EXPIRY_CLOCK_KEY = 'proconsul.kv-expiry-clock'

export function setExpiryClock(txn: WriteTxn, clock: ClockMs): void {
  if (clock === CLOCK_STOPPED) txn.delete('index', EXPIRY_CLOCK_KEY)
  else txn.put('index', { Key: EXPIRY_CLOCK_KEY, Value: clock })
}

export function expiryClock(txn: ReadTxn): ClockMs | undefined {
  return txn.get('index', EXPIRY_CLOCK_KEY)?.Value
}

/** The reading that a change stores, if it is one of the clock. */
export function expiryClockOf({ table, key, after }: Change): ClockMs | undefined {
  return table === 'index' && key === EXPIRY_CLOCK_KEY ? (after as Tables['index'] | undefined)?.Value : undefined
}
