/** Nodes and the services on them: rows, commands, methods. */
import type { WithOthers } from './fields.ts'
import type { HealthCheck } from './health.ts'
import type { Imported, QueryMeta, QueryOptions, QuerySource, RaftIndex, ToDatacenter, WriteRequest } from './query.ts'

/** Where in a cloud something runs. */
export interface Locality {
  Region: string
  Zone: string
}

export interface Node extends RaftIndex, Imported, WithOthers {
  /** A UUID, or "" for nodes registered by hand. */
  ID: string
  Node: string
  Address: string
  Datacenter: string
  TaggedAddresses: Record<string, string> | null
  Meta: Record<string, string> | null
  Locality?: Locality
}

export interface ServiceAddress {
  Address: string
  Port: number
}

export interface Weights {
  Passing: number
  Warning: number
}

export type ServiceKind =
  | ''
  | 'connect-proxy'
  | 'mesh-gateway'
  | 'terminating-gateway'
  | 'ingress-gateway'
  | 'api-gateway'

/** Any JSON-like value; numbers that came in as JSON stay floating point on the wire (docs/internals/msgpack.md). */
export type Untyped = unknown

export interface MeshGatewayConfig {
  Mode: string
}

export interface ExposePath {
  ListenerPort: number
  Path: string
  LocalPathPort: number
  Protocol: string
  ParsedFromCheck: boolean
}

export interface ExposeConfig {
  Checks: boolean
  Paths: ExposePath[] | null
}

export interface Upstream {
  DestinationType: string
  DestinationNamespace: string
  DestinationName: string
  Datacenter: string
  LocalBindAddress: string
  LocalBindPort: number
  Config: Record<string, Untyped> | null
  MeshGateway: MeshGatewayConfig
  IngressHosts: string[] | null
  /** Of Consul's other edition: kept, and it changes nothing. */
  DestinationPartition?: string
  DestinationPeer?: string
  /** A socket to listen at, in place of address and port; its mode is octal. */
  LocalBindSocketPath?: string
  LocalBindSocketMode?: string
  /** It comes from a configuration entry, not from the registration. */
  CentrallyConfigured?: boolean
}

/** How a proxy is reached whose traffic is redirected to it. */
export interface TransparentProxyConfig {
  OutboundListenerPort: number
  DialedDirectly: boolean
}

export interface AccessLogsConfig {
  Enabled: boolean
  DisableListenerLogs: boolean
  Type: string
  Path: string
  JSONFormat: string
  TextFormat: string
}

export interface EnvoyExtension {
  Name: string
  Required: boolean
  Arguments: Record<string, Untyped> | null
  ConsulVersion: string
  EnvoyVersion: string
}

export interface ConnectProxyConfig {
  DestinationServiceName: string
  DestinationServiceID: string
  LocalServiceAddress: string
  LocalServicePort: number
  Config: Record<string, Untyped> | null
  Upstreams: Upstream[] | null
  MeshGateway: MeshGatewayConfig
  Expose: ExposeConfig
  /** `direct` or `transparent`. */
  Mode?: string
  /** `strict` or `permissive`. Only configuration entries say it, and only proxies are told. */
  MutualTLSMode?: string
  TransparentProxy?: TransparentProxyConfig
  LocalServiceSocketPath?: string
  EnvoyExtensions?: EnvoyExtension[]
  AccessLogs?: AccessLogsConfig
}

/** Of a service that is no proxy. Shared, so never changed. */
export const NO_PROXY: ConnectProxyConfig = Object.freeze({
  DestinationServiceName: '',
  DestinationServiceID: '',
  LocalServiceAddress: '',
  LocalServicePort: 0,
  Config: null,
  Upstreams: null,
  MeshGateway: Object.freeze({ Mode: '' }),
  Expose: Object.freeze({ Checks: false, Paths: null }),
})

export interface ServiceConnect {
  Native: boolean
  /** A nested service definition, kept untouched: only the agent that registers it looks inside. */
  SidecarService: Untyped | null
}

/** Of a service outside of the mesh. Shared, so never changed. */
export const NO_CONNECT: ServiceConnect = Object.freeze({ Native: false, SidecarService: null })

/** A service instance as registered, without its node. */
export interface NodeService extends RaftIndex, Imported, WithOthers {
  Kind: ServiceKind
  ID: string
  Service: string
  Tags: string[] | null
  Address: string
  TaggedAddresses: Record<string, ServiceAddress> | null
  Meta: Record<string, string> | null
  Port: number
  Weights: Weights | null
  EnableTagOverride: boolean
  Proxy: ConnectProxyConfig
  Connect: ServiceConnect
  LocallyRegisteredAsSidecar: boolean
  /** In place of address and port. */
  SocketPath?: string
  Locality?: Locality
}

/** A service of which nothing was said. Shared, so never changed. */
export const NO_SERVICE: NodeService = Object.freeze({
  Kind: '',
  ID: '',
  Service: '',
  Tags: null,
  Address: '',
  TaggedAddresses: null,
  Meta: null,
  Port: 0,
  Weights: null,
  EnableTagOverride: false,
  Proxy: NO_PROXY,
  Connect: NO_CONNECT,
  LocallyRegisteredAsSidecar: false,
  CreateIndex: 0,
  ModifyIndex: 0,
})

/** The store's row for a service instance. */
export interface ServiceRow {
  Node: string
  Service: NodeService
}

/** An instance with its node, as `Catalog.ServiceNodes` answers. */
export interface ServiceNode extends RaftIndex, Imported {
  ID: string
  Node: string
  Address: string
  Datacenter: string
  TaggedAddresses: Record<string, string> | null
  NodeMeta: Record<string, string> | null
  ServiceKind: ServiceKind
  ServiceID: string
  ServiceName: string
  ServiceTags: string[] | null
  ServiceAddress: string
  ServiceTaggedAddresses: Record<string, ServiceAddress> | null
  ServiceWeights: Weights
  ServiceMeta: Record<string, string> | null
  ServicePort: number
  ServiceEnableTagOverride: boolean
  ServiceProxy: ConnectProxyConfig
  ServiceConnect: ServiceConnect
  ServiceSocketPath?: string
  ServiceLocality?: Locality
}

/** All or nothing: the node, then the service, then `Check`, then `Checks`. */
export interface RegisterRequest extends WriteRequest, ToDatacenter, Partial<RaftIndex>, Imported, WithOthers {
  ID?: string
  Node: string
  Address: string
  TaggedAddresses?: Record<string, string> | null
  NodeMeta?: Record<string, string> | null
  Service?: NodeService | null
  Check?: HealthCheck | null
  Checks?: HealthCheck[] | null
  /** Leave the node as it is when it exists. */
  SkipNodeUpdate?: boolean
  Locality?: Locality
}

/** `ServiceID` beats `CheckID` beats the node. */
export interface DeregisterRequest extends WriteRequest, ToDatacenter, Imported {
  Node: string
  ServiceID?: string
  CheckID?: string
}

export interface DCSpecificRequest extends QueryOptions, ToDatacenter {
  NodeMetaFilters?: Record<string, string> | null
  Source?: QuerySource
}

/** With the name of a peering, what that cluster shares is asked for. */
export interface CatalogRequest extends DCSpecificRequest, Imported {}

/** Proxies and gateways as configuration entries complete them, not as they were registered. */
interface Merging {
  MergeCentralConfig?: boolean
}

export interface NodeSpecificRequest extends QueryOptions, ToDatacenter, Merging, Imported {
  Node: string
}

export interface ServiceSpecificRequest extends QueryOptions, ToDatacenter, Merging, Imported {
  ServiceName: string
  ServiceTags?: string[] | null
  ServiceTag?: string
  ServiceAddress?: string
  TagFilter?: boolean
  NodeMetaFilters?: Record<string, string> | null
  Source?: QuerySource
  Connect?: boolean
  Ingress?: boolean
}

export interface IndexedNodes extends QueryMeta {
  Nodes: Node[] | null
}

export interface IndexedServices extends QueryMeta {
  /** Service name to the union of its instances' tags. */
  Services: Record<string, string[]>
}

export interface IndexedServiceNodes extends QueryMeta {
  ServiceNodes: ServiceNode[] | null
}

export interface IndexedNodeServices extends QueryMeta {
  NodeServices: { Node: Node; Services: Record<string, NodeService> } | null
}

export interface IndexedNodeServiceList extends QueryMeta {
  NodeServices: { Node: Node | null; Services: NodeService[] | null }
}

export interface CatalogMethods {
  'Catalog.Register': { args: RegisterRequest; reply: Empty }
  'Catalog.Deregister': { args: DeregisterRequest; reply: Empty }
  'Catalog.ListDatacenters': { args: QueryOptions; reply: string[] }
  'Catalog.ListNodes': { args: CatalogRequest; reply: IndexedNodes }
  'Catalog.ListServices': { args: CatalogRequest; reply: IndexedServices }
  'Catalog.ServiceNodes': { args: ServiceSpecificRequest; reply: IndexedServiceNodes }
  'Catalog.NodeServices': { args: NodeSpecificRequest; reply: IndexedNodeServices }
  'Catalog.NodeServiceList': { args: NodeSpecificRequest; reply: IndexedNodeServiceList }
}

/** The empty reply, `{}` on the wire. */
export type Empty = Record<string, never>
