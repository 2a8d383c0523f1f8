/**
 * Tracks commands that are proposed but not yet applied. Writes are authorized against the applied state. If a pending
 * command is about to change the owner of rows that a write touches, the write must wait for that command and be
 * authorized again. All other writes stay pipelined. Only the leader's decision to propose is affected: every server
 * applies the log as Consul does.
 */
import { writeScope } from '../../core/methods/write-scope.ts'
import type { Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import type { Replica } from './replica.ts'

export interface PendingWrites {
  /** Wraps the replica's `propose`. Every proposer must use it, including the leader's background tasks. */
  propose: Replica['propose']
  /** @returns a promise that resolves when a conflicting command is applied or has failed; undefined without a conflict */
  conflict(command: Command): Promise<void> | undefined
}

export function trackPendingWrites(store: Pick<Store, 'read'>, replica: Pick<Replica, 'propose'>): PendingWrites {
  /** The pending commands, by the keys that they change (`WriteScope.changes`). No set is empty. */
  const pending = new Map<string, Set<Promise<void>>>()
  const scopeOf = (command: Command) => store.read((txn) => writeScope(txn, command))

  function hold(keys: readonly string[], outcome: Promise<unknown>): void {
    const release = () => {
      for (const key of keys) {
        const holders = pending.get(key)
        if (holders?.delete(settled) && holders.size === 0) pending.delete(key)
      }
    }
    const settled = outcome.then(release, release)
    for (const key of keys) pending.set(key, (pending.get(key) ?? new Set()).add(settled))
  }

  return {
    propose(command, accessor) {
      const scope = scopeOf(command)
      const outcome = replica.propose(command, accessor)
      if (scope === undefined) return outcome
      // While a conflicting command is pending, the applied state cannot predict what this one will change, so hold
      // every key that it depends on.
      const keys = scope.depends.some((key) => pending.has(key)) ? scope.depends : scope.changes
      if (keys.length > 0) hold(keys, outcome)
      return outcome
    },

    conflict(command) {
      if (pending.size === 0) return undefined
      const key = scopeOf(command)?.depends.find((each) => pending.has(each))
      return key === undefined ? undefined : pending.get(key)!.values().next().value
    },
  }
}
