/** Configuration entries that say how proxies behave: `service-defaults`, `proxy-defaults` and `mesh`. */

import {
  always,
  flag,
  hidden,
  later,
  list,
  map,
  type Of,
  optional,
  struct,
  text,
  untyped,
  unwired,
  whole,
} from '../fields.ts'
import {
  envoyExtension,
  expose,
  failoverPolicy,
  headOf,
  meshGateway,
  passiveHealthCheck,
  prioritizeByLocality,
  TAIL,
  TLS_VERSIONS,
  transparentProxy,
} from './common.ts'

export const upstreamLimits = struct('UpstreamLimits', {
  MaxConnections: optional(whole),
  MaxPendingRequests: optional(whole),
  MaxConcurrentRequests: optional(whole),
})

/** How the proxies of one service call another. */
export const upstreamConfig = struct('UpstreamConfig', {
  Name: text,
  Peer: always(text),
  EnvoyListenerJSON: text,
  EnvoyClusterJSON: text,
  Protocol: text,
  ConnectTimeoutMs: whole,
  Limits: optional(upstreamLimits),
  PassiveHealthCheck: optional(passiveHealthCheck),
  MeshGateway: meshGateway,
  BalanceOutboundConnections: text,
})
export type UpstreamConfig = Of<typeof upstreamConfig>

/** What both kinds of defaults say. */
const PROXY = {
  ...later({ Mode: text, TransparentProxy: transparentProxy, MutualTLSMode: text }),
  MeshGateway: meshGateway,
  Expose: expose,
}

export const serviceDefaults = struct('ServiceConfigEntry', {
  ...headOf('service-defaults'),
  Protocol: always(text),
  ...PROXY,
  ExternalSNI: text,
  ...later({
    UpstreamConfig: optional(
      struct('UpstreamConfiguration', {
        Overrides: list(upstreamConfig),
        /** Without a name. */
        Defaults: optional(upstreamConfig),
      }),
    ),
    /** Of a service outside the mesh. */
    Destination: optional(struct('DestinationConfig', { Addresses: list(text), Port: whole })),
    MaxInboundConnections: whole,
    LocalConnectTimeoutMs: whole,
    LocalRequestTimeoutMs: whole,
    BalanceInboundConnections: text,
    EnvoyExtensions: list(envoyExtension),
  }),
  ...TAIL,
})
export type ServiceDefaults = Of<typeof serviceDefaults>

export const accessLogs = struct('AccessLogsConfig', {
  Enabled: flag,
  DisableListenerLogs: flag,
  Type: text,
  Path: text,
  JSONFormat: text,
  TextFormat: text,
})

export const proxyDefaults = struct('ProxyConfigEntry', {
  ...headOf('proxy-defaults'),
  Config: always(map(untyped)),
  /** What `Config` says of it, read once. */
  ...later({ Protocol: hidden(text) }),
  ...PROXY,
  ...later({
    AccessLogs: accessLogs,
    EnvoyExtensions: list(envoyExtension),
    FailoverPolicy: optional(failoverPolicy),
    PrioritizeByLocality: optional(prioritizeByLocality),
  }),
  ...TAIL,
})
export type ProxyDefaults = Of<typeof proxyDefaults>

const tlsOfDirection = struct('MeshDirectionalTLSConfig', TLS_VERSIONS)

/** For all proxies of the mesh. The wire tells neither its kind nor a name. */
export const mesh = struct('MeshConfigEntry', {
  Kind: unwired(headOf('mesh').Kind),
  Name: unwired(hidden(text)),
  TransparentProxy: struct('TransparentProxyMeshConfig', { MeshDestinationsOnly: always(flag) }),
  AllowEnablingPermissiveMutualTLS: flag,
  TLS: optional(struct('MeshTLSConfig', { Incoming: optional(tlsOfDirection), Outgoing: optional(tlsOfDirection) })),
  HTTP: optional(struct('MeshHTTPConfig', { SanitizeXForwardedClientCert: always(flag) })),
  Peering: optional(struct('PeeringMeshConfig', { PeerThroughMeshGateways: always(flag) })),
  ...TAIL,
})
export type Mesh = Of<typeof mesh>
