/** Reads the holder lists of semaphores (model/kv/semaphore.ts), for their lock delays. */
import { isHolderList, LOCK_KEY } from '../../../model/kv/semaphore.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { kvKey } from '../engine/tables.ts'

/** A longer list has thousands of holders, and is not parsed. */
const LIST_BYTES_MAX = 128 << 10

export interface HolderList {
  /** Their sessions. */
  holders: ReadonlySet<string>
  limit: number
}

const NO_HOLDERS: HolderList = { holders: new Set(), limit: 0 }

/** @returns no holders for a value that is no holder list */
export function parseHolderList(value: Uint8Array | null): HolderList {
  if (value === null || value.length > LIST_BYTES_MAX) return NO_HOLDERS
  try {
    const { Holders, Limit } = JSON.parse(new TextDecoder().decode(value))
    return { holders: new Set(Object.keys(Holders ?? {})), limit: Number(Limit) || 0 }
  } catch {
    return NO_HOLDERS
  }
}

export function storedHolders(txn: ReadTxn, listKey: string): ReadonlySet<string> {
  const entry = txn.get('kvs', kvKey(listKey))
  return (entry !== undefined && isHolderList(entry) ? parseHolderList(entry.Value) : NO_HOLDERS).holders
}

/** A contender's key is its session under the semaphore's prefix. */
export function slotOf(contenderKey: string): { listKey: string; session: string } {
  const end = contenderKey.lastIndexOf('/') + 1
  return { listKey: contenderKey.slice(0, end) + LOCK_KEY, session: contenderKey.slice(end) }
}
