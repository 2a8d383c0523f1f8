/**
 * What entries say of each other besides discovery chains: what the mesh allows proxies, which providers of tokens
 * intentions need, and what services that peers use may do.
 */
import {
  type ExportedServices,
  MESH_NAME,
  type Mesh,
  type ProxyDefaults,
  type ServiceDefaults,
  type ServiceIntentions,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import type { CompiledDiscoveryChain } from '../../../model/discovery-chain.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type ChainEntries, compileChain } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey } from '../engine/tables.ts'
import { CHAIN_KINDS, chainEntries, entriesOf, type Proposal, questionFor } from './chain-entries.ts'

/** Proxies may only begin to take plain connections where the mesh's own entry allows it. */
export function refusePermissive(txn: ReadTxn, next: ServiceDefaults | ProxyDefaults | undefined): void {
  if (next?.MutualTLSMode !== 'permissive') return
  const before = txn.get('config-entries', configKey(next.Kind, next.Name)) as typeof next | undefined
  const mesh = txn.get('config-entries', configKey('mesh', MESH_NAME)) as Mesh | undefined
  if (before?.MutualTLSMode === 'permissive' || mesh?.AllowEnablingPermissiveMutualTLS) return
  throw new ConsulError(
    'refused',
    'MutualTLSMode=permissive needs AllowEnablingPermissiveMutualTLS=true in the mesh config entry',
  )
}

function providersOf({ JWT, Sources }: ServiceIntentions): Set<string> {
  const demands = (Sources ?? []).flatMap(({ Permissions }) => (Permissions ?? []).map((each) => each.JWT))
  return new Set([JWT, ...demands].flatMap((each) => (each?.Providers ?? []).map(({ Name }) => Name)))
}

export function refuseMissingProviders(txn: ReadTxn, entry: ServiceIntentions): void {
  for (const name of providersOf(entry)) {
    if (txn.get('config-entries', configKey('jwt-provider', name)) !== undefined) continue
    throw new ConsulError('refused', `Referenced JWT Provider does not exist. Provider Name: ${name}`)
  }
}

export function refuseUsedProvider(txn: ReadTxn, name: string): void {
  for (const entry of entriesOf(txn, 'service-intentions')) {
    if (!providersOf(entry).has(name)) continue
    const where = `Provider name: ${name}, intention name: ${entry.Name}`
    throw new ConsulError('refused', `cannot delete jwt provider config entry referenced by an intention. ${where}`)
  }
}

/** Whether a service is exported to some peer, once the proposal is in force. */
export function exportedNames(txn: ReadTxn, { name, next }: Proposal): (service: string) => boolean {
  const entry = txn.get('config-entries', configKey('exported-services', 'default')) as ExportedServices | undefined
  const names = namedExports(entry)
  if (!names.delete(WILDCARD)) return (service) => names.has(service)
  const hasChain = (service: string) =>
    CHAIN_KINDS.some((kind) => txn.get('config-entries', configKey(kind, service))?.Name === service)
  return (service) => names.has(service) || (service === name ? next !== undefined : hasChain(service))
}

function namedExports(entry: ExportedServices | undefined): Set<string> {
  const toPeer = (entry?.Services ?? []).filter(({ Consumers }) => (Consumers ?? []).some(({ Peer }) => Peer !== ''))
  return new Set(toPeer.map(({ Name }) => Name))
}

/** To peers: named one by one, or all that have a discovery chain. */
function exportsOf(txn: ReadTxn, entry: ExportedServices): Set<string> {
  const names = namedExports(entry)
  if (!names.delete(WILDCARD)) return names
  for (const kind of CHAIN_KINDS) for (const { Name } of entriesOf(txn, kind)) names.add(Name)
  // Whatever kind is proposed, its name counts: so it is in Consul.
  return names.add(entry.Name)
}

export function checkExported(txn: ReadTxn, entry: ExportedServices): void {
  for (const name of exportsOf(txn, entry)) refuseCrossing(name, chainEntries(txn, name))
}

/** Peers reach what is in this datacenter and no further. */
export function refuseCrossing(service: string, entries: ChainEntries): void {
  const what = crossingOf(entries)
  if (what !== undefined) throw new ConsulError('refused', `peer exported service "${service}" contains ${what}`)
}

/** How a chain leaves this datacenter, if it does. */
export function crossingOf({ resolvers }: ChainEntries): string | undefined {
  for (const { Redirect, Failover } of resolvers.values()) {
    if (Redirect?.Datacenter) return 'cross-datacenter resolver redirect'
    if (Redirect?.Peer) return 'cross-peer resolver redirect'
    const ways = Object.values(Failover ?? {})
    if (ways.some(({ Datacenters, Targets }) => Datacenters?.length || Targets?.some((each) => each.Datacenter))) {
      return 'cross-datacenter failover'
    }
  }
  return undefined
}

/** Peers know a service whose requests nobody looks into by the identities behind it, which must stay the same. */
export function refuseNewTargets(txn: ReadTxn, service: string, entries: ChainEntries): void {
  const chain = compileChain(questionFor(service), entries)
  const before = identities(compileChain(questionFor(service), chainEntries(txn, service)))
  for (const [identity, target] of identities(chain)) {
    if (before.has(identity)) continue
    throw new ConsulError(
      'refused',
      `peer exported service "${service}" uses protocol="${chain.Protocol}" and cannot introduce new discovery chain targets like "${target}"`,
    )
  }
}

/** With a target of each; those that only failover leads to do not count. */
function identities({ Nodes, Targets }: CompiledDiscoveryChain): Map<string, string> {
  const spare = new Set(Object.values(Nodes ?? {}).flatMap(({ Resolver }) => Resolver?.Failover?.Targets ?? []))
  const main = Object.values(Targets ?? {}).filter(({ ID }) => !spare.has(ID))
  return new Map(
    main.map(({ ID, Peer, Datacenter, Namespace, Service }) => [[Peer, Datacenter, Namespace, Service].join('\0'), ID]),
  )
}
