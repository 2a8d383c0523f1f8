/** Golden files of mesh gateways. `RECORD=1` rewrites them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertGolden, generateFor, type MeshCase, TRUST_DOMAIN } from '../../../../test/support/xds.ts'
import type { CatalogReader } from '../reader.ts'
import { gatewayEndpoints } from './mesh-endpoints.ts'

const golden = (name: string) => new URL(`testdata/${name}.yaml`, import.meta.url)

const GATEWAY = { Kind: 'mesh-gateway', Service: 'gateway', Address: '10.0.0.1', Port: 8443 }

const sidecar = (service: string, Port: number, Meta = {}) => ({
  Kind: 'connect-proxy',
  Service: `${service}-proxy`,
  ID: `${service}-${Port}`,
  Port,
  Meta,
  Proxy: { DestinationServiceName: service },
})

/** A gateway of another datacenter. */
const remote = (Address: string, ModifyIndex = 1) => ({
  Node: { Node: 'remote', Address: '10.9.9.9', ModifyIndex: 1 },
  Service: { ID: 'gateway', Address: '', Port: 8443, TaggedAddresses: { wan: { Address, Port: 443 } }, ModifyIndex },
  Checks: [],
})

type ByDatacenter = Record<string, object[]>

function otherDatacenters(catalogs: ByDatacenter, states: ByDatacenter): NonNullable<MeshCase['answer']> {
  return (query, { datacenter }) => {
    if (query === 'datacenters') return ['dc1', ...Object.keys(catalogs)]
    if (query === 'federatedGateways') return states
    return query.startsWith('meshGateways') ? catalogs[datacenter as string] : undefined
  }
}

test('local services with subsets, other datacenters, and settings', async () => {
  const Config = {
    connect_timeout_ms: 2000,
    envoy_dns_discovery_type: 'strict_dns',
    envoy_gateway_remote_tcp_enable_keepalive: true,
    envoy_gateway_remote_tcp_keepalive_time: 120,
    envoy_mesh_gateway_no_default_bind: true,
    envoy_gateway_bind_addresses: { public: { address: '0.0.0.0', port: 443 } },
  }
  const generated = await generateFor({
    entries: [
      {
        Kind: 'service-resolver',
        Name: 'api',
        ConnectTimeout: '3s',
        DefaultSubset: 'v1',
        Subsets: { v1: { Filter: 'Service.Meta.version == 1' }, v2: { Filter: 'Service.Meta.version == 2' } },
        LoadBalancer: { Policy: 'random' },
      },
      { Kind: 'service-resolver', Name: 'Cache', LoadBalancer: { Policy: 'maglev' } },
    ],
    services: [
      { ...GATEWAY, Proxy: { Config } },
      sidecar('api', 21001, { version: '1' }),
      sidecar('api', 21002, { version: '2' }),
      ...[{ Service: 'api' }, { Service: 'Cache' }, sidecar('Cache', 21003), { Service: 'outside-the-mesh' }],
    ],
    proxy: 'gateway',
    answer: otherDatacenters({ dc2: [remote('198.51.100.2')], dc3: [remote('gateway.dc3.example')] }, {}),
  })
  assertGolden(golden('mesh'), generated)
})

test('a gateway that exposes the servers', async () => {
  const server = (Node: string, Address: string) => ({ Node: { Node, Address }, Service: { Port: 8300 }, Checks: [] })
  const servers = [server('S1', '10.0.0.11'), server('s2', '10.0.0.12'), server('s*', '10.0.0.13')]
  const others = otherDatacenters({}, { dc2: [remote('198.51.100.2')] })
  const generated = await generateFor({
    services: [{ ...GATEWAY, Meta: { 'consul-wan-federation': '1' } }],
    proxy: 'gateway',
    input: { domain: 'example.' },
    answer: (query, args) => (args.service === 'consul' && !args.connect ? servers : others(query, args)),
  })
  assertGolden(golden('mesh-federation'), generated)
})

/** @returns the addresses of dc2's gateways, and whether the gateway would wait for dc2 to respond */
function choose(registered: object[], published: object[], federates = false) {
  let waits = false
  const read = (query: string) => {
    waits ||= query === 'meshGateways'
    return query === 'federatedGateways' ? { dc2: published } : registered
  }
  const args = { name: `dc2.internal.${TRUST_DOMAIN}`, datacenter: 'dc2', federates }
  const { endpoints } = gatewayEndpoints({ read } as unknown as CatalogReader, args)
  return [endpoints![0]!.lb_endpoints!.map(({ endpoint }) => endpoint!.address!.socket_address!.address), waits]
}

test('the newer of the catalog and the federation state counts', () => {
  const [older, newer] = [remote('198.51.100.1', 5), remote('198.51.100.2', 6)]
  assert.deepEqual(choose([older], [newer]), [['198.51.100.2'], false])
  assert.deepEqual(choose([newer], [older]), [['198.51.100.2'], false])
  assert.deepEqual(choose([], [older]), [['198.51.100.1'], false])
})

test('another datacenter is awaited only without a federation state, and never for federation', () => {
  assert.deepEqual(choose([], []), [[], true])
  assert.deepEqual(choose([], [], true), [[], false])
})
