/**
 * Keeps a lock from passing a lock delay that is about to start. While a pending command may end the session that holds
 * the key, the lock waits for that command and is then checked again. All other locks stay pipelined.
 */
import { holderDependencies, invalidations, lockedKeys } from '../../core/methods/kv/lock-scope.ts'
import type { Store } from '../../core/store/store.ts'
import { PendingKeys } from './pending-keys.ts'
import type { PendingWrites } from './pending-writes.ts'

/** @param inner proposes the commands, and may have conflicts of its own */
export function trackPendingLocks(
  store: Pick<Store, 'read' | 'count'>,
  inner: Pick<PendingWrites, 'propose'> & Partial<PendingWrites>,
): PendingWrites {
  const ending = new PendingKeys()
  /** Counts the proposed commands that may end a session. */
  let epoch = 0
  /** The last pending lock of each key. Until it is applied, the key's holder is unknown. */
  const locking = new Map<string, { epoch: number; settled: Promise<unknown> }>()

  function conflictOf(key: string): Promise<unknown> | undefined {
    const last = locking.get(key)
    if (last !== undefined && last.epoch !== epoch) return last.settled
    return ending.isEmpty ? undefined : ending.find(store.read((txn) => holderDependencies(txn, key)))
  }

  return {
    propose(command, accessor) {
      if (store.count('sessions') === 0) return inner.propose(command, accessor)
      const ended = store.read((txn) => invalidations(txn, command))
      const outcome = inner.propose(command, accessor)
      for (const key of lockedKeys(command)) {
        const release = (): boolean => locking.get(key) === lock && locking.delete(key)
        const lock = { epoch, settled: outcome.then(release, release) }
        locking.set(key, lock)
      }
      if (ended.length > 0) epoch += 1
      ending.hold(ended, outcome)
      return outcome
    },

    conflict(command) {
      let conflict = inner.conflict?.(command)
      for (const key of lockedKeys(command)) conflict ??= conflictOf(key)
      return conflict
    },
  }
}
