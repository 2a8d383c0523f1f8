/**
 * How a proxy reaches a service that a peer exports. Its imported instances are the peer's mesh gateways, and carry the
 * SNI, identities and protocol to use. The peer chooses all of these, so none is used unchecked.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Cluster, LbEndpoint } from '../../../model/envoy/types.ts'
import type { CompiledDiscoveryChain } from '../../../model/mesh/discovery-chain.ts'
import { isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { edsDiscovery, hostnameDiscovery, NO_PANIC } from '../common/clusters.ts'
import { hostnameEndpoints, type ServiceEndpoints } from '../common/endpoints.ts'
import { peerClusterName } from '../common/names.ts'
import { upstreamTls } from '../common/tls.ts'
import { canonicalIp } from '../common/values.ts'
import type { CatalogReader, ChainRequest, PeerBundle, PeeredService } from '../reader.ts'
import { bundleOf, peerRootsSecret } from './trust.ts'

const IDENTITIES_MAX = 64
/** The first octet of the virtual IPs that servers assign. */
const VIRTUAL_OCTET_MIN = 240

export interface ImportedService {
  sni: string
  identities: string[]
  protocol: string
  /** Empty if the peer's gateways have IP addresses. */
  hostnames: LbEndpoint[]
}

/**
 * Null while the peer does not export the service, or has no mesh gateway. A health change rarely alters the result.
 */
export function importedService(
  reader: CatalogReader,
  { peer, service, trustDomain }: PeeredService & { trustDomain: string },
): ImportedService | null {
  const instances = reader.read('importedInstances', { peer, service })
  const meta = instances.find(({ Service }) => Service.Connect.PeerMeta)?.Service.Connect.PeerMeta
  if (!meta) return null
  // Mesh gateways route by SNI, so a name of this cluster or of another peer would divert their traffic.
  const sni = meta.SNI?.[0] ?? ''
  if (!/^[!-)+-~]{1,255}$/.test(sni) || !sni.endsWith(`.external.${trustDomain}`)) {
    reader.warn(`ignoring service "${service}" of peer "${peer}": its SNI is not a name in the peer's trust domain`)
    return null
  }
  return {
    sni,
    identities: (meta.SpiffeID ?? []).filter((id) => id.startsWith('spiffe://')).slice(0, IDENTITIES_MAX),
    protocol: isHttpLike(meta.Protocol) ? meta.Protocol : 'tcp',
    hostnames: hostnameEndpoints(instances, { wan: true }).filter(
      ({ endpoint }) => endpoint?.address?.socket_address?.port_value,
    ),
  }
}

export interface PeerTarget extends PeeredService {
  localDatacenter: string
  /** Every mode but `local` dials the peer's gateways. */
  gatewayMode: string
  fetchTimeoutMs?: Millis | undefined
}

/** The part of a cluster that leads to a peer's service. */
export interface PeerRoute {
  /** The cluster's name, before the prefixes of a discovery chain. */
  name: string
  protocol: string
  /** Discovery and TLS. A cluster without hosts while the service is unreachable, so that callers fail or fail over. */
  fields: Cluster
  /** Null for a cluster that does not use EDS. */
  endpoints: Omit<ServiceEndpoints, 'name'> | null
  /** Needed for the secret that `fields` refers to. */
  bundle: PeerBundle | null
}

export function peerRoute(reader: CatalogReader, target: PeerTarget): PeerRoute {
  const { peer, service, localDatacenter, gatewayMode } = target
  const bundle = bundleOf(reader, peer)
  const name = peerClusterName(service, peer, bundle?.trustDomain)
  const imported = bundle && reader.derive(importedService, { peer, service, trustDomain: bundle.trustDomain })
  if (!imported) {
    const causes = bundle ? 'the peer does not export it, or has no mesh gateway' : 'the peer has sent no trust bundle'
    reader.warn(`service "${service}" of peer "${peer}" is unreachable: ${causes}`)
    return { name, protocol: 'tcp', fields: { type: 'STATIC' }, endpoints: null, bundle: null }
  }
  const { sni, identities, protocol, hostnames } = imported
  const common = { ...NO_PANIC, transport_socket: upstreamTls(reader, sni, identities, peerRootsSecret(peer)) }
  if (hostnames.length > 0 && gatewayMode !== 'local') {
    const fields = { ...hostnameDiscovery(name, hostnames, 'LOGICAL_DNS'), ...common }
    return { name, protocol, fields, endpoints: null, bundle }
  }
  const fields = { ...edsDiscovery(target.fetchTimeoutMs), ...common }
  return { name, protocol, fields, endpoints: importedEndpoints(target, localDatacenter, gatewayMode), bundle }
}

export function importedEndpoints(
  { peer, service }: PeeredService,
  datacenter: string,
  gatewayMode: string,
): Omit<ServiceEndpoints, 'name'> {
  const source = { peer, service, datacenter, localDatacenter: datacenter }
  return { ...source, connect: true, filter: '', onlyPassing: false, gatewayMode }
}

/** The imports that have instances. A virtual IP, by which servers list them, can outlive its service and peering. */
export function currentImports(reader: CatalogReader): PeeredService[] {
  const listed = reader.read('importedServices', {})
  return reader.each(listed, (service) => (reader.derive(hasInstances, service) ? [service] : [])).flat()
}

function hasInstances(reader: CatalogReader, service: PeeredService): boolean {
  return reader.read('importedInstances', service).length > 0
}

/** Reads a discovery chain, and names its targets in peers, whose trust domains the compiler does not know. */
export function readChain(reader: CatalogReader, request: ChainRequest): CompiledDiscoveryChain | null {
  const chain = reader.read('chain', request)
  const targets = Object.entries(chain?.Targets ?? {})
  if (chain === null || targets.every(([, { Peer }]) => Peer === '')) return chain
  const named = reader.each(targets, ([id, target]) => {
    const { Service, Peer } = target
    if (Peer === '') return [id, target] as const
    return [id, { ...target, Name: peerClusterName(Service, Peer, bundleOf(reader, Peer)?.trustDomain) }] as const
  })
  return { ...chain, Targets: Object.fromEntries(named) }
}

/**
 * The virtual IPs of an imported service. Unlike for local services, the tagged address `virtual` does not count: with
 * it, a peer could capture the traffic to any address.
 */
export function importedVirtualIps(reader: CatalogReader, service: PeeredService): string[] {
  const addresses = reader
    .read('importedInstances', service)
    .flatMap(({ Service }) => canonicalIp(Service.TaggedAddresses?.['consul-virtual']?.Address ?? '') ?? [])
  return [...new Set(addresses)].filter((address) => Number(address.split('.')[0]) >= VIRTUAL_OCTET_MIN).sort()
}
