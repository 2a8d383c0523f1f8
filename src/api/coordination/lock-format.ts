/**
 * The KV representation of locks and semaphores, shared by this client and the CLI and compatible with Consul's. A lock
 * is one key held by a session. A semaphore is a prefix with one key per contender and one that lists the holders,
 * which is updated by CAS. Source: Consul's api/lock.go, semaphore.go.
 */
import type { KVPair } from '../kv/pairs.ts'

export { LOCK_KEY, SEMAPHORE_FLAGS } from '../../model/kv/semaphore.ts'

/** Flags that mark a key as a lock. */
export const LOCK_FLAGS = 0x2ddccbc058a50c18n

/** The key is in use for something else, or with incompatible settings. */
export class LockConflict extends Error {
  override name = 'LockConflict'
}

export interface Slots {
  Limit: number
  /** By session ID. */
  Holders: Record<string, boolean>
}

/** @param list undefined if the key does not exist yet. @throws SyntaxError if it is not valid JSON */
export function decodeSlots(list: KVPair | undefined, limit: number): Slots {
  if (list === undefined || list.Value.length === 0) return { Limit: limit, Holders: {} }
  const { Limit, Holders } = JSON.parse(new TextDecoder().decode(list.Value)) as Partial<Slots>
  return { Limit: Number(Limit ?? 0), Holders: { ...Holders } }
}

/** Drops the holders whose contender key is not held by a session. @param pairs all entries under the prefix */
export function liveSlots({ Limit, Holders }: Slots, pairs: readonly KVPair[]): Slots {
  const sessions = new Set(pairs.map(({ Session }) => Session).filter(Boolean))
  return { Limit, Holders: Object.fromEntries(Object.entries(Holders).filter(([holder]) => sessions.has(holder))) }
}

/** Sorts the holders, as Go does when it encodes a map. */
export function encodeSlots({ Limit, Holders }: Slots): string {
  const sorted = Object.entries(Holders).sort(([a], [b]) => (a < b ? -1 : 1))
  return JSON.stringify({ Limit, Holders: Object.fromEntries(sorted) })
}
