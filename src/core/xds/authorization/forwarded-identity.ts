/**
 * What an inbound HTTP listener does with `x-forwarded-client-cert`. By default the application gets only what a proxy
 * has verified: one element for the caller, preceded for a peer's service by the one that a local mesh gateway wrote.
 */
import { pack } from '../../../model/envoy/any.ts'
import type { HttpFilter, Route, RouteAction } from '../../../model/envoy/types.ts'
import type { ProxySettings } from '../common/config.ts'
import type { HttpOptions } from '../common/listeners.ts'
import type { PeerBundle, ProxyReader } from '../reader.ts'
import { meshGatewayPrefix, XFCC } from './callers.ts'
import { escapeRegex, regex } from './conditions.ts'

export interface ForwardedIdentity {
  /** Options of the connection manager. */
  options: Pick<HttpOptions, 'forwardClientCert' | 'forwardsCertNames'>
  /** They go right after those of `httpAuthorization`. */
  filters: HttpFilter[]
  /** Whether later filters get the header. */
  reachesFilters: boolean
  /** Together they match every request. */
  routes: Route[]
}

const REMOVE_XFCC: HttpFilter = {
  name: 'consul.intentions.sanitize',
  typed_config: pack('envoy.extensions.filters.http.header_to_metadata.v3.Config', {
    request_rules: [
      {
        header: XFCC,
        remove: true,
        on_header_present: { metadata_namespace: 'consul.intentions', key: 'forwarded', value: '1' },
      },
    ],
  }),
}

/** The element that Envoy writes for a connection, without `Chain`, for which it has no variable. */
const CALLER_ELEMENT =
  'By=%DOWNSTREAM_LOCAL_URI_SAN%;Hash=%DOWNSTREAM_PEER_FINGERPRINT_256%;Cert="%DOWNSTREAM_PEER_CERT%";URI=%DOWNSTREAM_PEER_URI_SAN%'

/**
 * @param peers those whose requests a local mesh gateway may forward. Their intentions need the header that it sends,
 *   and a connection manager can keep that only for all callers or for none.
 * @param route the way to the application
 */
export function forwardedIdentity(
  reader: ProxyReader,
  { forwardsClientCert }: Pick<ProxySettings, 'forwardsClientCert'>,
  peers: readonly PeerBundle[],
  route: RouteAction,
): ForwardedIdentity {
  const all: Route = { match: { prefix: '/' }, route }
  const hasPeers = peers.length > 0
  if (reader.read('meshConfig', {})?.HTTP?.SanitizeXForwardedClientCert) {
    const options = hasPeers ? ({ forwardClientCert: 'APPEND_FORWARD' } as const) : {}
    return { options, filters: hasPeers ? [REMOVE_XFCC] : [], reachesFilters: false, routes: [all] }
  }
  const forwarding = (routes: Route[]): ForwardedIdentity => ({
    options: {
      forwardClientCert: hasPeers || forwardsClientCert ? 'APPEND_FORWARD' : 'SANITIZE_SET',
      forwardsCertNames: forwardsClientCert === true,
    },
    filters: [],
    reachesFilters: true,
    routes,
  })
  if (forwardsClientCert === false) return forwarding([{ ...all, request_headers_to_remove: [XFCC] }])
  if (forwardsClientCert === true || !hasPeers) return forwarding([all])
  return forwarding(verifyingRoutes(route, reader.read('trustDomain', {})))
}

/**
 * The last element is this proxy's, and ends with the caller's URI. The header passes if that is its only element, or
 * if the caller is a mesh gateway, which has replaced the header with one element. Any other is replaced.
 */
function verifyingRoutes(route: RouteAction, trustDomain: string): Route[] {
  const verified = regex(`^[^,]*(?:,[^,]*;URI=${escapeRegex(meshGatewayPrefix(trustDomain))}[^,;]*)?$`)
  const header = { key: XFCC, value: CALLER_ELEMENT }
  return [
    { match: { prefix: '/', headers: [{ name: XFCC, string_match: verified }] }, route },
    {
      match: { prefix: '/' },
      route,
      request_headers_to_add: [{ header, append_action: 'OVERWRITE_IF_EXISTS_OR_ADD' }],
    },
  ]
}
