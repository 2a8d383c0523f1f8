/**
 * Makes a lock wait for the pending commands that could turn it into a takeover within a lock delay; it is then checked
 * again (core/methods/kv/contested-locks.ts). Which commands end a session is never predicted: the store tries them
 * out. The end of another token's session waits for that session's locks and queries, since its authorization depends on
 * them. All other writes stay pipelined.
 */

import { InFlightMap, InFlightSet } from '../../base/data/in-flight.ts'
import type { Index } from '../../base/text/units.ts'
import { contestedKeys, isRival, type Lock, locksOf } from '../../core/methods/kv/contested-locks.ts'
import { sessionsEndedByOthers } from '../../core/methods/kv/session-end.ts'
import { sessionKey } from '../../core/store/engine/tables.ts'
import { takesDelayedKey } from '../../core/store/kv/lock-delays.ts'
import { needsRollback } from '../../core/store/sliced-write.ts'
import type { Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import type { PendingWrites } from './pending-writes.ts'

interface Pending {
  command: Command
  /** Resolves when the command is applied or has failed. */
  settled: Promise<void>
}

export function trackPendingLocks(store: Pick<Store, 'read' | 'tryOut' | 'applied' | 'onCommit'>): PendingWrites {
  /** In the order of the log. */
  const pending = new InFlightSet<Pending>()
  /** By key and session, the last pending lock. Until it is applied, the key's holder is unknown. */
  const locking = new InFlightMap<string, Map<string, Pending>>()
  /** By session, its last pending lock or query. */
  const lastHolds = new InFlightMap<string, Pending>()
  /** A command leaves `pending` a few microtasks after its commit. Meanwhile these two differ. */
  let committedIndex: Index = 0
  let settledIndex: Index = 0
  store.onCommit(({ index }) => {
    committedIndex = index
  })

  function pendingRival(lock: Lock): Promise<void> | undefined {
    for (const [session, { settled }] of locking.get(lock.Key) ?? [])
      if (store.read((txn) => isRival(txn, session, lock))) return settled
    return undefined
  }

  /** For a transaction that frees a contested key and takes it. */
  function pendingInvalidation(command: Command): Promise<void> | undefined {
    const keys = store.read((txn) => contestedKeys(txn, command))
    if (keys.length === 0 || pending.size === 0) return undefined
    const ahead = [...pending]
    if (committedIndex > settledIndex) return ahead[0]!.settled
    // Plain KV writes matter only as the condition of a later command.
    const last = ahead.findLastIndex((each) => each.command.type !== 'KVS')
    const trial = store.tryOut([...ahead.slice(0, last + 1).map((each) => each.command), command])
    const isSafe =
      typeof trial === 'object' &&
      !needsRollback(trial.result) &&
      !ahead.some((each) => awaitsUnknownIndex(each.command, store.applied)) &&
      !store.read((txn) => keys.some((key) => takesDelayedKey(trial.changes, txn, key)))
    return isSafe ? undefined : ahead.at(-1)!.settled
  }

  return {
    track(write, next) {
      const { command } = write
      const outcome = next(write)
      const locks = locksOf(command)
      const holders = holdersOf(command, locks)
      const settle = (index: Index) => {
        settledIndex = Math.max(settledIndex, index)
        pending.delete(entry)
        for (const { Key, Session } of locks) {
          const sessions = locking.get(Key)
          if (sessions?.get(Session) === entry) sessions.delete(Session)
          if (sessions?.size === 0) locking.delete(Key)
        }
        for (const id of holders) if (lastHolds.get(id) === entry) lastHolds.delete(id)
      }
      const settled = outcome.then(
        ({ index }) => settle(index),
        () => settle(0),
      )
      const entry: Pending = { command, settled }
      if (pending.size === 0) settledIndex = committedIndex
      pending.add(entry)
      for (const { Key, Session } of locks) locking.set(Key, (locking.get(Key) ?? new Map()).set(Session, entry))
      for (const id of holders) lastHolds.set(id, entry)
      return outcome
    },

    conflict(command) {
      let conflict: Promise<void> | undefined
      if (lastHolds.size > 0)
        for (const id of sessionsEndedByOthers(command)) conflict ??= lastHolds.get(sessionKey(id))?.settled
      const locks = locksOf(command)
      if (locks.length === 0) return conflict
      for (const lock of locks) conflict ??= pendingRival(lock)
      return conflict ?? pendingInvalidation(command)
    },
  }
}

const NONE: readonly string[] = []

/** The keys of the sessions that a command gives a lock or a query. */
function holdersOf(command: Command, locks: readonly Lock[]): readonly string[] {
  if (locks.length > 0) return locks.map(({ Session }) => sessionKey(Session))
  const session = command.type === 'PreparedQuery' ? command.body.Query?.Session : undefined
  return session ? [sessionKey(session)] : NONE
}

/** Whether a condition names the index of a pending command, which a trial does not know. */
function awaitsUnknownIndex({ type, body }: Command, applied: Index): boolean {
  if (type === 'KVS') return body.DirEnt.ModifyIndex > applied
  if (type !== 'Txn') return false
  return (body.Ops ?? []).some(
    ({ KV, Node, Service, Check }) =>
      ((KV?.DirEnt ?? Node?.Node ?? Service?.Service ?? Check?.Check)?.ModifyIndex ?? 0) > applied,
  )
}
