/**
 * A mesh gateway's routes for the services that this cluster exports. Each service has a filter chain per peer,
 * selected by SNI. TCP passes through encrypted. For HTTP the gateway terminates TLS, applies the service's routing
 * entries, and tells the service's proxy who called in `x-forwarded-client-cert`.
 */

import type { Slices } from '../../../base/slices.ts'
import type { FilterChain, RouteConfiguration } from '../../../model/envoy/types.ts'
import type { CompiledDiscoveryChain, DiscoveryNode } from '../../../model/mesh/discovery-chain.ts'
import { isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { addChainClusters, type ChainCluster, chainClusters, resolverClusterName } from '../common/chain-clusters.ts'
import { chainRoutes, routeConfiguration } from '../common/chain-routes.ts'
import { httpConnectionManager, tcpProxy } from '../common/listeners.ts'
import { exportedSni } from '../common/names.ts'
import { addGatewaySecrets, downstreamTls, LEAF_SECRET } from '../common/tls.ts'
import { addPeerCallersSecret, peerCallersSecret } from '../peering/trust.ts'
import type { ProxyInput } from '../proxy.ts'
import type { CatalogReader, PeerBundle } from '../reader.ts'
import { eachInSteps } from '../steps.ts'
import { claimName, EXPORT_PREFIX, type MeshContext } from './mesh-clusters.ts'
import { isInMesh } from './mesh-endpoints.ts'

interface ExportRequest {
  service: string
  datacenter: string
  fetchTimeoutMs: number | undefined
}

interface Export {
  protocol: string
  clusters: ChainCluster[]
  /** The routes, or for TCP the cluster's name. */
  to: string | RouteConfiguration
}

/** @returns the filter chains for each of the gateway's listeners */
export function* addExports(
  context: MeshContext,
  proxy: ProxyInput,
  peers: readonly PeerBundle[],
): Slices<FilterChain[]> {
  const { reader, config, settings, scope } = context
  const { fetchTimeoutMs } = settings
  const bundles = new Map(peers.map((bundle) => [bundle.peer.toLowerCase(), bundle]))
  const found = yield* eachInSteps(reader.read('exportedServices', {}), ({ service, peers: names }) => {
    const consumers = names.flatMap((name) => bundles.get(name.toLowerCase()) ?? [])
    const request = { service, datacenter: scope.datacenter, fetchTimeoutMs }
    const resources = consumers.length === 0 ? null : reader.derive(exportResources, request)
    return resources === null ? [] : [{ service, consumers, ...resources }]
  })
  const exports = found.flat()
  const terminatesTls = exports.some(({ protocol }) => isHttpLike(protocol)) && addCertificate(context)
  const served = exports.filter(({ protocol }) => terminatesTls || !isHttpLike(protocol))
  const clusters = served.flatMap(({ clusters }) => clusters)
  addChainClusters(config, clusters)

  const accessLogs = proxy.service.Proxy.AccessLogs
  const chains = yield* eachInSteps(served, ({ service, consumers, protocol, to }) => {
    const statPrefix = `mesh_gateway_local_peered.${service}.default.default.${scope.datacenter}`
    if (typeof to !== 'string') config.routes.push(to)
    return consumers.flatMap((bundle): FilterChain[] => {
      const sni = claimName(context, exportedSni(service, bundle.peer, scope.trustDomain))
      if (sni === undefined) return []
      const filter_chain_match = { server_names: [sni] }
      if (typeof to === 'string')
        return [{ filter_chain_match, filters: [tcpProxy({ statPrefix, cluster: to, accessLogs })] }]
      addPeerCallersSecret(config, bundle)
      const manager = httpConnectionManager({
        statPrefix,
        protocol,
        routes: service,
        accessLogs,
        fetchTimeoutMs,
        requestHeadersKb: context.settings.requestHeadersKb,
        forwardClientCert: 'SANITIZE_SET',
      })
      const transport_socket = downstreamTls(reader, protocol, LEAF_SECRET, peerCallersSecret(bundle.peer))
      return [{ filter_chain_match, filters: [manager], transport_socket }]
    })
  })
  return [...chains.flat(), ...closedRoutes(context, clusters)]
}

function addCertificate({ reader, config }: MeshContext): boolean {
  const isIssued = reader.read('canRepresent', { service: '', meshGateway: true })
  if (isIssued) addGatewaySecrets(config)
  else reader.warn('not serving HTTP services to peers: the gateway needs a certificate, and for that mesh:write')
  return isIssued
}

/**
 * The gateway's last filter chain connects anyone to the cluster that the SNI names. A chain without filters closes the
 * connections that ask for a cluster with the gateway's certificate.
 */
function closedRoutes(context: MeshContext, clusters: readonly ChainCluster[]): FilterChain[] {
  const names = clusters.flatMap(({ cluster }) => (cluster.transport_socket ? (cluster.name?.toLowerCase() ?? []) : []))
  const server_names = [...new Set(names)].sort().flatMap((name) => claimName(context, name) ?? [])
  return server_names.length === 0 ? [] : [{ filter_chain_match: { server_names } }]
}

/** Null for a service that is not in the mesh, or that leads to the servers. */
function exportResources(reader: CatalogReader, { service, datacenter, fetchTimeoutMs }: ExportRequest): Export | null {
  const compiled = reader.read('chain', { service, datacenter })
  if (compiled === null || Object.values(compiled.Targets ?? {}).some(({ Service }) => Service === 'consul'))
    return null
  if (compiled.Default && !reader.derive(isInMesh, { service, datacenter })) return null
  const chain = withoutFailover({ ...compiled, CustomizationHash: EXPORT_PREFIX })
  const { Protocol: protocol } = chain
  const clusters = chainClusters(reader, chain, { localDatacenter: datacenter, fetchTimeoutMs, onlyLocal: true })
  if (isHttpLike(protocol)) {
    const routes = chainRoutes(chain, (message) => reader.warn(message))
    return { protocol, clusters, to: routeConfiguration(service, [{ name: service, domains: ['*'], routes }]) }
  }
  const plain = clusters.map(({ cluster: { transport_socket: _, ...cluster }, endpoints }) => ({ cluster, endpoints }))
  return { protocol, clusters: plain, to: resolverClusterName(chain) }
}

/** As in Consul, a peer's traffic does not fail over: the targets may be services that are not meant for it. */
function withoutFailover(chain: CompiledDiscoveryChain): CompiledDiscoveryChain {
  const primary = (node: DiscoveryNode) => ({
    ...node,
    Resolver: node.Resolver && { ...node.Resolver, Failover: null },
  })
  const nodes = Object.entries(chain.Nodes ?? {}).map(([key, node]) => [key, primary(node)] as const)
  return { ...chain, Nodes: Object.fromEntries(nodes) }
}
