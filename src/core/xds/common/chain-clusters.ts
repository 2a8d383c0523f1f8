/** The clusters of a discovery chain, and where their endpoints come from. */
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Cluster } from '../../../model/envoy/types.ts'
import type { CompiledDiscoveryChain, DiscoveryNode, DiscoveryTarget } from '../../../model/mesh/discovery-chain.ts'
import { type PeerRoute, peerRoute } from '../peering/imports.ts'
import { addPeerRootsSecret } from '../peering/trust.ts'
import type { ProxyConfig } from '../proxy.ts'
import { type CatalogReader, derivation, type PeerBundle } from '../reader.ts'
import {
  circuitBreakers,
  edsDiscovery,
  hostnameDiscovery,
  loadBalancing,
  NO_PANIC,
  outlierDetection,
  protocolOptions,
} from './clusters.ts'
import { CONNECT_TIMEOUT_MS, type Limits, type PassiveCheck } from './config.ts'
import { type ServiceEndpoints, serviceEndpoints, serviceHostnames } from './endpoints.ts'
import { failoverClusterName, serviceIdentity, targetClusterName } from './names.ts'
import { upstreamTls } from './tls.ts'
import { duration } from './values.ts'

export interface ChainClusterOptions {
  /** The datacenter of the proxy. */
  localDatacenter: string
  limits?: Limits | null | undefined
  passiveHealthCheck?: PassiveCheck | null | undefined
  fetchTimeoutMs?: Millis | undefined
  /** Leaves the clusters of targets in other datacenters and in peers without hosts. */
  onlyLocal?: boolean
}

/** Plain JSON, so that a derivation can return it. */
export interface ChainCluster {
  cluster: Cluster
  /** Null for a cluster that does not use EDS. */
  endpoints: ServiceEndpoints | null
  /** The peer whose roots the cluster refers to. */
  bundle?: PeerBundle | null
}

export function chainNode(chain: CompiledDiscoveryChain, key: string): DiscoveryNode {
  const node = chain.Nodes?.[key]
  if (node === undefined) throw new Error(`discovery chain of "${chain.ServiceName}" lacks node "${key}"`)
  return node
}

function chainTarget(chain: CompiledDiscoveryChain, id: string | undefined): DiscoveryTarget {
  const target = chain.Targets?.[id ?? '']
  if (target === undefined) throw new Error(`discovery chain of "${chain.ServiceName}" lacks target "${id}"`)
  return target
}

/** The cluster of a resolver node. By default that of the first node, which is a resolver in every TCP chain. */
export function resolverClusterName(chain: CompiledDiscoveryChain, node = chainNode(chain, chain.StartNode)): string {
  return targetClusterName(chain, chainTarget(chain, node.Resolver?.Target))
}

/**
 * One cluster per resolver. A resolver with failover has one per target instead, and an aggregate cluster over them.
 */
export function chainClusters(
  reader: CatalogReader,
  chain: CompiledDiscoveryChain,
  options: ChainClusterOptions,
): ChainCluster[] {
  return Object.keys(chain.Nodes ?? {})
    .sort()
    .flatMap((key) => {
      const node = chainNode(chain, key)
      if (!node.Resolver) return []
      const name = resolverClusterName(chain, node)
      const { Target, Failover } = node.Resolver
      if (!Failover?.Targets?.length) return [targetCluster(reader, chain, node, Target, name, options)]
      const targets = [Target, ...Failover.Targets].map((id, position) =>
        targetCluster(reader, chain, node, id, failoverClusterName(name, position), options),
      )
      return [...targets, aggregateCluster(name, node, targets.length)]
    })
}

function basics(name: string, { Resolver }: DiscoveryNode): Cluster {
  const timeout = Math.max(Resolver?.ConnectTimeout ?? 0, 0) || CONNECT_TIMEOUT_MS * NANOS_PER_MS
  return { name, alt_stat_name: name, connect_timeout: duration(timeout) }
}

function aggregateCluster(name: string, node: DiscoveryNode, targets: number): ChainCluster {
  const cluster: Cluster = {
    ...basics(name, node),
    lb_policy: 'CLUSTER_PROVIDED',
    cluster_type: {
      name: 'envoy.clusters.aggregate',
      typed_config: {
        '@type': 'type.googleapis.com/envoy.extensions.clusters.aggregate.v3.ClusterConfig',
        clusters: Array.from({ length: targets }, (_, position) => failoverClusterName(name, position)),
      },
    },
  }
  return { cluster, endpoints: null }
}

function targetCluster(
  reader: CatalogReader,
  chain: CompiledDiscoveryChain,
  node: DiscoveryNode,
  id: string,
  name: string,
  options: ChainClusterOptions,
): ChainCluster {
  const target = chainTarget(chain, id)
  const { Service: service, Datacenter: datacenter, Peer: peer } = target
  if (options.onlyLocal && (peer !== '' || datacenter !== options.localDatacenter)) {
    // An empty cluster fails this target's traffic, instead of sending it to the next route.
    reader.warn(
      `not routing "${chain.ServiceName}" to "${target.ID}": exports lead only to services of this datacenter`,
    )
    return { cluster: { ...basics(name, node), type: 'STATIC' }, endpoints: null }
  }
  const traffic: Cluster = {
    ...loadBalancing(node.LoadBalancer),
    ...circuitBreakers(options.limits),
    outlier_detection: outlierDetection(options.passiveHealthCheck),
    ...protocolOptions(chain.Protocol),
  }
  if (peer !== '') {
    const { localDatacenter, fetchTimeoutMs } = options
    const gatewayMode = target.MeshGateway.Mode
    const route = peerRoute(reader, { peer, service, localDatacenter, gatewayMode, fetchTimeoutMs })
    return peerCluster({ ...basics(name, node), ...traffic, name }, route)
  }
  const identity = serviceIdentity(service, { datacenter, trustDomain: reader.read('trustDomain', {}) })
  const endpoints: ServiceEndpoints = {
    name,
    service,
    datacenter,
    localDatacenter: options.localDatacenter,
    connect: true,
    filter: target.Subset.Filter,
    onlyPassing: target.Subset.OnlyPassing,
    gatewayMode: target.MeshGateway.Mode,
  }
  // A load balancer before another datacenter's gateways may have only a hostname.
  const dialsRemoteGateways = endpoints.gatewayMode === 'remote' && datacenter !== options.localDatacenter
  const hostnames = dialsRemoteGateways ? reader.derive(serviceHostnames, endpoints) : []
  const usesEds = hostnames.length === 0
  return {
    cluster: {
      ...basics(name, node),
      ...(usesEds ? edsDiscovery(options.fetchTimeoutMs) : hostnameDiscovery(name, hostnames, 'LOGICAL_DNS')),
      ...NO_PANIC,
      ...traffic,
      transport_socket: upstreamTls(reader, target.SNI, [identity]),
    },
    endpoints: usesEds ? endpoints : null,
  }
}

/** Completes the cluster of an imported service. */
export function peerCluster(base: Cluster & { name: string }, { fields, endpoints, bundle }: PeerRoute): ChainCluster {
  const { name } = base
  const cluster: Cluster = {
    ...base,
    ...fields,
    ...(fields.load_assignment && { load_assignment: { ...fields.load_assignment, cluster_name: name } }),
  }
  return { cluster, endpoints: endpoints && { name, ...endpoints }, bundle }
}

/** Adds clusters and their endpoints. Chains can share a target: of the clusters with one name, the first is kept. */
export function addChainClusters(config: ProxyConfig, clusters: Iterable<ChainCluster>): void {
  const names = new Set(config.clusters.map(({ name }) => name))
  for (const { cluster, endpoints, bundle } of clusters) {
    if (names.has(cluster.name)) continue
    names.add(cluster.name)
    config.clusters.push(cluster)
    if (bundle) addPeerRootsSecret(config, bundle)
    if (endpoints === null) continue
    config.endpoints.set(endpoints.name, derivation(serviceEndpoints, endpoints))
    if (endpoints.peer === undefined && endpoints.datacenter === endpoints.localDatacenter)
      config.routedServices.add(endpoints.service)
  }
}
