/**
 * Decides which federation states a leader writes: its own datacenter's when the mesh gateways changed, and those
 * replicated from the primary. Source: Consul's agent/consul/leader_federation_state_ae.go and
 * federation_state_replication.go.
 */

import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { Command } from '../../model/command.ts'
import type { FederationState } from '../../model/mesh/federation-state.ts'
import { sameCheck, sameNode, sameService } from '../store/catalog/same.ts'
import { fold } from '../store/engine/tables.ts'

/** Whether the gateways equal the published ones, ignoring Raft indexes. */
export function sameGateways(published: readonly CheckServiceNode[], gateways: readonly CheckServiceNode[]): boolean {
  return published.length === gateways.length && published.every((before, at) => sameInstance(before, gateways[at]!))
}

function sameInstance(a: CheckServiceNode, b: CheckServiceNode): boolean {
  return (
    sameNode(a.Node, b.Node) &&
    sameService(a.Service, b.Service) &&
    a.Checks.length === b.Checks.length &&
    a.Checks.every((check, at) => sameCheck(check, b.Checks[at]!))
  )
}

/**
 * @param own the secondary datacenter's states
 * @param primary the primary datacenter's states
 */
export function federationReplication(
  own: readonly FederationState[],
  primary: readonly FederationState[],
  Datacenter: string,
): Command[] {
  const local = new Map(own.map((state) => [fold(state.Datacenter), state]))
  const remote = new Set(primary.map((state) => fold(state.Datacenter)))
  const removed = own.filter((state) => !remote.has(fold(state.Datacenter)))
  const changed = primary.filter((state) => !isCopy(local.get(fold(state.Datacenter)), state))
  return [
    ...removed.map((State): Command => ({ type: 'FederationState', body: { Datacenter, Op: 'delete', State } })),
    ...changed.map((state): Command => {
      const State = { ...state, PrimaryModifyIndex: state.ModifyIndex }
      return { type: 'FederationState', body: { Datacenter, Op: 'upsert', State } }
    }),
  ]
}

/**
 * Whether the local copy is up to date. Compares the timestamp as well as the primary's index, since a rebuilt primary
 * may reuse indexes.
 */
function isCopy(copy: FederationState | undefined, { ModifyIndex, UpdatedAt }: FederationState): boolean {
  if (copy?.PrimaryModifyIndex !== ModifyIndex) return false
  return copy.UpdatedAt.seconds === UpdatedAt.seconds && copy.UpdatedAt.nanos === UpdatedAt.nanos
}
