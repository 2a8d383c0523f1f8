/**
 * The filters that enforce a service's intentions on an inbound filter chain.
 *
 * The HTTP filters get their configuration by ECDS, and all of them are always in the chain. So intentions never change
 * the listener, and apply to the next request on connections that are already open.
 */

import { pushAll } from '../../../base/data/lists.ts'
import type { Slices } from '../../../base/slices.ts'
import type { JwtRequirement } from '../../../model/config-entries/intentions.ts'
import { pack } from '../../../model/envoy/any.ts'
import type { Any, Filter, HttpFilter, Permission, Principal } from '../../../model/envoy/types.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import { adsSource } from '../common/values.ts'
import { isAtLeast } from '../common/versions.ts'
import type { ProxyConfig, ProxyInput } from '../proxy.ts'
import type { PeerBundle, ProxyReader } from '../reader.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import { byCertificate, byGateway, byPeerCertificate, type Callers, meshGateway, SEVERAL_URIS } from './callers.ts'
import { ALWAYS, NEVER, withSourcedMetadata } from './conditions.ts'
import { headerCopier } from './headers.ts'
import { JWT_FILTER, jwtVerification } from './jwt.ts'
import { exceptions } from './permissions.ts'
import { decidingIntentions, peerIntentions, rbacRules } from './rbac.ts'

/**
 * The first network filter of a chain that does not speak HTTP.
 * @param peer set for the chain that accepts this peer's certificates, instead of the local ones
 */
export function* networkAuthorization(
  reader: ProxyReader,
  proxy: ProxyInput,
  service: string,
  peer?: PeerBundle,
): Slices<Filter> {
  const { defaultAllow } = proxy
  const [all, trustDomain] = readIntentions(reader, service)
  const intentions = peer === undefined ? decidingIntentions(all) : peerIntentions(all, peer.peer, defaultAllow)
  const bySource = yield* eachInSteps(intentions, (intention) => {
    const needsHttp = (intention.Permissions ?? []).length > 0 || (intention.JWT?.Providers ?? []).length > 0
    if (needsHttp && intention.Action !== 'deny') {
      reader.warn(`denying "${intention.SourceName}": its intention needs HTTP, which "${service}" does not use`)
    }
    const allow = intention.Action === 'allow' && !needsHttp
    return [intention.SourceName, allow === defaultAllow ? NEVER : ALWAYS] as const
  })
  const sources = { callers: byCertificate(peer ?? { trustDomain, partition: '' }), exceptions: new Map(bySource) }
  // A gateway calls for a peer's service, which cannot be identified without HTTP.
  const denied =
    peer === undefined && all.some(({ SourcePeer }) => SourcePeer !== '') ? meshGateway(trustDomain) : undefined
  return {
    name: 'envoy.filters.network.rbac',
    typed_config: pack('envoy.extensions.filters.network.rbac.v3.RBAC', {
      stat_prefix: 'connect_authz',
      rules: yield* rbacRules([sources], defaultAllow, denied),
    }),
  }
}

/**
 * The HTTP filters that go first in the connection manager, after the gRPC filters. Adds their configurations and the
 * JWKS clusters to `config`, once per service.
 * @param peers those whose requests a local mesh gateway may forward; see forwarded-identity.ts
 */
export function* httpAuthorization(
  reader: ProxyReader,
  proxy: ProxyInput,
  config: ProxyConfig,
  service: string,
  peers: readonly PeerBundle[] = [],
): Slices<HttpFilter[]> {
  const { defaultAllow } = proxy
  const [all, trustDomain] = readIntentions(reader, service)
  const gateway = meshGateway(trustDomain)
  const remote = peers.map((peer) => ({
    callers: byGateway(peer, trustDomain),
    own: peerIntentions(all, peer.peer, defaultAllow),
  }))
  const local = {
    callers: {
      ...byCertificate({ trustDomain, partition: '' }),
      ...(peers.length > 0 && { anyone: { not_id: gateway } }),
    },
    own: decidingIntentions(all),
  }
  // Even under default allow, a gateway passes only with the identity of a peer that the service is exported to.
  const unknown = remote.map(({ callers }): Principal => ({ not_id: callers.anyone }))
  return yield* httpFilters(reader, proxy, config, {
    clusters: [local, ...remote],
    denied: unknown.length === 0 ? gateway : { and_ids: { ids: [gateway, ...unknown] } },
    suffix: proxy.service.Kind === 'connect-proxy' ? '' : `:${service}`,
  })
}

/** Like `httpAuthorization`, for a sidecar's chain that accepts this peer's certificates instead of the local ones. */
export function* peerHttpAuthorization(
  reader: ProxyReader,
  proxy: ProxyInput,
  config: ProxyConfig,
  peer: PeerBundle,
): Slices<HttpFilter[]> {
  const all = reader.read('intentions', { destination: proxy.service.Proxy.DestinationServiceName })
  const cluster = { callers: byPeerCertificate(peer), own: peerIntentions(all, peer.peer, proxy.defaultAllow) }
  return yield* httpFilters(reader, proxy, config, {
    clusters: [cluster],
    denied: SEVERAL_URIS,
    suffix: `:peer:${peer.peer}`,
  })
}

interface HttpCallers {
  /** The callers of each cluster, and the intentions that decide for them. */
  clusters: readonly { callers: Callers; own: readonly Intention[] }[]
  /** Refused even under default allow. */
  denied: Principal
  /** A filter's name is also the name of its ECDS resource, so chains with different rules need different suffixes. */
  suffix: string
}

function* httpFilters(
  reader: ProxyReader,
  proxy: ProxyInput,
  config: ProxyConfig,
  { clusters, denied, suffix }: HttpCallers,
): Slices<HttpFilter[]> {
  const { defaultAllow } = proxy
  const intentions = [...new Set(clusters.flatMap(({ own }) => own))]
  const permissions = intentions.flatMap(({ Permissions }) => Permissions ?? [])
  const requirements: (JwtRequirement | null)[] = [...intentions, ...permissions].map(({ JWT }) => JWT)
  const jwt = jwtVerification(reader, requirements)
  const context = { ...jwt, defaultAllow, warn: (message: string) => reader.warn(message) }
  const forEnvoy = (each: Permission) => (isAtLeast(proxy.envoyVersion, '1.33') ? withSourcedMetadata(each) : each)
  const sources = yield* eachWithSteps(clusters, function* ({ callers, own }) {
    const bySource = new Map<string, Permission>()
    for (const each of own) {
      bySource.set(each.SourceName, forEnvoy(yield* exceptions(each, context)))
      yield
    }
    return { callers, exceptions: bySource }
  })
  const rules = yield* rbacRules(sources, defaultAllow, denied)
  if (jwt.clusters.length > 0) {
    const existing = new Set(config.clusters.map(({ name }) => name))
    pushAll(
      config.clusters,
      jwt.clusters.filter(({ name }) => !existing.has(name)),
    )
  }
  return [
    discovered(config, `consul.intentions.headers${suffix}`, headerCopier(permissions.flatMap(headersOf))),
    discovered(config, JWT_FILTER + suffix, jwt.filter),
    discovered(
      config,
      `envoy.filters.http.rbac${suffix}`,
      pack('envoy.extensions.filters.http.rbac.v3.RBAC', { rules }),
    ),
  ]
}

const headersOf = ({ HTTP }: NonNullable<Intention['Permissions']>[number]) => HTTP?.Header ?? []

function readIntentions(reader: ProxyReader, destination: string): [readonly Intention[], trustDomain: string] {
  return [reader.read('intentions', { destination }), reader.read('trustDomain', {})]
}

/**
 * Without a default configuration, the listener waits for the resource, and Envoy fails requests while it is missing.
 */
function discovered(config: ProxyConfig, name: string, typed_config: Any): HttpFilter {
  if (!config.filters.some((filter) => filter.name === name)) config.filters.push({ name, typed_config })
  return {
    name,
    config_discovery: {
      config_source: adsSource(0),
      type_urls: [typed_config['@type']],
    },
  }
}
