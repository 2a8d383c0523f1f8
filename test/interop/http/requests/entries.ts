/** Config entry kinds and fields that were added after Consul 1.8, and intentions addressed by name. */
import { ask, del, get, put, puts, type Request } from '../../harness/request-table.ts'

const URL = '/v1/config'
const EXACT = '/v1/connect/intentions/exact'

const CERTIFICATE = `-----BEGIN CERTIFICATE-----
MIIBYzCCAQmgAwIBAgIUFw0p4iNnPcAA0yhs+AAAAAAAAAAwCgYIKoZIzj0EAwIw
-----END CERTIFICATE-----
`

const defaults = (fields: object) => ({ Kind: 'service-defaults', Name: 'web', Protocol: 'http', ...fields })
const upstreams = (fields: object) => defaults({ UpstreamConfig: fields })
const proxies = (fields: object) => ({ Kind: 'proxy-defaults', Name: 'global', ...fields })

const PROXIES: Request[] = puts(URL, [
  defaults({ Mode: 'transparent', TransparentProxy: { OutboundListenerPort: 15001, dialed_directly: true } }),
  defaults({ MutualTLSMode: 'permissive' }),
  defaults({ MutualTLSMode: 'loose' }),
  defaults({ mutual_tls_mode: 'strict', max_inbound_connections: '7', local_connect_timeout_ms: 5 }),
  defaults({ BalanceInboundConnections: 'best' }),
  defaults({ BalanceInboundConnections: 'exact_balance', LocalRequestTimeoutMs: 1000 }),
  defaults({
    EnvoyExtensions: [
      { Name: 'builtin/lua', Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' } },
    ],
  }),
  defaults({ EnvoyExtensions: [{ Name: 'mine', Arguments: {} }] }),
  defaults({ EnvoyExtensions: [{}] }),
  defaults({ EnvoyExtensions: [] }),
  upstreams({ Overrides: [{ Name: 'db', ConnectTimeoutMs: -5, Protocol: 'TCP', Limits: { MaxConnections: 0 } }] }),
  upstreams({ Overrides: [{ ConnectTimeoutMs: 5 }] }),
  upstreams({ Overrides: [{ Name: '*' }] }),
  upstreams({ Defaults: { Name: 'db' } }),
  upstreams({ Defaults: { MeshGateway: { Mode: 'local' }, PassiveHealthCheck: { Interval: '10s', MaxFailures: 3 } } }),
  upstreams({ defaults: { limits: { max_connections: 3, max_pending_requests: '4', max_concurrent_requests: 5 } } }),
  upstreams({ Defaults: { Limits: { MaxConnections: -1 } } }),
  upstreams({ Defaults: { PassiveHealthCheck: { Interval: '-10s' } } }),
  upstreams({ Defaults: { PassiveHealthCheck: { EnforcingConsecutive5xx: 101 } } }),
  upstreams({ Defaults: { PassiveHealthCheck: { MaxEjectionPercent: 101, BaseEjectionTime: '1m' } } }),
  upstreams({ Defaults: { BalanceOutboundConnections: 'x' } }),
  upstreams({ Overrides: [{ Name: 'db', Peer: 'p' }], Defaults: { EnvoyClusterJSON: '{}', EnvoyListenerJSON: '{}' } }),
  { Kind: 'service-defaults', Name: 'ext', Protocol: 'tcp', Destination: { Addresses: ['a.b', '1.2.3.4'], Port: 443 } },
  { Kind: 'service-defaults', Name: 'ext', Destination: { Addresses: [], Port: 443 } },
  { Kind: 'service-defaults', Name: 'ext', Destination: { Addresses: ['a.b', 'a.b'], Port: 0 } },
  { Kind: 'service-defaults', Name: 'ext', Destination: { Addresses: ['*.b'], Port: 70000 } },
  { Kind: 'service-defaults', Name: 'ext', Destination: { Addresses: ['a.b'], Port: 1 }, UpstreamConfig: {} },
  proxies({ Config: { protocol: 'http', n: 1 }, Mode: 'direct', AccessLogs: { Enabled: true, Type: 'stdout' } }),
  proxies({ AccessLogs: { Type: 'pipe' } }),
  proxies({ AccessLogs: { Type: 'file' } }),
  proxies({ AccessLogs: { Path: '/x' } }),
  proxies({ access_logs: { enabled: true, type: 'file', path: '/x', json_format: '{"a":1}' } }),
  proxies({ AccessLogs: { JSONFormat: '{', TextFormat: 'x' } }),
  proxies({ AccessLogs: { JSONFormat: '{' } }),
  proxies({ FailoverPolicy: { Mode: 'sequential' } }),
  proxies({ FailoverPolicy: { Mode: 'order-by-locality', Regions: ['us-east-1'] } }),
  proxies({ FailoverPolicy: { Mode: 'x' } }),
  proxies({ PrioritizeByLocality: { Mode: 'failover' } }),
  proxies({ MutualTLSMode: 'permissive' }),
  proxies({ Config: { envoy_hcp_metrics_bind_socket_dir: 'x'.repeat(71) } }),
  proxies({ Config: { protocol: 'http' }, Protocol: 'grpc' }),
  { Kind: 'mesh' },
  { Kind: 'mesh', Name: 'x' },
  { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true }, AllowEnablingPermissiveMutualTLS: true },
  { Kind: 'mesh', allow_enabling_permissive_mutual_tls: true, http: { sanitize_x_forwarded_client_cert: true } },
  { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true, Peering: { PeerThroughMeshGateways: true } },
  { Kind: 'mesh', TLS: { Incoming: { TLSMinVersion: 'TLSv1_2', CipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] } } },
  { Kind: 'mesh', TLS: { Incoming: { TLSMinVersion: 'TLSv1_9' } } },
  { Kind: 'mesh', TLS: { Outgoing: { TLSMinVersion: 'TLSv1_3', TLSMaxVersion: 'TLSv1_2' } } },
  { Kind: 'mesh', TLS: { Outgoing: { TLSMinVersion: 'TLSv1_3', CipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] } } },
  { Kind: 'mesh', TLS: { Outgoing: { CipherSuites: ['x'] } } },
  { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true },
  defaults({ MutualTLSMode: 'permissive' }),
])

const router = (...Routes: object[]) => ({ Kind: 'service-router', Name: 'web', Routes })
const resolver = (fields: object) => ({ Kind: 'service-resolver', Name: 'web', ...fields })

const ROUTING: Request[] = [
  ...puts(URL, [
    router({ Destination: { RetryOn: ['5xx', 'nonsense'] } }),
    router({
      Match: { HTTP: { PathPrefix: '/x', Methods: ['get'] } },
      Destination: {
        RetryOn: ['5xx', 'reset'],
        IdleTimeout: '90s',
        PrefixRewrite: '/y',
        NumRetries: 2,
        RequestHeaders: { Add: { a: 'b' }, Set: { c: 'd' }, Remove: ['e'] },
        ResponseHeaders: { Remove: ['f'] },
      },
    }),
    router({ Destination: { Partition: 'default' } }),
    resolver({ LoadBalancer: { Policy: 'nonsense' } }),
    resolver({ LoadBalancer: { Policy: 'random', RingHashConfig: { MinimumRingSize: 1 } } }),
    resolver({ LoadBalancer: { Policy: 'random', LeastRequestConfig: { ChoiceCount: 1 } } }),
    resolver({ LoadBalancer: { Policy: 'random', HashPolicies: [{ SourceIP: true }] } }),
    resolver({ LoadBalancer: { Policy: 'maglev', HashPolicies: [{ Field: 'x', FieldValue: 'y' }] } }),
    resolver({ LoadBalancer: { Policy: 'maglev', HashPolicies: [{ Field: 'header' }] } }),
    resolver({
      LoadBalancer: { Policy: 'maglev', HashPolicies: [{ SourceIP: true, Field: 'header', FieldValue: 'x' }] },
    }),
    resolver({
      LoadBalancer: {
        Policy: 'ring_hash',
        RingHashConfig: { MinimumRingSize: 20, MaximumRingSize: '4000' },
        HashPolicies: [{ Field: 'cookie', FieldValue: 'c', CookieConfig: { TTL: '10s', Path: '/' }, Terminal: true }],
      },
      RequestTimeout: '7s',
    }),
    resolver({ RequestTimeout: '-7s' }),
    resolver({ Redirect: { Service: 'db', Peer: 'p', Datacenter: 'dc2' } }),
    resolver({ Redirect: { Peer: 'p' } }),
    resolver({ Redirect: { SamenessGroup: 'g' } }),
    resolver({ Redirect: { Service: 'db', Partition: 'other' } }),
    resolver({ Failover: { '*': { Targets: [{ Peer: 'p' }, { Service: 'db' }, { Datacenter: 'dc2' }] } } }),
    resolver({ Failover: { '*': { Targets: [{ Peer: 'p', Datacenter: 'dc2' }] } } }),
    resolver({ Failover: { '*': { Targets: [{ ServiceSubset: 'v9' }] } } }),
    resolver({ Failover: { '*': { Targets: [{ Peer: 'p' }], Datacenters: ['dc2'] } } }),
    resolver({ Failover: { '*': { Targets: [{ Peer: 'p' }], Service: 'db' } } }),
    resolver({ Failover: { '*': { Datacenters: ['dc2'], Policy: { Mode: 'sequential' } } } }),
    resolver({ Failover: { '*': { SamenessGroup: 'g' } } }),
    resolver({ PrioritizeByLocality: { Mode: 'failover' } }),
    resolver({ PrioritizeByLocality: { Mode: 'none' } }),
    resolver({ Failover: { '*': { Targets: [{ Peer: 'p' }, { Datacenter: 'dc2' }] } } }),
  ]),
  ...get('/v1/discovery-chain/', ['web', 'db', 'ext', 'none']),
  ...puts(URL, [
    {
      Kind: 'service-splitter',
      Name: 'outer',
      Splits: [
        { Weight: 60, Service: 'web' },
        { Weight: 40, Service: 'inner', RequestHeaders: { Set: { o: '1', b: '2' }, Add: { x: 'y' } } },
      ],
    },
    {
      Kind: 'service-splitter',
      Name: 'inner',
      Splits: [
        { Weight: 50, RequestHeaders: { Set: { b: '3' } } },
        { Weight: 50, Service: 'web', ResponseHeaders: { Remove: ['r'] } },
      ],
    },
    {
      Kind: 'service-splitter',
      Name: 'outer',
      Splits: [
        { Weight: 60, Service: 'web' },
        { Weight: 40, Service: 'web' },
      ],
    },
  ]),
  ...get('/v1/discovery-chain/', ['outer', 'inner']),
]

const service = (fields: object) => ({ Name: 'web', Hosts: ['a.b'], ...fields })
const ingress = (fields: object, TLS: object = {}) => ({
  Kind: 'ingress-gateway',
  Name: 'in',
  TLS,
  Listeners: [{ Port: 80, Protocol: 'http', Services: [service({})], ...fields }],
})
const SDS = { ClusterName: 'c', CertResource: 'r' }
const gateway = (...Listeners: object[]) => ({ Kind: 'api-gateway', Name: 'api-gw', Listeners })
const route = (...Rules: object[]) => ({ Kind: 'http-route', Name: 'r', Parents: [{ Name: 'api-gw' }], Rules })

const GATEWAYS: Request[] = puts(URL, [
  ingress({}),
  ingress({
    Services: [
      service({ MaxConnections: 5, RequestHeaders: { Add: { a: 'b' } }, PassiveHealthCheck: { Interval: 1000 } }),
    ],
  }),
  ingress({ Protocol: 'tcp', Services: [{ Name: 'web', RequestHeaders: { Add: { a: 'b' } } }] }),
  ingress({ TLS: { Enabled: true, TLSMinVersion: 'TLSv1_2' } }, { Enabled: true, TLSMaxVersion: 'TLSv1_3' }),
  ingress({ TLS: { TLSMinVersion: 'x' } }),
  ingress({}, { SDS }),
  ingress({}, { SDS: { CertResource: 'r' } }),
  ingress({}, { SDS: { ClusterName: 'c' } }),
  ingress({ TLS: { SDS: { CertResource: 'r' } } }),
  ingress({ TLS: { SDS: { ClusterName: 'r' } } }),
  ingress({ Services: [service({ TLS: { SDS: { CertResource: 'r' } } })] }),
  ingress({ Services: [{ Name: 'web', TLS: { SDS } }] }),
  ingress({ Services: [service({ Hosts: ['*'] })] }, { Enabled: true }),
  { ...ingress({}), Defaults: { MaxConnections: 5, PassiveHealthCheck: { MaxFailures: 2 } } },
  gateway(),
  gateway({ Name: 'one', Port: 8080, Protocol: 'HTTP' }),
  gateway({ Name: 'one', Port: 8080, Protocol: 'http', Hostname: '*.a.b', TLS: { Certificates: [{ Name: 'cert' }] } }),
  gateway({ Name: 'one', Port: 0, Protocol: 'http' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'udp' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'tcp', Hostname: 'a.b' }),
  gateway({ Name: 'One!', Port: 80, Protocol: 'tcp' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http' }, { Name: 'one', Port: 81, Protocol: 'http' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http' }, { Name: 'two', Port: 80, Protocol: 'tcp' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http', Hostname: 'a.*.b' }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http', TLS: { Certificates: [{ Kind: 'x', Name: 'c' }] } }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http', TLS: { Certificates: [{}] } }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http', TLS: { MinVersion: 'x' } }),
  gateway({ Name: 'one', Port: 80, Protocol: 'http' }, { Name: 'two', Port: 81, Protocol: 'tcp' }),
  { Kind: 'bound-api-gateway', Name: 'api-gw' },
  route(),
  route({ Services: [{ Name: 'web' }] }),
  route({
    Matches: [{ Method: 'get', Path: { Match: 'prefix', Value: '/x' } }],
    Services: [{ Name: 'web', Weight: 3 }],
  }),
  route({ Matches: [{ Method: 'x' }] }),
  route({ Matches: [{ Path: { Match: 'x', Value: '/x' } }] }),
  route({ Matches: [{ Path: { Match: 'exact', Value: 'x' } }] }),
  route({ Matches: [{ Headers: [{ Match: 'exact' }] }] }),
  route({ Matches: [{ Headers: [{ Match: 'x', Name: 'y' }] }] }),
  route({ Matches: [{ Query: [{ Match: 'prefix', Name: 'y' }] }] }),
  route({ Filters: { Headers: [{ Add: { a: 'b' } }], URLRewrite: { Path: '/z' } }, Services: [{ Name: 'web' }] }),
  { ...route(), Hostnames: ['a.b', '*.b'] },
  { ...route(), Hostnames: ['a.b'], Parents: [{ Kind: 'x', Name: 'y' }] },
  { ...route(), Parents: [{ Name: 'y' }, { Name: 'y' }] },
  { Kind: 'tcp-route', Name: 't', Parents: [{ Name: 'api-gw', SectionName: 'two' }], Services: [{ Name: 'db' }] },
  { Kind: 'tcp-route', Name: 't', Services: [{ Name: 'db' }, { Name: 'web' }] },
  { Kind: 'tcp-route', Name: 't', Parents: [{ Kind: 'x' }] },
  { Kind: 'inline-certificate', Name: 'cert' },
  { Kind: 'inline-certificate', Name: 'cert', Certificate: CERTIFICATE, PrivateKey: 'x' },
  { Kind: 'exported-services', Name: 'x' },
  { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'db' }] },
  { Kind: 'exported-services', Name: 'default', Services: [{ Consumers: [{ Peer: 'p' }] }] },
  { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'db', Consumers: [{ Partition: 'x' }] }] },
  { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'db', Consumers: [{ Peer: '*' }] }] },
  { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'db', Consumers: [{ SamenessGroup: 'g' }] }] },
  { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'web', Consumers: [{ Peer: 'p' }] }] },
  {
    Kind: 'exported-services',
    Name: 'default',
    services: [{ name: 'db', consumers: [{ peer_name: 'p' }, { peer: 'q' }] }],
  },
  { Kind: 'sameness-group', Name: 'g' },
  { Kind: 'control-plane-request-limit', Name: 'x' },
])

const provider = (fields: object) => ({ Kind: 'jwt-provider', Name: 'okta', Issuer: 'x', ...fields })
const local = { JSONWebKeySet: { Local: { JWKS: 'eyJrZXlzIjogW119' } } }
const remote = (fields: object) => provider({ JSONWebKeySet: { Remote: { URI: 'https://x.y/z', ...fields } } })
const intentions = (...Sources: object[]) => ({ Kind: 'service-intentions', Name: 'db', Sources })

const INTENTIONS: Request[] = [
  ...puts(URL, [
    provider({}),
    provider({ JSONWebKeySet: {} }),
    provider({ JSONWebKeySet: { Local: {} } }),
    provider({ JSONWebKeySet: { Local: { JWKS: '{' } } }),
    provider({ JSONWebKeySet: { Local: { Filename: '/x' }, Remote: { URI: 'https://x.y' } } }),
    provider(local),
    provider({ ...local, Locations: [{}] }),
    provider({ ...local, Locations: [{ Header: { Name: 'a' }, Cookie: { Name: 'b' } }] }),
    provider({ ...local, Locations: [{ Header: {} }] }),
    provider({ ...local, Forwarding: {} }),
    provider({ ...local, Locations: [{ Header: { Name: 'a', ValuePrefix: 'B ' } }], Forwarding: { HeaderName: 'x' } }),
    remote({}),
    remote({ URI: '' }),
    remote({ URI: 'x y' }),
    remote({
      CacheDuration: '5m',
      RetryPolicy: { NumRetries: 2, RetryPolicyBackOff: { BaseInterval: '2s', MaxInterval: '1s' } },
    }),
    remote({ JWKSCluster: { DiscoveryType: 'x' } }),
    remote({ JWKSCluster: { DiscoveryType: 'STATIC', ConnectTimeout: '5s', TLSCertificates: {} } }),
    remote({ JWKSCluster: { TLSCertificates: { TrustedCA: { Filename: '/x', InlineString: 'y' } } } }),
    remote({ JWKSCluster: { TLSCertificates: { TrustedCA: { Filename: '/x' } } } }),
    intentions(),
    intentions({ Name: 'web' }),
    intentions({ Action: 'allow' }),
    intentions({ Name: 'web', Action: 'maybe' }),
    intentions({ Name: 'w*', Action: 'allow' }),
    intentions({ Name: 'web', Action: 'allow' }, { Name: 'web', Action: 'deny' }),
    intentions({ Name: 'web', Action: 'allow', SamenessGroup: 'g' }),
    intentions({ Name: 'web', Action: 'allow', LegacyID: 'x' }),
    intentions({ Name: 'web', Action: 'allow', LegacyMeta: { a: 'b' } }),
    intentions({ Name: 'web', Action: 'allow', Permissions: [{ Action: 'allow', HTTP: { PathExact: '/x' } }] }),
    intentions({ Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathExact: '/x' } }] }),
    intentions({ Name: 'web', Permissions: [{ Action: 'allow' }] }),
    intentions({ Name: 'web', Permissions: [{ Action: 'allow', HTTP: {} }] }),
    intentions(
      { Name: '*', Action: 'deny' },
      { Name: 'web', Action: 'allow', Description: 'd' },
      { Name: 'web', Peer: 'p', Action: 'allow' },
    ),
    { ...intentions({ Name: 'web', Action: 'allow' }), JWT: { Providers: [{ Name: 'none' }] } },
    { ...intentions({ Name: 'web', Action: 'allow' }), JWT: { Providers: [{ Name: 'okta' }] }, Meta: { a: 'b' } },
    { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] },
    {
      Kind: 'service-intentions',
      Name: 'web',
      Sources: [
        {
          Name: 'api',
          Permissions: [
            { action: 'deny', http: { path_prefix: '/a', methods: ['get'], header: [{ name: 'x', present: true }] } },
          ],
        },
      ],
    },
  ]),
  ask('DELETE', `${URL}/jwt-provider/okta`),
  ...get('/v1/connect/intentions', [
    '',
    '/match?by=destination&name=db',
    '/match?by=source&name=web',
    '/match?by=source&name=web&name=api',
  ]),
  ...get('/v1/connect/intentions/check', [
    '?source=web&destination=db',
    '?source=x&destination=db',
    '?source=api&destination=web',
  ]),
  ...get(EXACT, [
    '',
    '?source=web',
    '?source=web&destination=db',
    '?source=peer:p/web&destination=db',
    '?source=none&destination=db',
  ]),
  put(`${EXACT}?source=web&destination=db`, { Action: 'deny' }),
  put(`${EXACT}?source=web&destination=db`, { Action: 'deny', Meta: { a: 'b' } }),
  put(`${EXACT}?source=web&destination=db`, { Action: 'deny', Meta: { a: 'c' } }),
  put(`${EXACT}?source=web&destination=new`, { Action: 'deny', Meta: { a: 'c' } }),
  put(`${EXACT}?source=web&destination=new`, { Action: 'maybe' }),
  put(`${EXACT}?source=web&destination=new`, {}),
  put(`${EXACT}?source=web&destination=new`, { Action: 'allow', Description: 'x', SourceName: 'other', ID: 'y' }),
  put(`${EXACT}?source=other&destination=new`, { Permissions: [{ Action: 'allow', HTTP: { PathExact: '/x' } }] }),
  put(`${EXACT}?source=api&destination=web`, { Permissions: [{ Action: 'allow', HTTP: { PathExact: '/x' } }] }),
  put(`${EXACT}?source=a/b/c/d&destination=new`, { Action: 'allow' }),
  put(`${EXACT}?source=peer:x/web&destination=new`, { Action: 'allow' }),
  ...get(EXACT, ['?source=web&destination=new', '?source=api&destination=web']),
  ...get(URL, ['/service-intentions', '/service-intentions/new', '/service-intentions/none']),
  ask('DELETE', `${EXACT}?source=web&destination=new`),
  ask('DELETE', `${EXACT}?source=web&destination=new`),
  ask('DELETE', `${EXACT}?source=web`),
  ...get(URL, ['/service-intentions/new']),
]

const KINDS = [
  ...[
    'service-defaults',
    'proxy-defaults',
    'service-router',
    'service-splitter',
    'service-resolver',
    'ingress-gateway',
  ],
  ...['terminating-gateway', 'service-intentions', 'mesh', 'exported-services', 'sameness-group', 'api-gateway'],
  ...['http-route', 'tcp-route', 'inline-certificate', 'jwt-provider'],
]

export const ENTRY_REQUESTS: readonly Request[] = [
  ...PROXIES,
  ...ROUTING,
  ...GATEWAYS,
  ...INTENTIONS,
  ...get(`${URL}/`, KINDS),
  ...get(`${URL}/`, ['mesh/mesh', 'mesh/x', 'exported-services/default', 'jwt-provider/okta', 'service-defaults/ext']),
  ...get(`${URL}/`, ['service-defaults?filter=Protocol==http', 'service-defaults?filter=Nope==1', 'mesh?filter=a==b']),
  // An unchanged entry is not written again.
  put(`${URL}?cas=1`, { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true }),
  put(`${URL}?cas=1`, { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: false }),
  put(`${URL}?cas=x`, { Kind: 'mesh' }),
  ...del(`${URL}/`, [
    'mesh/mesh?cas=1',
    'mesh/mesh?cas=x',
    'mesh/mesh?cas=0',
    'mesh/none?cas=5',
    'mesh/mesh',
    'nonsense/x',
  ]),
  ...get(`${URL}/`, ['mesh/mesh']),
  ...del(`${URL}/`, [
    'service-intentions/db',
    'service-intentions/web',
    'service-intentions/*',
    'jwt-provider/okta',
    'exported-services/default',
  ]),
  ...get('/v1/connect/intentions', ['']),
]
