/**
 * Validates what a peer sends, and confines it to that peer's imports. A peer is another organization, so nothing is
 * stored as received: rows are rebuilt from the fields that a peering needs, under the local name of the peer.
 */

import { quoteGo } from '../../base/go/quote.ts'
import { NAME_LENGTH_MAX } from '../../base/limits/table.ts'
import { PORT_MAX } from '../../base/net/host-port.ts'
import { bytesFromText } from '../../base/text/text.ts'
import { uuidError } from '../../base/uuid.ts'
import type { Node, NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { NO_CONNECT, type PeeringServiceMeta } from '../../model/catalog/service.ts'
import { portsError, withDefaultPort } from '../../model/catalog/service-ports.ts'
import { NO_PROXY } from '../../model/mesh/proxy.ts'
import { nameLengthError } from '../../model/request-limits.ts'
import { metadataError } from '../store/catalog/metadata.ts'
import { storedWeights } from '../store/catalog/same.ts'
import { fold } from '../store/engine/tables.ts'
import { RELEASE_NODE } from '../store/mesh/release-virtual-ip.ts'
import { overallCheck, overallStatus, serviceOfSidecar, sharedNode, sharedService } from './shared-rows.ts'

export const SERVICES_MAX = 100_000
export const INSTANCES_PER_SERVICE_MAX = 50_000
/**
 * Of an instance with its node, as `serviceBytes` and `nodeBytes` count. It keeps a registration well within a log
 * entry.
 */
export const INSTANCE_BYTES_MAX = 128 << 10
/** Of all imports from one peer, counted likewise: about 150,000 small instances, each on its own node. */
export const PEER_BYTES_MAX = 256 << 20

/** Estimated memory of a row with its index entries, and of an item in a list or map, without their text. */
export const ROW_BYTES = 512
const ITEM_BYTES = 32
const INT32_MAX = 2 ** 31 - 1
/** Envoy rejects a cluster with a longer one, and with it the whole update. */
const SNI_BYTES_MAX = 255
const PROTOCOL_FORMAT = /^[a-z0-9]{0,32}$/i
const QUOTED_LENGTH_MAX = 128

export interface ImportedInstance {
  node: Node
  service: NodeService
  check: HealthCheck | undefined
}

/** Quotes a peer's text for a message. */
export function quoted(text: string): string {
  return quoteGo(text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}...` : text)
}

/** Names are parts of composite keys, which a NUL would let collide. */
export function nameError(what: string, name: string): string | undefined {
  if (name === '') return `${what} is empty`
  return nameLengthError(what, name) ?? (name.includes('\0') ? `${what} contains a NUL character` : undefined)
}

/**
 * @param name the service that the resource is about
 * @param keepsPorts whether all servers store named ports
 * @returns the rows to store, or why the instance is invalid
 */
export function importedInstance(
  peer: string,
  name: string,
  { Node, Service, Checks }: CheckServiceNode,
  keepsPorts: boolean,
): ImportedInstance | string {
  if (nodeBytes(Node) + serviceBytes(Service) > INSTANCE_BYTES_MAX) return `larger than ${INSTANCE_BYTES_MAX} bytes`
  const error = nodeError(Node) ?? serviceError(name, Service)
  if (error !== undefined) return error
  const service = importedService(peer, Service)
  if (!keepsPorts) delete service.Ports
  // One check per instance also keeps out node checks, which would affect the node's other services.
  const status = overallStatus(Checks)
  const check = status && { ...overallCheck(Node.Node, service, status), PeerName: peer }
  return { node: importedNode(peer, Node), service, check }
}

export function importedNode(peer: string, node: Node): Node {
  const row = sharedNode(node)
  row.PeerName = peer
  return row
}

export function importedService(peer: string, given: NodeService): NodeService {
  const service = withDefaultPort(sharedService(given))
  service.PeerName = peer
  service.Weights = storedWeights(given.Weights)
  if (given.Kind !== 'connect-proxy') return service
  const { DestinationServiceName, DestinationServiceID } = given.Proxy
  service.Proxy = { ...NO_PROXY, DestinationServiceName, DestinationServiceID }
  const meta = given.Connect.PeerMeta
  if (meta)
    service.Connect = { ...NO_CONNECT, PeerMeta: { SNI: meta.SNI, SpiffeID: meta.SpiffeID, Protocol: meta.Protocol } }
  return service
}

function nodeError({ Node, ID }: Node): string | undefined {
  if (ID !== '' && uuidError(ID) !== undefined) return `node ID ${quoted(ID)} is not a UUID`
  return nameError('node name', Node) ?? (fold(Node) === RELEASE_NODE ? 'the node name is reserved' : undefined)
}

/** Folding takes time, so a name above the limit is not compared. */
const isSameName = (given: string, name: string) => given.length <= NAME_LENGTH_MAX && fold(given) === fold(name)

function hasPortsWithin({ Port, TaggedAddresses }: NodeService, min: number, max: number): boolean {
  const ports = [Port, ...Object.values(TaggedAddresses ?? {}).map((tagged) => tagged.Port)]
  return ports.every((port) => port >= min && port <= max)
}

function serviceError(name: string, service: NodeService): string | undefined {
  const { Kind, ID, Service, Meta } = service
  if (!isSameName(Service, name)) return `it belongs to service ${quoted(Service)}`
  if (Kind !== '' && Kind !== 'connect-proxy') return `kind ${quoted(Kind)} cannot be imported`
  // The store's own message would repeat a value of any length.
  if (metadataError(Kind, Meta) !== undefined) return 'invalid service metadata'
  // The catalog takes any port. The field is an int32, and a larger value may not fit the integer that Consul decodes.
  if (!hasPortsWithin(service, -INT32_MAX - 1, INT32_MAX)) return 'invalid port'
  return nameError('service ID', ID) ?? portsError(service) ?? (Kind === '' ? undefined : sidecarError(service))
}

/** A sidecar's fields end up in the configuration of local proxies. */
function sidecarError(sidecar: NodeService): string | undefined {
  const { Service, Proxy: proxy, Connect } = sidecar
  const destination = serviceOfSidecar(Service)
  if (destination === undefined || !isSameName(proxy.DestinationServiceName, destination)) {
    return `a proxy for ${quoted(proxy.DestinationServiceName)} must be named after it`
  }
  if (!hasPortsWithin(sidecar, 0, PORT_MAX)) return 'invalid port'
  return Connect.PeerMeta ? peerMetaError(Connect.PeerMeta) : undefined
}

function peerMetaError({ SNI, SpiffeID, Protocol }: PeeringServiceMeta): string | undefined {
  if (SNI?.some((name) => name === '' || name.includes('\0') || bytesFromText(name).length > SNI_BYTES_MAX))
    return 'invalid SNI'
  if (SpiffeID?.some((id) => !id.startsWith('spiffe://'))) return 'invalid SPIFFE ID'
  return PROTOCOL_FORMAT.test(Protocol) ? undefined : `invalid protocol ${quoted(Protocol)}`
}

function listBytes(items: readonly string[] | null | undefined): number {
  let bytes = 0
  for (const item of items ?? []) bytes += ITEM_BYTES + item.length
  return bytes
}

function mapBytes(map: Record<string, string | { Address: string }> | null): number {
  let bytes = 0
  for (const key in map) {
    const value = map[key]!
    bytes += ITEM_BYTES + key.length + (typeof value === 'string' ? value : value.Address).length
  }
  return bytes
}

const localityBytes = ({ Locality }: Node | NodeService): number =>
  Locality ? Locality.Region.length + Locality.Zone.length : 0

export function nodeBytes(node: Node): number {
  const { ID, Node, Address, Datacenter, TaggedAddresses, Meta } = node
  const text = ID.length + Node.length + Address.length + Datacenter.length
  return ROW_BYTES + text + mapBytes(TaggedAddresses) + mapBytes(Meta) + localityBytes(node)
}

/** Includes the instance's check. */
export function serviceBytes(service: NodeService): number {
  const { ID, Service, Address, SocketPath = '', Tags, TaggedAddresses, Meta, Ports, Proxy: proxy, Connect } = service
  let bytes = 2 * ROW_BYTES + ID.length + Service.length + Address.length + SocketPath.length + localityBytes(service)
  bytes += listBytes(Tags) + mapBytes(TaggedAddresses) + mapBytes(Meta) + listBytes(Ports?.map(({ Name }) => Name))
  bytes += proxy.DestinationServiceName.length + proxy.DestinationServiceID.length
  return bytes + listBytes(Connect.PeerMeta?.SNI) + listBytes(Connect.PeerMeta?.SpiffeID)
}
