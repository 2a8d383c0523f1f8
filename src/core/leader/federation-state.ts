/**
 * What a leader writes of federation states: its own datacenter's mesh gateways where they are told otherwise, and what the
 * primary datacenter has of all. Source: Consul's agent/consul/leader_federation_state_ae.go and
 * federation_state_replication.go.
 */
import type { Command } from '../../model/command.ts'
import type { FederationState } from '../../model/federation-state.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import { sameCheck, sameNode, sameService } from '../store/catalog/same.ts'
import { fold } from '../store/engine/tables.ts'

/** Whether these gateways are what is told already, but for indexes. */
export function sameGateways(told: readonly CheckServiceNode[], gateways: readonly CheckServiceNode[]): boolean {
  return told.length === gateways.length && told.every((before, at) => sameInstance(before, gateways[at]!))
}

function sameInstance(a: CheckServiceNode, b: CheckServiceNode): boolean {
  return (
    sameNode(a.Node, b.Node) &&
    sameService(a.Service, b.Service) &&
    a.Checks.length === b.Checks.length &&
    a.Checks.every((check, at) => sameCheck(check, b.Checks[at]!))
  )
}

/** @param own what a secondary datacenter has @param primary what the primary one has */
export function federationReplication(
  own: readonly FederationState[],
  primary: readonly FederationState[],
  Datacenter: string,
): Command[] {
  const here = new Map(own.map((state) => [fold(state.Datacenter), state]))
  const there = new Set(primary.map((state) => fold(state.Datacenter)))
  const gone = own.filter((state) => !there.has(fold(state.Datacenter)))
  const changed = primary.filter((state) => !isCopy(here.get(fold(state.Datacenter)), state))
  return [
    ...gone.map((State): Command => ({ type: 'FederationState', body: { Datacenter, Op: 'delete', State } })),
    ...changed.map((state): Command => {
      const State = { ...state, PrimaryModifyIndex: state.ModifyIndex }
      return { type: 'FederationState', body: { Datacenter, Op: 'upsert', State } }
    }),
  ]
}

/** The time tells a primary that began anew from the former one. */
function isCopy(copy: FederationState | undefined, { ModifyIndex, UpdatedAt }: FederationState): boolean {
  if (copy?.PrimaryModifyIndex !== ModifyIndex) return false
  return copy.UpdatedAt.seconds === UpdatedAt.seconds && copy.UpdatedAt.nanos === UpdatedAt.nanos
}
