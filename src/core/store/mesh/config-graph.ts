/**
 * Validates the write or deletion of a config entry against all others. Every affected discovery chain must still
 * compile, and the services of ingress listeners must have the listener's protocol. All servers of a cluster must agree
 * on the result. Source: Consul's agent/consul/state/config_entry.go.
 */
import { drain, SliceCounter, type Slices } from '../../../base/slices.ts'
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
import { refused } from '../../../model/errors.ts'
import { type ChainSummary, DEFAULT_PROTOCOL, isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey } from '../engine/tables.ts'
import {
  CHAIN_KINDS,
  chainEntries,
  entriesOf,
  type Proposal,
  relatedServices,
  summarizeInSteps,
} from './chain-entries.ts'
import { entriesReferencing, hasL7Permissions, intentionsToValidate } from './config-index.ts'
import {
  checkExported,
  exportedNames,
  validateChainIsLocal,
  validateNoNewTargets,
  validatePermissiveMode,
  validateProvidersExist,
  validateProviderUnused,
} from './config-links.ts'
import { forEachService, SERVICE_UNITS } from './each-service.ts'

/** @throws ConsulError refused */
export function checkGraph(txn: ReadTxn, proposal: Proposal): void {
  drain(checkGraphInSlices(txn, proposal))
}

export function* checkGraphInSlices(txn: ReadTxn, proposal: Proposal): Slices<void> {
  const { kind, name, next } = proposal
  switch (kind) {
    case 'service-router':
    case 'service-splitter':
    case 'service-resolver':
      return yield* checkServices(txn, proposal)
    case 'service-defaults':
      validatePermissiveMode(txn, next as ServiceDefaults | undefined)
      return yield* checkServices(txn, proposal)
    case 'proxy-defaults':
      if (name !== PROXY_CONFIG_GLOBAL) return
      validatePermissiveMode(txn, next as ProxyDefaults | undefined)
      return yield* checkServices(txn, proposal)
    case 'ingress-gateway':
      rejectNameClash(txn, name, kind, 'terminating-gateway')
      if (next !== undefined) yield* checkServices(txn, proposal)
      return
    case 'terminating-gateway':
      rejectNameClash(txn, name, kind, 'ingress-gateway')
      return yield* checkServices(txn, proposal)
    case 'service-intentions':
      if (next === undefined) return
      validateProvidersExist(txn, next as ServiceIntentions)
      return yield* checkServices(txn, proposal)
    case 'jwt-provider':
      if (next === undefined) validateProviderUnused(txn, name)
      return yield* checkServices(txn, proposal)
    case 'exported-services':
      if (next !== undefined) yield* checkExported(txn, next as ExportedServices)
      return
    case 'mesh':
      return
    default:
      return yield* checkServices(txn, proposal)
  }
}

/** Validates the affected chains, the ingress gateways that route to them, and their L7 intentions. */
function* checkServices(txn: ReadTxn, proposal: Proposal): Slices<void> {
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
  // Like Consul, validate the chains of services that have intentions, whatever the proposal. A service without a
  // router, splitter or resolver cannot fail and is skipped.
  for (const each of CHAIN_KINDS) {
    for (const { Name } of intentions)
      if (txn.get('config-entries', configKey(each, Name)) !== undefined) chains.add(Name)
  }
  if (kind === 'service-intentions') chains.add(name)
  const withL7 = intentions.filter(hasL7Permissions)
  for (const gateway of gateways) yield* forEachService(relatedServices(gateway), (service) => chains.add(service))
  for (const entry of withL7) chains.add(entry.Name)

  const slice = new SliceCounter()
  const compiled = new Map<string, ChainSummary>()
  for (const service of chains) {
    if (slice.full(SERVICE_UNITS)) yield
    const entries = chainEntries(txn, service, proposal)
    const summary = yield* summarizeInSteps(service, entries)
    compiled.set(service, summary)
    if (!exported(service)) continue
    validateChainIsLocal(service, entries)
    if (!isHttpLike(summary.protocol)) validateNoNewTargets(txn, service, entries)
  }
  // Protocols are checked more strictly when the gateway is edited than when one of its services is.
  for (const gateway of gateways) checkListeners(gateway, compiled, kind === 'ingress-gateway')
  for (const { Name } of withL7) {
    const { protocol } = compiled.get(Name)!
    if (isHttpLike(protocol)) continue
    throw refused(`service "${Name}" has protocol "${protocol}", which is incompatible with L7 intentions permissions`)
  }
}

function rejectNameClash(txn: ReadTxn, name: string, kind: ConfigKind, other: ConfigKind): void {
  if (txn.get('config-entries', configKey(other, name)) === undefined) return
  throw refused(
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
      throw refused(
        `service "${Name}" has protocol "${protocol}", which does not match defined listener protocol "${listener.Protocol}"`,
      )
    }
  }
}
