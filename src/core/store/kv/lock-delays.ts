/**
 * Derives lock delays from the changes that commands make, so that every way of ending a session is covered. The delays
 * run on each server's own clock and are not part of the state (core/leader/lock-delay.ts).
 */
import { type Index, NANOS_PER_SECOND, type Nanos } from '../../../base/text/units.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import { LOCK_DELAY_DEFAULT, type Session } from '../../../model/kv/session.ts'
import type { Change, ReadTxn } from '../engine/rows.ts'
import { kvKey, sessionKey, sessionPrefix } from '../engine/tables.ts'

/** Maximum lock delay (Consul's structs.MaxLockDelay). */
export const LOCK_DELAY_MAX: Nanos = 60 * NANOS_PER_SECOND

/** A key that cannot be locked again until the delay has passed. */
export interface LockDelay {
  Key: string
  /** At most `LOCK_DELAY_MAX`, above 0. */
  delay: Nanos
}

const NONE: readonly LockDelay[] = []

const delayOf = ({ LockDelay }: Session): Nanos => Math.min(LockDelay, LOCK_DELAY_MAX)

/** The longest delay that is in use, as far as the present sessions show. */
export function usualDelayMax(txn: ReadTxn): Nanos {
  let longest = LOCK_DELAY_DEFAULT
  for (const session of txn.prefix('sessions', '')) longest = Math.max(longest, delayOf(session))
  return longest
}

/** The session that a change ends, if that has a lock delay. */
function endedSession({ table, before, after }: Change): Session | undefined {
  const session = table === 'sessions' && after === undefined ? (before as Session | undefined) : undefined
  return session !== undefined && session.LockDelay > 0 ? session : undefined
}

/** The ID of the session that holds a key; "" for none. */
export const holderOf = (txn: ReadTxn, key: string): string => txn.entries().head(kvKey(key))?.entry.Session ?? ''

function* delaysOfKeysHeld(txn: ReadTxn, session: Session): Generator<LockDelay> {
  for (const { Key } of txn.by('kvs-by-session', sessionPrefix(session.ID))) yield { Key, delay: delayOf(session) }
}

/**
 * The delays that a commit starts: on the keys that a session held when it ended.
 * @param txn the state after the commit
 */
export function lockDelays(changes: readonly Change[], txn: ReadTxn): readonly LockDelay[] {
  let ended: Map<string, Session> | undefined
  let delays: LockDelay[] | undefined
  for (const change of changes) {
    const session = endedSession(change)
    if (session !== undefined) {
      ended ??= new Map()
      ended.set(change.key, session)
      delays ??= []
      // A transaction's session verb releases nothing.
      for (const delay of delaysOfKeysHeld(txn, session)) delays.push(delay)
    } else if (ended !== undefined && change.table === 'kvs' && change.before !== undefined) {
      const { Key, Session } = change.before as DirEntry
      const holder = ended.get(sessionKey(Session))
      if (holder !== undefined) delays!.push({ Key, delay: delayOf(holder) })
    }
  }
  return delays ?? NONE
}

/**
 * Whether the changes give a key to a session after they have started its lock delay.
 * @param txn the state before the changes
 */
export function takesDelayedKey(changes: readonly Change[], txn: ReadTxn, key: string): boolean {
  const rowKey = kvKey(key)
  let holder = sessionKey(holderOf(txn, key))
  let isDelayed = false
  for (const change of changes) {
    if (endedSession(change) !== undefined && change.key === holder) isDelayed = true
    if (change.table !== 'kvs' || !(change.range ? rowKey.startsWith(change.key) : change.key === rowKey)) continue
    const next = sessionKey((change.after as DirEntry | undefined)?.Session ?? '')
    if (isDelayed && next !== '' && next !== holder) return true
    holder = next
  }
  return false
}

/** The delays of the holders that end because a snapshot without their sessions replaces the state. */
export function* delaysOfReplacement(current: ReadTxn, next: ReadTxn): Generator<LockDelay> {
  for (const session of current.prefix('sessions', '')) {
    if (session.LockDelay <= 0 || next.get('sessions', sessionKey(session.ID)) !== undefined) continue
    for (const delay of delaysOfKeysHeld(current, session)) if (holderOf(next, delay.Key) === '') yield delay
  }
}

/**
 * The index at which a key that nobody holds may have lost its holder; 0 if it shows no sign of that. The rows do not
 * tell the end of a session from a release or a deletion.
 */
export function releaseIndex(txn: ReadTxn, key: string): Index {
  const entry = txn.entries().head(kvKey(key))?.entry
  if (entry === undefined || entry.LockIndex === 0) return txn.get('tombstones', kvKey(key))?.Index ?? 0
  return entry.Session === '' ? entry.ModifyIndex : 0
}
