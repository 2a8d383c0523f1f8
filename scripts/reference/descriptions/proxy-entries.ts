/** Descriptions of the config entries that configure proxies and routing. */
import { type Descriptions, section } from '../field-tables.ts'
import {
  ACCESS_LOGS,
  ENTERPRISE,
  ENVOY_EXTENSIONS,
  EXPOSE,
  MESH_GATEWAY,
  PROXY_MODE,
  TRANSPARENT_PROXY,
} from './common.ts'

export const PASSIVE_HEALTH_CHECK = [
  'When the proxy stops using an instance whose requests fail.',
  section('Passive health check', {
    Interval: 'Time between evaluations; `10s` by default.',
    MaxFailures: 'Consecutive failures after which an instance is ejected; 5 by default.',
    EnforcingConsecutive5xx: 'Chance that it is then ejected, in percent; 100 by default.',
    Consecutive5xx: 'Consecutive 5xx responses after which an instance is ejected; replaces `MaxFailures`.',
    ConsecutiveGatewayFailure:
      'Consecutive 502, 503 and 504 responses after which an instance is ejected; 5 by default.',
    EnforcingConsecutiveGatewayFailure: 'Chance that it is ejected for those, in percent; 0 by default.',
    MaxEjectionPercent:
      'Share of the instances that may be ejected, in percent; 10 by default, and 99 for an upstream in a peer.',
    BaseEjectionTime: 'Duration of an ejection, which is multiplied by the number of ejections; `30s` by default.',
  }),
] as const

export const LIMITS: Descriptions = {
  MaxConnections: 'Maximum connections from one proxy to the service.',
  MaxPendingRequests: 'Maximum requests that wait for a connection.',
  MaxConcurrentRequests: 'Maximum requests in flight.',
}

export const UPSTREAM_LIMITS: Descriptions = { ...LIMITS, PassiveHealthCheck: PASSIVE_HEALTH_CHECK }

export const REQUEST_HEADERS_KB = "Size limit of a request's headers, in KiB; 60 by default, and at most 96."

export const TLS_VERSIONS: Descriptions = {
  TLSMinVersion: "Minimum version: `TLSv1_0` to `TLSv1_3`, or `TLS_AUTO` for Envoy's default.",
  TLSMaxVersion: 'Maximum version, with the same values.',
  CipherSuites: 'Cipher suites for TLS 1.2 and earlier, by their IANA names.',
}

const MESH_TLS: Descriptions = {
  ...TLS_VERSIONS,
  ECDHCurves:
    'Key exchange groups, in order of preference: `X25519MLKEM768` (from Envoy 1.34), `X25519`, `P-256`, `P-384`, `P-521`.',
}

const NORMALIZATION = [
  'How sidecars and API and terminating gateways [normalize requests](../envoy.md#request-normalization).',
  {
    InsecureDisablePathNormalization: 'Leaves dot segments, backslashes and needless escapes in paths.',
    MergeSlashes: 'Merges repeated slashes.',
    PathWithEscapedSlashesAction:
      'For `%2F` and `%5C`: `KEEP_UNCHANGED` (default), `REJECT_REQUEST`, `UNESCAPE_AND_REDIRECT`, `UNESCAPE_AND_FORWARD` or `IMPLEMENTATION_SPECIFIC_DEFAULT`.',
    HeadersWithUnderscoresAction: 'For header names with `_`: `ALLOW` (default), `REJECT_REQUEST` or `DROP_HEADER`.',
  },
] as const

export const HEADER_CHANGES: Descriptions = {
  Add: 'Headers to append.',
  Set: 'Headers to set, replacing existing values.',
  Remove: 'Names of headers to remove.',
}
const HEADER_MODIFIERS = section('Header modifiers', HEADER_CHANGES)
export const HEADERS: Descriptions = {
  RequestHeaders: ['Changes to the headers of requests.', HEADER_MODIFIERS],
  ResponseHeaders: ['Changes to the headers of responses.', HEADER_MODIFIERS],
}

export const HTTP_MATCH = section('HTTP match', {
  PathExact: 'The path equals this. Set at most one condition on the path.',
  PathPrefix: 'The path starts with this.',
  PathRegex: 'The whole path matches this regular expression (RE2).',
  CaseInsensitive: '`PathExact` and `PathPrefix` ignore letter case.',
  Methods: 'The method is one of these.',
  Header: [
    'Conditions on headers, each with exactly one test.',
    {
      Name: 'Name of the header.',
      Present: 'The header exists.',
      Exact: 'Its value equals this.',
      Prefix: 'Its value starts with this.',
      Suffix: 'Its value ends with this.',
      Regex: 'Its value matches this regular expression.',
      Contains: 'Its value contains this.',
      IgnoreCase: 'The test ignores letter case. Not with `Present` or `Regex`.',
      Invert: 'Negates the test.',
    },
  ],
  QueryParam: [
    'Conditions on query parameters, each with exactly one test.',
    {
      Name: 'Name of the parameter.',
      Present: 'The parameter exists.',
      Exact: 'Its value equals this.',
      Regex: 'Its value matches this regular expression.',
    },
  ],
})

const BALANCE = "`exact_balance` spreads connections evenly over Envoy's threads."
const PROTOCOL = '`tcp` (default), `http`, `http2` or `grpc`.'
const FAILOVER_POLICY = [ENTERPRISE, { Mode: ENTERPRISE, Regions: ENTERPRISE }] as const
const BY_LOCALITY = [ENTERPRISE, { Mode: ENTERPRISE }] as const

const UPSTREAM_CONFIG = section('Upstream settings', {
  Name: 'Name of the upstream service. Required in an override, and empty in the defaults.',
  Peer: 'Peer from which that service is imported.',
  Protocol: "Overrides the upstream service's protocol.",
  ConnectTimeoutMs: 'Timeout for connecting to the upstream; 5000 by default.',
  Limits: ['Limits on the traffic to the upstream.', UPSTREAM_LIMITS],
  PassiveHealthCheck: PASSIVE_HEALTH_CHECK,
  MeshGateway: MESH_GATEWAY,
  BalanceOutboundConnections: BALANCE,
  EnvoyListenerJSON:
    "Replaces the upstream's listener with this one, in Envoy's JSON. Ignored if a router, splitter or resolver customizes the upstream.",
  EnvoyClusterJSON: "Replaces the upstream's cluster with this one, in Envoy's JSON. Ignored in the same cases.",
})

const PROXY: Descriptions = {
  Mode: PROXY_MODE,
  TransparentProxy: TRANSPARENT_PROXY,
  MutualTLSMode:
    '`strict` (default), or `permissive`: a transparent proxy also accepts traffic without mutual TLS, to which intentions do not apply.',
  MeshGateway: MESH_GATEWAY,
  Expose: EXPOSE,
  EnvoyExtensions: ENVOY_EXTENSIONS,
}

export const DEFAULTS_ENTRIES = {
  'service-defaults': {
    summary: 'Sets the protocol and the proxy settings of one service. `Name` is that of the service.',
    fields: {
      Protocol: `${PROTOCOL} Routers, splitters and intentions on requests need one of the last three.`,
      ...PROXY,
      UpstreamConfig: [
        "How this service's proxies connect to their upstreams.",
        {
          Defaults: ['Settings for all upstreams.', UPSTREAM_CONFIG],
          Overrides: ['Settings for single upstreams.', UPSTREAM_CONFIG],
        },
      ],
      Destination: [
        'Makes the entry stand for a destination outside the mesh, which transparent proxies reach through a terminating gateway.',
        { Addresses: 'Its host names or IP addresses.', Port: 'Its port.' },
      ],
      ExternalSNI: 'The SNI that callers send, for a service whose TLS is handled outside the mesh.',
      MaxInboundConnections: 'Maximum inbound connections of each proxy.',
      LocalConnectTimeoutMs: 'Timeout for connecting from the proxy to the application; 5000 by default.',
      LocalRequestTimeoutMs: 'Timeout of inbound HTTP requests; 15000 by default.',
      BalanceInboundConnections: BALANCE,
      MaxRequestHeadersKB: REQUEST_HEADERS_KB,
    },
  },
  'proxy-defaults': {
    summary:
      'Sets the defaults of all proxies. `Name` must be `global`. `service-defaults` and registrations take precedence.',
    fields: {
      Config: '[Proxy settings](../envoy.md#proxy-settings), such as `protocol`.',
      Protocol: 'Set by the servers, from `Config`.',
      ...PROXY,
      AccessLogs: ACCESS_LOGS,
      FailoverPolicy: FAILOVER_POLICY,
      PrioritizeByLocality: BY_LOCALITY,
    },
  },
  mesh: {
    summary: 'Sets options of the whole mesh. There is one such entry, and it has no `Name`.',
    fields: {
      TransparentProxy: [
        'Settings of transparent proxies.',
        { MeshDestinationsOnly: 'Blocks their traffic to destinations that are not in the mesh.' },
      ],
      ValidateClusters:
        'Envoy rejects routes that lead to an unknown cluster. It always does here, as with Consul 1.16.',
      AllowEnablingPermissiveMutualTLS:
        'Lets entries change `MutualTLSMode` to `permissive`. Turning it off does not affect those that have it.',
      TLS: [
        'TLS between proxies.',
        {
          Incoming: ['For inbound connections.', MESH_TLS],
          Outgoing: ['For outbound connections.', MESH_TLS],
        },
      ],
      HTTP: [
        'Settings of HTTP listeners.',
        {
          SanitizeXForwardedClientCert:
            "Does not pass the caller's identity on in `x-forwarded-client-cert`, not even to extensions.",
          Incoming: ['For inbound requests.', { RequestNormalization: NORMALIZATION }],
        },
      ],
      Peering: [
        'Settings of cluster peering.',
        { PeerThroughMeshGateways: 'Sends the traffic between the servers of peers through mesh gateways.' },
      ],
    },
  },
} as const

const TARGET: Descriptions = {
  Service: "The service; the entry's own by default.",
  ServiceSubset: 'A subset from the resolver of that service; its default subset otherwise.',
}
const TENANCY: Descriptions = { Namespace: ENTERPRISE, Partition: ENTERPRISE, SamenessGroup: ENTERPRISE }
const REMOTE_TARGET: Descriptions = {
  ...TARGET,
  Datacenter: 'Datacenter of the service.',
  Peer: 'Peer from which the service is imported. Excludes a subset and a datacenter.',
  ...TENANCY,
}

const ROUTE_DESTINATION = section('Route destination', {
  ...TARGET,
  PrefixRewrite: 'Replaces the matched path or prefix. Requires `PathExact` or `PathPrefix`.',
  RequestTimeout:
    "Timeout of the whole request, including retries; the resolver's by default, otherwise `15s`. Negative for none.",
  IdleTimeout: 'Time for which a request may be idle. Negative for no limit.',
  NumRetries:
    'Maximum number of retries; 1 by default. Without any of the `RetryOn` fields, it applies to failed connections.',
  RetryOnConnectFailure: 'Retries if no connection can be made.',
  RetryOnStatusCodes: 'Retries on these HTTP statuses.',
  RetryOn:
    'Retries on `5xx`, `gateway-error`, `reset`, `connect-failure`, `envoy-ratelimited`, `retriable-4xx`, `refused-stream`, `cancelled`, `deadline-exceeded`, `internal`, `resource-exhausted` or `unavailable`.',
  ...HEADERS,
  ...TENANCY,
})

const LOAD_BALANCER = section('Load balancer', {
  Policy: '`round_robin` (default), `random`, `least_request`, `ring_hash` or `maglev`.',
  LeastRequestConfig: ['For `least_request`.', { ChoiceCount: 'Number of random instances to compare; 2 by default.' }],
  RingHashConfig: [
    'For `ring_hash`.',
    {
      MinimumRingSize: 'Minimum entries in the ring; 1024 by default.',
      MaximumRingSize: 'Maximum entries in the ring.',
    },
  ],
  HashPolicies: [
    'For `ring_hash` and `maglev`: what is hashed.',
    {
      Field: '`header`, `cookie` or `query_parameter`.',
      FieldValue: 'Name of that header, cookie or parameter.',
      CookieConfig: [
        'With `Session` or `TTL`, generates the cookie if a request lacks it.',
        { Session: 'Generates a session cookie.', TTL: 'Lifetime of any other cookie.', Path: 'Path of the cookie.' },
      ],
      SourceIP: "Hashes the caller's IP address instead of a field.",
      Terminal: 'Skips the remaining policies if this one yields a hash.',
    },
  ],
})

export const ROUTING_ENTRIES = {
  'service-router': {
    summary:
      "Routes a service's HTTP requests by path, header, query or method. `Name` is that of the service. Requests pass through router, splitter and resolver, in this order.",
    fields: {
      Routes: [
        'The first route that matches applies. Other requests go to the service itself.',
        {
          Match: [
            'Which requests the route takes; all by default.',
            { HTTP: ['All conditions must hold.', HTTP_MATCH] },
          ],
          Destination: ['Where they go.', ROUTE_DESTINATION],
        },
      ],
    },
  },
  'service-splitter': {
    summary: "Splits a service's HTTP requests by weight. `Name` is that of the service.",
    fields: {
      Splits: [
        'The shares, whose weights must add up to 100.',
        { Weight: 'Percentage of the requests, in steps of 0.01.', ...TARGET, ...HEADERS, ...TENANCY },
      ],
    },
  },
  'service-resolver': {
    summary:
      "Selects the instances that get a service's traffic: subsets, redirects, failover and load balancing. `Name` is that of the service.",
    fields: {
      Subsets: [
        'Named groups of instances. A name has up to 63 lower-case letters, digits and dashes.',
        {
          Filter: 'A [filter expression](../http-api.md#filters), such as `Service.Meta.version == 1`.',
          OnlyPassing: 'Also excludes instances with a warning.',
        },
      ],
      DefaultSubset: 'The subset for traffic that names none; all instances by default.',
      Redirect: [
        'Sends all traffic elsewhere. Excludes `Failover`. A subset or a peer needs an explicit `Service`.',
        REMOTE_TARGET,
      ],
      Failover: [
        'Where traffic goes while no instance is healthy, by subset. `*` is for all others.',
        {
          ...TARGET,
          Datacenters: 'Datacenters to try, in order.',
          Targets: ['Targets to try, in order, instead of the three fields above.', REMOTE_TARGET],
          Policy: FAILOVER_POLICY,
          ...TENANCY,
        },
      ],
      ConnectTimeout: 'Timeout for connecting to an instance; `5s` by default.',
      RequestTimeout:
        'Timeout of an HTTP request; `15s` by default, and negative for none. Behind a splitter, it applies only if all splits have the same.',
      LoadBalancer: ['How requests are spread over the instances.', LOAD_BALANCER],
      PrioritizeByLocality: BY_LOCALITY,
    },
  },
} as const
