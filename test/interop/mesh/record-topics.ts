/**
 * Records what Consul 1.16.4 stores and streams for config entries with every field set, for
 * src/agent/server/subscribe/topic-publisher.test.ts:
 *
 *     npx node --conditions=proconsul-source test/interop/mesh/record-topics.ts "$REAL_CONSUL_1_16"
 *
 * Maps have one key each, since Go encodes them in random order.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import { memoryRows } from '../../../src/core/store/engine/memory.ts'
import { makeStore } from '../../../src/core/store/store.ts'
import { ENTRY_TOPICS, SERVICE_LIST } from '../../../src/model/catalog/subscribe.ts'
import { StateReader } from '../../../src/wire/archive/snapshot.ts'
import { selfSigned } from '../../support/certificates.ts'
import { subscribeHealth } from '../../support/health-subscriber.ts'
import { startAgentProcess } from '../../support/process.ts'
import { TOPICS_RECORDING, toRecordingJson } from '../../support/topics-recording.ts'
import { makeUntil } from '../../support/until.ts'
import { memberOf, snapshotOf } from '../log/follower.ts'

const Meta = { k: 'v' }
const TLS = { TLSMinVersion: 'TLSv1_1', TLSMaxVersion: 'TLSv1_2', CipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] }
const LIMITS = { MaxConnections: 1, MaxPendingRequests: 2, MaxConcurrentRequests: 3 }
const PassiveHealthCheck = {
  Interval: '1.5s',
  MaxFailures: 2,
  EnforcingConsecutive5xx: 3,
  MaxEjectionPercent: 4,
  BaseEjectionTime: '5s',
}
const HEADERS = { Add: { a: '1' }, Set: { s: '' }, Remove: ['r', 'q'] }
const UPSTREAM = {
  EnvoyListenerJSON: '{}',
  EnvoyClusterJSON: '{ }',
  Protocol: 'http',
  ConnectTimeoutMs: 6,
  Limits: LIMITS,
  PassiveHealthCheck,
  MeshGateway: { Mode: 'remote' },
  BalanceOutboundConnections: 'exact_balance',
}
const JWT = { Providers: [{ Name: 'remote', VerifyClaims: [{ Path: ['a', 'b'], Value: 'c' }] }] }
const SDS = { ClusterName: 'sds', CertResource: 'cert' }
const Filters = { Headers: [HEADERS], URLRewrite: { Path: '/new' } }
const remoteJwks = (TLSCertificates: object) => ({
  Remote: {
    URI: 'https://127.0.0.1/keys',
    RequestTimeoutMs: 2,
    CacheDuration: '3s',
    FetchAsynchronously: true,
    RetryPolicy: { NumRetries: 1, RetryPolicyBackOff: { BaseInterval: '1s', MaxInterval: '2s' } },
    JWKSCluster: { DiscoveryType: 'STATIC', ConnectTimeout: '4s', TLSCertificates },
  },
})
const { cert, key } = await selfSigned()
const gateway = { Kind: 'api-gateway', Name: 'gate' }

const ENTRIES = [
  {
    Kind: 'mesh',
    Meta,
    TransparentProxy: { MeshDestinationsOnly: true },
    AllowEnablingPermissiveMutualTLS: true,
    TLS: { Incoming: TLS, Outgoing: { TLSMinVersion: 'TLSv1_3' } },
    HTTP: { SanitizeXForwardedClientCert: true },
    Peering: { PeerThroughMeshGateways: true },
  },
  {
    Kind: 'service-defaults',
    Name: 'web',
    Meta,
    Protocol: 'http',
    Mode: 'transparent',
    MutualTLSMode: 'permissive',
    TransparentProxy: { OutboundListenerPort: 15002, DialedDirectly: true },
    MeshGateway: { Mode: 'local' },
    Expose: { Checks: true, Paths: [{ ListenerPort: 1, Path: '/p', LocalPathPort: 2, Protocol: 'http2' }] },
    UpstreamConfig: { Defaults: UPSTREAM, Overrides: [{ Name: 'api', Peer: 'west', MeshGateway: { Mode: 'none' } }] },
    MaxInboundConnections: 9,
    LocalConnectTimeoutMs: 10,
    LocalRequestTimeoutMs: -1,
    BalanceInboundConnections: 'exact_balance',
    EnvoyExtensions: [
      {
        Name: 'builtin/aws/lambda',
        Required: true,
        Arguments: { ARN: 'arn' },
        ConsulVersion: '> 1',
        EnvoyVersion: '> 1.2',
      },
    ],
  },
  { Kind: 'service-defaults', Name: 'api', Protocol: 'http', Mode: 'direct', MutualTLSMode: 'strict' },
  { Kind: 'service-defaults', Name: 'sni', ExternalSNI: 'sni.example' },
  { Kind: 'service-defaults', Name: 'far', Protocol: 'tcp', Destination: { Addresses: ['a.example'], Port: 443 } },
  {
    Kind: 'service-resolver',
    Name: 'api',
    Meta,
    DefaultSubset: 'v1',
    ConnectTimeout: '7s',
    RequestTimeout: '8ms',
    Subsets: { v1: { Filter: 'Service.Meta.v == 1', OnlyPassing: true } },
    Failover: {
      v1: {
        Targets: [
          { ServiceSubset: 'v1', Datacenter: 'dc2' },
          { Service: 'web', Peer: 'west' },
        ],
      },
    },
    LoadBalancer: {
      Policy: 'ring_hash',
      RingHashConfig: { MinimumRingSize: 1, MaximumRingSize: 2 ** 40 },
      HashPolicies: [
        { Field: 'cookie', FieldValue: 'c', CookieConfig: { TTL: '1h', Path: '/' }, Terminal: true },
        { Field: 'cookie', FieldValue: 'd', CookieConfig: { Session: true } },
        { SourceIP: true },
      ],
    },
  },
  {
    Kind: 'service-resolver',
    Name: 'db',
    Failover: { '*': { Service: 'db2', Datacenters: ['dc2', 'dc3'] } },
    LoadBalancer: { Policy: 'least_request', LeastRequestConfig: { ChoiceCount: 3 } },
  },
  { Kind: 'service-resolver', Name: 'moved', Redirect: { Service: 'db', Datacenter: 'dc2' } },
  { Kind: 'service-resolver', Name: 'peered', Redirect: { Service: 'db', Peer: 'west' } },
  {
    Kind: 'ingress-gateway',
    Name: 'in',
    Meta,
    TLS: { SDS, ...TLS },
    Defaults: { ...LIMITS, PassiveHealthCheck },
    Listeners: [
      {
        Port: 80,
        Protocol: 'http',
        TLS: { SDS },
        Services: [
          {
            Name: 'web',
            Hosts: ['a.example'],
            TLS: { SDS },
            Meta,
            ...LIMITS,
            PassiveHealthCheck,
            RequestHeaders: HEADERS,
            ResponseHeaders: { Remove: ['x'] },
          },
        ],
      },
    ],
  },
  { Kind: 'ingress-gateway', Name: 'tls', TLS: { Enabled: true } },
  {
    Kind: 'jwt-provider',
    Name: 'remote',
    Meta,
    Issuer: 'i',
    Audiences: ['a'],
    ClockSkewSeconds: 8,
    JSONWebKeySet: remoteJwks({ TrustedCA: { Filename: '/ca' } }),
    Locations: [
      { Header: { Name: 'h', ValuePrefix: 'p', Forward: true } },
      { QueryParam: { Name: 'q' } },
      { Cookie: { Name: 'c' } },
    ],
    Forwarding: { HeaderName: 'f', PadForwardPayloadHeader: true },
    CacheConfig: { Size: 5 },
  },
  ...[
    remoteJwks({ CaCertificateProviderInstance: { InstanceName: 'i', CertificateName: 'c' } }),
    remoteJwks({ TrustedCA: { EnvironmentVariable: 'CA' } }),
    remoteJwks({ TrustedCA: { InlineString: 'ca' } }),
    remoteJwks({ TrustedCA: { InlineBytes: [1, 2] } }),
    { Local: { JWKS: 'e30=' } },
    { Local: { Filename: '/jwks' } },
  ].map((JSONWebKeySet, i) => ({ Kind: 'jwt-provider', Name: `keys-${i}`, JSONWebKeySet })),
  {
    Kind: 'service-intentions',
    Name: 'web',
    Meta,
    JWT,
    Sources: [
      { Name: 'a', Action: 'allow', Description: 'd' },
      { Name: 'b', Action: 'deny', Peer: 'west' },
      {
        Name: 'c',
        Permissions: [
          { Action: 'allow', JWT, HTTP: { PathExact: '/e', Methods: ['GET'] } },
          { Action: 'deny', HTTP: { PathPrefix: '/p', Header: [{ Name: 'a', Present: true, Invert: true }] } },
          {
            Action: 'deny',
            HTTP: {
              PathRegex: '/r',
              Header: ['Exact', 'Prefix', 'Suffix', 'Regex'].map((how) => ({ Name: 'h', [how]: 'x' })),
            },
          },
        ],
      },
    ],
  },
  { Kind: 'inline-certificate', Name: 'cert', Meta, Certificate: cert, PrivateKey: key },
  {
    ...gateway,
    Meta,
    Listeners: [
      {
        Name: 'https',
        Hostname: '*.example',
        Port: 443,
        Protocol: 'http',
        TLS: {
          MinVersion: 'TLSv1_1',
          MaxVersion: 'TLSv1_2',
          CipherSuites: TLS.CipherSuites,
          Certificates: [{ Kind: 'inline-certificate', Name: 'cert' }],
        },
      },
    ],
  },
  { Kind: 'api-gateway', Name: 'tcp', Listeners: [{ Name: 'tcp', Port: 1, Protocol: 'tcp' }] },
  {
    Kind: 'http-route',
    Name: 'http',
    Meta,
    Parents: [{ ...gateway, SectionName: 'https' }],
    Hostnames: ['a.example'],
    Rules: [
      {
        Filters,
        Services: [{ Name: 'web', Weight: 2, Filters }],
        Matches: [
          {
            Headers: ['exact', 'prefix', 'present', 'regex', 'suffix'].map((Match) => ({
              Match,
              Name: 'h',
              Value: 'v',
            })),
          },
          { Query: ['exact', 'present', 'regex'].map((Match) => ({ Match, Name: 'q', Value: 'v' })) },
          ...['exact', 'prefix', 'regex'].map((Match) => ({ Path: { Match, Value: '/p' } })),
          ...['CONNECT', 'DELETE', 'GET', 'HEAD', 'OPTIONS', 'PATCH', 'POST', 'PUT', 'TRACE'].map((Method) => ({
            Method,
          })),
        ].map((match) => ({ Path: { Match: 'prefix', Value: '/' }, ...match })),
      },
    ],
  },
  { Kind: 'tcp-route', Name: 'tcp', Meta, Parents: [{ Kind: 'api-gateway', Name: 'tcp' }], Services: [{ Name: 'db' }] },
]

const args = ['-dev', '-log-level=err', '-hcl=ports { grpc_tls = -1 }']
const agent = await startAgentProcess(args, { command: process.argv[2]! })
try {
  const send = async (method: string, path: string, body?: object) => {
    const { status, body: text } = await agent.http(method, path, body && JSON.stringify(body))
    assert.equal(status, 200, `${JSON.stringify(body)}: ${text}`)
    return text
  }
  await agent.http('GET', '/v1/connect/ca/roots?index=1&wait=5s')
  for (const entry of ENTRIES) await send('PUT', '/v1/config', entry)
  await send('POST', '/v1/connect/intentions', { SourceName: 'old', DestinationName: 'db', Action: 'allow', Meta })
  await makeUntil(30_000)('both routes are bound', async () => {
    const routes = (await send('GET', '/v1/config/http-route')) + (await send('GET', '/v1/config/tcp-route'))
    return routes.split('"Reason": "Bound"').length === 3
  })

  // Consul's controllers subscribed at startup, and it serves their snapshots to others for 10 s.
  await sleep(11_000)

  const subscribe = async (Topic: number) => {
    const to = { host: '127.0.0.1', port: agent.ports.server }
    const subscription = await subscribeHealth(to, '', { Topic, WildcardSubject: true, NamedSubject: null })
    await subscription.until(`the snapshot of topic ${Topic}`, ({ view }) => view !== undefined)
    return subscription
  }
  const hex = (messages: Uint8Array[]) => messages.map((bytes) => Buffer.from(bytes).toString('hex'))
  const snapshots: Record<number, string[]> = {}
  for (const topic of [...ENTRY_TOPICS.keys(), SERVICE_LIST]) {
    const subscription = await subscribe(topic)
    snapshots[topic] = hex(subscription.messages)
    subscription.stop()
  }
  const store = makeStore(memoryRows())
  const state = memberOf(gunzipSync(await snapshotOf(agent.ports.http)), 'state.bin')
  store.restore(1, (txn) => {
    const reader = new StateReader(txn)
    reader.push(state)
    reader.finish()
  })
  const entries = store.read((txn) => [...txn.prefix('config-entries', '')])

  const mesh = await subscribe([...ENTRY_TOPICS].find(([, kind]) => kind === 'mesh')![0])
  const known = mesh.messages.length
  await send('DELETE', '/v1/config/mesh/mesh')
  await mesh.until('the deletion', ({ messages }) => messages.length > known)
  mesh.stop()
  writeFileSync(TOPICS_RECORDING, toRecordingJson({ entries, snapshots, meshDeletion: hex(mesh.messages).at(-1)! }))
} finally {
  await agent.kill()
}
