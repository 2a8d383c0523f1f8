/**
 * RPC methods for federation states, which publish each datacenter's mesh gateways. They are written in the primary
 * datacenter and replicated to the others. Source: Consul's agent/consul/federation_state_endpoint.go.
 */
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { isZeroTime, timeOf } from '../../../model/time.ts'
import { federationState, federationStates } from '../../store/mesh/federation-state.ts'
import { mayReadInstance } from '../catalog/health.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'

export const federationStateMethods = {
  'FederationState.Apply': {
    kind: 'write',
    propose(_txn, args, authorizer, env) {
      requirePermission(authorizer, 'operator', 'write', '')
      const { Op, State } = args
      if (State === null || State.Datacenter === '') {
        throw refused('invalid request: missing federation state datacenter')
      }
      if (Op !== 'upsert' && Op !== 'delete') throw refused(`Invalid federation state operation: ${String(Op)}`)
      const UpdatedAt = Op === 'upsert' && isZeroTime(State.UpdatedAt) ? timeOf(env.now) : State.UpdatedAt
      return { command: { type: 'FederationState', body: { ...args, State: { ...State, UpdatedAt } } } }
    },
    reply: (result) => result.kind === 'bool' && result.value,
  },

  'FederationState.Get': {
    kind: 'read',
    run(txn, args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      return federationState(txn, args.Datacenter)
    },
  },

  'FederationState.List': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      return federationStates(txn)
    },
  },

  'FederationState.ListMeshGateways': {
    kind: 'read',
    run(txn, _args, authorizer) {
      const { Index, States } = federationStates(txn)
      const DatacenterNodes: Record<string, CheckServiceNode[]> = {}
      for (const { Datacenter, MeshGateways } of States) {
        const visibleRows = (MeshGateways ?? []).filter(
          (gateway) => authorizer.all || mayReadInstance(authorizer, gateway),
        )
        if (visibleRows.length > 0) DatacenterNodes[Datacenter] = visibleRows
      }
      return { Index, DatacenterNodes }
    },
  },
} satisfies Partial<MethodTable>
