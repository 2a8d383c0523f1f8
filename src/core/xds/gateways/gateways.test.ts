/** Golden files of ingress, API and terminating gateways. `RECORD=1` rewrites them. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { selfSigned } from '../../../../test/support/certificates.ts'
import { assertGolden, generateFor, type MeshCase } from '../../../../test/support/xds.ts'

const golden = (name: string) => new URL(`testdata/${name}.yaml`, import.meta.url)
const protocol = (Name: string, Protocol: string) => ({ Kind: 'service-defaults', Name, Protocol })

suite('ingress gateway', () => {
  const inMesh = (Service: string) => ({ Service, Port: 80, Connect: { Native: true } })
  const GATEWAY = { Kind: 'ingress-gateway', Service: 'edge', Address: '10.0.0.2', Port: 8443 }
  const ENTRY = { Kind: 'ingress-gateway', Name: 'edge' }

  test('TCP and HTTP listeners, with a wildcard, hosts, header modifiers and limits', async () => {
    const web = {
      Name: 'web',
      Hosts: ['example.com', 'EXAMPLE.com', '*.example.com'],
      RequestHeaders: { Set: { 'x-edge': 'yes' } },
      ResponseHeaders: { Remove: ['server'] },
      MaxConnections: 5,
      PassiveHealthCheck: { MaxFailures: 3 },
    }
    const Listeners = [
      { Port: 5432, Protocol: 'tcp', Services: [{ Name: 'db' }] },
      { Port: 8080, Protocol: 'http', Services: [{ Name: '*' }, web, { Name: 'old', Hosts: ['example.com:8080'] }] },
      { Port: 70_000, Protocol: 'tcp', Services: [{ Name: 'db' }] },
    ]
    const Defaults = { MaxConnections: 100, MaxPendingRequests: 50, PassiveHealthCheck: { Interval: 2e9 } }
    const generated = await generateFor({
      entries: [...['web', 'api', 'old'].map((name) => protocol(name, 'http')), { ...ENTRY, Defaults, Listeners }],
      services: [GATEWAY, ...['web', 'api', 'db'].map(inMesh)],
      proxy: 'edge',
    })
    const clusters = generated.clusters.map(({ name, circuit_breakers, outlier_detection }) => {
      return { name, circuit_breakers, outlier_detection }
    })
    assertGolden(golden('ingress'), { ...generated, clusters })
  })

  test("TLS with the built-in CA, and with the user's SDS for a listener and for services", async () => {
    const own = (Name: string, CertResource: string, ...Hosts: string[]) => ({
      Name,
      Hosts,
      TLS: { SDS: { CertResource } },
    })
    const Listeners = [
      { Port: 443, Protocol: 'grpc', Services: [{ Name: 'rpc', Hosts: ['rpc.example.com:443'] }] },
      {
        Port: 444,
        Protocol: 'http',
        TLS: { TLSMinVersion: 'TLSv1_3', SDS: { ClusterName: 'sds', CertResource: 'listener' } },
        Services: [
          { Name: 'web' },
          own('api', 'api', 'api.example.com', 'api.example.com:444'),
          own('old', 'old', 'API.example.com:8443'),
        ],
      },
    ]
    const { listeners, routes, secrets, warnings } = await generateFor({
      entries: [
        ...['web', 'api', 'old'].map((name) => protocol(name, 'http')),
        protocol('rpc', 'grpc'),
        { ...ENTRY, TLS: { Enabled: true, TLSMinVersion: 'TLSv1_2' }, Listeners },
      ],
      services: [GATEWAY],
      proxy: 'edge',
      input: { altDomain: 'mesh.test.' },
    })
    assertGolden(golden('ingress-tls'), { listeners, routes, secrets, warnings })
  })

  test("listens once on each address, with the gateway's SDS, and skips an unreadable service", async () => {
    const Config = {
      envoy_gateway_bind_tagged_addresses: true,
      envoy_gateway_bind_addresses: {
        again: { address: '10.0.0.2', port: 1 },
        named: { address: 'edge.test', port: 2 },
      },
    }
    const Listeners = ['db', 'hidden'].map((Name, n) => ({ Port: 81 + n, Services: [{ Name }] }))
    const { listeners, warnings } = await generateFor({
      entries: [{ ...ENTRY, TLS: { SDS: { ClusterName: 'sds', CertResource: 'gateway' } }, Listeners }],
      services: [{ ...GATEWAY, TaggedAddresses: { wan: { Address: '198.51.100.1', Port: 443 } }, Proxy: { Config } }],
      proxy: 'edge',
      answer: (query, { service }) => (query === 'chain' && service === 'hidden' ? null : undefined),
    })
    assert.deepEqual(
      listeners.map(({ name }) => name),
      ['db:10.0.0.2:81', 'db:198.51.100.1:81'],
    )
    assert.match(JSON.stringify(listeners[0]), /"name":"gateway","sds_config":\{"api_config_source"/)
    assert.deepEqual(warnings, [
      'cannot listen on "edge.test" (named): Envoy binds only to IP addresses',
      'service "hidden" is unreachable: the gateway\'s token needs service:read on it',
    ])
  })
})

suite('API gateway', () => {
  const prefix = (Value: string) => ({ Path: { Match: 'prefix', Value } })
  const to = (SectionName: string) => [{ Name: 'edge', SectionName }]
  const tcpRoute = (Name: string, listener: string) => {
    return { Kind: 'tcp-route', Name, Parents: to(listener), Services: [{ Name: 'db' }] }
  }

  /** The gateway is written last, so its binding is complete as soon as it exists. */
  function generate(Listeners: object[], entries: object[], answer?: MeshCase['answer']) {
    return generateFor({
      entries: [...entries, { Kind: 'api-gateway', Name: 'edge', Listeners }],
      services: [{ Kind: 'api-gateway', Service: 'edge', Port: 8443 }],
      proxy: 'edge',
      ...(answer && { answer }),
      async prepare(agent) {
        const query = { Kind: 'bound-api-gateway', Name: 'edge', Datacenter: 'dc1' }
        for (let reply = await agent.call('ConfigEntry.Get', query); reply.Entry === null;)
          reply = await agent.call('ConfigEntry.Get', { ...query, MinQueryIndex: reply.Index })
      },
    })
  }

  test('HTTP routes: hostnames, precedence, filters and weights', async () => {
    const set = (name: string, value: string) => ({ Headers: [{ Set: { [name]: value } }] })
    const Rules = [
      { Services: [{ Name: 'web' }] },
      {
        Matches: [
          prefix('/api'),
          { ...prefix('/api'), Query: [{ Match: 'present', Name: 'debug' }] },
          { ...prefix('/api'), Method: 'post', Headers: [{ Match: 'suffix', Name: 'x-team', Value: '-ops' }] },
          { Path: { Match: 'regex', Value: '/unclosed(' } },
        ],
        Filters: { ...set('x-from', 'rule'), URLRewrite: { Path: '/rule' } },
        Services: [{ Name: 'web', Filters: { ...set('x-from', 'service'), URLRewrite: { Path: '/v1' } } }],
      },
      { Matches: [prefix('/private')], Services: [{ Name: 'hidden' }] },
    ]
    const split = {
      Matches: [{ Path: { Match: 'exact', Value: '/api/split' } }],
      Services: [
        { Name: 'web', Weight: 3, Filters: set('x-share', 'web') },
        { Name: 'api', Weight: 1 },
      ],
    }
    const route = (Name: string, Hostnames: string[], rules: object[]) => {
      return { Kind: 'http-route', Name, Parents: to(Name === 'split' ? 'two' : 'one'), Hostnames, Rules: rules }
    }
    const Splits = [{ Weight: 80 }, { Weight: 20, Service: 'canary' }]
    const { listeners, routes, clusters, warnings } = await generate(
      ['one', 'two'].map((Name) => ({ Name, Port: 80, Protocol: 'http', Hostname: '*.example.com' })),
      [
        ...['web', 'api', 'canary', 'hidden'].map((name) => protocol(name, 'http')),
        { Kind: 'service-splitter', Name: 'api', Splits },
        route('main', ['a.example.com', 'A.example.com', 'elsewhere.org'], Rules),
        route('split', ['a.example.com'], [split]),
        route('others', [], [{ Services: [{ Name: 'canary' }] }]),
      ],
      (query, { service }) => (query === 'chain' && service === 'hidden' ? null : undefined),
    )
    assertGolden(golden('api-routes'), { listeners, routes, clusters: clusters.map(({ name }) => name), warnings })
  })

  test('URLRewrite does not double the slash after a prefix', async () => {
    const rule = (match: object, Path: string) => {
      return { Matches: [match], Filters: { URLRewrite: { Path } }, Services: [{ Name: 'web' }] }
    }
    const Rules = [
      rule({ Path: { Match: 'exact', Value: '/exact' } }, '/'),
      rule(prefix('/slash'), '/'),
      rule(prefix('/both/'), '/'),
      rule(prefix('/none'), '/v2'),
    ]
    const { routes } = await generate(
      [{ Name: 'one', Port: 80, Protocol: 'http' }],
      [protocol('web', 'http'), { Kind: 'http-route', Name: 'main', Parents: to('one'), Rules }],
    )
    assert.deepEqual(
      routes[0]?.virtual_hosts?.[0]?.routes
        ?.filter(({ route }) => route)
        .map(({ match, route }) => [match, route?.prefix_rewrite]),
      [
        [{ path: '/exact' }, '/'],
        [{ prefix: '/slash/' }, '/'],
        [{ prefix: '/slash' }, '/'],
        [{ prefix: '/both/' }, '/'],
        [{ prefix: '/none' }, '/v2'],
      ],
    )
  })

  test('NumRetries alone retries failed connections, also for the services of a split', async () => {
    const Services = ['web', 'api'].map((Name) => ({ Name, Filters: { RetryFilter: { NumRetries: 2 } } }))
    const { routes } = await generate(
      [{ Name: 'one', Port: 80, Protocol: 'http' }],
      [
        protocol('web', 'http'),
        protocol('api', 'http'),
        { Kind: 'http-route', Name: 'main', Parents: to('one'), Rules: [{ Services }] },
      ],
    )
    assert.deepEqual(
      routes[0]?.virtual_hosts?.[0]?.routes?.map(({ route }) => route?.retry_policy),
      [{ retry_on: 'connect-failure', num_retries: 2 }],
    )
  })

  test('a route with a certificate of its own is never served in plaintext', async () => {
    const TLS = { SDS: { ClusterName: 'sds', CertResource: 'own' } }
    const http = (Name: string, service: object) => {
      return { Kind: 'http-route', Name, Parents: to('web'), Hostnames: [Name], Rules: [{ Services: [service] }] }
    }
    const { listeners, routes } = await generate(
      [
        { Name: 'web', Port: 80, Protocol: 'http' },
        { Name: 'raw', Port: 81, Protocol: 'tcp' },
      ],
      [
        protocol('web', 'http'),
        http('open.test', { Name: 'web' }),
        http('secure.test', { Name: 'web', TLS }),
        { Kind: 'tcp-route', Name: 'db', Parents: to('raw'), Services: [{ Name: 'db', TLS }] },
      ],
    )
    const chains = listeners.flatMap(({ filter_chains = [] }) => filter_chains)
    const served = chains.map(({ filters, transport_socket }) => {
      const { rds } = filters![0]!.typed_config as { rds?: { route_config_name: string } }
      const hosts = routes.find(({ name }) => name === rds?.route_config_name)?.virtual_hosts
      return [transport_socket !== undefined, hosts?.map(({ domains }) => domains![0])]
    })
    assert.deepEqual(served, [
      [true, ['open.test', 'secure.test']],
      [false, ['open.test']],
      [true, undefined],
    ])
  })

  test('TCP routes, and certificates that SNI selects', async () => {
    const names = { a: ['a.example.com', 'both.example.com'], b: ['*.example.com', 'BOTH.example.com'], locked: [] }
    const certificates = await Promise.all(
      Object.entries(names).map(async ([Name, names]) => {
        const { cert, key } = await selfSigned({ names })
        return { Kind: 'inline-certificate', Name, Certificate: cert, PrivateKey: key }
      }),
    )
    const tls = (...certificates: string[]) => ({ Certificates: certificates.map((Name) => ({ Name })) })
    const { listeners, routes, secrets, warnings } = await generate(
      [
        { Name: 'plain', Port: 81, Protocol: 'tcp' },
        { Name: 'one', Port: 82, Protocol: 'tcp', TLS: { ...tls('a'), MinVersion: 'TLSv1_3' } },
        { Name: 'several', Port: 83, Protocol: 'http', TLS: tls('a', 'b') },
        { Name: 'conflict', Port: 84, Protocol: 'tcp' },
        { Name: 'locked', Port: 85, Protocol: 'http', TLS: tls('locked') },
      ],
      [
        ...certificates,
        ...['plain', 'one', 'conflict'].map((name) => tcpRoute(name, name)),
        tcpRoute('second', 'conflict'),
      ],
      (query, { name }) => (query === 'inlineCertificate' && name === 'locked' ? null : undefined),
    )
    assertGolden(golden('api-certificates'), { listeners, routes, warnings })
    const ended = (pem: string) => ({ inline_string: `${pem.trimEnd()}\n` })
    assert.deepEqual(
      secrets.slice(0, 2),
      certificates.slice(0, 2).map(({ Name, Certificate, PrivateKey }) => ({
        name: `inline-certificate:${Name}`,
        tls_certificate: { certificate_chain: ended(Certificate), private_key: ended(PrivateKey) },
      })),
    )
  })
})

suite('terminating gateway', () => {
  const GATEWAY = { Kind: 'terminating-gateway', Service: 'exit', Port: 8443 }
  const linking = (...Services: object[]) => ({ Kind: 'terminating-gateway', Name: 'exit', Services })

  test('a TCP service with a hostname and TLS, and one that the token may not represent', async () => {
    const tls = { CAFile: '/etc/ca.pem', CertFile: '/etc/cert.pem', KeyFile: '/etc/key.pem', SNI: 'db.example.com' }
    const generated = await generateFor({
      entries: [
        linking({ Name: 'db', ...tls }, { Name: 'forbidden' }),
        { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'allow' }] },
      ],
      services: [
        {
          ...GATEWAY,
          Proxy: { Config: { envoy_gateway_remote_tcp_enable_keepalive: true, connect_timeout_ms: 1500 } },
        },
        { Service: 'db', Address: 'db.example.com', Port: 5432 },
      ],
      proxy: 'exit',
      answer: (query, { service }) => (query === 'canRepresent' ? service !== 'forbidden' : undefined),
    })
    assertGolden(golden('terminating-tcp'), generated)
  })

  test('a wildcard with an HTTP service, its subsets and load balancer, and a destination', async () => {
    const resolver = {
      Kind: 'service-resolver',
      Name: 'api',
      DefaultSubset: 'v1',
      Subsets: { v1: { Filter: 'Service.Meta.version == 1' } },
      ConnectTimeout: '2s',
      RequestTimeout: '30s',
      LoadBalancer: { Policy: 'maglev', HashPolicies: [{ Field: 'header', FieldValue: 'x-user' }] },
    }
    const instance = (version: string) => {
      return { ID: `api-${version}`, Service: 'api', Address: `192.0.2.${version}`, Port: 80, Meta: { version } }
    }
    const Destination = { Addresses: ['192.0.2.9', 'pay.example.com'], Port: 443 }
    const { listeners, filters, ...generated } = await generateFor({
      entries: [
        { Kind: 'service-defaults', Name: 'api', Protocol: 'http2' },
        { Kind: 'service-defaults', Name: 'pay', Destination },
        resolver,
        linking({ Name: '*' }),
      ],
      // The name of the last service collides with the subset's.
      services: [GATEWAY, instance('1'), instance('2'), { Service: 'v1.api', Port: 80 }],
      proxy: 'exit',
    })
    const chains = listeners[0]!.filter_chains!
    assertGolden(golden('terminating-http'), {
      serverNames: chains.map((chain) => chain.filter_chain_match!.server_names![0]),
      firstChain: chains[0],
      filters: filters.map(({ name }) => name),
      ...generated,
    })
  })

  test('the Host header is rewritten unless the entry disables that for the service', async () => {
    const { routes } = await generateFor({
      entries: [
        ...['api', 'web'].map((name) => protocol(name, 'http')),
        linking({ Name: 'api', DisableAutoHostRewrite: true }, { Name: 'web' }),
      ],
      services: [GATEWAY],
      proxy: 'exit',
    })
    assert.deepEqual(
      routes.map(({ virtual_hosts }) => virtual_hosts?.[0]?.routes?.[0]?.route?.auto_host_rewrite),
      [undefined, true],
    )
  })

  test('without services, the port is open but leads nowhere', async () => {
    const { listeners, clusters } = await generateFor({ services: [GATEWAY], proxy: 'exit' })
    assert.deepEqual(clusters, [])
    assert.deepEqual(
      listeners.map(({ name, filter_chains }) => [name, filter_chains]),
      [['default:0.0.0.0:8443', [{ name: 'no-services' }]]],
    )
  })
})
