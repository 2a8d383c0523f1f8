/**
 * Keeps a lock from passing a lock delay that has not started yet. A delay starts when the end of a session is applied,
 * but is checked when a lock is proposed, and every server must apply a proposed lock as Consul does.
 *
 * Only a contested lock is at risk: one whose key is held by another session that has a lock delay. Such a lock is not
 * proposed if it fails on the applied state. That failure is its result, whatever the pending commands do, since none
 * of them is acknowledged yet. What remains is a transaction that frees the key itself: agent/raft/pending-locks.ts
 * tries it out behind the pending commands.
 */
import { quoteGo } from '../../../base/go/flags.ts'
import type { Command } from '../../../model/command.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { TxnError, TxnOp } from '../../../model/txn.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { sessionKey } from '../../store/engine/tables.ts'
import { holderOf, takesDelayedKey } from '../../store/kv/lock-delays.ts'
import type { Env } from '../table.ts'

export type Lock = Pick<DirEntry, 'Key' | 'Session'>

const NONE: readonly Lock[] = []

export const delayMessage = (key: string): string => `failed to lock key ${quoteGo(key)} due to lock delay`

/** The locks that a command tries to take, in order. */
export function locksOf({ type, body }: Command): readonly Lock[] {
  if (type === 'KVS') return body.Op === 'lock' ? [body.DirEnt] : NONE
  if (type !== 'Txn' || !body.Ops?.some(isLock)) return NONE
  return body.Ops.filter(isLock).map(({ KV }) => KV!.DirEnt)
}

const isLock = ({ KV }: TxnOp): boolean => KV?.Verb === 'lock'

/** Whether the end of `other`, as the key's holder, would have to keep the lock out. */
export function isRival(txn: ReadTxn, other: string, { Session }: Lock): boolean {
  if (other === '' || sessionKey(other) === sessionKey(Session)) return false
  return (txn.get('sessions', sessionKey(other))?.LockDelay ?? 0) > 0
}

export const isContested = (txn: ReadTxn, lock: Lock): boolean => isRival(txn, holderOf(txn, lock.Key), lock)

/** The keys of a command's contested locks. An earlier lock of the same command counts as a holder. */
export function contestedKeys(txn: ReadTxn, command: Command): string[] {
  const keys = new Set<string>()
  const earlier = new Map<string, string>()
  for (const lock of locksOf(command)) {
    if (isContested(txn, lock) || isRival(txn, earlier.get(lock.Key) ?? '', lock)) keys.add(lock.Key)
    earlier.set(lock.Key, lock.Session)
  }
  return [...keys]
}

/**
 * @param ops those of the request, by which errors are numbered
 * @returns the errors of a transaction that must not be proposed because of a contested lock
 */
export function contestErrors(txn: ReadTxn, command: Command, ops: readonly TxnOp[], env: Env): TxnError[] {
  const keys = locksOf(command).length === 0 ? [] : contestedKeys(txn, command)
  if (keys.length === 0) return []
  const errorsOf = (keys: string[], messageOf: (key: string) => string) =>
    keys.map((key) => ({
      OpIndex: ops.findLastIndex((op) => isLock(op) && op.KV!.DirEnt.Key === key),
      What: messageOf(key),
    }))
  const trial = env.tryOut([command])
  // A command is being applied, for which the transaction will wait.
  if (trial === 'busy') return []
  if (trial === 'too-long') return errorsOf(keys, (key) => `failed to lock key ${quoteGo(key)}, lock is already held`)
  if (trial.result.kind === 'txn' && trial.result.response.Errors !== null) return trial.result.response.Errors
  return errorsOf(
    keys.filter((key) => takesDelayedKey(trial.changes, txn, key)),
    delayMessage,
  )
}
