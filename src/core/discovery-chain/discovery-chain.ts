/**
 * Compiles a service's discovery chain from its config entries into a graph of routers, splitters and resolvers that
 * ends in targets. Compilation also rejects inconsistent entries: mixed protocols, cycles, missing subsets. It is pure;
 * chain-entries.ts selects the entries. Source: Consul's agent/consul/discoverychain/compile.go.
 */
import { type Recursion, recurse } from '../../base/recursion.ts'
import { drain, SliceCounter, type Slices } from '../../base/slices.ts'
import type { Nanos } from '../../base/text/units.ts'
import type { MeshGatewayConfig } from '../../model/catalog/catalog.ts'
import {
  completeEntry,
  type ProxyDefaults,
  type ServiceDefaults,
  type ServiceResolver,
  type ServiceRouter,
  type ServiceSplitter,
} from '../../model/config-entries/config-entry.ts'
import { type ServiceRoute, serviceRoute } from '../../model/config-entries/routing.ts'
import { isHashBased } from '../../model/config-entries/rules-routing.ts'
import { refused } from '../../model/errors.ts'
import { withDefaults, zeroOf } from '../../model/fields.ts'
import {
  type CompiledDiscoveryChain,
  type DiscoveryNode,
  type DiscoveryRoute,
  type DiscoverySplit,
  type DiscoveryTarget,
  discoveryNode,
  discoveryTarget,
} from '../../model/mesh/discovery-chain.ts'
import { type ChainBudget, ChainTooLarge } from './chain-budget.ts'
import { customizationHash } from './customization-hash.ts'
import { dropUnused, flattenSplitters, type Graph, rejectCycles } from './discovery-graph.ts'

export const DEFAULT_NAMESPACE = 'default'
/** The only partition of the community edition. It appears in every ID. */
const PARTITION = 'default'
export const DEFAULT_PROTOCOL = 'tcp'
const CONNECT_TIMEOUT: Nanos = 5e9
/** Maximum number of splitters in a chain that is flattened, which bounds the time for that. */
const SPLITTERS_MAX = 500
const ROUTES_PER_STEP = 256
const ADVANCED_PROTOCOLS = new Set(['http', 'http2', 'grpc'])

export function isHttpLike(protocol: string): boolean {
  return ADVANCED_PROTOCOLS.has(protocol)
}

/** The entries that a chain may need, by the name that they were looked up under. */
export interface ChainEntries {
  routers: Map<string, ServiceRouter>
  splitters: Map<string, ServiceSplitter>
  resolvers: Map<string, ServiceResolver>
  services: Map<string, ServiceDefaults>
  globalProxy: ProxyDefaults | undefined
}

export interface CompileRequest {
  service: string
  namespace: string
  /** The datacenter that the chain is evaluated in, and the one that it will be used from. */
  datacenter: string
  useInDatacenter: string
  trustDomain: string
  overrideMeshGateway?: MeshGatewayConfig | undefined
  overrideProtocol?: string | undefined
  overrideConnectTimeout?: Nanos | undefined
  /** Leaves nested splitters as they are. Such a chain has no limit of size, as applying the log requires. */
  keepsNesting?: boolean
}

/** @throws ConsulError refused, if the entries are inconsistent */
export function compileChain(
  request: CompileRequest,
  entries: ChainEntries,
  budget?: ChainBudget,
): CompiledDiscoveryChain {
  return drain(compileChainInSteps(request, entries, budget))
}

/** It yields only for a router with many routes. */
export function* compileChainInSteps(
  request: CompileRequest,
  entries: ChainEntries,
  budget?: ChainBudget,
): Slices<CompiledDiscoveryChain> {
  const compiler = new Compiler(request, entries, budget)
  return compiler.chainFrom(yield* compiler.compile())
}

/** What validation needs of a chain: its protocol, and the type of its first node. */
export interface ChainSummary {
  protocol: string
  top: string
}

/** Like `compileChainInSteps`, without assembling the result. */
export function* checkChainInSteps(
  request: CompileRequest,
  entries: ChainEntries,
  budget?: ChainBudget,
): Slices<ChainSummary> {
  const compiler = new Compiler(request, entries, budget)
  return compiler.summaryFrom(yield* compiler.compile())
}

/** The target of a redirect or failover. Empty or missing fields keep their current value. */
interface TargetOverride {
  Service: string
  ServiceSubset: string
  Namespace?: string
  Datacenter?: string
  Peer?: string
}

/** Not frozen, which makes it quicker to copy. Its structs are shared, so they are replaced and never changed. */
const NO_TARGET: DiscoveryTarget = { ...zeroOf(discoveryTarget) }

function nodeName(service: string): string {
  return `${service}.${DEFAULT_NAMESPACE}.${PARTITION}`
}

function nodeKeyOf({ Type, Name }: DiscoveryNode): string {
  return `${Type}:${Name}`
}

class Compiler {
  private readonly request: CompileRequest
  private readonly entries: ChainEntries
  private readonly budget: ChainBudget | undefined
  private readonly resolvers: Map<string, ServiceResolver>
  private readonly splitterNodes = new Map<string, DiscoveryNode>()
  private readonly resolverNodes = new Map<string, DiscoveryNode>()
  private readonly nodes: Graph = new Map()
  private readonly targets = new Map<string, DiscoveryTarget>()
  private readonly retained = new Set<string>()
  /**
   * True if the protocol override supports neither routing nor splitting, so that routers and splitters are skipped.
   */
  private readonly skipsRouting: boolean
  private advanced = false
  private protocol = ''
  private customized = { meshGateway: false, protocol: false, connectTimeout: false }

  constructor(request: CompileRequest, entries: ChainEntries, budget: ChainBudget | undefined) {
    this.budget = budget
    this.request = request
    this.entries = entries
    this.resolvers = new Map(entries.resolvers)
    const override = request.overrideProtocol ?? ''
    this.skipsRouting = override !== '' && !ADVANCED_PROTOCOLS.has(override)
  }

  /** @returns the key of the first node */
  *compile(): Slices<string> {
    const { request } = this
    if (request.service === '') throw refused('serviceName is required')
    const start = yield* this.assemble()
    const routes = this.nodes.get(start)!.Routes ?? []
    rejectCycles(this.nodes, start)
    if (routes.length > ROUTES_PER_STEP) yield
    if (!request.keepsNesting) {
      if (this.splitterNodes.size > SPLITTERS_MAX)
        throw new ChainTooLarge(
          'refused',
          `discovery chain "${request.service}" has more than ${SPLITTERS_MAX} splitters`,
        )
      flattenSplitters(this.nodes, this.budget)
    }
    // In a proxy's configuration, each route has its own copy of the splits, and of the hash policies.
    if (this.budget !== undefined) {
      const slice = new SliceCounter(ROUTES_PER_STEP)
      for (const { NextNode } of routes) {
        if (slice.full()) yield
        const { Splits, LoadBalancer } = this.nodes.get(NextNode)!
        this.budget.spend([Splits, LoadBalancer])
      }
    }
    dropUnused(this.nodes, start)
    if (routes.length > ROUTES_PER_STEP) yield
    if (this.advanced && !ADVANCED_PROTOCOLS.has(this.protocol)) {
      throw refused(
        `discovery chain "${request.service}" uses a protocol "${this.protocol}" that does not permit advanced routing or splitting behavior`,
      )
    }
    const override = request.overrideProtocol ?? ''
    if (override !== '' && override !== this.protocol) {
      this.protocol = override
      this.customized.protocol = true
    }
    return start
  }

  summaryFrom(start: string): ChainSummary {
    return { protocol: this.protocol, top: this.nodes.get(start)!.Type }
  }

  chainFrom(start: string): CompiledDiscoveryChain {
    const { request } = this
    for (const id of this.targets.keys()) if (!this.retained.has(id)) this.targets.delete(id)
    const { globalProxy, services } = this.entries
    const own = services.get(request.service)
    const extensions = [...(globalProxy?.EnvoyExtensions ?? []), ...(own?.EnvoyExtensions ?? [])]
    return {
      ServiceName: request.service,
      Namespace: request.namespace,
      Partition: PARTITION,
      Datacenter: request.datacenter,
      CustomizationHash: this.hash(),
      Default: this.isDefault(start),
      Protocol: this.protocol,
      ServiceMeta: own?.Meta ?? null,
      EnvoyExtensions: extensions.length === 0 ? null : extensions,
      StartNode: start,
      Nodes: Object.fromEntries(this.nodes),
      Targets: Object.fromEntries(this.targets),
      AutoVirtualIPs: null,
      ManualVirtualIPs: null,
    }
  }

  /** Whether the chain just resolves to the service's own instances, unmodified by any entry. */
  private isDefault(start: string): boolean {
    const resolver = this.nodes.get(start)?.Resolver ?? null
    if (resolver === null || !resolver.Default) return false
    const target = this.targets.get(resolver.Target)!
    return target.Service === this.request.service && target.Namespace === this.request.namespace
  }

  private hash(): string {
    const { meshGateway, protocol, connectTimeout } = this.customized
    if (!meshGateway && !protocol && !connectTimeout) return ''
    return customizationHash({
      meshGateway: meshGateway ? (this.request.overrideMeshGateway?.Mode ?? '') : '',
      protocol: protocol ? (this.request.overrideProtocol ?? '') : '',
      connectTimeout: connectTimeout ? (this.request.overrideConnectTimeout ?? 0) : 0,
    })
  }

  private *assemble(): Slices<string> {
    const { service } = this.request
    const { routers, splitters } = this.entries
    if (routers.size === 0 && splitters.size === 0 && this.resolvers.size === 0) {
      this.resolvers.set(service, defaultResolver(service))
    }
    let router = routers.get(service)
    if (router !== undefined && this.skipsRouting) {
      router = undefined
      this.customized.protocol = true
    }
    if (router === undefined) return nodeKeyOf(this.splitterOrResolver(this.target(service, '', '', '')))
    const Routes: DiscoveryRoute[] = []
    const node = withDefaults(discoveryNode, { Type: 'router', Name: nodeName(router.Name) })
    node.Routes = Routes
    this.advanced = true
    this.recordServiceProtocol(router.Name)
    const slice = new SliceCounter(ROUTES_PER_STEP)
    for (const route of router.Routes ?? []) {
      const to = route.Destination
      const target = this.target(
        to?.Service || service,
        to?.ServiceSubset ?? '',
        to?.Namespace || DEFAULT_NAMESPACE,
        '',
      )
      const next = to?.ServiceSubset ? this.resolver(target, false) : this.splitterOrResolver(target)
      Routes.push({ Definition: route, NextNode: nodeKeyOf(next) })
      if (slice.full()) yield
    }
    const rest = this.splitterOrResolver(this.target(router.Name, '', DEFAULT_NAMESPACE, ''))
    Routes.push({ Definition: defaultRoute(router.Name), NextNode: nodeKeyOf(rest) })
    this.record(node)
    return nodeKeyOf(node)
  }

  private record(node: DiscoveryNode): void {
    if (node.Type === 'splitter') this.splitterNodes.set(node.Name, node)
    if (node.Type === 'resolver') this.resolverNodes.set(node.Resolver!.Target, node)
    this.nodes.set(nodeKeyOf(node), node)
  }

  private recordServiceProtocol(service: string): void {
    const own = this.entries.services.get(service)
    this.recordProtocol(service, own !== undefined ? own.Protocol : globalProtocol(this.entries.globalProxy))
  }

  private recordProtocol(service: string, configured: string): void {
    const protocol = configured === '' ? DEFAULT_PROTOCOL : configured.toLowerCase()
    if (this.protocol === '') this.protocol = protocol
    else if (this.protocol !== protocol) {
      throw refused(
        `discovery chain "${this.request.service}" uses inconsistent protocols; service "${service}" has "${protocol}" which is not "${this.protocol}"`,
      )
    }
  }

  private target(service: string, subset: string, namespace: string, datacenter: string): DiscoveryTarget {
    const { request } = this
    const Namespace = namespace || request.namespace
    const Datacenter = datacenter || request.datacenter
    const name = `${subset === '' ? '' : `${subset}.`}${service}.${Namespace}`
    const SNI = `${name}.${Datacenter}.internal.${request.trustDomain}`
    const fields = { Service: service, ServiceSubset: subset, Namespace, Datacenter, SNI, Name: SNI }
    return this.recordTarget(`${name}.${PARTITION}.${Datacenter}`, fields)
  }

  /** A target in a peered cluster, which does its own resolution. */
  private peerTarget(service: string, subset: string, namespace: string, peer: string): DiscoveryTarget {
    const Namespace = namespace || DEFAULT_NAMESPACE
    const fields = { Service: service, ServiceSubset: subset, Namespace, Peer: peer }
    return this.recordTarget(`${service}.${Namespace}.${PARTITION}.external.${peer}`, fields)
  }

  private recordTarget(ID: string, fields: Partial<DiscoveryTarget>): DiscoveryTarget {
    const known = this.targets.get(ID)
    if (known !== undefined) return known
    const target = Object.assign({ ...NO_TARGET }, fields, { ID, Partition: PARTITION })
    this.targets.set(ID, target)
    return target
  }

  /** Applies a redirect to a target. Changing the service resets the subset; empty fields keep their value. */
  private rewritten(from: DiscoveryTarget, to: TargetOverride): DiscoveryTarget {
    const moved = to.Service !== '' && to.Service !== from.Service
    const service = moved ? to.Service : from.Service
    const subset = to.ServiceSubset || (moved ? '' : from.ServiceSubset)
    if (to.Peer) return this.peerTarget(service, subset, to.Namespace ?? '', to.Peer)
    return this.target(service, subset, to.Namespace || from.Namespace, to.Datacenter || from.Datacenter)
  }

  private splitterOrResolver(target: DiscoveryTarget): DiscoveryNode {
    const hasSplitter = this.entries.splitters.has(target.Service)
    return (hasSplitter ? recurse(this.splitter(target.Service)) : undefined) ?? this.resolver(target, false)
  }

  private *splitter(service: string): Recursion<DiscoveryNode | undefined> {
    const name = nodeName(service)
    const known = this.splitterNodes.get(name)
    if (known !== undefined) return known
    const entry = this.entries.splitters.get(service)
    if (entry === undefined) return undefined
    if (this.skipsRouting) {
      this.customized.protocol = true
      return undefined
    }
    const Splits: DiscoverySplit[] = []
    const node = withDefaults(discoveryNode, { Type: 'splitter', Name: name })
    node.Splits = Splits
    // Record the node before recursing, so that a cycle terminates.
    this.record(node)
    for (const split of entry.Splits ?? []) {
      const compiled: DiscoverySplit = { Definition: split, Weight: split.Weight, NextNode: '' }
      Splits.push(compiled)
      const to = split.Service || service
      const next =
        (to !== service && split.ServiceSubset === '' ? yield this.splitter(to) : undefined) ??
        this.resolver(this.target(to, split.ServiceSubset, DEFAULT_NAMESPACE, ''), false)
      compiled.NextNode = nodeKeyOf(next)
      // A splitter can have only one hash policy; the first one wins.
      const { LoadBalancer } = next
      if (next.Resolver !== null && LoadBalancer !== null && isHashBased(LoadBalancer))
        node.LoadBalancer ??= LoadBalancer
    }
    this.advanced = true
    return node
  }

  private resolver(initial: DiscoveryTarget, forFailover: boolean): DiscoveryNode {
    let target = initial
    const seen: string[] = []
    for (;;) {
      const known = this.resolverNodes.get(target.ID)
      if (known !== undefined) return known
      // The protocol of a peer's service is unknown here.
      if (target.Peer === '') this.recordServiceProtocol(target.Service)
      let entry = this.resolvers.get(target.Service)
      if (entry === undefined) {
        entry = defaultResolver(target.Service)
        this.resolvers.set(target.Service, entry)
      }
      const isCycle = seen.includes(target.ID)
      seen.push(target.ID)
      if (isCycle) throw refused(`detected circular resolver redirect: [${seen.join(' -> ')}]`)
      const { Redirect: redirect } = entry
      if (redirect !== null) {
        const to = this.rewritten(target, redirect)
        this.budget?.spend(to.ID)
        if (to.ID !== target.ID) {
          target = to
          continue
        }
      }
      // Consul also applies a local default subset to a peer's service, and so turns it into the local one.
      if (target.ServiceSubset === '' && entry.DefaultSubset !== '' && (target.Peer === '' || !forFailover)) {
        target = this.rewritten(target, { Service: '', ServiceSubset: entry.DefaultSubset })
        continue
      }
      return this.resolved(target, entry, forFailover)
    }
  }

  private resolved(target: DiscoveryTarget, entry: ServiceResolver, forFailover: boolean): DiscoveryNode {
    const subset = entry.Subsets !== null ? ownValue(entry.Subsets, target.ServiceSubset) : undefined
    if (target.ServiceSubset !== '' && subset === undefined) {
      throw refused(`service "${target.Service}" does not have a subset named "${target.ServiceSubset}"`)
    }
    const ConnectTimeout = this.connectTimeout(entry)
    target.ConnectTimeout = ConnectTimeout
    const { RequestTimeout, LoadBalancer } = entry
    const Resolver = { ConnectTimeout, Default: isDefault(entry), RequestTimeout, Target: target.ID, Failover: null }
    const node: DiscoveryNode = {
      Type: 'resolver',
      Name: target.ID,
      Routes: null,
      Splits: null,
      Resolver,
      LoadBalancer,
    }
    this.budget?.spend([entry.LoadBalancer, subset])
    target.Subset = subset ?? { Filter: '', OnlyPassing: false }
    const defaults = this.entries.services.get(target.Service)
    if (defaults !== undefined && defaults.ExternalSNI !== '') {
      target.SNI = defaults.ExternalSNI
      target.External = true
    }
    if (target.External) validateExternalTarget(target, entry)
    this.chooseMeshGateway(target, defaults)
    this.retained.add(target.ID)
    if (forFailover) return node
    this.record(node)
    this.addFailover(node, target, entry)
    return node
  }

  private connectTimeout(entry: ServiceResolver): Nanos {
    const own = entry.ConnectTimeout < 1 ? CONNECT_TIMEOUT : entry.ConnectTimeout
    const override = this.request.overrideConnectTimeout ?? 0
    if (override <= 0 || override === own) return own
    this.customized.connectTimeout = true
    return override
  }

  private chooseMeshGateway(target: DiscoveryTarget, defaults: ServiceDefaults | undefined): void {
    target.MeshGateway = { Mode: '' }
    if (target.External) return
    const { globalProxy } = this.entries
    const DialedDirectly = [defaults, globalProxy].some((each) => each?.TransparentProxy.DialedDirectly === true)
    target.TransparentProxy = { OutboundListenerPort: 0, DialedDirectly }
    let Mode = defaults?.MeshGateway.Mode || (globalProxy?.MeshGateway.Mode ?? '')
    const override = this.request.overrideMeshGateway?.Mode ?? ''
    if (override !== '' && override !== Mode) {
      Mode = override
      this.customized.meshGateway = true
    }
    target.MeshGateway = { Mode }
  }

  private addFailover(node: DiscoveryNode, target: DiscoveryTarget, entry: ServiceResolver): void {
    if (entry.Failover === null) return
    const failover = ownValue(entry.Failover, target.ServiceSubset) ?? ownValue(entry.Failover, '*')
    if (failover === undefined) return
    const { Datacenters } = failover
    const overrides: TargetOverride[] =
      Datacenters !== null && Datacenters.length > 0
        ? Datacenters.map((Datacenter) => ({ ...failover, Datacenter }))
        : failover.Targets !== null && failover.Targets.length > 0
          ? failover.Targets
          : [failover]
    const targets: DiscoveryTarget[] = []
    for (const override of overrides) {
      const each = this.rewritten(target, override)
      this.budget?.spend(each)
      if (each.ID !== target.ID) targets.push(each)
    }
    if (targets.length === 0) return
    const Targets: string[] = []
    const Policy = failover.Policy ?? this.entries.globalProxy?.FailoverPolicy ?? null
    node.Resolver!.Failover = { Targets, Policy, Regions: null }
    for (const each of targets) Targets.push(this.resolver(each, true).Resolver!.Target)
  }
}

function validateExternalTarget(target: DiscoveryTarget, entry: ServiceResolver): void {
  const what =
    entry.Redirect !== null
      ? 'redirects'
      : Object.keys(entry.Subsets ?? {}).length > 0
        ? 'subsets'
        : Object.keys(entry.Failover ?? {}).length > 0
          ? 'failover'
          : undefined
  if (what === undefined) return
  throw refused(`service "${target.Service}" has an external SNI set; cannot define ${what} for external services`)
}

function isDefault(entry: ServiceResolver): boolean {
  return (
    entry.DefaultSubset === '' &&
    Object.keys(entry.Subsets ?? {}).length === 0 &&
    entry.Redirect === null &&
    Object.keys(entry.Failover ?? {}).length === 0 &&
    entry.ConnectTimeout === 0 &&
    entry.RequestTimeout === 0 &&
    entry.LoadBalancer === null &&
    entry.PrioritizeByLocality === null
  )
}

function defaultResolver(Name: string): ServiceResolver {
  return completeEntry({ Kind: 'service-resolver', Name })
}

/** The catch-all route to the service itself. */
function defaultRoute(Service: string): ServiceRoute {
  return withDefaults(serviceRoute, {
    Match: { HTTP: { PathPrefix: '/' } },
    Destination: { Service, Namespace: DEFAULT_NAMESPACE, Partition: PARTITION },
  })
}

/**
 * Returns the protocol in `proxy-defaults`. Its `Config` is untyped, so numbers and booleans are converted to strings.
 */
export function globalProtocol(proxy: ProxyDefaults | undefined): string {
  const value = configuredProtocol(proxy)
  if (typeof value === 'string') return value
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  return typeof value === 'boolean' ? (value ? '1' : '0') : ''
}

/** Consul cannot convert a list or a map, and rejects the entry when it applies it. @throws ConsulError refused */
export function validateGlobalProtocol(proxy: ProxyDefaults): void {
  const value = configuredProtocol(proxy)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return
  const type = Array.isArray(value) ? '[]interface {}' : 'map[string]interface {}'
  throw refused(`1 error(s) decoding:\n\n* 'protocol' expected type 'string', got unconvertible type '${type}'`)
}

function configuredProtocol(proxy: ProxyDefaults | undefined): unknown {
  const config = proxy?.Config ?? {}
  const key = Object.hasOwn(config, 'protocol')
    ? 'protocol'
    : Object.keys(config).find((name) => name.toLowerCase() === 'protocol')
  return key === undefined ? '' : config[key]
}

function ownValue<T>(map: Record<string, T>, key: string): T | undefined {
  return Object.hasOwn(map, key) ? map[key] : undefined
}
