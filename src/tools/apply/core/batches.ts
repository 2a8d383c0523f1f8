/** Groups the changes of keys into transactions. */
import { TXN_OPS_MAX } from '../../../base/limits/table.ts'
import { type Change, subjectOf } from './items.ts'

/** One operation of each transaction checks that no other run has begun. */
const KEYS_MAX = TXN_OPS_MAX - 1
/** The default limit of a request. */
export const TXN_BYTES_DEFAULT = 512 * 1024
/** Room for that operation. */
const FENCE_BYTES = 1024
/** The JSON around a key and its value. */
const OPERATION_BYTES = 128

function requestBytes(change: Change): number {
  const valueBytes = change.after?.kind === 'key' ? change.after.value.length : 0
  return OPERATION_BYTES + Buffer.byteLength(JSON.stringify(subjectOf(change).name)) + Math.ceil(valueBytes / 3) * 4
}

/** A value can be within its own limit, and too large for a transaction, which holds it in base64. */
export const fitsTransaction = (change: Change, txnBytesMax: number) =>
  requestBytes(change) <= txnBytesMax - FENCE_BYTES

/** @returns the changes of each request, in order: one definition, or as many keys as fit */
export function batchesOf(changes: readonly Change[], txnBytesMax = TXN_BYTES_DEFAULT): Change[][] {
  const batches: Change[][] = []
  let room = 0
  for (const change of changes) {
    const bytes = subjectOf(change).kind === 'key' ? requestBytes(change) : Number.POSITIVE_INFINITY
    if (bytes > room || batches.at(-1)!.length === KEYS_MAX) {
      batches.push([])
      room = txnBytesMax - FENCE_BYTES
    }
    batches.at(-1)!.push(change)
    room -= bytes
  }
  return batches
}
