import { test } from 'node:test'
import { assertGolden, generateFor } from '../../../../test/support/xds.ts'

const golden = (name: string) => new URL(`testdata/${name}.yaml`, import.meta.url)
const services = [
  { Kind: 'connect-proxy', ID: 'proxy', Service: 'proxy', Port: 21000, Proxy: { DestinationServiceName: 'api' } },
]
const HTTP = { Kind: 'service-defaults', Name: 'api', Protocol: 'http' }

test('a TCP service under default allow lists who is denied', async () => {
  const Sources = [
    { Name: 'web.v1', Action: 'allow' },
    { Name: 'billing', Peer: 'other', Action: 'allow' },
    { Name: '*', Action: 'deny' },
  ]
  const entries = [{ Kind: 'service-intentions', Name: 'api', Sources }]
  const { listeners } = await generateFor({ entries, services, proxy: 'proxy', input: { defaultAllow: true } })
  assertGolden(golden('tcp'), listeners[0]!.filter_chains![0]!.filters![0]!)
})

test('permissions and JWT providers become ECDS filters and clusters', async () => {
  const local = {
    Kind: 'jwt-provider',
    Name: 'local',
    Issuer: 'https://local.example',
    Audiences: ['api'],
    JSONWebKeySet: { Local: { JWKS: btoa('{"keys":[{"kty":"oct","k":"a2V5"}]}') } },
    Locations: [
      { Header: { Name: 'X-Token', ValuePrefix: 'Token ', Forward: true } },
      { QueryParam: { Name: 'token' } },
      { Cookie: { Name: 'session' } },
    ],
    Forwarding: { HeaderName: 'x-claims', PadForwardPayloadHeader: true },
    ClockSkewSeconds: 10,
    CacheConfig: { Size: 50 },
  }
  const Remote = {
    URI: 'https://keys.example/jwks',
    RequestTimeoutMs: 1500,
    CacheDuration: '10m',
    FetchAsynchronously: true,
    RetryPolicy: { NumRetries: 3, RetryPolicyBackOff: { BaseInterval: '200ms', MaxInterval: '2s' } },
    JWKSCluster: { ConnectTimeout: '2s', TLSCertificates: { TrustedCA: { Filename: '/etc/ssl/ca.pem' } } },
  }
  const admin = { Providers: [{ Name: 'remote', VerifyClaims: [{ Path: ['user', 'role'], Value: 'admin' }] }] }
  const Permissions = [
    { Action: 'deny', HTTP: { Header: [{ Name: 'X-Debug', Exact: 'on' }] } },
    { Action: 'allow', HTTP: { PathPrefix: '/admin', Methods: ['GET'] }, JWT: admin },
  ]
  const entries = [
    HTTP,
    local,
    { Kind: 'jwt-provider', Name: 'remote', JSONWebKeySet: { Remote } },
    {
      Kind: 'service-intentions',
      Name: 'api',
      JWT: { Providers: [{ Name: 'local' }] },
      Sources: [{ Name: 'web', Permissions }],
    },
  ]
  const { filters, clusters, warnings } = await generateFor({ entries, services, proxy: 'proxy' })
  assertGolden(golden('http'), { filters, clusters: clusters.filter(({ name }) => name !== 'local_app'), warnings })
})
