/** Wire structs of nodes and services (docs/internals/rpc.md). */
import type {
  AccessLogsConfig,
  ConnectProxyConfig,
  DeregisterRequest,
  EnvoyExtension,
  ExposeConfig,
  ExposePath,
  Locality,
  MeshGatewayConfig,
  Node,
  NodeService,
  RegisterRequest,
  ServiceAddress,
  ServiceConnect,
  ServiceKind,
  TransparentProxyConfig,
  Upstream,
  Weights,
} from '../../model/catalog.ts'
import {
  bool,
  filled,
  int,
  list,
  map,
  openStruct,
  pointer,
  RAFT_INDEX,
  sparse,
  struct,
  text,
  textOf,
  untyped,
  WRITE_REQUEST,
} from '../schema.ts'
import { healthCheck } from './health.ts'

export const locality = openStruct<Locality>({ Region: text, Zone: text })
export const IMPORTED = { PeerName: sparse(text) }

export const node = openStruct<Node>({
  ...IMPORTED,
  Locality: sparse(locality),
  ...RAFT_INDEX,
  ID: text,
  Node: text,
  Address: text,
  Datacenter: text,
  TaggedAddresses: map(text),
  Meta: map(text),
})

export const serviceAddress = openStruct<ServiceAddress>({ Address: text, Port: int })
export const weights = openStruct<Weights>({ Passing: int, Warning: int })
export const meshGatewayConfig = openStruct<MeshGatewayConfig>({ Mode: text })

const exposePath = openStruct<ExposePath>({
  ListenerPort: int,
  Path: text,
  LocalPathPort: int,
  Protocol: text,
  ParsedFromCheck: bool,
})

export const exposeConfig = openStruct<ExposeConfig>({ Checks: bool, Paths: list(exposePath) })

export const upstream = openStruct<Upstream>({
  DestinationType: text,
  DestinationNamespace: text,
  DestinationName: text,
  Datacenter: text,
  LocalBindAddress: text,
  LocalBindPort: int,
  Config: map(untyped),
  MeshGateway: meshGatewayConfig,
  IngressHosts: list(text),
  DestinationPartition: sparse(text),
  DestinationPeer: sparse(text),
  LocalBindSocketPath: sparse(text),
  LocalBindSocketMode: sparse(text),
  CentrallyConfigured: sparse(bool),
})

const envoyExtension = openStruct<EnvoyExtension>({
  Name: text,
  Required: bool,
  Arguments: map(untyped),
  ConsulVersion: text,
  EnvoyVersion: text,
})

const accessLogs = openStruct<AccessLogsConfig>({
  Enabled: bool,
  DisableListenerLogs: bool,
  Type: text,
  Path: text,
  JSONFormat: text,
  TextFormat: text,
})

export const connectProxyConfig = openStruct<ConnectProxyConfig>({
  DestinationServiceName: text,
  DestinationServiceID: text,
  LocalServiceAddress: text,
  LocalServicePort: int,
  Config: map(untyped),
  Upstreams: list(upstream),
  MeshGateway: meshGatewayConfig,
  Expose: exposeConfig,
  Mode: sparse(text),
  MutualTLSMode: sparse(text),
  TransparentProxy: sparse(openStruct<TransparentProxyConfig>({ OutboundListenerPort: int, DialedDirectly: bool })),
  LocalServiceSocketPath: sparse(text),
  EnvoyExtensions: sparse(filled(list(envoyExtension), () => [])),
  AccessLogs: sparse(accessLogs),
})

export const serviceConnect = openStruct<ServiceConnect>({ Native: bool, SidecarService: untyped })

export const nodeService = openStruct<NodeService>({
  ...RAFT_INDEX,
  ...IMPORTED,
  SocketPath: sparse(text),
  Locality: sparse(locality),
  Kind: textOf<ServiceKind>(),
  ID: text,
  Service: text,
  Tags: list(text),
  Address: text,
  TaggedAddresses: map(serviceAddress),
  Meta: map(text),
  Port: int,
  Weights: pointer(weights),
  EnableTagOverride: bool,
  Proxy: connectProxyConfig,
  Connect: serviceConnect,
  LocallyRegisteredAsSidecar: bool,
})

export const registerRequest = openStruct<RegisterRequest>({
  ...WRITE_REQUEST,
  ...RAFT_INDEX,
  ...IMPORTED,
  Locality: sparse(locality),
  ID: text,
  Node: text,
  Address: text,
  TaggedAddresses: map(text),
  NodeMeta: map(text),
  Service: pointer(nodeService),
  Check: pointer(healthCheck),
  Checks: list(healthCheck),
  SkipNodeUpdate: bool,
})

export const deregisterRequest = struct<DeregisterRequest>({
  ...WRITE_REQUEST,
  ...IMPORTED,
  Node: text,
  ServiceID: text,
  CheckID: text,
})
