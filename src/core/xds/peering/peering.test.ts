/** What proxies get for peerings, and what they make of a peer's invalid data. `RECORD=1` rewrites the golden files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertGolden, type Generated, generateFor, type MeshCase, TRUST_DOMAIN } from '../../../../test/support/xds.ts'
import { encodeResource } from '../../../wire/envoy/resources.ts'
import type { CatalogReader, PeerBundle } from '../reader.ts'
import { trustedPeers } from './trust.ts'

const golden = (name: string) => new URL(`testdata/${name}.yaml`, import.meta.url)

const bundle = (peer: string, fields: Partial<PeerBundle> = {}): PeerBundle => ({
  peer,
  trustDomain: `${peer}.consul`,
  partition: '',
  roots: [`ROOT of ${peer}\n`],
  ...fields,
})

const GATEWAY = { Kind: 'mesh-gateway', Service: 'gateway', Address: '10.0.0.1', Port: 8443 }
const sidecar = (service: string, fields = {}) => ({
  Kind: 'connect-proxy',
  Service: `${service}-proxy`,
  Port: 21000,
  Proxy: { DestinationServiceName: service, ...fields },
})

/** A gateway of the peer `east`, as the proxy of one of its services. */
function imported(service: string, { address = '198.51.100.1', meta = {}, tags = {}, Status = 'passing' } = {}) {
  const PeerMeta = {
    SNI: [`${service}.default.default.west.external.east.consul`],
    SpiffeID: [`spiffe://east.consul/ns/default/dc/dc1/svc/${service}`],
    Protocol: 'tcp',
    ...meta,
  }
  const TaggedAddresses = { wan: { Address: address, Port: 443 }, ...tags }
  return {
    Node: { Node: 'n', Address: '10.9.9.9' },
    Service: { ID: service, TaggedAddresses, Connect: { PeerMeta } },
    Checks: [{ Status }],
  }
}

/** @param imports those of the peer `east`, by service */
function peered(
  imports: Record<string, object>,
  others: Record<string, unknown> = {},
): NonNullable<MeshCase['answer']> {
  const results: Record<string, unknown> = {
    importedServices: Object.keys(imports).map((service) => ({ peer: 'east', service })),
    hasExports: true,
    peerBundles: [],
    ...others,
  }
  return (query, { peer, service }) => {
    if (query === 'peerBundle') return peer === 'east' ? bundle('east') : null
    return query === 'importedInstances' ? [imports[service as string] ?? []].flat() : results[query]
  }
}

/** Also checks the resources against Envoy's schema. */
async function generate(meshCase: MeshCase): Promise<Generated> {
  const generated = await generateFor(meshCase)
  for (const type of ['clusters', 'listeners', 'routes', 'filters', 'endpoints', 'secrets'] as const)
    for (const resource of generated[type]) encodeResource(type, resource as never)
  return generated
}

const upstream = (DestinationName: string, LocalBindPort: number, Mode = '') => ({
  DestinationName,
  DestinationPeer: 'east',
  LocalBindPort,
  MeshGateway: { Mode },
})

test('upstreams in a peer: explicit, through the local gateway, by hostname and as a failover target', async () => {
  const Subsets = { v1: { Filter: 'Service.Meta.version == 1' } }
  const Upstreams = [
    upstream('api', 9000),
    upstream('down', 9001, 'local'),
    upstream('named', 9002),
    { DestinationName: 'store', LocalBindPort: 9003 },
  ]
  const { listeners, ...generated } = await generate({
    entries: [
      {
        Kind: 'service-resolver',
        Name: 'db',
        Subsets,
        DefaultSubset: 'v1',
      },
      {
        Kind: 'service-resolver',
        Name: 'store',
        Failover: { '*': { Targets: [{ Service: 'db' }, { Service: 'db', Peer: 'east' }] } },
      },
    ],
    services: [GATEWAY, sidecar('web', { Upstreams })],
    proxy: 'web-proxy',
    answer: peered({
      api: imported('api', { meta: { Protocol: 'grpc' } }),
      down: imported('down', { Status: 'critical' }),
      named: imported('named', { address: 'gateway.east.example' }),
      db: imported('db'),
    }),
  })
  assertGolden(golden('upstreams'), { ...generated, listeners: listeners.slice(1, 3) })
})

test('a failover to a peer passes the local gateway in the mode local, which resolves a hostname', async () => {
  const meshCase = (MeshGateway: object) => ({
    entries: [{ Kind: 'service-resolver' as const, Name: 'db', Failover: { '*': { Targets: [{ Peer: 'east' }] } } }],
    services: [GATEWAY, sidecar('web', { Upstreams: [{ DestinationName: 'db', LocalBindPort: 9000, MeshGateway }] })],
    answer: peered({ db: imported('db', { address: 'gateway.east.example' }) }, FROM_PEERS),
  })
  const hostsOf = async (proxy: string, Mode: string) => {
    const { clusters, endpoints } = await generate({ ...meshCase({ Mode }), proxy })
    return JSON.stringify([clusters, endpoints]).match(/gateway\.east\.example|10\.0\.0\.1(?=","port_value":8443)/g)
  }
  assert.deepEqual(await hostsOf('web-proxy', 'local'), ['10.0.0.1'])
  assert.deepEqual(await hostsOf('web-proxy', 'remote'), ['gateway.east.example'])
  assert.deepEqual(await hostsOf('gateway', ''), ['gateway.east.example'])
})

test('a transparent proxy reaches imports by their virtual IPs, and by no address that the peer chooses', async () => {
  const address = (Address: string) => ({ Address, Port: 0 })
  const { listeners } = await generate({
    services: [sidecar('web', { Mode: 'transparent' })],
    proxy: 'web-proxy',
    answer: peered({
      api: imported('api', { tags: { 'consul-virtual': address('240.0.0.9'), virtual: address('10.0.0.53') } }),
      db: imported('db', { tags: { 'consul-virtual': address('10.0.0.54') } }),
    }),
  })
  const chains = listeners.at(-1)!.filter_chains!
  assert.deepEqual(
    chains.map(({ filter_chain_match, filters }) => [
      filter_chain_match!.prefix_ranges,
      filters![0]!.typed_config!.cluster,
    ]),
    [[[{ address_prefix: '240.0.0.9', prefix_len: 32 }], 'api.default.east.external.east.consul']],
  )
})

const FROM_PEERS = { peerBundles: [bundle('east'), bundle('north')] }
const INTENTIONS = {
  Kind: 'service-intentions',
  Name: 'db',
  Sources: [
    { Name: 'web', Peer: 'east', Action: 'allow' },
    { Name: 'local', Action: 'allow' },
  ],
}

test('a TCP sidecar has a filter chain per peer', async () => {
  const { listeners, secrets } = await generate({
    entries: [INTENTIONS],
    services: [sidecar('db')],
    proxy: 'db-proxy',
    answer: peered({}, FROM_PEERS),
  })
  assertGolden(golden('inbound'), { listeners, secrets })
})

test('permissive and overridden public listeners accept peers too', async () => {
  const custom = {
    name: 'custom',
    address: { socket_address: { address: '0.0.0.0', port_value: 21000 } },
    filter_chains: [{ name: 'all' }],
  }
  const listenerOf = async (fields: object) =>
    (
      await generate({
        entries: [
          { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true },
          { Kind: 'service-defaults', Name: 'db', MutualTLSMode: 'permissive' },
        ],
        services: [sidecar('db', fields)],
        proxy: 'db-proxy',
        answer: peered({}, { peerBundles: [bundle('east')] }),
      })
    ).listeners[0]!
  const permissive = await listenerOf({ Mode: 'transparent', LocalServicePort: 3306 })
  assert.deepEqual(permissive.listener_filters!.at(-1)!.filter_disabled, {
    destination_port_range: { start: 3306, end: 3307 },
  })
  for (const { listener_filters, filter_chains } of [
    permissive,
    await listenerOf({ Config: { envoy_public_listener_json: JSON.stringify(custom) } }),
  ]) {
    assert.match(listener_filters!.at(-1)!.name!, /tls_inspector/)
    const { filter_chain_match, filters, transport_socket } = filter_chains![1]!
    assert.deepEqual(filter_chain_match, { server_names: [`*.default.default.east.external.${TRUST_DOMAIN}`] })
    assert.match(JSON.stringify([filters![0]!.name, transport_socket]), /rbac.*callers:peer:east/)
  }
})

test('a mesh gateway serves exports, imports and the servers of both sides', async () => {
  const server = {
    Node: { Node: 's1', Address: '10.0.0.11' },
    Service: { Meta: { grpc_tls_port: '8503' } },
    Checks: [],
  }
  const dialed = (peer: string, host: string) => ({
    peer,
    serverName: `server.dc1.peering.${peer}.consul`,
    addresses: [{ host, port: 443 }],
  })
  const answer = peered(
    { far: imported('far') },
    {
      ...FROM_PEERS,
      exportedServices: [
        { service: 'alias', peers: ['east', 'north', 'unknown'] },
        { service: 'api', peers: ['east'] },
        { service: 'outside-the-mesh', peers: ['east'] },
        { service: 'servers', peers: ['east'] },
      ],
      dialedPeers: [dialed('east', '198.51.100.1'), dialed('north', 'gateway.north.example')],
    },
  )
  const generated = await generate({
    entries: [
      { Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } },
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
      { Kind: 'service-resolver', Name: 'api', Failover: { '*': { Targets: [{ Peer: 'north' }] } } },
      { Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'db' } },
      { Kind: 'service-resolver', Name: 'servers', Redirect: { Service: 'consul' } },
    ],
    services: [GATEWAY, sidecar('api'), sidecar('db'), sidecar('exported~api'), { Service: 'exported~api' }],
    proxy: 'gateway',
    answer: (query, args) => (args.service === 'consul' && args.connect === false ? [server] : answer(query, args)),
  })
  assertGolden(golden('gateway'), generated)
})

test('a gateway without a certificate still serves TCP exports', async () => {
  const exportedServices = ['api', 'db'].map((service) => ({ service, peers: ['east'] }))
  const { listeners, secrets, warnings } = await generate({
    entries: [{ Kind: 'service-defaults', Name: 'api', Protocol: 'http' }],
    services: [GATEWAY, sidecar('api'), sidecar('db')],
    proxy: 'gateway',
    answer: peered({}, { ...FROM_PEERS, exportedServices, canRepresent: false }),
  })
  const names = listeners[0]!.filter_chains!.flatMap(({ filter_chain_match }) => filter_chain_match?.server_names ?? [])
  assert.deepEqual([names, secrets], [[`db.default.default.east.external.${TRUST_DOMAIN}`], []])
  assert.match(warnings.join(), /mesh:write/)
})

test("a peer's names and addresses neither displace local routes nor reach Envoy unchecked", async () => {
  const local = `db.default.dc1.internal.${TRUST_DOMAIN}`
  const { clusters, endpoints, warnings } = await generate({
    entries: [{ Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } }],
    services: [GATEWAY],
    proxy: 'gateway',
    answer: peered(
      {
        local: imported('local', { meta: { SNI: [local] } }),
        other: imported('other', { meta: { SNI: ['db.default.default.west.external.north.consul'] } }),
        wildcard: imported('wildcard', { meta: { SNI: ['*.external.east.consul'] } }),
        empty: imported('empty', { meta: { SNI: null, SpiffeID: null } }),
        junk: imported('junk', { address: 'not a host\n' }),
      },
      {
        ...FROM_PEERS,
        dialedPeers: [
          { peer: 'east', serverName: local, addresses: [{ host: '198.51.100.1', port: 443 }] },
          {
            peer: 'north',
            serverName: 'server.dc1.peering.north.consul',
            addresses: [{ host: 'not a host', port: 443 }],
          },
        ],
      },
    ),
  })
  const junk = 'junk.default.default.west.external.east.consul'
  assert.deepEqual(
    clusters.map(({ name }) => name),
    [`server.dc1.peering.${TRUST_DOMAIN}`, junk],
  )
  assert.deepEqual(endpoints.at(-1), { cluster_name: junk, endpoints: [{ lb_endpoints: [] }] })
  assert.equal(warnings.filter((text) => /its SNI is not/.test(text)).length, 4)
})

test('clusters that claim one trust domain are trusted only with the roots that all of them list', () => {
  const reader = {
    read: (query: string) => (query === 'roots' ? ['LOCAL'] : 'local.consul'),
    warn() {},
  } as unknown as CatalogReader
  const trusted = (...bundles: PeerBundle[]) =>
    trustedPeers(reader, bundles).map(({ peer, roots }) => `${peer}: ${roots}`)
  const claim = (peer: string, trustDomain: string, ...roots: string[]) => bundle(peer, { trustDomain, roots })
  assert.deepEqual(trusted(claim('a', 'local.consul', 'A')), [])
  assert.deepEqual(trusted(claim('a', 'local.consul', 'A', 'LOCAL\n')), ['a: LOCAL\n'])
  assert.deepEqual(trusted(claim('a', 'b.consul', 'A'), claim('b', 'b.consul', 'B'), claim('c', 'c.consul', 'C')), [
    'c: C',
  ])
  assert.deepEqual(trusted(claim('a', 'b.consul', 'A', 'B'), claim('b', 'b.consul', 'B')), ['a: B', 'b: B'])
  assert.deepEqual(trusted(claim('a', 'b.consul/ns', 'A'), claim('b', 'B.consul', 'B'), claim('c', 'c.consul')), [])
  assert.deepEqual(trusted(bundle('a', { partition: 'x/ns' })), [])
})
