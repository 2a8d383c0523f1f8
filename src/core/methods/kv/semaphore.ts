/**
 * Extends the lock delay to the slots of semaphores. A contender takes the slot of a holder whose session has ended by
 * dropping it from the holder list. It locks no key for that, so nothing else would leave the holder time to stop.
 */
import type { DirEntry } from '../../../model/kv/kv.ts'
import { isHolderList, LOCK_KEY } from '../../../model/kv/semaphore.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { kvGet } from '../../store/kv/kv.ts'
import type { Env } from '../table.ts'

/** A longer list has thousands of holders, and is not parsed. */
const LIST_BYTES_MAX = 128 << 10

/** Whether this check-and-set adds a holder, and drops one whose own key is in its lock delay. */
export function takesDelayedSlot(txn: ReadTxn, entry: DirEntry, env: Pick<Env, 'lockDelayed'>): boolean {
  if (!isHolderList(entry)) return false
  const [before, after] = [holdersOf(kvGet(txn, entry.Key).Entries?.[0]?.Value), holdersOf(entry.Value)]
  const prefix = entry.Key.slice(0, -LOCK_KEY.length)
  const addsHolder = [...after].some((session) => !before.has(session))
  return addsHolder && [...before].some((session) => !after.has(session) && env.lockDelayed(prefix + session))
}

/** @returns none for a value that is no holder list */
function holdersOf(value: Uint8Array | null | undefined): Set<string> {
  if (!value || value.length > LIST_BYTES_MAX) return new Set()
  try {
    return new Set(Object.keys(JSON.parse(new TextDecoder().decode(value))?.Holders ?? {}))
  } catch {
    return new Set()
  }
}
