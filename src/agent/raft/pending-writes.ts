/**
 * Tracks commands that are proposed but not yet applied. Writes are validated and authorized against the applied state.
 * If a pending command is about to create, delete or give a new owner to rows that a write touches, the write must wait
 * for that command and run again. All other writes stay pipelined. Only the leader's decision to propose is affected:
 * every server applies the log as Consul does.
 */
import { tokenDependencies, writeScope } from '../../core/methods/write-scope.ts'
import type { Store } from '../../core/store/store.ts'
import type { AclToken } from '../../model/acl/acl.ts'
import type { Command } from '../../model/command.ts'
import { PendingKeys } from './pending-keys.ts'
import type { Stage } from './stages.ts'

export interface PendingWrites {
  track: Stage
  /**
   * @returns a promise that resolves when a conflicting command is applied or has failed; undefined without a conflict
   */
  conflict(command: Command): Promise<unknown> | undefined
}

export interface PendingTokenChanges {
  /**
   * Like `conflict`, for the commands that change what a token may do. A write with that token would otherwise take
   * effect after its revocation has been acknowledged.
   */
  tokenConflict(token: AclToken | undefined): Promise<unknown> | undefined
}

/** @param sharedNode see `writeScope` */
export function trackPendingWrites(
  store: Pick<Store, 'read'>,
  sharedNode?: string,
): PendingWrites & PendingTokenChanges {
  /** By the keys that the commands change (`WriteScope.changes`). */
  const pending = new PendingKeys()
  /** Only the commands of ACL objects, so that it is empty for most writes. */
  const pendingAcls = new PendingKeys()
  const scopeOf = (command: Command) => store.read((txn) => writeScope(txn, command, sharedNode))

  return {
    track(write, next) {
      const { command } = write
      const scope = scopeOf(command)
      const outcome = next(write)
      if (scope === undefined) return outcome
      // While a conflicting command is pending, the applied state cannot predict what this one will change, so hold
      // every key that it depends on.
      pending.hold(pending.find(scope.depends) === undefined ? scope.changes : scope.depends, outcome)
      pending.hold(scope.instances, outcome)
      if (command.type.startsWith('ACL')) pendingAcls.hold(scope.changes, outcome)
      return outcome
    },

    conflict(command) {
      const scope = pending.isEmpty ? undefined : scopeOf(command)
      return scope && (pending.find(scope.depends) ?? pending.find(scope.instances))
    },

    tokenConflict(token) {
      if (token === undefined || pendingAcls.isEmpty) return undefined
      return pendingAcls.find(store.read((txn) => tokenDependencies(txn, token)))
    },
  }
}
