/**
 * Tracks commands that are proposed but not yet applied. Writes are authorized against the applied state. If a pending
 * command is about to change the owner of rows that a write touches, the write must wait for that command and be
 * authorized again. All other writes stay pipelined. Only the leader's decision to propose is affected: every server
 * applies the log as Consul does.
 */
import { writeScope } from '../../core/methods/write-scope.ts'
import type { Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { PendingKeys } from './pending-keys.ts'
import type { Replica } from './replica.ts'

export interface PendingWrites {
  /** Wraps the replica's `propose`. Every proposer must use it, including the leader's background tasks. */
  propose: Replica['propose']
  /** @returns a promise that resolves when a conflicting command is applied or has failed; undefined without a conflict */
  conflict(command: Command): Promise<unknown> | undefined
}

export function trackPendingWrites(store: Pick<Store, 'read'>, replica: Pick<Replica, 'propose'>): PendingWrites {
  /** By the keys that the commands change (`WriteScope.changes`). */
  const pending = new PendingKeys()
  const scopeOf = (command: Command) => store.read((txn) => writeScope(txn, command))

  return {
    propose(command, accessor) {
      const scope = scopeOf(command)
      const outcome = replica.propose(command, accessor)
      if (scope === undefined) return outcome
      // While a conflicting command is pending, the applied state cannot predict what this one will change, so hold
      // every key that it depends on.
      pending.hold(pending.find(scope.depends) === undefined ? scope.changes : scope.depends, outcome)
      return outcome
    },

    conflict: (command) => (pending.isEmpty ? undefined : pending.find(scopeOf(command)?.depends ?? [])),
  }
}
