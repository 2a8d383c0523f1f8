/** Destinations outside the mesh (`Destination` in `service-defaults`), reached through terminating gateways. */
import type { Slices } from '../../../base/slices.ts'
import type { Cluster, ClusterLoadAssignment, FilterChain, VirtualHost } from '../../../model/envoy/types.ts'
import { isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { routeConfiguration } from '../common/chain-routes.ts'
import { edsDiscovery, NO_PANIC, protocolOptions } from '../common/clusters.ts'
import { CONNECT_TIMEOUT_MS } from '../common/config.ts'
import { loadAssignment } from '../common/endpoints.ts'
import { httpConnectionManager, tcpProxy } from '../common/listeners.ts'
import { destinationSni, serviceIdentity } from '../common/names.ts'
import { upstreamTls } from '../common/tls.ts'
import { canonicalIp, durationMs, hostRange } from '../common/values.ts'
import { type CatalogReader, derivation } from '../reader.ts'
import { eachInSteps } from '../steps.ts'
import type { SharedSettings, Sidecar } from './context.ts'

/** One address of a destination. */
interface External {
  service: string
  protocol: string
  /** A canonical IP address, or a hostname in lower case. */
  host: string
  isIp: boolean
  port: number
  cluster: Cluster & { name: string }
}

/** Adds the clusters and routes of the destinations that intentions allow, and returns their filter chains. */
export function* addDestinations(sidecar: Sidecar): Slices<FilterChain[]> {
  const { reader, proxy, config, shared } = sidecar
  const source = proxy.service.Proxy.DestinationServiceName
  const services = reader.read('intentionUpstreams', { source, destinations: true })
  const externals = new Map<string, External>()
  const found = yield* eachInSteps(services, (service) => reader.derive(externalsOf, { service, shared }))
  for (const external of found.flat()) {
    yield
    const { service, host, port, cluster } = external
    const owner = externals.get(`${host}:${port}`)?.service
    if (owner !== undefined || config.endpoints.has(cluster.name)) {
      reader.warn(`skipping ${host}:${port} of destination "${service}": it conflicts with "${owner ?? cluster.name}"`)
      continue
    }
    externals.set(`${host}:${port}`, external)
    config.clusters.push(cluster)
    config.endpoints.set(cluster.name, derivation(gatewayEndpoints, { name: cluster.name, service }))
  }
  const { http = [], tcp = [] } = Object.groupBy(externals.values(), ({ protocol }) =>
    isHttpLike(protocol) ? 'http' : 'tcp',
  )
  return [
    ...(yield* eachInSteps(tcp, (external) => tcpChain(external, shared))),
    ...[...Map.groupBy(http, ({ port }) => port)].map(([port, group]) => httpChain(sidecar, port, group)),
  ]
}

function externalsOf(
  reader: CatalogReader,
  { service, shared }: { service: string; shared: SharedSettings },
): External[] {
  const defaults = reader.read('serviceDefaults', { service })
  if (!defaults?.Destination) return []
  const { Addresses, Port: port } = defaults.Destination
  const protocol = defaults.Protocol.toLowerCase()
  const scope = { datacenter: shared.localDatacenter, trustDomain: reader.read('trustDomain', {}) }
  return (Addresses ?? []).map((address) => {
    const name = destinationSni(service, address, scope)
    const cluster = {
      name,
      alt_stat_name: name,
      connect_timeout: durationMs(CONNECT_TIMEOUT_MS),
      ...edsDiscovery(shared.fetchTimeoutMs),
      ...NO_PANIC,
      outlier_detection: {},
      ...protocolOptions(protocol),
      transport_socket: upstreamTls(reader, name, [serviceIdentity(service, scope)]),
    }
    const ip = canonicalIp(address)
    return { service, protocol, host: ip ?? address.toLowerCase(), isIp: ip !== undefined, port, cluster }
  })
}

function gatewayEndpoints(reader: CatalogReader, args: { name: string; service: string }): ClusterLoadAssignment {
  return loadAssignment(reader, args.name, reader.read('terminatingGateways', { service: args.service }), {
    wan: false,
  })
}

/** A hostname is recognized by the SNI of the application's own TLS connection. */
function tcpChain({ host, isIp, port, cluster }: External, { accessLogs }: SharedSettings): FilterChain {
  return {
    filter_chain_match: {
      destination_port: port,
      ...(isIp ? { prefix_ranges: [hostRange(host)] } : { server_names: [host] }),
    },
    filters: [tcpProxy({ statPrefix: `upstream.${cluster.name}`, cluster: cluster.name, accessLogs })],
  }
}

/** The HTTP destinations of a port share a filter chain, and are distinguished by the `Host` header. */
function httpChain({ reader, config, shared }: Sidecar, port: number, group: External[]): FilterChain {
  const scope = { datacenter: shared.localDatacenter, trustDomain: reader.read('trustDomain', {}) }
  const name = destinationSni('~http', String(port), scope)
  const hosts = group.map(({ host, cluster }): VirtualHost => {
    const domain = host.includes(':') ? `[${host}]` : host
    const routes = [{ match: { prefix: '/' }, route: { cluster: cluster.name } }]
    return { name: cluster.name, domains: [domain, `${domain}:${port}`], routes }
  })
  config.routes.push(routeConfiguration(name, hosts))
  const protocol = group[0]?.protocol ?? 'http'
  return {
    filter_chain_match: { destination_port: port },
    filters: [httpConnectionManager({ ...shared, statPrefix: `upstream.${name}`, protocol, routes: name })],
  }
}
