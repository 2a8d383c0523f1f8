/**
 * Generates a terminating gateway. For each linked service, subset and destination address it has a filter chain that
 * is selected by SNI, presents that service's certificate and enforces its intentions, and a cluster outside the mesh.
 */

import type { Slices } from '../../../base/slices.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { type ServiceResolver, WILDCARD } from '../../../model/config-entries/config-entry.ts'
import { closingField, unknownReason } from '../../../model/config-entries/unknown-fields.ts'
import type { Cluster, FilterChain, RouteAction, TransportSocket } from '../../../model/envoy/types.ts'
import type { GatewayService } from '../../../model/mesh/gateway.ts'
import { isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { forwardedIdentity } from '../authorization/forwarded-identity.ts'
import { httpAuthorization, networkAuthorization } from '../authorization/inbound.ts'
import { hashPolicies, routeConfiguration, timeouts } from '../common/chain-routes.ts'
import {
  edsDiscovery,
  hostnameDiscovery,
  keepalive,
  loadBalancing,
  NO_PANIC,
  protocolOptions,
} from '../common/clusters.ts'
import { type GatewaySettings, type ProxySettings, parseGatewayConfig, parseProxyConfig } from '../common/config.ts'
import { type ServiceEndpoints, serviceEndpoints, serviceHostnames, staticAssignment } from '../common/endpoints.ts'
import { baseListener, httpConnectionManager, TLS_INSPECTOR, type Tracing, tcpProxy } from '../common/listeners.ts'
import { destinationSni, exportedSni, type Scope, serviceSni, upstreamStatPrefix } from '../common/names.ts'
import { parseTracing } from '../common/overrides.ts'
import { normalization } from '../common/requests.ts'
import { addFileSecret, addMeshSecrets, downstreamTls, secretRef, sniField } from '../common/tls.ts'
import { duration, isIp, listField, socketAddress } from '../common/values.ts'
import { addPeerCallersSecret, callingPeers, peerCallersSecret } from '../peering/trust.ts'
import { emptyConfig, type ProxyConfig, type ProxyInput } from '../proxy.ts'
import { derivation, type PeerBundle, type ProxyReader } from '../reader.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import { bindAddresses } from './bind-addresses.ts'
import { matchBySni, type SniChain } from './hosts.ts'

interface Context {
  reader: ProxyReader
  proxy: ProxyInput
  config: ProxyConfig
  settings: GatewaySettings
  scope: Scope
  tracing: Tracing | undefined
  own: ProxySettings
  /** What mappings lack of the gateway's entry, by the service's name in lower case. */
  linked: ReadonlyMap<string, { keepsHost: boolean; unknown: string | undefined }>
}

/** A service, a subset, or one address of a destination. */
interface Target {
  /** Both the SNI and the cluster's name. */
  name: string
  link: GatewayService
  protocol: string
  keepsHost: boolean
  resolver: ServiceResolver | null
  source: { subset: string } | { address: string; port: number }
}

export function* generateTerminatingGateway(reader: ProxyReader, proxy: ProxyInput): Slices<ProxyConfig> {
  const { service, datacenter } = proxy
  const config = emptyConfig()
  const settings = parseGatewayConfig(service.Proxy.Config, reader.warn)
  const scope = { datacenter, trustDomain: reader.read('trustDomain', {}) }
  const own = parseProxyConfig(service.Proxy.Config, reader.warn)
  const tracing = parseTracing(own.listenerTracingJson, reader.warn)
  const entry = reader.entry('terminating-gateway', service.Service)
  const linked = yield* eachInSteps(
    (entry?.Services ?? []).entries(),
    ([position, { Name, DisableAutoHostRewrite }]) => {
      const unknown = closingField(entry, ['Services', position])
      return [Name.toLowerCase(), { keepsHost: DisableAutoHostRewrite === true, unknown }] as const
    },
  )
  const context: Context = { reader, proxy, config, settings, scope, tracing, own, linked: new Map(linked) }
  const links = reader.read('gatewayServices', { gateway: service.Service })
  const targets = (yield* eachInSteps(links, (link) => targetsOf(context, link))).flat()
  // Names can collide, such as those of service `v1.web` and of subset `v1` of `web`.
  const distinct = Array.from(Map.groupBy(targets, ({ name }) => name).values(), ([first]) => first!)
  const candidates = yield* eachWithSteps(distinct, (target) => {
    config.clusters.push(targetCluster(context, target))
    return targetChains(context, target)
  })
  const chains = yield* matchBySni(candidates.flat(), reader.warn)
  for (const { name, ...bind } of bindAddresses(service, settings, reader.warn)) {
    config.listeners.push({
      ...baseListener({ name, bind, direction: 'INBOUND', accessLogs: service.Proxy.AccessLogs }),
      listener_filters: [TLS_INSPECTOR],
      // Envoy requires a chain. One without filters closes connections, and keeps the port open for health checks.
      filter_chains: chains.length > 0 ? chains : [{ name: 'no-services' }],
    })
  }
  return config
}

function targetsOf({ reader, scope, config, linked }: Context, link: GatewayService): Target[] {
  const service = link.Service.Name
  const defaults = reader.read('canRepresent', { service }) ? reader.read('serviceConfig', { service }) : null
  if (defaults === null) {
    reader.warn(
      `skipping service "${service}": the gateway needs its certificate, and service:write and intentions:read on it`,
    )
    return []
  }
  // Little of it applies here; the service's own proxies report errors in the rest.
  const { protocol, unknownField } = parseProxyConfig(defaults.ProxyConfig, () => {})
  const listed = linked.get(service.toLowerCase()) ?? linked.get(WILDCARD)
  const unknown = listed?.unknown ?? unknownField
  if (unknown !== '') {
    reader.warn(`skipping service "${service}": ${unknownReason(unknown)}`)
    return []
  }
  const keepsHost = listed?.keepsHost === true
  const { Addresses, Port: port } = defaults.Destination
  // Clients address a service by its mesh name, but a destination by its real one.
  const destinations = (Addresses ?? []).map(
    (address): Target => ({
      name: destinationSni(service, address, scope),
      link,
      protocol,
      keepsHost: true,
      resolver: null,
      source: { address, port },
    }),
  )
  if (link.ServiceKind === 'destination') return destinations
  const resolver = reader.entry('service-resolver', service)
  const subsets = ['', ...Object.keys(resolver?.Subsets ?? {}).sort()].map(
    (subset): Target => ({
      name: serviceSni(service, subset, scope),
      link,
      protocol,
      keepsHost,
      resolver,
      source: { subset },
    }),
  )
  const names = subsets.map(({ name }) => name)
  const extensions = defaults.EnvoyExtensions ?? []
  config.upstreams.push({ service, datacenter: scope.datacenter, clusters: names, routes: names, extensions })
  return [...subsets, ...destinations]
}

/** Peers reach a TCP service with an SNI and certificates of their own, and an HTTP service through a mesh gateway. */
function* targetChains(context: Context, target: Target): Slices<SniChain[]> {
  const { name, protocol, source } = target
  const service = target.link.Service.Name
  const owner = `service "${service}"`
  const peers = 'subset' in source ? callingPeers(context.reader, service) : []
  const local = { owner, serverNames: [name], chain: yield* filterChain(context, target, peers) }
  if (isHttpLike(protocol) || !('subset' in source) || source.subset !== '') return [local]
  const exported = yield* eachWithSteps(peers, function* (peer) {
    return {
      owner,
      serverNames: [exportedSni(service, peer.peer, context.scope.trustDomain)],
      chain: yield* filterChain(context, target, peers, peer),
    }
  })
  return [local, ...exported]
}

/** @param peer set for the chain that accepts this peer's certificates */
function* filterChain(
  context: Context,
  target: Target,
  peers: readonly PeerBundle[],
  peer?: PeerBundle,
): Slices<FilterChain> {
  const { reader, proxy, config, settings, tracing } = context
  const { name, protocol } = target
  const service = target.link.Service.Name
  const leaf = `leaf:${service}`
  addMeshSecrets(config, service, leaf)
  if (peer !== undefined) addPeerCallersSecret(config, peer)
  const transport_socket = downstreamTls(reader, protocol, leaf, peer && peerCallersSecret(peer.peer))
  const common = {
    statPrefix: upstreamStatPrefix(service, proxy.datacenter),
    accessLogs: proxy.service.Proxy.AccessLogs,
  }
  if (!isHttpLike(protocol)) {
    const filters = [yield* networkAuthorization(reader, proxy, service, peer), tcpProxy({ ...common, cluster: name })]
    return { filters, transport_socket }
  }
  const { routes, filters, options } = forwardedIdentity(reader, context.own, peers, routeAction(target))
  config.routes.push(routeConfiguration(name, [{ name, domains: ['*'], routes }]))
  const manager = httpConnectionManager({
    ...common,
    protocol,
    routes: name,
    tracing,
    fetchTimeoutMs: settings.fetchTimeoutMs,
    filters: [...(yield* httpAuthorization(reader, proxy, config, service, peers)), ...filters],
    ...options,
    requestHeadersKb: settings.requestHeadersKb,
    fields: normalization(reader, true),
  })
  return { filters: [manager], transport_socket }
}

function routeAction({ name, resolver, keepsHost }: Target): RouteAction {
  return {
    cluster: name,
    ...(!keepsHost && { auto_host_rewrite: true }),
    ...timeouts({ RequestTimeout: resolver?.RequestTimeout ?? 0, IdleTimeout: 0 }),
    ...listField('hash_policy', hashPolicies(resolver?.LoadBalancer)),
  }
}

function targetCluster(context: Context, target: Target): Cluster {
  const { name, link, protocol, resolver, source } = target
  const { connectTimeoutMs } = context.settings
  return {
    name,
    connect_timeout: duration(Math.max(resolver?.ConnectTimeout ?? 0, 0) || connectTimeoutMs * NANOS_PER_MS),
    ...('subset' in source ? instanceDiscovery(context, target, source.subset) : addressDiscovery(name, source)),
    ...loadBalancing(resolver?.LoadBalancer),
    outlier_detection: {},
    ...protocolOptions(protocol),
    ...keepalive(context.settings),
    ...(link.CAFile !== '' && { transport_socket: originatedTls(context.config, link) }),
  }
}

function instanceDiscovery({ reader, proxy, config, settings }: Context, target: Target, subset: string): Cluster {
  const { name, link, resolver } = target
  const { datacenter } = proxy
  const selected = Object.entries(resolver?.Subsets ?? {}).find(
    ([key]) => key === (subset || resolver?.DefaultSubset),
  )?.[1]
  const endpoints: ServiceEndpoints = {
    name,
    service: link.Service.Name,
    datacenter,
    localDatacenter: datacenter,
    connect: false,
    gatewayMode: '',
    filter: selected?.Filter ?? '',
    onlyPassing: selected?.OnlyPassing ?? false,
  }
  const hostnames = reader.derive(serviceHostnames, endpoints)
  if (hostnames.length === 0) {
    config.endpoints.set(name, derivation(serviceEndpoints, endpoints))
    return { ...edsDiscovery(settings.fetchTimeoutMs), ...NO_PANIC }
  }
  return hostnameDiscovery(name, hostnames, settings.dnsDiscoveryType)
}

function addressDiscovery(name: string, { address, port }: { address: string; port: number }): Cluster {
  const load_assignment = staticAssignment(name, [socketAddress(address, port)])
  if (isIp(address)) return { type: 'STATIC', load_assignment }
  return { type: 'LOGICAL_DNS', dns_lookup_family: 'V4_PREFERRED', load_assignment }
}

/** TLS to a service outside the mesh, from files on the gateway's host. Its name is verified only if `SNI` is set. */
function originatedTls(
  config: ProxyConfig,
  { Service, CAFile, CertFile, KeyFile, SNI }: GatewayService,
): TransportSocket {
  const sanTypes = SNI === '' ? [] : isIp(SNI) ? (['DNS', 'IP_ADDRESS'] as const) : (['DNS'] as const)
  const matchers = sanTypes.map((san_type) => ({ san_type, matcher: { exact: SNI } }))
  const [ca, certificate] = [`ca-file:${Service.Name}`, `cert-file:${Service.Name}`]
  addFileSecret(config, ca, { ca: CAFile })
  if (CertFile !== '') addFileSecret(config, certificate, { certificate: CertFile, privateKey: KeyFile })
  return {
    name: 'tls',
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext',
      ...sniField(SNI),
      common_tls_context: {
        combined_validation_context: {
          default_validation_context: listField('match_typed_subject_alt_names', matchers),
          validation_context_sds_secret_config: secretRef(ca),
        },
        ...(CertFile !== '' && { tls_certificate_sds_secret_configs: [secretRef(certificate)] }),
      },
    },
  }
}
