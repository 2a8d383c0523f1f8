/** Unfolds a compiled discovery chain into the tree that the routing graph draws. */

import type { DiscoveryChain } from '../../../src/api/index.ts'
import { formatGoDuration } from '../../../src/base/go/duration.ts'
import type { RouteDestination, ServiceSplit } from '../../../src/model/config-entries/routing.ts'
import type { DiscoveryTarget } from '../../../src/model/mesh/discovery-chain.ts'
import { unshown } from '../../unshown.ts'
import type { RequestMatch } from './request-match.ts'

export type Step = Router | Splitter | Resolver

/** What the graph says about a route, a split or a resolver. */
export interface Settings {
  /** Those that are unset are left out, and those that are `true` show only their name. */
  shown: Partial<Record<SettingName, string | number | boolean>>
  /** The other fields that are set. */
  more: string[]
}

type SettingName =
  | 'rewrite'
  | 'timeout'
  | 'retries'
  | 'changesHeaders'
  | 'onlyPassing'
  | 'connectTimeout'
  | 'requestTimeout'
  | 'loadBalancer'
  | 'meshGateway'

export interface Router {
  type: 'router'
  service: string
  /** In the order in which they are tried. The last one has no `match`, and takes all other requests. */
  routes: { match: RequestMatch | undefined; settings: Settings; next: Step }[]
}

export interface Splitter {
  type: 'splitter'
  service: string
  /** Weights are percentages. */
  splits: { weight: number; settings: Settings; next: Step }[]
}

export interface Resolver {
  type: 'resolver'
  target: Target
  /** The service that was asked for, if its resolver redirects to `target`. */
  redirectedFrom: string | undefined
  /** Whether a `service-resolver` entry configures the target. */
  hasEntry: boolean
  settings: Settings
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

type Node = NonNullable<DiscoveryChain['Nodes']>[string]
type Destination = Partial<RouteDestination & ServiceSplit>

/** The next step shows these. */
const NEXT_STEP = ['Service', 'ServiceSubset', 'Weight']

function destinationSettings(destination: Destination): Settings {
  const { PrefixRewrite: rewrite, RequestTimeout: timeout, NumRetries: retries } = destination
  const changesHeaders = Boolean(destination.RequestHeaders || destination.ResponseHeaders)
  const shown = ['PrefixRewrite', 'RequestTimeout', 'NumRetries', 'RequestHeaders', 'ResponseHeaders']
  return { shown: { rewrite, timeout, retries, changesHeaders }, more: unshown(destination, [...NEXT_STEP, ...shown]) }
}

function resolverSettings(node: Node, { onlyPassing, meshGateway }: Target): Settings {
  const { ConnectTimeout: connectTimeout, RequestTimeout } = node.Resolver as {
    ConnectTimeout: string
    RequestTimeout?: number
  }
  const requestTimeout = RequestTimeout && formatGoDuration(RequestTimeout)
  const loadBalancer = (node as { LoadBalancer?: { Policy?: string } }).LoadBalancer?.Policy
  const ofResolver = ['ConnectTimeout', 'RequestTimeout', 'Default', 'Target', 'Failover.Targets']
  const more = [
    ...unshown(node.Resolver, ofResolver),
    ...unshown(node, ['Type', 'Name', 'Resolver', 'LoadBalancer.Policy']),
  ]
  return { shown: { onlyPassing, connectTimeout, requestTimeout, loadBalancer, meshGateway }, more }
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
        settings: destinationSettings(Definition?.Destination ?? {}),
        next: stepOf(NextNode, Definition?.Destination?.Service || service),
      }))
      return { type: 'router', service, routes }
    }
    if (node.Type === 'splitter') {
      // A split without a service may come from a nested splitter, whose service the chain does not name.
      const splits = (node.Splits ?? []).map(({ Definition, Weight = 0, NextNode }) => ({
        weight: Weight,
        settings: destinationSettings(Definition ?? {}),
        next: stepOf(NextNode, Definition?.Service || undefined),
      }))
      return { type: 'splitter', service, splits }
    }
    const { Target, Default, Failover } = node.Resolver!
    const target = targetOf(Target)
    const isElsewhere = target.datacenter !== '' || target.peer !== ''
    const from = requested ?? target.service
    return {
      type: 'resolver',
      target,
      redirectedFrom: isElsewhere || from !== target.service ? from : undefined,
      hasEntry: !Default,
      settings: resolverSettings(node, target),
      failover: (Failover?.Targets ?? []).map(targetOf),
    }
  }
  return stepOf(chain.StartNode, chain.ServiceName)
}
