/** The RPC methods of failovers: their declaration, and the read with which a leader follows a target. */

import { FAILOVERS_MAX } from '../../../base/limits/table.ts'
import { secretsEqual } from '../../../base/logging/secrets.ts'
import { SliceCounter } from '../../../base/slices.ts'
import { failoverError, type ListedFailover, type ServiceUpdate } from '../../../model/sites/failover.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold, serviceNamePrefix } from '../../store/engine/tables.ts'
import { declarations, declareCommand, findDeclaration, removeCommand } from '../../store/sites/declarations.ts'
import { failedOverNames, lacksDeclaration, reachableTargets } from '../../store/sites/failover.ts'
import { exportedInstances, exportedText } from '../../store/sites/failover-exports.ts'
import { systemMetadataIndex } from '../../store/system-metadata.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, type Read, sliced } from '../table.ts'
import { grantFor } from './declarations.ts'

/** A reply takes no further service beyond this size, so that it crosses a slow WAN before the target is skipped. */
const REPLY_CHARS_MAX = 512 << 10

/** Names ignore case, and ACL rules do not. The spelling of a registered instance counts before the declared one. */
function requireOwner(txn: ReadTxn, authorizer: Authorizer, declared: string): void {
  const [instance] = txn.by('services-by-name', serviceNamePrefix(declared))
  requirePermission(authorizer, 'service', 'write', instance?.Service.Service ?? declared)
}

export const failoverMethods = {
  'Failover.Set': {
    kind: 'write',
    serialized: 'declarations',
    propose(txn, args, authorizer, env) {
      const { Service, Nearest, Tags } = args
      requirePermission(authorizer, 'service', 'write', Service)
      const problem = failoverError(args)
      if (problem !== undefined) throw refused(problem)
      const existing = findDeclaration(txn, 'failover', Service)
      requireOwner(txn, authorizer, existing?.Service ?? Service)
      if (existing === undefined && declarations(txn, 'failover').length >= FAILOVERS_MAX)
        throw refused(`Too many failovers: at most ${FAILOVERS_MAX} services can have one`)
      const Datacenters = args.Datacenters.map(fold)
      // A datacenter that is lost and has been reaped must not keep its declarations from being changed.
      const known = new Set([env.datacenter, ...(env.datacenters?.() ?? []), ...(existing?.Datacenters ?? [])])
      const unknown = Datacenters.find((name) => !known.has(name))
      if (unknown !== undefined)
        throw refused(
          `Unknown datacenter ${JSON.stringify(unknown)}: the known ones are ${[...known].sort().join(', ')}`,
        )
      const declaration = { Service, Datacenters, Nearest, Tags, ...grantFor(existing, env) }
      if (JSON.stringify(declaration) === JSON.stringify(existing)) return { response: { Changed: false } }
      return { command: declareCommand(env.datacenter, 'failover', Service, declaration) }
    },
    reply: () => ({ Changed: true }),
  },

  'Failover.Delete': {
    kind: 'write',
    serialized: 'declarations',
    propose(txn, { Service }, authorizer, env) {
      requirePermission(authorizer, 'service', 'write', Service)
      const existing = findDeclaration(txn, 'failover', Service)
      if (existing === undefined) return { response: { Found: false } }
      requireOwner(txn, authorizer, existing.Service)
      return { command: removeCommand(env.datacenter, 'failover', Service) }
    },
    reply: () => ({ Found: true }),
  },

  'Failover.List': sliced<'Failover.List'>(function* (txn, args, authorizer) {
    let Index = systemMetadataIndex(txn)
    const Failovers: ListedFailover[] = []
    const slice = new SliceCounter()
    for (const declared of args.Service
      ? [findDeclaration(txn, 'failover', args.Service)]
      : declarations(txn, 'failover')) {
      if (declared === undefined || !authorizer.allowed('service', 'read', declared.Service)) continue
      const { Service, Datacenters, Nearest, Tags } = declared
      const state = yield* failedOverNames(txn, declared)
      Index = Math.max(Index, state.Index)
      const Reachable = reachableTargets(txn, declared).filter((each) => !lacksDeclaration(txn, Service, each))
      Failovers.push({ Service, Datacenters, Nearest, Tags, FailedOver: state.FailedOver, Reachable })
      if (slice.full(8)) yield
    }
    return { Index, Failovers }
  }),

  'Failover.Updates': failoverUpdates(true),
} satisfies Partial<MethodTable>

/** @param needsSecret false without ACLs: anyone may read the catalog, and each datacenter may be its own primary */
export function failoverUpdates(needsSecret: boolean): Read<'Failover.Updates'> {
  return {
    skipToken: true,
    ...sliced<'Failover.Updates'>(function* (txn, { Services }) {
      if (Services.length > FAILOVERS_MAX) throw refused(`More than ${FAILOVERS_MAX} services`)
      const found = {
        Index: systemMetadataIndex(txn),
        Updates: [] as ServiceUpdate[],
        Refused: [] as string[],
        HasMore: false,
      }
      const slice = new SliceCounter()
      let chars = 0
      for (const { Service, Secret, Version, Index: since } of Services) {
        if (slice.full(4)) yield
        if (needsSecret && !secretsEqual(findDeclaration(txn, 'failover', Service)?.Secret ?? '', Secret)) {
          found.Refused.push(Service)
          continue
        }
        const { version, index, instances } = yield* exportedInstances(txn, Service)
        found.Index = Math.max(found.Index, index)
        if (version === Version) continue
        found.HasMore ||= chars >= REPLY_CHARS_MAX
        if (found.HasMore) continue
        const update: ServiceUpdate = { Service, Version: version, Index: index, Hashes: [], Instances: [] }
        for (const each of instances) {
          update.Hashes.push(each.hash)
          if (each.index <= since) continue
          update.Instances.push(exportedText(each.instance))
          chars += update.Instances.at(-1)!.length
          if (slice.full(16)) yield
        }
        found.Updates.push(update)
      }
      return found
    }),
  }
}
