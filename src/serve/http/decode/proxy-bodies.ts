/**
 * What a service's registration says of proxies and the mesh, from JSON, with both spellings of its names
 * (agent/structs/connect_proxy_config.go). Shared by the catalog's and the agent's registrations.
 */
import type {
  AccessLogsConfig,
  ConnectProxyConfig,
  EnvoyExtension,
  ExposeConfig,
  ExposePath,
  MeshGatewayConfig,
  ServiceAddress,
  ServiceConnect,
  TransparentProxyConfig,
  Upstream,
  Weights,
} from '../../../model/catalog.ts'
import {
  bool,
  type Decode,
  int,
  list,
  map,
  only,
  sparse,
  struct,
  text,
  textOf,
  untyped,
  untypedMap,
} from '../../../wire/json/decode.ts'

export const weights = struct<Weights>({ Passing: int, Warning: int }, { type: 'structs.Weights' })
const serviceAddress = struct<ServiceAddress>({ Address: text, Port: int }, { type: 'structs.ServiceAddress' })
const meshGateway = struct<MeshGatewayConfig>(
  { Mode: textOf('structs.MeshGatewayMode') },
  { type: 'structs.MeshGatewayConfig' },
)

export const serviceAddresses: Decode<Record<string, ServiceAddress> | null> = map<ServiceAddress>(
  (value, at) => ({ Address: '', Port: 0, ...serviceAddress(value, at) }),
  'map[string]structs.ServiceAddress',
)

const exposePathFields = struct<ExposePath & { local_path_port: number; listener_port: number }>(
  {
    ListenerPort: int,
    Path: text,
    LocalPathPort: int,
    Protocol: text,
    ParsedFromCheck: bool,
    local_path_port: int,
    listener_port: int,
  },
  { type: 'structs.ExposePath', own: true },
)

const exposePath: Decode<ExposePath> = (value, at) => {
  const given = exposePathFields(value, at) ?? {}
  return {
    ListenerPort: given.ListenerPort || given.listener_port || 0,
    Path: given.Path ?? '',
    LocalPathPort: given.LocalPathPort || given.local_path_port || 0,
    Protocol: given.Protocol ?? '',
    ParsedFromCheck: given.ParsedFromCheck ?? false,
  }
}

const expose = struct<ExposeConfig>(
  { Checks: bool, Paths: list(exposePath, '[]structs.ExposePath') },
  { type: 'structs.ExposeConfig' },
)

interface UpstreamAliases {
  destination_type: string
  destination_namespace: string
  destination_name: string
  local_bind_port: number
  local_bind_address: string
  destination_partition: string
  destination_peer: string
  local_bind_socket_path: string
  local_bind_socket_mode: string
}

const upstreamFields = struct<Omit<Upstream, 'IngressHosts' | 'MeshGateway'> & UpstreamAliases & MeshField>(
  {
    DestinationType: text,
    DestinationNamespace: text,
    DestinationName: text,
    Datacenter: text,
    LocalBindAddress: text,
    LocalBindPort: int,
    Config: untypedMap,
    MeshGateway: meshGateway,
    DestinationPartition: sparse(text),
    DestinationPeer: sparse(text),
    LocalBindSocketPath: sparse(text),
    LocalBindSocketMode: sparse(text),
    CentrallyConfigured: sparse(bool),
    destination_partition: sparse(text),
    destination_peer: sparse(text),
    local_bind_socket_path: sparse(text),
    local_bind_socket_mode: sparse(text),
    destination_type: text,
    destination_namespace: text,
    destination_name: text,
    local_bind_port: int,
    local_bind_address: text,
  },
  { type: 'structs.Upstream', own: true },
)

interface MeshField {
  MeshGateway: Partial<MeshGatewayConfig>
}

const upstream: Decode<Upstream> = (value, at) => {
  const given = upstreamFields(value, at) ?? {}
  return {
    DestinationType: given.DestinationType || given.destination_type || '',
    DestinationNamespace: given.DestinationNamespace || given.destination_namespace || '',
    DestinationName: given.DestinationName || given.destination_name || '',
    Datacenter: given.Datacenter ?? '',
    LocalBindAddress: given.LocalBindAddress || given.local_bind_address || '',
    LocalBindPort: given.LocalBindPort || given.local_bind_port || 0,
    Config: given.Config ?? null,
    MeshGateway: { Mode: '', ...given.MeshGateway },
    IngressHosts: null,
    ...only({
      DestinationPartition: given.DestinationPartition ?? given.destination_partition,
      DestinationPeer: given.DestinationPeer ?? given.destination_peer,
      LocalBindSocketPath: given.LocalBindSocketPath ?? given.local_bind_socket_path,
      LocalBindSocketMode: given.LocalBindSocketMode ?? given.local_bind_socket_mode,
      CentrallyConfigured: given.CentrallyConfigured,
    }),
  }
}

interface ProxyAliases {
  destination_service_name: string
  destination_service_id: string
  local_service_address: string
  local_service_port: number
  local_service_socket_path: string
  transparent_proxy: TransparentProxyConfig
  mesh_gateway: Partial<MeshGatewayConfig>
  access_logs: AccessLogsConfig
  envoy_extensions: EnvoyExtension[]
}

const transparentFields = struct<TransparentProxyConfig & { outbound_listener_port: number; dialed_directly: boolean }>(
  { OutboundListenerPort: int, DialedDirectly: bool, outbound_listener_port: int, dialed_directly: bool },
  { type: 'structs.TransparentProxyConfig' },
)

const transparentProxy: Decode<TransparentProxyConfig> = (value, at) => {
  const given = transparentFields(value, at) ?? {}
  return {
    OutboundListenerPort: given.OutboundListenerPort || given.outbound_listener_port || 0,
    DialedDirectly: given.DialedDirectly || given.dialed_directly || false,
  }
}

const logFields = struct<AccessLogsConfig>(
  { Enabled: bool, DisableListenerLogs: bool, Type: text, Path: text, JSONFormat: text, TextFormat: text },
  { type: 'structs.AccessLogsConfig' },
)
const NO_LOGS: AccessLogsConfig = {
  Enabled: false,
  DisableListenerLogs: false,
  Type: '',
  Path: '',
  JSONFormat: '',
  TextFormat: '',
}
const accessLogs: Decode<AccessLogsConfig> = (value, at) => ({ ...NO_LOGS, ...logFields(value, at) })

const extensionFields = struct<EnvoyExtension>(
  { Name: text, Required: bool, Arguments: untypedMap, ConsulVersion: text, EnvoyVersion: text },
  { type: 'structs.EnvoyExtension' },
)
const extension: Decode<EnvoyExtension> = (value, at) => ({
  Name: '',
  Required: false,
  Arguments: null,
  ConsulVersion: '',
  EnvoyVersion: '',
  ...extensionFields(value, at),
})
const extensions: Decode<EnvoyExtension[]> = (value, at) =>
  list(extension, 'structs.EnvoyExtensions')(value, at) ?? undefined

const proxyFields = struct<
  Omit<ConnectProxyConfig, 'MeshGateway' | 'Expose' | 'MutualTLSMode'> &
    ProxyAliases &
    MeshField & { Expose: Partial<ExposeConfig> }
>(
  {
    DestinationServiceName: text,
    DestinationServiceID: text,
    LocalServiceAddress: text,
    LocalServicePort: int,
    Config: untypedMap,
    Upstreams: list(upstream, 'structs.Upstreams'),
    MeshGateway: meshGateway,
    Expose: expose,
    Mode: sparse(textOf('structs.ProxyMode')),
    TransparentProxy: sparse(transparentProxy),
    LocalServiceSocketPath: sparse(text),
    EnvoyExtensions: sparse(extensions),
    AccessLogs: sparse(accessLogs),
    local_service_socket_path: sparse(text),
    transparent_proxy: sparse(transparentProxy),
    mesh_gateway: meshGateway,
    access_logs: sparse(accessLogs),
    envoy_extensions: sparse(extensions),
    destination_service_name: text,
    destination_service_id: text,
    local_service_address: text,
    local_service_port: int,
  },
  { type: 'structs.ConnectProxyConfig', own: true },
)

export const proxy: Decode<ConnectProxyConfig> = (value, at) => {
  const given = proxyFields(value, at)
  if (given === undefined) return undefined
  return {
    DestinationServiceName: given.DestinationServiceName || given.destination_service_name || '',
    DestinationServiceID: given.DestinationServiceID || given.destination_service_id || '',
    LocalServiceAddress: given.LocalServiceAddress || given.local_service_address || '',
    LocalServicePort: given.LocalServicePort || given.local_service_port || 0,
    Config: given.Config ?? null,
    Upstreams: given.Upstreams ?? null,
    MeshGateway: { Mode: '', ...(given.MeshGateway ?? given.mesh_gateway) },
    Expose: { Checks: false, Paths: null, ...given.Expose },
    ...only({
      Mode: given.Mode,
      TransparentProxy: given.TransparentProxy ?? given.transparent_proxy,
      LocalServiceSocketPath: given.LocalServiceSocketPath ?? given.local_service_socket_path,
      EnvoyExtensions: given.EnvoyExtensions ?? given.envoy_extensions,
      AccessLogs: given.AccessLogs ?? given.access_logs,
    }),
  }
}

const connectFields = struct<ServiceConnect & { sidecar_service: unknown }>(
  // A sidecar's nested definition is only asked whether it is there: nothing below it is read yet.
  { Native: bool, SidecarService: untyped, sidecar_service: untyped },
  { type: 'structs.ServiceConnect', own: true, ignoreUnknown: true },
)

export const connect: Decode<ServiceConnect> = (value, at) => {
  const given = connectFields(value, at)
  if (given === undefined) return undefined
  return { Native: given.Native ?? false, SidecarService: given.SidecarService ?? given.sidecar_service ?? null }
}
