/**
 * Field tables of a service's proxy configuration. Source: Consul's agent/structs/connect_proxy_config.go,
 * api/agent.go.
 */
import { drop, keep, view } from '../field-tables.ts'
import {
  always,
  boolean,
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
  untyped,
  withJsonOrder,
  zeroOf,
} from '../fields.ts'

export const meshGatewayConfig = plainStruct('MeshGatewayConfig', { Mode: goType('structs.MeshGatewayMode', string) })
export interface MeshGatewayConfig extends Infer<typeof meshGatewayConfig> {}

export const exposePath = plainStruct('ExposePath', {
  ListenerPort: integer,
  Path: string,
  LocalPathPort: integer,
  Protocol: string,
  ParsedFromCheck: always(boolean),
})
export interface ExposePath extends Infer<typeof exposePath> {}

export const exposeConfig = plainStruct('ExposeConfig', { Checks: boolean, Paths: list(exposePath) })
export interface ExposeConfig extends Infer<typeof exposeConfig> {}

export const transparentProxyConfig = plainStruct('TransparentProxyConfig', {
  OutboundListenerPort: integer,
  DialedDirectly: boolean,
})
/** Settings of a proxy to which traffic is redirected. */
export interface TransparentProxyConfig extends Infer<typeof transparentProxyConfig> {}

export const accessLogsConfig = plainStruct('AccessLogsConfig', {
  Enabled: boolean,
  DisableListenerLogs: boolean,
  Type: string,
  Path: string,
  JSONFormat: string,
  TextFormat: string,
})
export interface AccessLogsConfig extends Infer<typeof accessLogsConfig> {}

export const envoyExtension = plainStruct('EnvoyExtension', {
  Name: always(string),
  Required: always(boolean),
  Arguments: always(map(untyped)),
  ConsulVersion: always(string),
  EnvoyVersion: always(string),
})
export interface EnvoyExtension extends Infer<typeof envoyExtension> {}

/** Consul 1.16 omits `Datacenter`, `LocalBindPort` and `Config` when empty; older clients expect them. */
export const upstream = plainStruct('Upstream', {
  DestinationType: always(string),
  DestinationNamespace: string,
  /** Consul Enterprise only: stored, but without effect. */
  DestinationPartition: sparse(string),
  DestinationPeer: sparse(string),
  DestinationName: always(string),
  Datacenter: always(string),
  LocalBindAddress: string,
  LocalBindPort: always(integer),
  /** A Unix socket to listen on, instead of address and port. */
  LocalBindSocketPath: sparse(string),
  /** File mode of the Unix socket, in octal. */
  LocalBindSocketMode: sparse(string),
  Config: always(map(untyped)),
  MeshGateway: meshGatewayConfig,
  IngressHosts: skipJson(list(string)),
  /** The upstream comes from a config entry, not from the registration. */
  CentrallyConfigured: sparse(skipFilter(boolean)),
})
export interface Upstream extends Infer<typeof upstream> {}

export const connectProxyConfig = withJsonOrder(
  plainStruct('ConnectProxyConfig', {
    DestinationServiceName: string,
    DestinationServiceID: string,
    LocalServiceAddress: string,
    LocalServicePort: integer,
    Config: map(untyped),
    Upstreams: list(upstream),
    MeshGateway: meshGatewayConfig,
    Expose: exposeConfig,
    /** `direct` or `transparent`. */
    Mode: sparse(always(goType('structs.ProxyMode', string))),
    /** `strict` or `permissive`. Set only by config entries, and sent only to proxies. */
    MutualTLSMode: sparse(skipJson(string)),
    TransparentProxy: sparse(transparentProxyConfig),
    LocalServiceSocketPath: sparse(string),
    EnvoyExtensions: sparse(nonNullList(envoyExtension)),
    AccessLogs: sparse(accessLogsConfig),
  }),
  [
    'TransparentProxy',
    'AccessLogs',
    'EnvoyExtensions',
    'DestinationServiceName',
    'DestinationServiceID',
    'LocalServiceAddress',
    'LocalServicePort',
    'LocalServiceSocketPath',
    'Mode',
  ],
)
export interface ConnectProxyConfig extends Infer<typeof connectProxyConfig> {}

/** The proxy configuration of a service that is not a proxy. Frozen and shared. */
export const NO_PROXY: ConnectProxyConfig = zeroOf(connectProxyConfig)

/** `api.Upstream`: an upstream as Consul's Go client encodes it. */
export const apiUpstream = plainStruct(
  'Upstream',
  view(upstream.fields, {
    DestinationType: string,
    DestinationPartition: keep,
    DestinationNamespace: keep,
    DestinationPeer: keep,
    DestinationName: keep,
    Datacenter: string,
    LocalBindAddress: keep,
    LocalBindPort: integer,
    LocalBindSocketPath: keep,
    LocalBindSocketMode: keep,
    Config: map(untyped),
    MeshGateway: keep,
    IngressHosts: drop,
    CentrallyConfigured: keep,
  }),
)

/** `api.AgentServiceConnectProxyConfig`: a proxy configuration as Consul's Go client encodes it. */
export const apiProxyConfig = plainStruct(
  'AgentServiceConnectProxyConfig',
  view(connectProxyConfig.fields, {
    EnvoyExtensions: keep,
    DestinationServiceName: keep,
    DestinationServiceID: keep,
    LocalServiceAddress: keep,
    LocalServicePort: keep,
    LocalServiceSocketPath: keep,
    Mode: sparse(string),
    MutualTLSMode: drop,
    TransparentProxy: sparse(pointer(transparentProxyConfig)),
    Config: keep,
    Upstreams: list(apiUpstream),
    MeshGateway: keep,
    Expose: keep,
    AccessLogs: sparse(pointer(accessLogsConfig)),
  }),
)
