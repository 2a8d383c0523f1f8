import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { assertGolden, type Generated, generateFor, TRUST_DOMAIN } from '../../../../test/support/xds.ts'
import { unpack } from '../../../model/envoy/any.ts'
import { normalize } from '../../../model/envoy/normalize.ts'
import type { Listener } from '../../../model/envoy/types.ts'

type Fields = Record<string, unknown>

const HTTP = { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }
const MANAGER = 'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'

/** The filters of core/xds/authorization appear only by name: they have golden files of their own. */
function golden(name: string, value: object): void {
  const text = JSON.stringify(value, (_, each) => (/rbac|jwt|intentions/.test(each?.name) ? each.name : each))
  assertGolden(new URL(`testdata/${name}.yaml`, import.meta.url), JSON.parse(text))
}

function sidecarOf(service: string, proxy: Fields = {}, fields: Fields = {}): Fields {
  return {
    Kind: 'connect-proxy',
    Service: `${service}-proxy`,
    Port: 21000,
    ...fields,
    Proxy: { DestinationServiceName: service, LocalServicePort: 8080, ...proxy },
  }
}

const upstream = (DestinationName: string, LocalBindPort: number, fields: Fields = {}) => ({
  DestinationName,
  LocalBindPort,
  ...fields,
})

/** Generates the sidecar of `web`, and checks its resources against Envoy's schema. */
async function generateWeb(proxy: Fields, rest: Partial<Parameters<typeof generateFor>[0]> = {}): Promise<Generated> {
  const services = [sidecarOf('web', proxy), ...(rest.services ?? [])]
  const generated = await generateFor({ ...rest, proxy: 'web-proxy', services })
  for (const each of generated.clusters) normalize('envoy.config.cluster.v3.Cluster', each)
  for (const each of generated.listeners) normalize('envoy.config.listener.v3.Listener', each)
  for (const each of generated.routes) normalize('envoy.config.route.v3.RouteConfiguration', each)
  for (const each of generated.endpoints) normalize('envoy.config.endpoint.v3.ClusterLoadAssignment', each)
  return generated
}

/** The clusters without what `tcp.yaml` already shows. */
const brief = ({ clusters }: Generated) =>
  clusters.map(
    ({ transport_socket, eds_cluster_config: _eds, common_lb_config: _lb, alt_stat_name: _stat, ...rest }) => {
      const tls = unpack('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', transport_socket?.typed_config)
      const names = tls?.common_tls_context?.combined_validation_context?.default_validation_context
      const accepts = names?.match_typed_subject_alt_names?.map(({ matcher }) => matcher?.exact).join(' ')
      return { ...rest, ...(tls && { tls: { sni: tls.sni, accepts } }) }
    },
  )

const listenerOf = ({ listeners }: Generated, prefix: string) =>
  listeners.find(({ name }) => name?.startsWith(prefix)) as Listener

const instance = (service: string, Datacenter: string, Address: string, fields: Fields = {}) => ({
  Node: { Node: 'remote', Datacenter, Address, TaggedAddresses: { wan: '198.51.100.1' } },
  Service: { ID: service, Service: service, Address: '', Port: 21000, Proxy: { DestinationServiceName: service } },
  Checks: [],
  ...fields,
})

describe('sidecar', () => {
  test('a TCP service with an upstream whose instances differ in health and weight', async () => {
    const api = (ID: string, Address: string, Status: string) => ({
      Node: ID,
      Address,
      Check: { Name: 'health', ServiceID: ID, Status },
      Service: sidecarOf('api', {}, { ID, Weights: { Passing: 500, Warning: 3 } }),
    })
    const services = [
      api('a', '10.0.1.1', 'passing'),
      api('b', '10.0.1.2', 'warning'),
      api('c', '10.0.1.3', 'critical'),
      api('d', 'api.example.com', 'passing'),
    ]
    golden('tcp', await generateWeb({ Upstreams: [upstream('api', 9000)] }, { services }))
  })

  test('the public listener of an HTTP service, with exposed paths and checks', async () => {
    const entries = [
      { ...HTTP, AccessLogs: { Enabled: true, Type: 'stderr', TextFormat: '%START_TIME%' } },
      {
        Kind: 'service-defaults',
        Name: 'web',
        Protocol: 'http',
        MaxInboundConnections: 10,
        LocalConnectTimeoutMs: 1500,
        LocalRequestTimeoutMs: 2000,
        BalanceInboundConnections: 'exact_balance',
      },
      {
        Kind: 'mesh',
        HTTP: { SanitizeXForwardedClientCert: true },
        TLS: { Incoming: { TLSMinVersion: 'TLSv1_2', CipherSuites: ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256'] } },
      },
    ]
    const Expose = { Checks: true, Paths: [{ Path: '/metrics', LocalPathPort: 9102, ListenerPort: 20200 }] }
    const check = { checkId: 'grpc', port: 21500, run: { GRPC: 'localhost:8080/web', HTTP: '' } }
    const { clusters, listeners } = await generateWeb(
      { Expose, Config: { bind_address: '10.0.0.2', bind_port: '22000', local_idle_timeout_ms: 0 } },
      {
        entries,
        input: { advertiseAddress: '10.0.0.1' },
        answer: (query) => (query === 'exposedChecks' ? [check] : undefined),
      },
    )
    golden('inbound', { clusters, listeners })
  })

  test('routers, splitters and resolvers', async () => {
    const route = (HTTP: Fields, Destination: Fields) => ({ Match: { HTTP }, Destination })
    const entries = [
      HTTP,
      {
        Kind: 'service-resolver',
        Name: 'api',
        ConnectTimeout: '250ms',
        RequestTimeout: '3s',
        Subsets: { v1: { Filter: 'Service.Meta.version == v1' }, v2: { OnlyPassing: true } },
        Failover: { v2: { Service: 'backup' } },
        LoadBalancer: {
          Policy: 'ring_hash',
          RingHashConfig: { MaximumRingSize: 512 },
          HashPolicies: [{ Field: 'cookie', FieldValue: 'id', CookieConfig: { Session: true } }, { SourceIP: true }],
        },
      },
      {
        Kind: 'service-splitter',
        Name: 'api',
        Splits: [
          { Weight: 66.67, ServiceSubset: 'v1', ResponseHeaders: { Set: { version: '1' } } },
          { Weight: 33.33, ServiceSubset: 'v2' },
        ],
      },
      {
        Kind: 'service-router',
        Name: 'api',
        Routes: [
          route(
            {
              PathPrefix: '/admin',
              Methods: ['GET', 'PUT'],
              Header: [{ Name: 'x-debug', Present: true, Invert: true }],
            },
            {
              Service: 'admin',
              PrefixRewrite: '/',
              RequestTimeout: '1m',
              IdleTimeout: '1.5s',
              NumRetries: 2,
              RetryOnConnectFailure: true,
              RetryOn: ['reset'],
              RetryOnStatusCodes: [503],
              RequestHeaders: { Add: { from: '%DOWNSTREAM_REMOTE_ADDRESS% 100%' }, Remove: ['cookie', 'host'] },
            },
          ),
          route({ PathRegex: '/v[0-9]+', QueryParam: [{ Name: 'beta', Exact: '1' }] }, { ServiceSubset: 'v2' }),
          route({ PathRegex: '(' }, { Service: 'admin' }),
        ],
      },
    ]
    const Config = { limits: [{ max_connections: '5' }], passive_health_check: { interval: '10s', max_failures: 3 } }
    const generated = await generateWeb(
      { Upstreams: [upstream('api', 9000), upstream('admin', 9001, { Config })] },
      { entries },
    )
    const { routes, warnings } = generated
    golden('routing', { listener: listenerOf(generated, 'api:'), routes, clusters: brief(generated), warnings })
  })

  test("a prepared query's upstream neither dials nor trusts a terminating gateway", async () => {
    const gateway = instance('egress', 'dc1', '10.0.9.9')
    const Service = { ...gateway.Service, Kind: 'terminating-gateway', Proxy: { DestinationServiceName: '' } }
    const found = [instance('api', 'dc1', '10.0.1.1'), { ...gateway, Service }]
    const generated = await generateWeb(
      { Upstreams: [upstream('nearest', 9000, { DestinationType: 'prepared_query' })] },
      { answer: (query) => (query === 'preparedQuery' ? found : undefined) },
    )
    assert.deepEqual(JSON.stringify(generated.endpoints).match(/10\.0\.\d\.\d/g), ['10.0.1.1'])
    assert.deepEqual(JSON.stringify(generated.clusters).match(/svc\/\w+/g), ['svc/api'])
  })

  test('upstreams in other datacenters, by prepared query and on a Unix socket', async () => {
    const remote = (name: string, port: number, Mode: string) =>
      upstream(name, port, { Datacenter: 'dc2', MeshGateway: { Mode } })
    const Upstreams = [
      remote('direct', 9000, ''),
      remote('via-local', 9001, 'local'),
      remote('down', 9002, 'remote'),
      upstream('nearest', 9003, { DestinationType: 'prepared_query', Config: { protocol: 'grpc' } }),
      upstream('db', 0, { LocalBindSocketPath: '/run/db.sock', LocalBindSocketMode: '0660' }),
      upstream('imported', 9004, { DestinationPeer: 'other' }),
    ]
    const generated = await generateWeb(
      { Upstreams },
      {
        answer(query, { service, datacenter }) {
          if (query === 'preparedQuery') return [instance('api', 'dc1', '10.0.1.1'), instance('api', 'dc2', '10.2.0.1')]
          if (query === 'meshGateways') return [instance('gateway', String(datacenter), '10.0.9.9')]
          if (query !== 'instances' || datacenter !== 'dc2') return undefined
          return [
            instance(String(service), 'dc2', '10.2.0.1', {
              Checks: service === 'down' ? [{ Status: 'critical' }] : [],
            }),
          ]
        },
      },
    )
    const { endpoints, warnings } = generated
    const listeners = generated.listeners.map(({ name, address }) => ({ name, ...(address?.pipe && { address }) }))
    golden('upstreams', { listeners, clusters: brief(generated), endpoints, warnings })
  })

  test('a transparent proxy', async () => {
    const destination = (Name: string, Protocol: string, Addresses: string[], Port: number) => ({
      Kind: 'service-defaults',
      Name,
      Protocol,
      Destination: { Addresses, Port },
    })
    const shared = { TaggedAddresses: { virtual: { Address: '172.16.0.1', Port: 80 } } }
    const entries = [
      { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true },
      { Kind: 'service-defaults', Name: 'web', MutualTLSMode: 'permissive' },
      destination('billing', 'tcp', ['billing.example.com'], 443),
      destination('docs', 'http', ['docs.example.com'], 443),
      destination('twin', 'tcp', ['Billing.example.com'], 443),
    ]
    const services = [
      sidecarOf('api', {}, shared),
      sidecarOf('db', { TransparentProxy: { DialedDirectly: true } }, { ...shared, Address: '10.0.2.1' }),
    ]
    const generated = await generateWeb({ Mode: 'transparent' }, { entries, services, answer })
    const { routes, warnings } = generated
    const permissive = listenerOf(generated, 'public').filter_chains?.[1]
    const { filter_chains = [], ...listener } = listenerOf(generated, 'outbound')
    // Servers assign virtual IPs only once the leader has enabled them, which may be after the registrations.
    const chains = filter_chains.flatMap(({ filter_chain_match: match, filters }) => {
      const addresses = match?.prefix_ranges
        ?.map((range) => range.address_prefix)
        .filter((ip) => !ip?.startsWith('240.'))
      const { cluster, stat_prefix } = filters?.[0]?.typed_config ?? { cluster: undefined, stat_prefix: undefined }
      const hosts = addresses ?? match?.server_names ?? ['*']
      return hosts.length === 0 ? [] : [{ match: `${hosts}:${match?.destination_port ?? '*'}`, cluster, stat_prefix }]
    })
    const outbound = { ...listener, chains }
    golden('transparent', { outbound, permissive, routes, clusters: brief(generated), warnings })

    function answer(query: string, { destinations }: Fields): string[] | undefined {
      if (query !== 'intentionUpstreams') return undefined
      return destinations ? ['billing', 'docs', 'twin'] : ['api', 'db']
    }
  })

  test('overrides keep mutual TLS and intentions, and an invalid one affects only its upstream', async () => {
    const address = (port_value: number) => ({ socketAddress: { address: '127.0.0.1', port_value } })
    const typed_config = {
      '@type': `type.googleapis.com/${MANAGER}`,
      stat_prefix: 'custom',
      http_filters: [{ name: 'own' }],
    }
    const publicListener = {
      name: 'custom',
      address: address(9003),
      filter_chains: [{ filters: [{ name: 'http', typed_config }] }],
      default_filter_chain: { filters: [{ name: 'own' }] },
    }
    const overriding = (name: string, port: number, key: string, json: unknown) =>
      upstream(name, port, { Config: { [key]: JSON.stringify(json) } })
    const generated = await generateWeb({
      Config: {
        protocol: 'http',
        envoy_public_listener_json: JSON.stringify(publicListener),
        envoy_local_cluster_json: JSON.stringify({ name: 'app', connectTimeout: '1s' }),
      },
      Upstreams: [
        overriding('a', 9000, 'envoy_cluster_json', { name: 'own-a', type: 'EDS' }),
        overriding('b', 9001, 'envoy_cluster_json', { name: 'own-b', typo: true }),
        overriding('c', 9002, 'envoy_listener_json', []),
        overriding('d', 9003, 'envoy_listener_json', { name: 'own-d', address: address(9003) }),
      ],
    })

    const { filter_chains: [chain] = [], default_filter_chain: fallback } = listenerOf(generated, 'custom')
    const httpFilters = unpack(MANAGER, chain?.filters?.[0]?.typed_config)?.http_filters?.map(({ name }) => name)
    assert.match(String(httpFilters), /rbac.*,own$/)
    assert.deepEqual(
      fallback?.filters?.map(({ name }) => name),
      ['envoy.filters.network.rbac', 'own'],
    )
    for (const each of [chain, fallback])
      assert.equal(each?.transport_socket?.typed_config?.require_client_certificate, true)

    assert.deepEqual(
      generated.listeners.map(({ name }) => name),
      ['custom', 'a:127.0.0.1:9000', 'b:127.0.0.1:9001'],
    )
    assert.equal(listenerOf(generated, 'a:').filter_chains?.[0]?.filters?.[0]?.typed_config?.cluster, 'own-a')
    const sni = (service: string) => `${service}.default.dc1.internal.${TRUST_DOMAIN}`
    const clusters = new Map(brief(generated).map(({ name, tls }) => [name, tls?.sni]))
    assert.deepEqual([clusters.has('app'), clusters.get('own-a'), clusters.get(sni('b'))], [true, sni('a'), sni('b')])
    assert.match(
      generated.warnings.join('\n'),
      /"b" uses the generated cluster.*"typo".*\n.*"c" has no listener.*\n.*"own-d"/,
    )
  })
})

test("an upstream's certificate may spell its name as Consul does", async () => {
  const clusters = brief(await generateWeb({ Upstreams: [upstream('db(1)', 9191)] }))
  const accepted = clusters.flatMap(({ tls }) => tls?.accepts?.split(' ') ?? [])
  assert.deepEqual(
    accepted.map((id) => id.split('/').at(-1)),
    ['db(1)', 'db%281%29'],
  )
})

test("an exposed HTTP check goes to its URL's port, or to that of its scheme", async () => {
  const urls = ['http://localhost/a', 'https://localhost/b', 'https://localhost:8443/c', 'no URL']
  const checks = urls.map((HTTP, n) => ({ checkId: HTTP, port: 21500 + n, run: { GRPC: '', HTTP } }))
  const { clusters, warnings } = await generateWeb(
    { Expose: { Checks: true } },
    { answer: (query) => (query === 'exposedChecks' ? checks : undefined) },
  )
  assert.deepEqual(
    clusters.flatMap(({ name }) => /^exposed_cluster_(\d+)$/.exec(name!)?.[1] ?? []),
    ['80', '443', '8443'],
  )
  assert.match(warnings.join(), /not exposing path "no URL"/)
})

test("the application's cluster resolves a host name, unless a socket takes its place", async () => {
  const typeOf = async (proxy: Fields) =>
    (await generateWeb({ LocalServiceAddress: 'app.internal', ...proxy })).clusters[0]?.type
  assert.equal(await typeOf({}), 'LOGICAL_DNS')
  assert.equal(await typeOf({ LocalServiceSocketPath: '/run/app.sock', LocalServicePort: 0 }), 'STATIC')
})
