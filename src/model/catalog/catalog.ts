/** The requests and responses of the catalog. Its rows are defined in node.ts, service.ts and mesh/proxy.ts. */

import type { WithOthers } from '../fields.ts'
import type { Imported, QueryMeta, QueryOptions, QuerySource, RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'
import type { HealthCheck } from './health.ts'
import type { Locality, Node } from './node.ts'
import type { WithOrigin } from './origin.ts'
import type { NodeService, ServiceNode } from './service.ts'

export {
  type AccessLogsConfig,
  type ConnectProxyConfig,
  type EnvoyExtension,
  type ExposeConfig,
  type ExposePath,
  type MeshGatewayConfig,
  NO_PROXY,
  type TransparentProxyConfig,
  type Upstream,
} from '../mesh/proxy.ts'
export type { Locality, Node } from './node.ts'
export {
  NO_CONNECT,
  NO_SERVICE,
  type NodeService,
  type ServiceAddress,
  type ServiceConnect,
  type ServiceKind,
  type ServiceNode,
  type Weights,
} from './service.ts'

/** Any JSON-like value. Numbers decoded from JSON stay floats in msgpack (docs/internals/msgpack.md). */
export type Untyped = unknown

/** The store's row for a service instance. */
export interface ServiceRow {
  Node: string
  Service: NodeService
}

/** Applied atomically: the node, then the service, then `Check`, then `Checks`. */
export interface RegisterRequest extends WriteRequest, ToDatacenter, Partial<RaftIndex>, Imported, WithOthers {
  ID?: string
  Node: string
  Address: string
  TaggedAddresses?: Record<string, string> | null
  NodeMeta?: Record<string, string> | null
  Service?: NodeService | null
  Check?: HealthCheck | null
  Checks?: HealthCheck[] | null
  /** Leaves an existing node unchanged. */
  SkipNodeUpdate?: boolean
  Locality?: Locality
}

/** Removes the service if `ServiceID` is set, otherwise the check if `CheckID` is set, otherwise the node. */
export interface DeregisterRequest extends WriteRequest, ToDatacenter, Imported {
  Node: string
  ServiceID?: string
  CheckID?: string
}

/** An agent's result for a check that the catalog has, if the check's own token is denied. */
export interface UpdateCheckRequest
  extends WriteRequest,
    ToDatacenter,
    Pick<HealthCheck, 'Node' | 'CheckID' | 'ServiceID' | 'Status' | 'Output'> {
  NodeID: string
}

export interface DCSpecificRequest extends QueryOptions, ToDatacenter {
  NodeMetaFilters?: Record<string, string> | null
  Source?: QuerySource
}

/** With a `PeerName`, reads the data imported from that peer. */
export interface CatalogRequest extends DCSpecificRequest, Imported {}

/** Requests proxies and gateways with their central configuration merged in. */
interface MergeOptions {
  MergeCentralConfig?: boolean
}

export interface NodeSpecificRequest extends QueryOptions, ToDatacenter, MergeOptions, Imported {
  Node: string
}

export interface ServiceSpecificRequest extends QueryOptions, ToDatacenter, MergeOptions, Imported {
  ServiceName: string
  ServiceTags?: string[] | null
  ServiceTag?: string
  ServiceAddress?: string
  TagFilter?: boolean
  NodeMetaFilters?: Record<string, string> | null
  Source?: QuerySource
  Connect?: boolean
  Ingress?: boolean
  /** With `Ingress`: the API gateways instead. A server that does not know it returns the ingress gateways. */
  APIGateway?: boolean
  /** Sent by client agents from Consul 1.19: 1 omits critical instances, and 2 all but the passing ones. */
  HealthFilterType?: number
  /** Set for a plain lookup, which may fail over (model/sites/failover.ts). Consul ignores it. */
  Failover?: number
}

export interface IndexedNodes extends QueryMeta {
  Nodes: Node[] | null
}

export interface IndexedServices extends QueryMeta {
  /** Maps each service name to the union of its instances' tags. */
  Services: Record<string, string[]>
}

export interface IndexedServiceNodes extends QueryMeta {
  ServiceNodes: ServiceNode[] | null
}

export interface IndexedNodeServices extends QueryMeta {
  NodeServices: { Node: Node; Services: Record<string, NodeService> } | null
  /** Without a node: the name of a readable one ends with a dot and the requested name. Consul never sets it. */
  HasNodesBelow?: boolean
}

export interface IndexedNodeServiceList extends QueryMeta {
  NodeServices: { Node: Node | null; Services: NodeService[] | null }
}

export interface CatalogMethods {
  'Catalog.Register': { args: RegisterRequest; reply: Empty }
  'Catalog.Deregister': { args: DeregisterRequest & WithOrigin; reply: Empty }
  'Catalog.UpdateCheck': { args: UpdateCheckRequest; reply: Empty }
  'Catalog.ListDatacenters': { args: QueryOptions; reply: string[] }
  'Catalog.ListNodes': { args: CatalogRequest; reply: IndexedNodes }
  'Catalog.ListServices': { args: CatalogRequest; reply: IndexedServices }
  'Catalog.ServiceNodes': { args: ServiceSpecificRequest; reply: IndexedServiceNodes }
  'Catalog.NodeServices': { args: NodeSpecificRequest; reply: IndexedNodeServices }
  'Catalog.NodeServiceList': { args: NodeSpecificRequest; reply: IndexedNodeServiceList }
}

/** The empty response, `{}` on the wire. */
export type Empty = Record<string, never>
