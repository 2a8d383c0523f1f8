/**
 * The form in which instances cross a peering. The exporter reduces local rows to it, and the importer reduces whatever
 * it receives to it again. Fields are copied by name, so a new field stays private until it is added here.
 */
import type { Node, NodeService, ServiceAddress } from '../../model/catalog/catalog.ts'
import {
  type CheckStatus,
  type HealthCheck,
  NO_CHECK,
  NODE_MAINTENANCE,
  SERVICE_MAINTENANCE_PREFIX,
} from '../../model/catalog/health.ts'
import { NO_CONNECT } from '../../model/catalog/service.ts'
import type { Covers } from '../../model/field-tables.ts'
import { NO_PROXY } from '../../model/mesh/proxy.ts'
import { VIRTUAL_TAG } from '../store/mesh/virtual-ip.ts'

const SIDECAR_SUFFIX = '-sidecar-proxy'

/** The name of the synthetic service through which a mesh service is exported. */
export const sidecarNameOf = (service: string): string => service + SIDECAR_SUFFIX

/** The inverse of `sidecarNameOf`; undefined for any other name. */
export function serviceOfSidecar(name: string): string | undefined {
  const length = name.length - SIDECAR_SUFFIX.length
  return length > 0 && name.slice(length).toLowerCase() === SIDECAR_SUFFIX ? name.slice(0, length) : undefined
}

/**
 * Returns the worst status, or undefined without checks. Maintenance and unknown statuses count as critical: Consul
 * sends the status "maintenance", which DNS does not filter out.
 */
export function overallStatus(checks: Iterable<HealthCheck>): CheckStatus | undefined {
  let overall: CheckStatus | undefined
  for (const { CheckID, Status } of checks) {
    if (CheckID === NODE_MAINTENANCE || CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX)) return 'critical'
    if (Status !== 'passing' && Status !== 'warning') return 'critical'
    if (overall !== 'warning') overall = Status
  }
  return overall
}

/** The one check that stands for all of an instance's node and service checks. */
export function overallCheck(node: string, service: NodeService, Status: CheckStatus): HealthCheck {
  const { ID: ServiceID, Service: ServiceName } = service
  const CheckID = `${ServiceID}:overall-check`
  return { ...NO_CHECK, Node: node, CheckID, Name: 'overall-check', Status, ServiceID, ServiceName }
}

/** Protobuf cannot tell an empty map from none. */
function mapOrNull<T>(map: Record<string, T> | null): Record<string, T> | null {
  for (const _ in map) return map
  return null
}

export function sharedNode(node: Node): Node {
  const row = {
    ID: node.ID,
    Node: node.Node,
    Address: node.Address,
    Datacenter: node.Datacenter,
    TaggedAddresses: mapOrNull(node.TaggedAddresses),
    Meta: mapOrNull(node.Meta),
    ...(node.Locality && { Locality: node.Locality }),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  true satisfies Covers<Node, keyof typeof row | 'PeerName'>
  return row
}

/** Returns the instance without its mesh settings and virtual IPs, which mean nothing in another cluster. */
export function sharedService(service: NodeService): NodeService {
  const row = {
    Kind: service.Kind,
    ID: service.ID,
    Service: service.Service,
    Tags: service.Tags?.length ? service.Tags : null,
    Address: service.Address,
    TaggedAddresses: withoutVirtualIps(service.TaggedAddresses),
    Meta: mapOrNull(service.Meta),
    Port: service.Port,
    ...(service.Ports?.length ? { Ports: service.Ports } : undefined),
    ...(service.SocketPath ? { SocketPath: service.SocketPath } : undefined),
    Weights: service.Weights,
    EnableTagOverride: service.EnableTagOverride,
    ...(service.Locality && { Locality: service.Locality }),
    Proxy: NO_PROXY,
    Connect: NO_CONNECT,
    LocallyRegisteredAsSidecar: false,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  true satisfies Covers<NodeService, keyof typeof row | 'PeerName'>
  return row
}

function withoutVirtualIps(addresses: Record<string, ServiceAddress> | null): Record<string, ServiceAddress> | null {
  if (addresses === null) return null
  const isVirtual = (tag: string) => tag === VIRTUAL_TAG || tag.startsWith(`${VIRTUAL_TAG}:`)
  return mapOrNull(Object.fromEntries(Object.entries(addresses).filter(([tag]) => !isVirtual(tag))))
}
