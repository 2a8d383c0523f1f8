/** Unfolds a compiled discovery chain into the tree that the routing graph draws. */
import type { DiscoveryChain } from '../../../src/api/index.ts'
import type { RouteDestination } from '../../../src/model/config-entries/routing.ts'
import type { DiscoveryTarget } from '../../../src/model/mesh/discovery-chain.ts'
import type { RequestMatch } from './request-match.ts'

export type Step = Router | Splitter | Resolver

export interface Router {
  type: 'router'
  service: string
  /** In the order in which they are tried. The last one has no `match`, and takes all other requests. */
  routes: { match: RequestMatch | undefined; destination: Partial<RouteDestination>; next: Step }[]
}

export interface Splitter {
  type: 'splitter'
  service: string
  /** Weights are percentages. */
  splits: { weight: number; next: Step }[]
}

export interface Resolver {
  type: 'resolver'
  target: Target
  /** The service that was asked for, if its resolver redirects to `target`. */
  redirectedFrom: string | undefined
  /** Whether a `service-resolver` entry configures the target. */
  hasEntry: boolean
  connectTimeout: string
  loadBalancer: string
  /** In the order in which they are tried. */
  failover: Target[]
}

/** Empty strings where a target has no such property. */
export interface Target {
  service: string
  subset: string
  filter: string
  onlyPassing: boolean
  /** "" for the chain's own datacenter. */
  datacenter: string
  peer: string
  meshGateway: string
}

/** Routers and splitters are named after their service, its namespace and its partition. */
const serviceOf = (name: string) => name.replace(/\.[^.]+\.[^.]+$/, '')

/** The servers flatten nested splitters and reject cycles, so the tree is at most three steps deep. */
export function routingTree(chain: DiscoveryChain): Step {
  const targetOf = (id: string): Target => {
    const found: Partial<DiscoveryTarget> = chain.Targets?.[id] ?? { Service: id }
    const { Service = '', ServiceSubset = '', Datacenter = '', Peer = '', Subset, MeshGateway } = found
    return {
      service: Service,
      subset: ServiceSubset,
      filter: Subset?.Filter ?? '',
      onlyPassing: Subset?.OnlyPassing ?? false,
      datacenter: Datacenter === chain.Datacenter ? '' : Datacenter,
      peer: Peer,
      meshGateway: MeshGateway?.Mode ?? '',
    }
  }

  /** @param requested the service that the previous step names; undefined if the chain does not say */
  const stepOf = (key: string, requested: string | undefined): Step => {
    const node = chain.Nodes![key]!
    const service = serviceOf(node.Name)
    if (node.Type === 'router') {
      const routes = (node.Routes ?? []).map(({ Definition, NextNode }, at, all) => ({
        match: at === all.length - 1 ? undefined : (Definition?.Match?.HTTP ?? {}),
        destination: Definition?.Destination ?? {},
        next: stepOf(NextNode, Definition?.Destination?.Service || service),
      }))
      return { type: 'router', service, routes }
    }
    if (node.Type === 'splitter') {
      // A split without a service may come from a nested splitter, whose service the chain does not name.
      const splits = (node.Splits ?? []).map(({ Definition, Weight = 0, NextNode }) => ({
        weight: Weight,
        next: stepOf(NextNode, Definition?.Service || undefined),
      }))
      return { type: 'splitter', service, splits }
    }
    const { Target, Default, ConnectTimeout, Failover } = node.Resolver!
    const target = targetOf(Target)
    const isElsewhere = target.datacenter !== '' || target.peer !== ''
    const from = requested ?? target.service
    return {
      type: 'resolver',
      target,
      redirectedFrom: isElsewhere || from !== target.service ? from : undefined,
      hasEntry: !Default,
      connectTimeout: ConnectTimeout,
      loadBalancer: (node as { LoadBalancer?: { Policy?: string } }).LoadBalancer?.Policy ?? '',
      failover: (Failover?.Targets ?? []).map(targetOf),
    }
  }
  return stepOf(chain.StartNode, chain.ServiceName)
}
