/** Tests what the methods for transparent proxies, gateways and peers return. blocking.test.ts covers their indexes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { NO_PROXY, type NodeService } from '../../../model/catalog/catalog.ts'
import { CONFIG_ENTRIES, INTENTION_FORMAT, VIRTUAL_IPS } from '../../../model/cluster/system-metadata.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { type Authorizer, allowAll } from '../../acl/authorizer.ts'
import { samplePeeringRows } from '../../store/testing/peering-samples.ts'

const namesOf = ({ Services }: { Services: { Name: string }[] | null }) => Services?.map(({ Name }) => Name)
const denyByDefault: Authorizer = { ...allowAll, intentionDefaultAllow: false }

function setup() {
  const cluster = makeCluster()
  for (const [Key, Value] of Object.entries({ [VIRTUAL_IPS]: 'true', [INTENTION_FORMAT]: CONFIG_ENTRIES })) {
    const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
    cluster.apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
  }
  const register = (Service: string, fields: Partial<NodeService> = {}, PeerName?: string) => {
    const body = aRegistration({ Node: 'n', Service: aService({ ID: Service, Service, ...fields }) })
    cluster.apply({ type: 'Register', body: PeerName ? { ...body, PeerName } : body })
  }
  const write = (entry: Parameters<typeof completeEntry>[0]) =>
    cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry: completeEntry(entry) })
  for (const name of ['web', 'api', 'db', 'consul']) register(name)
  register('egress', { Kind: 'terminating-gateway' })
  register('remote-proxy', { Kind: 'connect-proxy', Proxy: { ...NO_PROXY, DestinationServiceName: 'remote' } }, 'West')
  write({ Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'db' } })
  write({ Kind: 'service-defaults', Name: 'outside', Destination: { Addresses: ['example.com'], Port: 443 } })
  return { ...cluster, write }
}

test('the service list names everything that has instances', () => {
  const { call } = setup()
  assert.deepEqual(namesOf(call('Catalog.ServiceList', {})), ['api', 'consul', 'db', 'egress', 'web'])
  assert.deepEqual(namesOf(call('Catalog.ServiceList', { PeerName: 'West' })), ['remote-proxy'])
})

test('upstreams are the services and destinations that the most specific intention allows', () => {
  const { call, write } = setup()
  const upstreams = (authorizer: Authorizer) => [
    namesOf(call('Internal.IntentionUpstreams', { ServiceName: 'web' }, authorizer)),
    namesOf(call('Internal.IntentionUpstreamsDestination', { ServiceName: 'web' }, authorizer)),
  ]
  assert.deepEqual(upstreams(allowAll), [['alias', 'api', 'db'], ['outside']])
  assert.deepEqual(upstreams(denyByDefault), [[], []])

  write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  const Permissions = [{ Action: 'deny', HTTP: { PathExact: '/' } }]
  write({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
  write({ Kind: 'service-intentions', Name: 'alias', Sources: [{ Name: 'web', Peer: 'West', Action: 'allow' }] })
  assert.deepEqual(upstreams(denyByDefault), [['api'], []])

  write({ Kind: 'service-intentions', Name: '*', Sources: [{ Name: 'web', Action: 'allow' }] })
  write({ Kind: 'service-intentions', Name: 'db', Sources: [{ Name: '*', Action: 'deny' }] })
  assert.deepEqual(upstreams(denyByDefault), [['alias', 'api'], ['outside']])
})

test("a destination's gateways are those of the requested kind", () => {
  const { call, write } = setup()
  write({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'outside' }] })
  const gateways = (ServiceKind: NodeService['Kind']) =>
    call('Internal.ServiceGateways', { ServiceName: 'outside', ServiceKind }).Nodes?.map(({ Service }) => Service.ID)
  assert.deepEqual([gateways('terminating-gateway'), gateways('ingress-gateway')], [['egress'], undefined])
})

test("a gateway's dump hides instances whose own spelling of the name the token may not read", () => {
  const { call, write } = setup()
  write({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'API' }, { Name: 'db' }] })
  const notApi: Authorizer = { all: false, allowed: (_resource, _access, name) => name !== 'api' }
  const { Dump } = call('Internal.GatewayServiceDump', { ServiceName: 'egress' }, notApi)
  assert.deepEqual(
    Dump?.map(({ Service }) => Service?.Service),
    ['db'],
  )
})

test('imported and exported services and trust bundles follow the stored peerings', () => {
  const { call, apply, write } = setup()
  assert.deepEqual(call('Internal.PeeredUpstreams', {}).Services, [{ ServiceName: { Name: 'remote' }, Peer: 'West' }])
  const { peerings, 'peering-trust-bundles': bundles } = samplePeeringRows()
  apply({
    type: 'PeeringWrite',
    body: { Peering: { ...peerings[0]!, DeletedAt: null, State: 0 }, SecretsRequest: null },
  })
  apply({ type: 'PeeringTrustBundleWrite', body: { PeeringTrustBundle: bundles[0]! } })
  const exportTo = (Peer: string, Name: string) =>
    write({ Kind: 'exported-services', Name: 'default', Services: [{ Name, Consumers: [{ Peer }] }] })
  const exported = () => namesOf({ Services: call('Internal.ExportedPeeredServices', {}).Services?.West ?? null })
  const trusted = (ServiceName: string, Kind = '') =>
    call('Peering.TrustBundleListByService', { ServiceName, Kind }).Bundles.map(({ PeerName }) => PeerName)

  exportTo('East', '*')
  assert.deepEqual([exported(), trusted('db'), trusted('gateway', 'mesh-gateway')], [undefined, [], ['West']])
  exportTo('West', 'alias')
  assert.deepEqual([exported(), trusted('db'), trusted('web')], [['alias'], ['West'], []])
  exportTo('West', '*')
  assert.deepEqual([exported(), trusted('web')], [['alias', 'api', 'db', 'web'], ['West']])
  const forPeer = (PeerName: string) => namesOf(call('Internal.ExportedServicesForPeer', { PeerName }))
  assert.deepEqual([forPeer('west'), forPeer('East')], [exported(), undefined])
  assert.throws(() => forPeer(''), /must provide PeerName/)
  const Services = [
    ['*', 'West'],
    ['web', 'East'],
  ].map(([Name, Peer]) => ({ Name, Consumers: [{ Peer }] }))
  write({ Kind: 'exported-services', Name: 'default', Services })
  assert.deepEqual(trusted('web'), ['West'])
  assert.equal(call('Peering.TrustBundleRead', { Name: 'west' }).Bundle?.TrustDomain, 'a.consul')
})

test("a peer's service does not get the protocol of the local service with its name", () => {
  const { call, write } = setup()
  write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http2' })
  const UpstreamServiceNames = ['', 'West'].map((Peer) => ({ ServiceName: { Name: 'api' }, Peer }))
  assert.deepEqual(call('ConfigEntry.ResolveServiceConfig', { Name: 'web', UpstreamServiceNames }).UpstreamConfigs, [
    { Upstream: UpstreamServiceNames[0], Config: { protocol: 'http2' } },
  ])
})
