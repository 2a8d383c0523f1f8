/**
 * A sidecar's upstreams: services, prepared queries and the services of peers. Their resources are derived from
 * arguments that do not name the proxy, so all proxies with the same upstream share the same objects, and their
 * encoding.
 */

import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Upstream } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type {
  Cluster,
  ClusterLoadAssignment,
  Filter,
  Listener,
  Route,
  RouteConfiguration,
} from '../../../model/envoy/types.ts'
import { isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { type ChainCluster, chainClusters, peerCluster, resolverClusterName } from '../common/chain-clusters.ts'
import { chainRoutes, routeConfiguration } from '../common/chain-routes.ts'
import { circuitBreakers, edsDiscovery, outlierDetection, protocolOptions } from '../common/clusters.ts'
import { CONNECT_TIMEOUT_MS, parseUpstreamConfig, type UpstreamSettings } from '../common/config.ts'
import { loadAssignment } from '../common/endpoints.ts'
import { baseListener, httpConnectionManager, type ListenerOptions, tcpProxy } from '../common/listeners.ts'
import { querySni, serviceIdentity, upstreamId, upstreamStatPrefix } from '../common/names.ts'
import { parseCluster, parseListener } from '../common/overrides.ts'
import { collectorSocketPath } from '../common/telemetry-collector.ts'
import { upstreamTls } from '../common/tls.ts'
import { durationMs, isIp } from '../common/values.ts'
import { currentImports, peerRoute, readChain } from '../peering/imports.ts'
import type { ProxyConfig, ProxyUpstream } from '../proxy.ts'
import { type CatalogReader, type ChainRequest, derivation } from '../reader.ts'
import type { SharedSettings, Sidecar } from './context.ts'

/** Where an upstream's traffic goes. */
interface Destination {
  id: string
  isQuery: boolean
  name: string
  /** "" for a service of this cluster. */
  peer: string
  datacenter: string
  gatewayMode: string
  settings: UpstreamSettings
  shared: SharedSettings
}

export interface UpstreamSpec extends Destination {
  /** Null for an upstream that is reached only through the transparent proxy's listener. */
  bind: ListenerOptions['bind'] | null
}

interface QueryEndpoints {
  name: string
  query: string
  datacenter: string
  localDatacenter: string
}

interface Traffic {
  clusters: ChainCluster[]
  routes: RouteConfiguration | null
  /** The network filter that sends traffic to the clusters; null if the upstream is unusable. */
  filter: Filter | null
  query: QueryEndpoints | null
  /** Overrides apply only while no router, splitter or resolver does. */
  overridable: boolean
  /** Only for a service. */
  upstream?: ProxyUpstream
}

export interface UpstreamResources extends Traffic {
  listener: Listener | null
}

const TELEMETRY_COLLECTOR = 'consul-telemetry-collector'
const NO_TRAFFIC: Traffic = { clusters: [], routes: null, filter: null, query: null, overridable: false }

/**
 * The upstreams that are registered with a port or socket. In transparent mode also those that intentions allow, and
 * all imported services, whose intentions only their own cluster knows.
 */
export function* listUpstreams(sidecar: Sidecar): Slices<UpstreamSpec[]> {
  const { reader, proxy } = sidecar
  const { Upstreams, Mode, MeshGateway, DestinationServiceName } = proxy.service.Proxy
  const configured = new Map<string, Upstream>()
  const specs = new Map<string, UpstreamSpec>()
  for (const upstream of Upstreams ?? []) {
    const id = upstreamId(upstream)
    configured.set(id, upstream)
    const bind = bindOf(upstream, reader)
    if (bind !== null && upstream.DestinationName !== '*') specs.set(id, specOf(sidecar, upstream, bind))
    yield
  }
  if (sidecar.settings.collectorSocketDir !== '') specs.set(TELEMETRY_COLLECTOR, collectorSpec(sidecar))
  if (Mode !== 'transparent') return [...specs.values()]
  const allowed = reader.read('intentionUpstreams', { source: DestinationServiceName, destinations: false })
  for (const { service, peer } of [
    ...allowed.map((service) => ({ service, peer: '' })),
    ...reader.derive(currentImports, {}),
  ]) {
    const names = { DestinationType: '', DestinationName: service, DestinationPeer: peer, Datacenter: '' }
    const id = upstreamId(names)
    if (specs.has(id)) continue
    const defaults = configured.get(id) ?? configured.get('*') ?? { Config: null, MeshGateway }
    specs.set(id, specOf(sidecar, { ...defaults, ...names }, null))
    yield
  }
  return [...specs.values()]
}

/** The bootstrap's metrics sink writes to this upstream's socket. */
function collectorSpec(sidecar: Sidecar): UpstreamSpec {
  const path = collectorSocketPath(sidecar.settings.collectorSocketDir, sidecar.proxy.service.ID)
  const upstream = { DestinationType: '', DestinationName: TELEMETRY_COLLECTOR, Datacenter: '' }
  return specOf(sidecar, { ...upstream, Config: { protocol: 'grpc' }, MeshGateway: { Mode: '' } }, { path, mode: 0 })
}

function specOf(
  { reader, shared }: Sidecar,
  upstream: Pick<
    Upstream,
    'DestinationType' | 'DestinationName' | 'DestinationPeer' | 'Datacenter' | 'Config' | 'MeshGateway'
  >,
  bind: UpstreamSpec['bind'],
): UpstreamSpec {
  const id = upstreamId(upstream)
  return {
    id,
    isQuery: upstream.DestinationType === 'prepared_query',
    name: upstream.DestinationName,
    peer: upstream.DestinationPeer ?? '',
    datacenter: upstream.Datacenter || shared.localDatacenter,
    gatewayMode: upstream.MeshGateway.Mode,
    settings: parseUpstreamConfig(upstream.Config, id, (message) => reader.warn(message)),
    shared,
    bind,
  }
}

function bindOf(upstream: Upstream, reader: CatalogReader): UpstreamSpec['bind'] {
  const { LocalBindPort: port, LocalBindSocketPath: path, LocalBindSocketMode } = upstream
  if (port === 0) return path ? { path, mode: socketMode(LocalBindSocketMode ?? '') } : null
  const address = upstream.LocalBindAddress || '127.0.0.1'
  if (isIp(address) && port > 0 && port <= 65_535) return { address, port }
  reader.warn(`skipping upstream "${upstreamId(upstream)}": Envoy cannot listen on "${address}:${port}"`)
  return null
}

/** Octal with a leading 0, otherwise decimal, as in Consul. 0 leaves the mode to Envoy's umask. */
function socketMode(text: string): number {
  const mode = Number(text.replace(/^0(?=\d)/, '0o'))
  return Number.isInteger(mode) && mode > 0 && mode <= 0o777 ? mode : 0
}

export function upstreamResources(reader: CatalogReader, { bind, ...destination }: UpstreamSpec): UpstreamResources {
  const { id, settings, shared } = destination
  const traffic = reader.derive(trafficOf(destination), destination)
  if (settings.listenerJson !== '' && traffic.overridable) {
    try {
      return { ...traffic, filter: null, listener: parseListener(settings.listenerJson, 'envoy_listener_json') }
    } catch (error) {
      // The generated listener is no substitute: it would lack the user's filters.
      reader.warn(`upstream "${id}" has no listener: ${messageOf(error)}`)
      return { ...traffic, filter: null, listener: null }
    }
  }
  if (bind === null || traffic.filter === null) return { ...traffic, listener: null }
  const { exactBalance } = settings
  const listener = baseListener({ name: id, bind, direction: 'OUTBOUND', accessLogs: shared.accessLogs, exactBalance })
  return { ...traffic, listener: { ...listener, filter_chains: [{ filters: [traffic.filter] }] } }
}

function trafficOf({ isQuery, peer }: Destination): typeof serviceTraffic {
  if (isQuery) return queryTraffic
  return peer === '' ? serviceTraffic : peerTraffic
}

export function chainRequest({ name, datacenter, gatewayMode, settings }: Destination): ChainRequest {
  return {
    service: name,
    datacenter,
    ...(settings.protocol !== '' && { protocol: settings.protocol }),
    ...(settings.connectTimeoutMs > 0 && { connectTimeout: settings.connectTimeoutMs * NANOS_PER_MS }),
    ...(gatewayMode !== '' && { meshGateway: { Mode: gatewayMode } }),
  }
}

function serviceTraffic(reader: CatalogReader, destination: Destination): Traffic {
  const { id, name, datacenter, settings, shared } = destination
  const warn = (message: string) => reader.warn(message)
  const chain = readChain(reader, chainRequest(destination))
  if (chain === null) {
    warn(`skipping upstream "${id}": its discovery chain is unavailable; the proxy's token needs service:read on it`)
    return NO_TRAFFIC
  }
  const { limits, passiveHealthCheck } = settings
  const clusters = chainClusters(reader, chain, { ...shared, limits, passiveHealthCheck })
  const statPrefix = upstreamStatPrefix(name, datacenter)
  const describe = (own: readonly Cluster[]): ProxyUpstream => ({
    service: name,
    datacenter,
    clusters: own.map((cluster) => cluster.name ?? ''),
    routes: [id],
    extensions: chain.EnvoyExtensions ?? [],
  })
  const [first] = clusters
  if (chain.Default && first !== undefined) {
    const traffic = overridableTraffic(reader, destination, statPrefix, chain.Protocol, first)
    return { ...traffic, upstream: describe(traffic.clusters.map(({ cluster }) => cluster)) }
  }
  if (settings.listenerJson !== '' || settings.clusterJson !== '')
    warn(`ignoring the envoy_*_json overrides of upstream "${id}": it has a router, splitter or resolver`)
  const target = isHttpLike(chain.Protocol) ? chainRoutes(chain, warn) : resolverClusterName(chain)
  const upstream = describe(clusters.map(({ cluster }) => cluster))
  return { ...forwarding(destination, statPrefix, chain.Protocol, target), clusters, upstream }
}

/** The peer applies the service's routing entries, and decides its protocol. */
function peerTraffic(reader: CatalogReader, destination: Destination): Traffic {
  const { name: service, peer, gatewayMode, settings, shared } = destination
  const { localDatacenter, fetchTimeoutMs } = shared
  const route = peerRoute(reader, { peer, service, localDatacenter, gatewayMode, fetchTimeoutMs })
  const base = {
    name: route.name,
    connect_timeout: durationMs(settings.connectTimeoutMs || CONNECT_TIMEOUT_MS),
    ...circuitBreakers(settings.limits),
    // The health of the peer's gateways says nothing about the instances behind them, so all but the last may be
    // ejected. Such an upstream has no failover target.
    outlier_detection: { max_ejection_percent: 99, ...outlierDetection(settings.passiveHealthCheck) },
    ...protocolOptions(route.protocol),
  }
  const statPrefix = `upstream_peered.${service}.default.${peer}`
  return overridableTraffic(reader, destination, statPrefix, route.protocol, peerCluster(base, route))
}

/** The traffic of an upstream with one cluster, which `envoy_cluster_json` may replace. */
function overridableTraffic(
  reader: CatalogReader,
  destination: Destination,
  statPrefix: string,
  protocol: string,
  generated: ChainCluster,
): Traffic {
  const cluster = overriddenCluster(reader, destination, generated.cluster)
  const endpoints =
    cluster.type === 'EDS' && generated.endpoints ? { ...generated.endpoints, name: edsName(cluster) } : null
  return {
    ...forwarding(destination, statPrefix, protocol, cluster.name ?? ''),
    clusters: [{ ...generated, cluster, endpoints }],
    overridable: true,
  }
}

/** HTTP routes always go by RDS, so that adding the first router, splitter or resolver does not drain the listener. */
function forwarding({ id, shared }: Destination, statPrefix: string, protocol: string, to: string | Route[]): Traffic {
  if (typeof to === 'string' && !isHttpLike(protocol))
    return { ...NO_TRAFFIC, filter: tcpProxy({ statPrefix, cluster: to, accessLogs: shared.accessLogs }) }
  const routes = typeof to === 'string' ? [{ match: { prefix: '/' }, route: { cluster: to } }] : to
  return {
    ...NO_TRAFFIC,
    routes: routeConfiguration(id, [{ name: id, domains: ['*'], routes }]),
    filter: httpConnectionManager({ ...shared, statPrefix, protocol, routes: id }),
  }
}

/** The cluster from `envoy_cluster_json` with the mesh's TLS, or the generated one. */
function overriddenCluster(reader: CatalogReader, { id, settings }: Destination, generated: Cluster): Cluster {
  const { transport_socket } = generated
  if (settings.clusterJson === '' || transport_socket === undefined) return generated
  try {
    return { ...parseCluster(settings.clusterJson, 'envoy_cluster_json'), transport_socket }
  } catch (error) {
    reader.warn(`upstream "${id}" uses the generated cluster: ${messageOf(error)}`)
    return generated
  }
}

const edsName = (cluster: Cluster) => cluster.eds_cluster_config?.service_name || (cluster.name ?? '')

function queryTraffic(reader: CatalogReader, destination: Destination): Traffic {
  const { id, name: query, datacenter, settings, shared } = destination
  const sni = querySni(query, { datacenter, trustDomain: reader.read('trustDomain', {}) })
  const cluster = overriddenCluster(reader, destination, {
    name: sni,
    connect_timeout: durationMs(settings.connectTimeoutMs || CONNECT_TIMEOUT_MS),
    ...edsDiscovery(shared.fetchTimeoutMs),
    ...circuitBreakers(settings.limits),
    outlier_detection: outlierDetection(settings.passiveHealthCheck),
    ...protocolOptions(settings.protocol),
    transport_socket: upstreamTls(reader, sni, reader.derive(queryIdentities, { query, datacenter })),
  })
  const { localDatacenter } = shared
  return {
    ...forwarding(destination, `upstream.${id}`, settings.protocol, cluster.name ?? ''),
    clusters: [{ cluster, endpoints: null }],
    query: cluster.type === 'EDS' ? { name: edsName(cluster), query, datacenter, localDatacenter } : null,
    overridable: true,
  }
}

/** Without terminating gateways: they select the service by SNI, and so reject that of a query. */
function queryInstances(reader: CatalogReader, args: { query: string; datacenter: string }): CheckServiceNode[] {
  return reader.read('preparedQuery', args).filter(({ Service }) => Service.Kind !== 'terminating-gateway')
}

/** A query can return any service, and fail over to any datacenter, so its results decide whom the proxy accepts. */
function queryIdentities(reader: CatalogReader, args: { query: string; datacenter: string }): string[] {
  const trustDomain = reader.read('trustDomain', {})
  const identities = queryInstances(reader, args).map(({ Node, Service }) => {
    const service = Service.Proxy.DestinationServiceName || Service.Service
    return serviceIdentity(service, { datacenter: Node.Datacenter || args.datacenter, trustDomain })
  })
  return [...new Set(identities)].sort()
}

export function addQueryEndpoints(config: ProxyConfig, args: QueryEndpoints): void {
  config.endpoints.set(args.name, derivation(queryEndpoints, args))
}

function queryEndpoints(reader: CatalogReader, args: QueryEndpoints): ClusterLoadAssignment {
  const instances = queryInstances(reader, { query: args.query, datacenter: args.datacenter })
  return loadAssignment(reader, args.name, instances, { wan: { outside: args.localDatacenter } })
}
