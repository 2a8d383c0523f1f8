/** How RBAC rules recognize a caller: by its certificate, or by the identity that a local mesh gateway forwards. */
import type { Principal } from '../../../model/envoy/types.ts'
import { meshIdText, spellingsOf } from '../../mesh/ids.ts'
import { peerIdentityPrefix } from '../common/names.ts'
import type { PeerBundle } from '../reader.ts'
import { escapeRegex, regex } from './conditions.ts'

/** Characters of a service's name in one regular expression, to stay below Envoy's limit on program size. */
const NAME_LENGTH_MAX = 56

export const XFCC = 'x-forwarded-client-cert'

/** The callers from one cluster, in any of its datacenters. */
export interface Callers {
  service(name: string): Principal
  anyService: Principal
  /** Also the other holders of certificates, such as agents. Undefined if that is everyone who can connect. */
  anyone?: Principal
}

type Issuer = Pick<PeerBundle, 'trustDomain' | 'partition'>

/** The last segment of a service's SPIFFE ID. */
function segmentOf(name: string): string {
  const scope = { host: '', partition: 'default', namespace: 'default', datacenter: 'any' }
  const id = meshIdText({ kind: 'service', ...scope, service: name.toWellFormed() })
  return id.slice(id.lastIndexOf('/') + 1)
}

function inEitherSpelling(name: string, bySegment: (segment: string) => Principal): Principal {
  const [ours, consuls] = spellingsOf(segmentOf(name))
  return consuls === undefined ? bySegment(ours) : { or_ids: { ids: [bySegment(ours), bySegment(consuls)] } }
}

/**
 * Envoy matches every name in a certificate, so the connection's TLS context must trust no CA but the issuer's: another
 * one could add any name.
 */
export function byCertificate(issuer: Issuer): Callers {
  const identity = (namePattern: string): Principal => {
    const pattern = `^${escapeRegex(peerIdentityPrefix(issuer))}default/dc/[^/]+/svc/${namePattern}$`
    return { authenticated: { principal_name: regex(pattern) } }
  }
  const bySegment = (segment: string): Principal => {
    if (segment.length <= NAME_LENGTH_MAX) return identity(escapeRegex(segment))
    const start = identity(`${escapeRegex(segment.slice(0, NAME_LENGTH_MAX))}[!-.0-~]+`)
    return { and_ids: { ids: [start, { authenticated: { principal_name: { suffix: `/svc/${segment}` } } }] } }
  }
  return { anyService: identity('[^/]+'), service: (name) => inEitherSpelling(name, bySegment) }
}

/** The SPIFFE ID of a mesh gateway, without its datacenter. */
export const meshGatewayPrefix = (trustDomain: string) => `spiffe://${trustDomain}/gateway/mesh/dc/`

export function meshGateway(trustDomain: string): Principal {
  return { authenticated: { principal_name: { prefix: meshGatewayPrefix(trustDomain) } } }
}

const forwarded = (pattern: string): Principal => ({ header: { name: XFCC, string_match: regex(pattern) } })

/**
 * A peer's CA can put several URIs into a certificate, or `;URI=` into one. The gateway has verified only the first.
 */
const ONE_URI: Principal = { not_id: forwarded('^[^,]*;URI=[^,]*;URI=.*$') }

/**
 * A peer's HTTP callers. The gateway's element comes first in the header, and the proxy may have appended its own. A
 * backslash marks a `;` inside the certificate's subject, which Consul's gateways forward, as they do its DNS names.
 * These patterns need the raised limit on program size that the bootstrap of every version with peering sets.
 */
export function byGateway(issuer: Issuer, localTrustDomain: string): Required<Callers> {
  const identity = (namespace: string, name: string): Principal => {
    const id = `${escapeRegex(peerIdentityPrefix(issuer))}${namespace}/dc/[^/,]+/svc/${name}`
    const uri = forwarded(String.raw`^[^,\\]*;URI=${id}(?:;DNS=[^,]*)?(?:,By=spiffe://.*)?$`)
    return { and_ids: { ids: [meshGateway(localTrustDomain), uri, ONE_URI] } }
  }
  return {
    service: (name) => inEitherSpelling(name, (segment) => identity('default', escapeRegex(segment))),
    anyService: identity('default', '[^/]+'),
    anyone: identity('[^/,]+', '[^/]+'),
  }
}

/**
 * For a header that describes only the caller's own certificate. Applications could take any of its URIs for the
 * caller.
 */
export const SEVERAL_URIS = forwarded('^.*;URI=.*;URI=.*$')

/** A peer's HTTP callers whose connections the gateway passes through encrypted. */
export function byPeerCertificate(issuer: Issuer): Callers {
  const { service, anyService } = byCertificate(issuer)
  const alone = (identity: Principal): Principal => ({ and_ids: { ids: [identity, { not_id: SEVERAL_URIS }] } })
  return { service: (name) => alone(service(name)), anyService: alone(anyService) }
}
