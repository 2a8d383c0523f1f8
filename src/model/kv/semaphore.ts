/** How Consul's clients represent a semaphore in the KV store. Source: Consul's api/semaphore.go. */
import type { DirEntry } from './kv.ts'

/** Flags that mark a key as part of a semaphore. */
export const SEMAPHORE_FLAGS = 0xe0f69a2baa414de0n
/** The key under a prefix that holds a semaphore's holder list, or a lock. */
export const LOCK_KEY = '.lock'

export function isHolderList({ Key, Flags }: Pick<DirEntry, 'Key' | 'Flags'>): boolean {
  return Flags === SEMAPHORE_FLAGS && Key.endsWith(`/${LOCK_KEY}`)
}
