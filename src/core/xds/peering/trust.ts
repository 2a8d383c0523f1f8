/**
 * Which peers a proxy trusts, and with which roots. A peer chooses the trust domain and roots in its bundle, so each
 * peer gets TLS contexts of its own, and its roots never verify a local service or another peer.
 */
import { pack } from '../../../model/envoy/any.ts'
import type { Secret } from '../../../model/envoy/types.ts'
import { peerIdentityPrefix } from '../common/names.ts'
import type { ProxyConfig } from '../proxy.ts'
import { type CatalogReader, derivation, type PeerBundle, type ProxyReader } from '../reader.ts'

const TRUST_DOMAIN = /^[a-z0-9][a-z0-9.-]{0,127}$/
const PARTITION = /^[\w-]{0,64}$/

/** Verifies the peer's gateways and services when they are dialed. */
export const peerRootsSecret = (peer: string) => `roots:peer:${peer}`
/** Verifies the peer's services when they call. */
export const peerCallersSecret = (peer: string) => `callers:peer:${peer}`

function isUsable(reader: CatalogReader, { peer, trustDomain, partition, roots }: PeerBundle): boolean {
  if (TRUST_DOMAIN.test(trustDomain) && PARTITION.test(partition) && roots.length > 0) return true
  reader.warn(
    `not trusting peer "${peer}": its trust bundle has an invalid trust domain or partition, or no valid root`,
  )
  return false
}

/** The bundle of a peer whose services are dialed; null until the peer has sent a usable one. */
export function bundleOf(reader: CatalogReader, peer: string): PeerBundle | null {
  const bundle = reader.read('peerBundle', { peer })
  return bundle !== null && isUsable(reader, bundle) ? bundle : null
}

/**
 * The usable bundles. Where several clusters claim one trust domain, as federated datacenters do, only the roots that
 * they all list count. So a peer cannot issue certificates in another cluster's name by claiming its trust domain.
 */
export function trustedPeers(reader: CatalogReader, bundles: readonly PeerBundle[]): PeerBundle[] {
  const usable = bundles.filter((bundle) => isUsable(reader, bundle))
  const byDomain = Map.groupBy(usable, ({ trustDomain }) => trustDomain)
  return usable.flatMap((bundle) => {
    const { peer, trustDomain } = bundle
    const claims = (byDomain.get(trustDomain) ?? []).map(({ roots }) => roots)
    if (trustDomain === reader.read('trustDomain', {})) claims.push(reader.read('roots', {}))
    const roots = bundle.roots.filter((root) => claims.every((listed) => listed.some((each) => samePem(each, root))))
    if (roots.length > 0) return [{ ...bundle, roots }]
    reader.warn(`not trusting peer "${peer}": another cluster has its trust domain ${trustDomain}, with other roots`)
    return []
  })
}

const samePem = (one: string, other: string) => one.replace(/\s/g, '') === other.replace(/\s/g, '')

/** The peers that may call a service, because it is exported to them or an exported service leads to it. */
export function callingPeers(reader: ProxyReader, service: string): PeerBundle[] {
  return reader.read('hasExports', {}) ? trustedPeers(reader, reader.read('peerBundles', { service })) : []
}

export function addPeerRootsSecret(config: ProxyConfig, bundle: PeerBundle): void {
  config.secrets.set(peerRootsSecret(bundle.peer), derivation(rootsSecret, bundle))
}

export function addPeerCallersSecret(config: ProxyConfig, bundle: PeerBundle): void {
  config.secrets.set(peerCallersSecret(bundle.peer), derivation(callersSecret, bundle))
}

function rootsSecret(_: ProxyReader, { peer, roots }: PeerBundle): Secret {
  return { name: peerRootsSecret(peer), validation_context: { trusted_ca: { inline_string: roots.join('') } } }
}

/** Accepts only services of the peer's trust domain and partition, not its agents, servers or gateways. */
function callersSecret(_: ProxyReader, bundle: PeerBundle): Secret {
  const domain = { name: bundle.trustDomain, trust_bundle: { inline_string: bundle.roots.join('') } }
  return {
    name: peerCallersSecret(bundle.peer),
    validation_context: {
      match_typed_subject_alt_names: [{ san_type: 'URI', matcher: { prefix: peerIdentityPrefix(bundle) } }],
      custom_validator_config: {
        name: 'envoy.tls.cert_validator.spiffe',
        typed_config: pack('envoy.extensions.transport_sockets.tls.v3.SPIFFECertValidatorConfig', {
          trust_domains: [domain],
        }),
      },
    },
  }
}
