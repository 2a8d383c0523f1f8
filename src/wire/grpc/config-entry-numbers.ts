/** The protobuf field numbers of the config entries that can be subscribed to. Source: Consul's pbconfigentry. */
import type { HeaderModifiers, PassiveHealthCheck, ResourceReference } from '../../model/config-entries/common.ts'
import type { ConfigKind, EntryOf } from '../../model/config-entries/config-entry.ts'
import type { JwtRequirement } from '../../model/config-entries/intentions.ts'
import type { UpstreamConfig } from '../../model/config-entries/proxy.ts'
import type { Numbers } from '../protobuf/fields.ts'

/** These fields are in the message that all kinds share. */
type Body<K extends ConfigKind> = Numbers<Omit<EntryOf<K>, 'Kind' | 'Name' | 'CreateIndex' | 'ModifyIndex'>>

const ACTIONS = ['deny', 'allow']
const METHODS = ['', 'CONNECT', 'DELETE', 'GET', 'HEAD', 'OPTIONS', 'PATCH', 'POST', 'PUT', 'TRACE']

const MESH_GATEWAY = { Mode: [1, ['', 'none', 'local', 'remote']] } as const
const HEADERS: Numbers<HeaderModifiers> = { Add: 1, Set: 2, Remove: 3 }
const REFERENCE: Numbers<ResourceReference> = { Kind: 1, Name: 2, SectionName: 3, EnterpriseMeta: 4 }
const HEALTH_CHECK: Numbers<PassiveHealthCheck> = {
  Interval: 1,
  MaxFailures: 2,
  EnforcingConsecutive5xx: 3,
  MaxEjectionPercent: 4,
  BaseEjectionTime: 5,
}
const STATUS = {
  Conditions: [1, { Type: 1, Status: 2, Reason: 3, Message: 4, Resource: [5, REFERENCE], LastTransitionTime: 6 }],
} as const

const MESH_TLS = { TLSMinVersion: 1, TLSMaxVersion: 2, CipherSuites: 3 }

const mesh: Body<'mesh'> = {
  TransparentProxy: [1, { MeshDestinationsOnly: 1 }],
  TLS: [2, { Incoming: [1, MESH_TLS], Outgoing: [2, MESH_TLS] }],
  HTTP: [3, { SanitizeXForwardedClientCert: 1 }],
  Meta: 4,
  Peering: [5, { PeerThroughMeshGateways: 1 }],
  AllowEnablingPermissiveMutualTLS: 6,
  Hash: 7,
}

const serviceResolver: Body<'service-resolver'> = {
  DefaultSubset: 1,
  Subsets: [2, { Filter: 1, OnlyPassing: 2 }],
  Redirect: [3, { Service: 1, ServiceSubset: 2, Namespace: 3, Partition: 4, Datacenter: 5, Peer: 6, SamenessGroup: 7 }],
  Failover: [
    4,
    {
      Service: 1,
      ServiceSubset: 2,
      Namespace: 3,
      Datacenters: 4,
      Targets: [5, { Service: 1, ServiceSubset: 2, Partition: 3, Namespace: 4, Datacenter: 5, Peer: 6 }],
      Policy: [6, { Mode: 1, Regions: 2 }],
      SamenessGroup: 7,
    },
  ],
  ConnectTimeout: 5,
  LoadBalancer: [
    6,
    {
      Policy: 1,
      RingHashConfig: [2, { MinimumRingSize: 1, MaximumRingSize: 2 }],
      LeastRequestConfig: [3, { ChoiceCount: 1 }],
      HashPolicies: [
        4,
        { Field: 1, FieldValue: 2, CookieConfig: [3, { Session: 1, TTL: 2, Path: 3 }], SourceIP: 4, Terminal: 5 },
      ],
    },
  ],
  Meta: 7,
  RequestTimeout: 8,
  PrioritizeByLocality: [9, { Mode: 1 }],
  Hash: 10,
}

const SDS = { ClusterName: 1, CertResource: 2 }
const GATEWAY_TLS = { Enabled: 1, SDS: [2, SDS], TLSMinVersion: 3, TLSMaxVersion: 4, CipherSuites: 5 } as const
const LIMITS = { MaxConnections: 1, MaxPendingRequests: 2, MaxConcurrentRequests: 3 }

const INGRESS_SERVICE = {
  Name: 1,
  Hosts: 2,
  Meta: 6,
  EnterpriseMeta: 7,
  MaxConnections: 8,
  MaxPendingRequests: 9,
  MaxConcurrentRequests: 10,
  TLS: [3, { SDS: [1, SDS] }],
  RequestHeaders: [4, HEADERS],
  ResponseHeaders: [5, HEADERS],
  PassiveHealthCheck: [11, HEALTH_CHECK],
} as const

const ingressGateway: Body<'ingress-gateway'> = {
  TLS: [1, GATEWAY_TLS],
  Listeners: [2, { Port: 1, Protocol: 2, Services: [3, INGRESS_SERVICE], TLS: [4, GATEWAY_TLS] }],
  Meta: 3,
  Defaults: [4, { ...LIMITS, PassiveHealthCheck: [4, HEALTH_CHECK] }],
  Hash: 5,
}

const JWT: Numbers<JwtRequirement> = { Providers: [1, { Name: 1, VerifyClaims: [2, { Path: 1, Value: 2 }] }] }

const HTTP_PERMISSION = {
  PathExact: 1,
  PathPrefix: 2,
  PathRegex: 3,
  Methods: 5,
  Header: [4, { Name: 1, Present: 2, Exact: 3, Prefix: 4, Suffix: 5, Regex: 6, Invert: 7 }],
} as const

const serviceIntentions: Body<'service-intentions'> = {
  Sources: [
    1,
    {
      Name: 1,
      Action: [2, ACTIONS],
      Permissions: [3, { Action: [1, ACTIONS], HTTP: [2, HTTP_PERMISSION], JWT: [3, JWT] }],
      Type: [6, ['consul']],
      Precedence: 4,
      LegacyID: 5,
      Description: 7,
      LegacyMeta: 8,
      LegacyCreateTime: 9,
      LegacyUpdateTime: 10,
      EnterpriseMeta: 11,
      Peer: 12,
      SamenessGroup: 13,
    },
  ],
  Meta: 2,
  JWT: [3, JWT],
  Hash: 4,
}

const UPSTREAM: Numbers<UpstreamConfig> = {
  Name: 1,
  EnterpriseMeta: 2,
  EnvoyListenerJSON: 3,
  EnvoyClusterJSON: 4,
  Protocol: 5,
  ConnectTimeoutMs: 6,
  Limits: [7, LIMITS],
  PassiveHealthCheck: [8, HEALTH_CHECK],
  MeshGateway: [9, MESH_GATEWAY],
  BalanceOutboundConnections: 10,
  Peer: 11,
}

const serviceDefaults: Body<'service-defaults'> = {
  Protocol: 1,
  Mode: [2, ['', 'transparent', 'direct']],
  TransparentProxy: [3, { OutboundListenerPort: 1, DialedDirectly: 2 }],
  MeshGateway: [4, MESH_GATEWAY],
  Expose: [
    5,
    { Checks: 1, Paths: [2, { ListenerPort: 1, Path: 2, LocalPathPort: 3, Protocol: 4, ParsedFromCheck: 5 }] },
  ],
  ExternalSNI: 6,
  UpstreamConfig: [7, { Overrides: [1, UPSTREAM], Defaults: [2, UPSTREAM] }],
  Destination: [8, { Addresses: 1, Port: 2 }],
  MaxInboundConnections: 9,
  LocalConnectTimeoutMs: 10,
  LocalRequestTimeoutMs: 11,
  BalanceInboundConnections: 12,
  Meta: 13,
  EnvoyExtensions: [14, { Name: 1, Required: 2, Arguments: 3, ConsulVersion: 4, EnvoyVersion: 5 }],
  MutualTLSMode: [15, ['', 'strict', 'permissive']],
  Hash: 17,
}

const apiGateway: Body<'api-gateway'> = {
  Meta: 1,
  Listeners: [
    2,
    {
      Name: 1,
      Hostname: 2,
      Port: 3,
      Protocol: [4, ['http', 'tcp']],
      TLS: [5, { Certificates: [1, REFERENCE], MinVersion: 2, MaxVersion: 3, CipherSuites: 4 }],
    },
  ],
  Status: [3, STATUS],
  Hash: 4,
}

const boundApiGateway: Body<'bound-api-gateway'> = {
  Meta: 1,
  Listeners: [2, { Name: 1, Certificates: [2, REFERENCE], Routes: [3, REFERENCE] }],
  Services: [3, REFERENCE],
  Hash: 4,
}

const FILTERS = { Headers: [1, { Add: 1, Remove: 2, Set: 3 }], URLRewrite: [2, { Path: 1 }] } as const

const HTTP_MATCH = {
  Headers: [1, { Match: [1, ['exact', 'prefix', 'present', 'regex', 'suffix']], Name: 2, Value: 3 }],
  Method: [2, METHODS],
  Path: [3, { Match: [1, ['exact', 'prefix', undefined, 'regex']], Value: 2 }],
  Query: [4, { Match: [1, ['exact', 'present', undefined, 'regex']], Name: 2, Value: 3 }],
} as const

const httpRoute: Body<'http-route'> = {
  Meta: 1,
  Parents: [2, REFERENCE],
  Rules: [
    3,
    {
      Filters: [1, FILTERS],
      Matches: [2, HTTP_MATCH],
      Services: [3, { Name: 1, Weight: 2, Filters: [3, FILTERS], EnterpriseMeta: 4 }],
    },
  ],
  Hostnames: 4,
  Status: [5, STATUS],
  Hash: 6,
}

const tcpRoute: Body<'tcp-route'> = {
  Meta: 1,
  Parents: [2, REFERENCE],
  Services: [3, { Name: 1, EnterpriseMeta: 2 }],
  Status: [4, STATUS],
  Hash: 5,
}

const inlineCertificate: Body<'inline-certificate'> = { Meta: 1, Certificate: 2, PrivateKey: 3, Hash: 4 }

const JWKS_CERTIFICATES = {
  CaCertificateProviderInstance: [1, { InstanceName: 1, CertificateName: 2 }],
  TrustedCA: [2, { Filename: 1, EnvironmentVariable: 2, InlineString: 3, InlineBytes: 4 }],
} as const

const REMOTE_JWKS = {
  URI: 1,
  RequestTimeoutMs: 2,
  CacheDuration: 3,
  FetchAsynchronously: 4,
  RetryPolicy: [5, { NumRetries: 1, RetryPolicyBackOff: [2, { BaseInterval: 1, MaxInterval: 2 }] }],
  JWKSCluster: [6, { DiscoveryType: 1, TLSCertificates: [2, JWKS_CERTIFICATES], ConnectTimeout: 3 }],
} as const

const jwtProvider: Body<'jwt-provider'> = {
  JSONWebKeySet: [1, { Local: [1, { JWKS: 1, Filename: 2 }], Remote: [2, REMOTE_JWKS] }],
  Issuer: 2,
  Audiences: 3,
  Locations: [
    4,
    { Header: [1, { Name: 1, ValuePrefix: 2, Forward: 3 }], QueryParam: [2, { Name: 1 }], Cookie: [3, { Name: 1 }] },
  ],
  Forwarding: [5, { HeaderName: 1, PadForwardPayloadHeader: 2 }],
  CacheConfig: [6, { Size: 1 }],
  Meta: 7,
  ClockSkewSeconds: 8,
  Hash: 9,
}

/** For each kind: its value in the enum `Kind`, the number of its body in `ConfigEntry`, and the body's numbers. */
export const ENTRY_NUMBERS = {
  mesh: { kind: 1, field: 5, body: mesh },
  'service-resolver': { kind: 2, field: 6, body: serviceResolver },
  'ingress-gateway': { kind: 3, field: 7, body: ingressGateway },
  'service-intentions': { kind: 4, field: 8, body: serviceIntentions },
  'service-defaults': { kind: 5, field: 9, body: serviceDefaults },
  'inline-certificate': { kind: 6, field: 14, body: inlineCertificate },
  'api-gateway': { kind: 7, field: 10, body: apiGateway },
  'bound-api-gateway': { kind: 8, field: 11, body: boundApiGateway },
  'http-route': { kind: 9, field: 13, body: httpRoute },
  'tcp-route': { kind: 10, field: 12, body: tcpRoute },
  'jwt-provider': { kind: 12, field: 16, body: jwtProvider },
} satisfies Partial<Record<ConfigKind, object>>
