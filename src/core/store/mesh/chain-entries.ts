/**
 * Collects the config entries that a service's discovery chain needs, optionally with a proposed entry in place of the
 * stored one.
 */
import { drain, type Slices } from '../../../base/slices.ts'
import {
  type ConfigEntry,
  type ConfigKind,
  type EntryOf,
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceDefaults,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import {
  type ChainEntries,
  type ChainSummary,
  type CompileRequest,
  checkChainInSteps,
  compileChain,
  DEFAULT_NAMESPACE,
  DEFAULT_PROTOCOL,
  globalProtocol,
} from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey, configPrefix } from '../engine/tables.ts'

/** Placeholders: neither value affects chain validation. */
const ANY_DATACENTER = 'dc1'
const ANY_TRUST_DOMAIN = 'b6fc9da3-03d4-4b5a-9134-c045e9b20152.consul'

/** The config entry kinds that make up a discovery chain. */
export const CHAIN_KINDS = ['service-router', 'service-splitter', 'service-resolver'] as const

/** A proposed change of a config entry. `next` is undefined for a deletion. */
export interface Proposal {
  kind: ConfigKind
  name: string
  next: ConfigEntry | undefined
}

/** Returns a compile request that is only suitable for validating a chain. */
export function validationRequest(service: string): CompileRequest {
  return {
    service,
    namespace: DEFAULT_NAMESPACE,
    datacenter: ANY_DATACENTER,
    useInDatacenter: ANY_DATACENTER,
    trustDomain: ANY_TRUST_DOMAIN,
    keepsNesting: true,
  }
}

/** Returns the services that an entry refers to. Only a router includes itself. */
export function relatedServices(entry: ConfigEntry): string[] {
  const found = new Set<string>()
  switch (entry.Kind) {
    case 'service-router':
      found.add(entry.Name)
      for (const { Destination } of entry.Routes ?? [])
        if (Destination !== null) found.add(Destination.Service || entry.Name)
      break
    case 'service-splitter':
      for (const { Service } of entry.Splits ?? []) found.add(Service || entry.Name)
      found.delete(entry.Name)
      break
    case 'service-resolver':
      if (entry.Redirect !== null) found.add(entry.Redirect.Service || entry.Name)
      for (const { Service, Targets } of Object.values(entry.Failover ?? {})) {
        if (Targets === null || Targets.length === 0) found.add(Service || entry.Name)
        // Targets in peered clusters cannot be validated here.
        else for (const target of Targets) if (target.Peer === '') found.add(target.Service || entry.Name)
      }
      found.delete(entry.Name)
      break
    case 'ingress-gateway':
      for (const { Services } of entry.Listeners ?? []) for (const { Name } of Services ?? []) found.add(Name)
      found.delete(WILDCARD)
      break
    default:
      break
  }
  return [...found].sort()
}

/** Lists all entries of a kind by name. */
export function* entriesOf<K extends ConfigKind>(txn: ReadTxn, kind: K): Iterable<EntryOf<K>> {
  for (const entry of txn.prefix('config-entries', configPrefix(kind))) yield entry as EntryOf<K>
}

/** Returns the proposed entry as chain compilation sees it. */
export function proposedEntry({ next }: Proposal): ConfigEntry | undefined {
  // Take the protocol from the `Protocol` field, not from `Config`. Consul's servers do, and all must agree, although
  // the field is empty in what a Consul leader proposes.
  return next?.Kind === 'proxy-defaults' ? { ...next, Config: { protocol: next.Protocol } } : next
}

/** Collects the entries that a service's chain may need, with the proposal in place of the stored entry. */
export function chainEntries(txn: ReadTxn, service: string, proposal?: Proposal): ChainEntries {
  function entry<K extends ConfigKind>(kind: K, name: string): EntryOf<K> | undefined {
    const proposed = proposal !== undefined && proposal.kind === kind && proposal.name === name
    return (proposed ? proposedEntry(proposal) : txn.get('config-entries', configKey(kind, name))) as
      | EntryOf<K>
      | undefined
  }

  const found: ChainEntries = {
    routers: new Map(),
    splitters: new Map(),
    resolvers: new Map(),
    services: new Map(),
    globalProxy: entry('proxy-defaults', PROXY_CONFIG_GLOBAL),
  }
  const defaults = new Set([service])
  const splitters = new Set([service])
  const resolvers = new Set<string>()
  const router = entry('service-router', service)
  if (router !== undefined) {
    found.routers.set(service, router)
    splitters.clear()
    for (const name of relatedServices(router)) splitters.add(name)
  }
  // Iterating a Set also visits the items added meanwhile.
  for (const name of splitters) {
    defaults.add(name)
    resolvers.add(name)
    const splitter = entry('service-splitter', name)
    if (splitter === undefined) continue
    found.splitters.set(name, splitter)
    for (const other of relatedServices(splitter)) splitters.add(other)
  }
  for (const name of resolvers) {
    defaults.add(name)
    const resolver = entry('service-resolver', name)
    if (resolver === undefined) continue
    found.resolvers.set(name, resolver)
    for (const other of relatedServices(resolver)) resolvers.add(other)
  }
  for (const name of defaults) {
    const own = entry('service-defaults', name)
    if (own !== undefined) found.services.set(name, own)
  }
  return found
}

/**
 * Whether the chain is one target, the service itself, as for the majority. It can be neither invalid nor large, so
 * validation need not compile it.
 */
export function isPlainChain({ routers, splitters, resolvers }: ChainEntries): boolean {
  if (routers.size + splitters.size > 0) return false
  for (const { Redirect, Failover, Subsets, DefaultSubset, LoadBalancer } of resolvers.values())
    if ((Redirect ?? Failover ?? Subsets ?? LoadBalancer) !== null || DefaultSubset !== '') return false
  return true
}

/** @throws ConsulError refused */
export function summarizeChain(service: string, entries: ChainEntries): ChainSummary {
  return drain(summarizeInSteps(service, entries))
}

export function* summarizeInSteps(service: string, entries: ChainEntries): Slices<ChainSummary> {
  const { services, globalProxy } = entries
  if (service !== '' && isPlainChain(entries)) {
    const protocol = services.get(service)?.Protocol ?? globalProtocol(globalProxy)
    return { protocol: protocol.toLowerCase() || DEFAULT_PROTOCOL, top: 'resolver' }
  }
  return yield* checkChainInSteps(validationRequest(service), entries)
}

/** Returns a service's protocol from service-defaults and proxy-defaults alone. */
export function protocolOf(txn: ReadTxn, service: string): string {
  const own = txn.get('config-entries', configKey('service-defaults', service)) as ServiceDefaults | undefined
  const all = txn.get('config-entries', configKey('proxy-defaults', PROXY_CONFIG_GLOBAL)) as ProxyDefaults | undefined
  const entries: ChainEntries = {
    routers: new Map(),
    splitters: new Map(),
    resolvers: new Map(),
    services: new Map(own === undefined ? [] : [[service, own]]),
    globalProxy: all,
  }
  return compileChain(validationRequest(service), entries).Protocol
}
