/**
 * A mesh gateway's routes to peers: to the services that they export, for proxies in mode `local`, and with
 * `PeerThroughMeshGateways` between the servers of both clusters.
 */
import type { Slices } from '../../../base/slices.ts'
import type { Address, ClusterLoadAssignment } from '../../../model/envoy/types.ts'
import { bestAddress } from '../../mesh/best-address.ts'
import { hostnameDiscovery, keepalive, NO_PANIC } from '../common/clusters.ts'
import { isHealthy, serviceEndpoints, staticAssignment } from '../common/endpoints.ts'
import { peeringServerSni } from '../common/names.ts'
import { isHostname, isIp, socketAddress } from '../common/values.ts'
import { importedEndpoints, importedService } from '../peering/imports.ts'
import { trustedPeers } from '../peering/trust.ts'
import { type CatalogReader, derivation, type PeerBundle } from '../reader.ts'
import { eachInSteps } from '../steps.ts'
import { addEdsCluster, baseCluster, claimName, type MeshContext } from './mesh-clusters.ts'

const isPeerServerName = (name: string) =>
  /^server\.[\w.-]+$/.test(name) && name.slice('server.'.length + 1, -1).includes('.peering.')

/** The peers that the gateway trusts. A cluster without exports and imports does not ask for them. */
export function gatewayPeers({ reader }: MeshContext, gateway: string): PeerBundle[] {
  const isPeered = reader.read('hasExports', {}) || reader.read('importedServices', {}).length > 0
  return isPeered ? trustedPeers(reader, reader.read('peerBundles', { service: gateway, all: true })) : []
}

/** One cluster per imported service, named after the SNI that its callers send. */
export function* addImportClusters(context: MeshContext, peers: readonly PeerBundle[]): Slices<void> {
  const { reader, config, settings, scope } = context
  const domains = new Map(peers.map(({ peer, trustDomain }) => [peer.toLowerCase(), trustDomain]))
  const imports = yield* eachInSteps(reader.read('importedServices', {}), (source) => {
    const trustDomain = domains.get(source.peer.toLowerCase())
    const imported = trustDomain === undefined ? null : reader.derive(importedService, { ...source, trustDomain })
    return imported === null ? [] : [{ source, ...imported }]
  })
  for (const { source, sni, hostnames } of imports.flat()) {
    yield
    const name = claimName(context, sni)
    if (name === undefined) continue
    if (hostnames.length === 0) {
      const endpoints = derivation(serviceEndpoints, { name, ...importedEndpoints(source, scope.datacenter, 'remote') })
      addEdsCluster(context, name, endpoints, { ...keepalive(settings), ...NO_PANIC })
    } else {
      const discovery = hostnameDiscovery(name, hostnames, settings.dnsDiscoveryType)
      config.clusters.push({ ...baseCluster(name, settings), ...keepalive(settings), ...discovery })
    }
  }
}

/**
 * The local servers' gRPC TLS ports, for the peers that dial this cluster.
 * @returns the cluster's name, which is its SNI
 */
export function addPeeringServerCluster(context: MeshContext): string | undefined {
  const name = claimName(context, peeringServerSni(context.scope))
  if (name === undefined) return undefined
  addEdsCluster(context, name, derivation(peeringServerEndpoints, { name, datacenter: context.scope.datacenter }), {})
  return name
}

function peeringServerEndpoints(
  reader: CatalogReader,
  { name, datacenter }: { name: string; datacenter: string },
): ClusterLoadAssignment {
  const servers = reader.read('instances', { service: 'consul', datacenter, connect: false })
  const lb_endpoints = servers.flatMap((server) => {
    const { address } = bestAddress(server, false)
    const { grpc_tls_port, read_replica } = server.Service.Meta ?? {}
    const port = Number(grpc_tls_port)
    if (read_replica === 'true' || !isIp(address) || !isPort(port)) return []
    const health_status = isHealthy(server) ? ('HEALTHY' as const) : ('UNHEALTHY' as const)
    return [{ endpoint: { address: socketAddress(address, port) }, health_status }]
  })
  if (lb_endpoints.length === 0)
    reader.warn('peers cannot reach the servers: they need ports.grpc_tls, and the token service:read on "consul"')
  return { cluster_name: name, endpoints: [{ lb_endpoints }] }
}

const isPort = (port: number) => Number.isInteger(port) && port > 0 && port <= 65_535

/** The servers, or the gateways before them, of each peer that this cluster dials. @returns the clusters' names */
export function addPeerServerClusters(context: MeshContext): string[] {
  const { reader, config, settings } = context
  const dialed = reader.read('dialedPeers', {})
  if (dialed === null) reader.warn("not routing to the peers' servers: the gateway's token needs peering:read")
  return (dialed ?? []).flatMap(({ peer, serverName, addresses: listed }) => {
    const addresses = listed
      .filter(({ host }) => isIp(host) || isHostname(host))
      .map(({ host, port }) => socketAddress(host, port))
    if (!isPeerServerName(serverName) || addresses.length === 0) {
      reader.warn(`not routing to the servers of peer "${peer}": their name or addresses are invalid`)
      return []
    }
    const name = claimName(context, serverName)
    if (name === undefined) return []
    if (addresses.every(({ socket_address }) => isIp(socket_address?.address ?? ''))) {
      addEdsCluster(context, name, derivation(fixedEndpoints, { name, addresses }), keepalive(settings))
    } else {
      config.clusters.push({
        ...baseCluster(name, settings),
        ...keepalive(settings),
        type: 'STRICT_DNS',
        dns_lookup_family: 'V4_PREFERRED',
        load_assignment: staticAssignment(name, addresses),
      })
    }
    return [name]
  })
}

function fixedEndpoints(_: CatalogReader, args: { name: string; addresses: Address[] }): ClusterLoadAssignment {
  return staticAssignment(args.name, args.addresses)
}
