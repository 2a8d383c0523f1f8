/**
 * Whether a configuration entry may be set or deleted beside all others: every discovery chain that it touches must
 * still compile, and ingress gateways must find the protocols that their listeners speak. Every server of a cluster
 * refuses alike. Source: Consul's agent/consul/state/config_entry.go.
 */
import {
  type ConfigKind,
  type ExportedServices,
  type IngressGateway,
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceDefaults,
  type ServiceIntentions,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import { DEFAULT_PROTOCOL, isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey } from '../engine/tables.ts'
import {
  CHAIN_KINDS,
  type ChainSummary,
  chainEntries,
  entriesOf,
  type Proposal,
  relatedServices,
  summarizeChain,
} from './chain-entries.ts'
import { entriesReferencing, hasL7Permissions, intentionsToValidate } from './config-index.ts'
import {
  checkExported,
  exportedNames,
  refuseCrossing,
  refuseMissingProviders,
  refuseNewTargets,
  refusePermissive,
  refuseUsedProvider,
} from './config-links.ts'

/** @throws ConsulError refused */
export function checkGraph(txn: ReadTxn, proposal: Proposal): void {
  const { kind, name, next } = proposal
  switch (kind) {
    case 'service-router':
    case 'service-splitter':
    case 'service-resolver':
      return checkServices(txn, proposal)
    case 'service-defaults':
      refusePermissive(txn, next as ServiceDefaults | undefined)
      return checkServices(txn, proposal)
    case 'proxy-defaults':
      if (name !== PROXY_CONFIG_GLOBAL) return
      refusePermissive(txn, next as ProxyDefaults | undefined)
      return checkServices(txn, proposal)
    case 'ingress-gateway':
      refuseClash(txn, name, kind, 'terminating-gateway')
      if (next !== undefined) checkServices(txn, proposal)
      return
    case 'terminating-gateway':
      refuseClash(txn, name, kind, 'ingress-gateway')
      return checkServices(txn, proposal)
    case 'service-intentions':
      if (next === undefined) return
      refuseMissingProviders(txn, next as ServiceIntentions)
      return checkServices(txn, proposal)
    case 'jwt-provider':
      if (next === undefined) refuseUsedProvider(txn, name)
      return checkServices(txn, proposal)
    case 'exported-services':
      if (next !== undefined) checkExported(txn, next as ExportedServices)
      return
    case 'mesh':
      return
    default:
      return checkServices(txn, proposal)
  }
}

/** What the proposal touches: chains, gateways that lead to them, and intentions that look into their requests. */
function checkServices(txn: ReadTxn, proposal: Proposal): void {
  const { kind, name, next } = proposal
  const chains = new Set<string>()
  const exported = exportedNames(txn, proposal)
  let gateways: IngressGateway[] = []
  let intentions: ServiceIntentions[] = []
  if (kind === 'proxy-defaults') {
    for (const each of CHAIN_KINDS) for (const entry of entriesOf(txn, each)) chains.add(entry.Name)
    gateways = [...entriesOf(txn, 'ingress-gateway')]
    intentions = intentionsToValidate(txn, proposal, exported)
  } else if (kind === 'ingress-gateway') {
    gateways = [next as IngressGateway]
  } else if (kind === 'service-intentions') {
    intentions = [next as ServiceIntentions]
  } else {
    chains.add(name)
    for (const each of CHAIN_KINDS) for (const entry of entriesReferencing(txn, each, name)) chains.add(entry.Name)
    gateways = entriesReferencing(txn, 'ingress-gateway', name)
    intentions = intentionsToValidate(txn, proposal, exported)
  }
  // Services with intentions count too, whatever is proposed: so it is in Consul. Without entries, nothing can be wrong.
  for (const each of CHAIN_KINDS) {
    for (const { Name } of intentions)
      if (txn.get('config-entries', configKey(each, Name)) !== undefined) chains.add(Name)
  }
  if (kind === 'service-intentions') chains.add(name)
  const looking = intentions.filter(hasL7Permissions)
  for (const gateway of gateways) for (const service of relatedServices(gateway)) chains.add(service)
  for (const entry of looking) chains.add(entry.Name)

  const compiled = new Map<string, ChainSummary>()
  for (const service of chains) {
    const entries = chainEntries(txn, service, proposal)
    const summary = summarizeChain(service, entries)
    compiled.set(service, summary)
    if (!exported(service)) continue
    refuseCrossing(service, entries)
    if (!isHttpLike(summary.protocol)) refuseNewTargets(txn, service, entries)
  }
  // Who edits the gateway itself is held to its protocols more strictly than who edits a service behind it.
  for (const gateway of gateways) checkListeners(gateway, compiled, kind === 'ingress-gateway')
  for (const { Name } of looking) {
    const { protocol } = compiled.get(Name)!
    if (isHttpLike(protocol)) continue
    throw new ConsulError(
      'refused',
      `service "${Name}" has protocol "${protocol}", which is incompatible with L7 intentions permissions`,
    )
  }
}

function refuseClash(txn: ReadTxn, name: string, kind: ConfigKind, other: ConfigKind): void {
  if (txn.get('config-entries', configKey(other, name)) === undefined) return
  throw new ConsulError(
    'refused',
    `cannot create a "${kind}" config entry with name "${name}", a "${other}" config entry with that name already exists`,
  )
}

function checkListeners(gateway: IngressGateway, compiled: Map<string, ChainSummary>, strict: boolean): void {
  for (const listener of gateway.Listeners ?? []) {
    for (const { Name } of listener.Services ?? []) {
      if (Name === WILDCARD) continue
      const { protocol, top } = compiled.get(Name)!
      if (protocol === listener.Protocol) continue
      if (!strict && listener.Protocol === DEFAULT_PROTOCOL && top === 'resolver') continue
      throw new ConsulError(
        'refused',
        `service "${Name}" has protocol "${protocol}", which does not match defined listener protocol "${listener.Protocol}"`,
      )
    }
  }
}
