/** Generates an API gateway from its config entry and the routes that the leader has bound to its listeners. */
import type { Slices } from '../../../base/slices.ts'
import type { BoundApiGateway } from '../../../model/config-entries/config-entry.ts'
import type { ApiListener } from '../../../model/config-entries/gateway-routes.ts'
import type { Filter, Listener, Secret } from '../../../model/envoy/types.ts'
import { resolverClusterName } from '../common/chain-clusters.ts'
import { routeConfiguration } from '../common/chain-routes.ts'
import { TLS_INSPECTOR, tcpProxy } from '../common/listeners.ts'
import { upstreamStatPrefix } from '../common/names.ts'
import { addMeshSecrets, certificateSecret, LEAF_SECRET, secretRef } from '../common/tls.ts'
import type { ProxyConfig, ProxyInput } from '../proxy.ts'
import { derivation, type InlineKeyPair, type ProxyReader } from '../reader.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import { EntryPoints, serverTls } from './entry-points.ts'
import { matchBySni } from './hosts.ts'
import { apiVirtualHosts } from './http-routes.ts'

/** The listeners of the entry that share a port, and therefore their protocol and hostname. */
type PortListeners = [ApiListener, ...ApiListener[]]

/** @param statName the name of the filter chain's certificate, if it has an inline one */
type MakeFilter = (statName?: string) => Filter

export function* generateApiGateway(reader: ProxyReader, proxy: ProxyInput): Slices<ProxyConfig> {
  const gateway = new EntryPoints(reader, proxy)
  const name = proxy.service.Service
  const ports = Map.groupBy(reader.entry('api-gateway', name)?.Listeners ?? [], ({ Port }) => Port)
  const bound = reader.entry('bound-api-gateway', name)
  yield* eachWithSteps(ports.values() as Iterable<PortListeners>, (listeners) =>
    (listeners[0].Protocol === 'tcp' ? addTcpListener : addHttpListener)(gateway, listeners, bound),
  )
  addMeshSecrets(gateway.config, name)
  return gateway.finish()
}

/** A listener without routes responds with 404, so that replacing a route does not close the port. */
function* addHttpListener(gateway: EntryPoints, listeners: PortListeners, bound: BoundApiGateway | null): Slices<void> {
  const [listener] = listeners
  const name = String(listener.Port)
  const routes = yield* boundRoutes(gateway.reader, 'http-route', listeners, bound)
  const chains = yield* filterChains(gateway, listeners, (statName) => gateway.httpFilter('http', name, statName))
  if (chains === undefined) return
  gateway.config.routes.push(routeConfiguration(name, yield* apiVirtualHosts(gateway, listener, routes)))
  gateway.listen('http', listener.Port, chains)
}

function* addTcpListener(gateway: EntryPoints, listeners: PortListeners, bound: BoundApiGateway | null): Slices<void> {
  const [{ Port }] = listeners
  const [route, conflicting] = yield* boundRoutes(gateway.reader, 'tcp-route', listeners, bound)
  if (conflicting !== undefined) {
    gateway.reader.warn(`not listening on port ${Port}: more than one tcp-route is bound to it`)
    return
  }
  const service = route?.Services?.[0]?.Name
  const chain = service === undefined ? null : gateway.upstream(service, 'tcp')
  if (chain === null) return
  const chains = yield* filterChains(gateway, listeners, (statName) =>
    tcpProxy({
      statPrefix: statName ? `ingress_upstream_${statName}` : upstreamStatPrefix(chain.ServiceName, chain.Datacenter),
      cluster: resolverClusterName(chain),
      accessLogs: gateway.proxy.service.Proxy.AccessLogs,
    }),
  )
  if (chains !== undefined) gateway.listen(chain.ServiceName, Port, chains)
}

/** The routes of one kind that are bound to any of the listeners, sorted by name. */
function* boundRoutes<K extends 'http-route' | 'tcp-route'>(
  reader: ProxyReader,
  kind: K,
  listeners: PortListeners,
  bound: BoundApiGateway | null,
) {
  const names = (bound?.Listeners ?? [])
    .filter(({ Name }) => listeners.some((listener) => listener.Name === Name))
    .flatMap(({ Routes }) => Routes ?? [])
    .filter(({ Kind }) => Kind === kind)
    .map(({ Name }) => Name)
  const routes = yield* eachInSteps([...new Set(names)].sort(), (name) => {
    const route = reader.entry(kind, name)
    if (route === null)
      reader.warn(`skipping ${kind} "${name}": it was deleted, or the gateway's token lacks mesh:read`)
    return route
  })
  return routes.filter((route) => route !== null)
}

/**
 * A single inline certificate serves all clients. Among several, SNI selects, and the gateway's own certificate is the
 * fallback. That one also serves a listener that has TLS settings but no certificate.
 * @returns undefined if none of the listener's certificates is available: it must not serve plaintext instead
 */
function* filterChains(
  { reader, config }: EntryPoints,
  listeners: PortListeners,
  filter: MakeFilter,
): Slices<Pick<Listener, 'listener_filters' | 'filter_chains'> | undefined> {
  const [{ Port, Protocol }] = listeners
  const settings = listeners.map(({ TLS }) => TLS)
  const versions = {
    TLSMinVersion: settings.find(({ MinVersion }) => MinVersion)?.MinVersion ?? '',
    TLSMaxVersion: settings.find(({ MaxVersion }) => MaxVersion)?.MaxVersion ?? '',
    CipherSuites: settings.find(({ CipherSuites }) => CipherSuites?.length)?.CipherSuites ?? null,
  }
  const tlsChain = (secret: string, statName?: string) => ({
    filters: [filter(statName)],
    transport_socket: serverTls(secretRef(secret), versions, Protocol),
  })
  const names = new Set(settings.flatMap(({ Certificates }) => Certificates ?? []).map(({ Name }) => Name))
  if (names.size === 0)
    return { filter_chains: [Object.values(versions).some(Boolean) ? tlsChain(LEAF_SECRET) : { filters: [filter()] }] }

  const found = yield* eachInSteps(names, (name) => {
    const owner = `inline-certificate "${name}" on port ${Port}`
    const pair = reader.read('inlineCertificate', { name })
    if (pair === null) {
      reader.warn(`skipping ${owner}: it does not exist, or the gateway's token lacks mesh:read`)
      return []
    }
    const secret = `inline-certificate:${name}`
    config.secrets.set(secret, derivation(inlineSecret, { secret, pair }))
    return [{ owner, serverNames: names.size === 1 ? ['*'] : pair.hosts, chain: tlsChain(secret, name) }]
  })
  const candidates = found.flat()
  if (candidates.length === 0) return undefined
  if (names.size > 1)
    candidates.push({ owner: "the gateway's certificate", serverNames: ['*'], chain: tlsChain(LEAF_SECRET, 'default') })
  return { listener_filters: [TLS_INSPECTOR], filter_chains: yield* matchBySni(candidates, reader.warn) }
}

function inlineSecret(_reader: ProxyReader, { secret, pair }: { secret: string; pair: InlineKeyPair }): Secret {
  return certificateSecret(secret, pair.certificate, pair.privateKey)
}
