/** Field tables of service instances. Source: Consul's agent/structs/structs.go, api/agent.go. */
import { drop, keep, omit, prefixed, view } from '../field-tables.ts'
import {
  always,
  boolean,
  enumeration,
  goType,
  type Infer,
  integer,
  list,
  map,
  nonNullList,
  plainStruct,
  pointer,
  skipFilter,
  skipJson,
  sparse,
  string,
  struct,
  untyped,
  type Values,
  zeroOf,
} from '../fields.ts'
import { apiProxyConfig, connectProxyConfig } from '../mesh/proxy.ts'
import { apiLocality, locality, node, RAFT_INDEX_FIELDS, raftIndex, TENANCY_FIELDS } from './node.ts'

export type ServiceKind =
  '' | 'connect-proxy' | 'mesh-gateway' | 'terminating-gateway' | 'ingress-gateway' | 'api-gateway'

export const serviceAddress = plainStruct('ServiceAddress', { Address: always(string), Port: always(integer) })
export interface ServiceAddress extends Infer<typeof serviceAddress> {}

export const servicePort = plainStruct('ServicePort', {
  Name: always(string),
  Port: always(integer),
  Default: always(boolean),
})
export interface ServicePort extends Infer<typeof servicePort> {}

export const weights = plainStruct('Weights', { Passing: always(integer), Warning: always(integer) })
export interface Weights extends Infer<typeof weights> {}

export const peeringServiceMeta = plainStruct('PeeringServiceMeta', {
  SNI: list(string),
  SpiffeID: list(string),
  Protocol: string,
})
/** How to reach an imported service through its peer's mesh gateways, and the identities that may answer. */
export interface PeeringServiceMeta extends Infer<typeof peeringServiceMeta> {}

/** The fields of `Connect` that a service definition sets. */
export const CONNECT_SETTINGS = {
  Native: boolean,
  /** A nested service definition. Opaque to all but the agent that registers it. */
  SidecarService: skipJson(untyped),
}

export const serviceConnect = plainStruct('ServiceConnect', {
  ...CONNECT_SETTINGS,
  /** Only on the sidecar entries that a peer exports. */
  PeerMeta: sparse(skipFilter(peeringServiceMeta)),
})
export interface ServiceConnect extends Infer<typeof serviceConnect> {}

export const nodeService = struct('NodeService', {
  Kind: goType('structs.ServiceKind', enumeration<ServiceKind>()),
  ID: always(string),
  Service: always(string),
  Tags: always(list(string)),
  Address: always(string),
  TaggedAddresses: map(serviceAddress),
  Meta: always(map(string)),
  Port: always(integer),
  /** Named ports (service-ports.ts). `Port` then repeats the default one. */
  Ports: sparse(nonNullList(servicePort)),
  /** A Unix socket, instead of address and port. */
  SocketPath: sparse(string),
  Weights: always(pointer(weights)),
  EnableTagOverride: always(boolean),
  Locality: sparse(locality),
  Proxy: connectProxyConfig,
  Connect: serviceConnect,
  LocallyRegisteredAsSidecar: skipJson(boolean),
  /** Name of the peer that the service was imported from. */
  PeerName: sparse(always(string)),
  ...RAFT_INDEX_FIELDS,
})
/** A service instance as registered, without its node. */
export interface NodeService extends Infer<typeof nodeService> {}

/** The empty service. Frozen and shared. */
export const NO_SERVICE: NodeService = zeroOf(nodeService)
/** The `Connect` of a service outside the mesh. Frozen and shared. */
export const NO_CONNECT: ServiceConnect = zeroOf(serviceConnect)

/** The fields that a service definition sets, which the agent persists and anti-entropy compares. */
export const SERVICE_SETTINGS = omit(
  nodeService.fields,
  'LocallyRegisteredAsSidecar',
  'PeerName',
  'CreateIndex',
  'ModifyIndex',
)
export type ServiceSettings = Values<typeof SERVICE_SETTINGS>

/** The fields that `ServiceNode` has with the prefix `Service`. */
export const SERVICE_NODE_COLUMNS = view(SERVICE_SETTINGS, {
  Kind: always(nodeService.fields.Kind),
  ID: keep,
  Service: drop,
  Name: nodeService.fields.Service,
  Tags: keep,
  Address: keep,
  TaggedAddresses: keep,
  Weights: weights,
  Meta: keep,
  Port: keep,
  Ports: keep,
  SocketPath: sparse(always(string)),
  EnableTagOverride: keep,
  Proxy: keep,
  Connect: keep,
  Locality: sparse(always(locality)),
})

export const serviceNode = plainStruct('ServiceNode', {
  ...view(node.fields, {
    ID: keep,
    Node: keep,
    Address: keep,
    Datacenter: keep,
    TaggedAddresses: keep,
    Meta: drop,
    NodeMeta: node.fields.Meta,
    Locality: drop,
    PeerName: drop,
    CreateIndex: drop,
    ModifyIndex: drop,
  }),
  ...prefixed('Service', SERVICE_NODE_COLUMNS),
  PeerName: sparse(string),
  ...RAFT_INDEX_FIELDS,
})
/** An instance joined with its node, as `Catalog.ServiceNodes` returns it. */
export interface ServiceNode extends Infer<typeof serviceNode> {}

/** `api.AgentService`: a service as the agent endpoints and watches encode it, and the input of its content hash. */
export const apiService = plainStruct(
  'AgentService',
  view(nodeService.fields, {
    Kind: keep,
    ID: keep,
    Service: keep,
    Tags: keep,
    Meta: keep,
    Port: keep,
    Ports: keep,
    Address: keep,
    SocketPath: keep,
    TaggedAddresses: keep,
    Weights: plainStruct('AgentWeights', weights.fields),
    EnableTagOverride: keep,
    CreateIndex: raftIndex,
    ModifyIndex: raftIndex,
    ContentHash: string,
    Proxy: pointer(apiProxyConfig),
    Connect: pointer(plainStruct('AgentServiceConnect', CONNECT_SETTINGS)),
    LocallyRegisteredAsSidecar: drop,
    PeerName: sparse(string),
    ...TENANCY_FIELDS,
    Datacenter: string,
    Locality: sparse(apiLocality),
  }),
)
