/**
 * Extends the lock delay to the slots of semaphores. A contender takes a slot by adding itself to the holder list, from
 * which it drops the holders whose sessions have ended. It locks no key for that, so nothing else would leave those
 * holders time to stop. Each therefore keeps its slot during its delay, even if the list is rewritten or deleted
 * meanwhile.
 */
import type { DirEntry } from '../../../model/kv/kv.ts'
import { isHolderList, LOCK_KEY } from '../../../model/kv/semaphore.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { parseHolderList, storedHolders } from '../../store/kv/semaphores.ts'
import type { Env } from '../table.ts'

/** Whether this check-and-set adds a holder for which there is no slot until a lock delay has passed. */
export function takesDelayedSlot(
  txn: ReadTxn,
  entry: DirEntry,
  env: Pick<Env, 'lockDelayed' | 'delayedHolders'>,
): boolean {
  if (!isHolderList(entry)) return false
  const before = storedHolders(txn, entry.Key)
  const { holders, limit } = parseHolderList(entry.Value)
  if (![...holders].some((session) => !before.has(session))) return false
  const prefix = entry.Key.slice(0, -LOCK_KEY.length)
  // After a snapshot, only the keys tell of a delay.
  const dropped = [...before].filter((session) => env.lockDelayed(prefix + session))
  const occupied = new Set([...holders, ...dropped, ...(env.delayedHolders?.(entry.Key) ?? [])])
  return occupied.size > Math.max(limit, holders.size)
}
