/** Generates an ingress gateway: a listener per port of its config entry, and a virtual host per HTTP service. */
import type { Slices } from '../../../base/slices.ts'
import type { IngressGateway, IngressListener, IngressService } from '../../../model/config-entries/config-entry.ts'
import { WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type { FilterChain, SdsSecretConfig, VirtualHost } from '../../../model/envoy/types.ts'
import { resolverClusterName } from '../common/chain-clusters.ts'
import { chainRoutes, routeConfiguration } from '../common/chain-routes.ts'
import type { Limits, PassiveCheck } from '../common/config.ts'
import { headerMutations } from '../common/headers.ts'
import { TLS_INSPECTOR, tcpProxy } from '../common/listeners.ts'
import { upstreamStatPrefix } from '../common/names.ts'
import { addMeshSecrets, LEAF_SECRET, secretRef } from '../common/tls.ts'
import type { ProxyConfig, ProxyInput } from '../proxy.ts'
import type { ProxyReader } from '../reader.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import { EntryPoints, serverTls } from './entry-points.ts'
import { matchBySni, type SniChain, withDistinctDomains, withoutPort } from './hosts.ts'

/** Hosts that a certificate can name. */
const DNS_NAME = /^(\*\.)?[\w.-]+$/

export function* generateIngressGateway(reader: ProxyReader, proxy: ProxyInput): Slices<ProxyConfig> {
  const gateway = new EntryPoints(reader, proxy)
  const entry = reader.entry('ingress-gateway', proxy.service.Service)
  if (entry !== null) {
    yield* eachWithSteps(entry.Listeners ?? [], function* (listener) {
      if (listener.Protocol === 'tcp') addTcpListener(gateway, entry, listener)
      else yield* addHttpListener(gateway, entry, listener)
    })
  }
  addMeshSecrets(gateway.config, proxy.service.Service, LEAF_SECRET, entry === null ? [] : leafNames(entry, proxy))
  return gateway.finish()
}

function addTcpListener(gateway: EntryPoints, entry: IngressGateway, listener: IngressListener): void {
  const [service] = listener.Services ?? []
  const chain = service && gateway.upstream(service.Name, 'tcp', limitsOf(entry, service))
  if (!chain) return
  const filter = tcpProxy({
    statPrefix: upstreamStatPrefix(chain.ServiceName, chain.Datacenter),
    cluster: resolverClusterName(chain),
    accessLogs: gateway.proxy.service.Proxy.AccessLogs,
  })
  gateway.listen(service.Name, listener.Port, { filter_chains: [{ filters: [filter], ...tlsOf(entry, listener) }] })
}

/**
 * A service with a certificate of its own gets a filter chain and routes of its own; all others share one. The chains
 * depend only on the entry, so services that come and go behind a wildcard do not drain the listener.
 */
function* addHttpListener(gateway: EntryPoints, entry: IngressGateway, listener: IngressListener): Slices<void> {
  const { reader, config } = gateway
  const { Port, Protocol } = listener
  const shared = String(Port)
  const groups = Map.groupBy(listener.Services ?? [], ({ Name, TLS }) =>
    TLS?.SDS?.CertResource ? `${Port}_${Name}` : shared,
  )
  const chains = yield* eachWithSteps(groups, function* ([name, services]): Slices<SniChain> {
    const exposed = services.flatMap((service) => expandWildcard(gateway, listener, service))
    const hosts = yield* eachInSteps(exposed, (service) => virtualHost(gateway, entry, listener, service))
    config.routes.push(routeConfiguration(name, yield* withDistinctDomains(hosts.flat(), Port, reader.warn)))
    const own = name === shared ? undefined : services[0]
    return {
      owner: `the certificate of ${own === undefined ? 'the listener' : `service "${own.Name}"`} on port ${Port}`,
      serverNames: own === undefined ? ['*'] : services.flatMap(({ Hosts }) => Hosts ?? []).map(withoutPort),
      chain: { filters: [gateway.httpFilter(Protocol, name)], ...tlsOf(entry, listener, own) },
    }
  })
  const inspects = groups.size > 1 || !groups.has(shared)
  gateway.listen(Protocol, Port, {
    ...(inspects && { listener_filters: [TLS_INSPECTOR] }),
    filter_chains: yield* matchBySni(chains, reader.warn),
  })
}

/** A wildcard stands for the mesh's services with the listener's protocol, except those that it lists by name. */
function expandWildcard({ reader, proxy }: EntryPoints, listener: IngressListener, service: IngressService) {
  if (service.Name !== WILDCARD) return [service]
  const listed = new Set(listener.Services?.map(({ Name }) => Name))
  return reader
    .read('gatewayServices', { gateway: proxy.service.Service })
    .filter(({ Port, FromWildcard, Service }) => Port === listener.Port && FromWildcard && !listed.has(Service.Name))
    .map(({ Service }): IngressService => ({ ...service, Name: Service.Name }))
}

function virtualHost(
  gateway: EntryPoints,
  entry: IngressGateway,
  listener: IngressListener,
  service: IngressService,
): VirtualHost[] {
  const { Name: name, Hosts } = service
  const { warn } = gateway.reader
  const chain = gateway.upstream(name, listener.Protocol, limitsOf(entry, service))
  if (chain === null) return []
  const domains = Hosts?.length ? Hosts : [`${name}.ingress.*`]
  return [{ name, domains, routes: chainRoutes(chain, warn), ...headerMutations(service, warn) }]
}

/** A service's settings override the gateway's defaults one by one. Zero means unset, as in Consul. */
function limitsOf({ Defaults }: IngressGateway, service: IngressService) {
  const limit = (key: keyof Limits) => service[key] || Defaults?.[key] || undefined
  const [own, common] = [service.PassiveHealthCheck, Defaults?.PassiveHealthCheck]
  const limits: Limits = {
    MaxConnections: limit('MaxConnections'),
    MaxPendingRequests: limit('MaxPendingRequests'),
    MaxConcurrentRequests: limit('MaxConcurrentRequests'),
  }
  const passiveHealthCheck: PassiveCheck = {
    Interval: own?.Interval || common?.Interval,
    MaxFailures: own?.MaxFailures || common?.MaxFailures,
    EnforcingConsecutive5xx: own?.EnforcingConsecutive5xx || common?.EnforcingConsecutive5xx || undefined,
    MaxEjectionPercent: own?.MaxEjectionPercent ?? common?.MaxEjectionPercent,
    BaseEjectionTime: own?.BaseEjectionTime ?? common?.BaseEjectionTime,
  }
  return { limits, passiveHealthCheck }
}

/** The settings of a service override the listener's, and those the gateway's, one by one. */
function tlsOf(entry: IngressGateway, listener: IngressListener, service?: IngressService): FilterChain {
  const certificate = externalSecret(entry, listener, service) ?? (usesLeaf(entry, listener) && secretRef(LEAF_SECRET))
  if (!certificate) return {}
  const own = listener.TLS
  const versions = {
    TLSMinVersion: own?.TLSMinVersion || entry.TLS.TLSMinVersion,
    TLSMaxVersion: own?.TLSMaxVersion || entry.TLS.TLSMaxVersion,
    CipherSuites: own?.CipherSuites?.length ? own.CipherSuites : entry.TLS.CipherSuites,
  }
  return { transport_socket: serverTls(certificate, versions, listener.Protocol) }
}

/** A certificate from the user's own SDS server, whose cluster must be in Envoy's bootstrap. */
function externalSecret(
  entry: IngressGateway,
  listener: IngressListener,
  service?: IngressService,
): SdsSecretConfig | undefined {
  const levels = [service?.TLS?.SDS, listener.TLS?.SDS, entry.TLS.SDS]
  const name = levels.find((sds) => sds?.CertResource)?.CertResource
  if (name === undefined) return undefined
  const cluster_name = levels.find((sds) => sds?.ClusterName)?.ClusterName ?? ''
  const grpc_services = [{ envoy_grpc: { cluster_name }, timeout: '5s' }]
  return {
    name,
    sds_config: {
      api_config_source: { api_type: 'GRPC', transport_api_version: 'V3', grpc_services },
      resource_api_version: 'V3',
    },
  }
}

function usesLeaf(entry: IngressGateway, listener: IngressListener): boolean {
  return (entry.TLS.Enabled || listener.TLS?.Enabled === true) && externalSecret(entry, listener) === undefined
}

/** The DNS names in the gateway's certificate, if a listener presents that to clients. */
function leafNames(entry: IngressGateway, { domain, altDomain = '', datacenter }: ProxyInput): string[] {
  const listeners = (entry.Listeners ?? []).filter((listener) => usesLeaf(entry, listener))
  if (listeners.length === 0) return []
  const zones = [domain, altDomain].filter((zone) => zone !== '')
  const names = [
    ...zones.flatMap((zone) => [`*.ingress.${zone}`, `*.ingress.${datacenter}.${zone}`]),
    ...listeners.flatMap(({ Services }) => Services ?? []).flatMap(({ Hosts }) => Hosts ?? []),
  ]
  const normalized = names.map((name) => withoutPort(name).replace(/\.$/, '').toLowerCase())
  return [...new Set(normalized)].filter((name) => DNS_NAME.test(name)).sort()
}
