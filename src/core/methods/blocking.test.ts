/**
 * Property test of the reads that configure proxies: whenever a write changes a result, it fires the read's watch and
 * raises its index. Otherwise a blocking query would miss the change.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { aCheck, aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { seededRandom } from '../../base/random.ts'
import { NO_PROXY } from '../../model/catalog.ts'
import type { Command } from '../../model/command.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import type { CaConfiguration } from '../../model/connect-ca.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Method } from '../../model/rpc.ts'
import { CONFIG_ENTRIES, GATEWAY_VIRTUAL_IPS, INTENTION_FORMAT, VIRTUAL_IPS } from '../../model/system-metadata.ts'
import { samplePeeringRows } from '../store/testing/peering-samples.ts'

const SEED = Number(process.env.SEED ?? 1)
const ROUNDS = Number(process.env.ROUNDS ?? 12)
const WRITES = 60

const SERVICES = ['web', 'api']
const READS: [Method, object][] = [
  ...SERVICES.flatMap((ServiceName): [Method, object][] => [
    ['Health.ServiceNodes', { ServiceName }],
    ['Health.ServiceNodes', { ServiceName, Connect: true }],
    ['Health.ServiceNodes', { ServiceName, Connect: true, PeerName: 'West' }],
    ['Health.ServiceNodes', { ServiceName, Ingress: true }],
    ['Catalog.ServiceNodes', { ServiceName }],
    ['Catalog.ServiceNodes', { ServiceName, Connect: true }],
    ['DiscoveryChain.Get', { Name: ServiceName }],
    ['ConfigEntry.ResolveServiceConfig', { Name: ServiceName, Mode: 'transparent' }],
    ['Intention.Match', { Match: { Type: 'destination', Entries: [{ Namespace: 'default', Name: ServiceName }] } }],
    ['Internal.IntentionUpstreams', { ServiceName }],
    ['Internal.IntentionUpstreamsDestination', { ServiceName }],
    ['Internal.ServiceGateways', { ServiceName, ServiceKind: 'terminating-gateway' }],
    ['Peering.TrustBundleListByService', { ServiceName, Kind: '' }],
  ]),
  ['Catalog.GatewayServices', { ServiceName: 'egress' }],
  ['Catalog.GatewayServices', { ServiceName: 'ingress' }],
  ['Catalog.NodeServiceList', { Node: 'n1', MergeCentralConfig: true }],
  ['Catalog.ServiceList', {}],
  ['Catalog.ServiceList', { PeerName: 'West' }],
  ['Internal.ServiceDump', {}],
  ['Internal.ServiceDump', { UseServiceKind: true, ServiceKind: 'mesh-gateway' }],
  ['Internal.PeeredUpstreams', {}],
  ['Internal.ExportedPeeredServices', {}],
  ['Internal.ExportedServicesForPeer', { PeerName: 'west' }],
  ['Peering.TrustBundleRead', { Name: 'West' }],
]

type Pick = <T>(choices: readonly T[]) => T

function randomInstance(pick: Pick) {
  const proxy = { ...NO_PROXY, DestinationServiceName: pick(SERVICES) }
  return aService({
    ...{ ID: pick(['a', 'b', 'c']), Port: pick([1, 2]) },
    ...pick<object>([
      { Service: pick(SERVICES) },
      { Service: pick(SERVICES), Connect: { Native: true } },
      { Service: pick(['proxy', 'other-proxy']), Kind: 'connect-proxy', Proxy: proxy },
      { Service: pick(['proxy', 'other-proxy']), Kind: 'connect-proxy', Proxy: proxy },
      { Service: 'egress', Kind: 'terminating-gateway' },
      { Service: 'ingress', Kind: 'ingress-gateway' },
      { Service: 'mesh', Kind: 'mesh-gateway' },
    ]),
  })
}

function randomEntry(pick: Pick) {
  const [Name, other, any] = [pick(SERVICES), pick(SERVICES), pick([...SERVICES, '*'])]
  const Protocol = pick(['tcp', 'http', 'http'])
  const Destination = pick([null, { Addresses: ['example.com'], Port: 443 }])
  return completeEntry(
    pick<Parameters<typeof completeEntry>[0]>([
      { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: Protocol } },
      { Kind: 'service-defaults', Name, Protocol, Destination },
      { Kind: 'service-resolver', Name, Redirect: { Service: other } },
      { Kind: 'service-intentions', Name: any, Sources: [{ Name: other, Action: pick(['allow', 'deny']) }] },
      { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: any }] },
      { Kind: 'ingress-gateway', Name: 'ingress', Listeners: [{ Port: 1, Protocol, Services: [{ Name: any }] }] },
      { Kind: 'exported-services', Name: 'default', Services: [{ Name: any, Consumers: [{ Peer: 'West' }] }] },
    ]),
  )
}

function randomCommand(pick: Pick): Command {
  const place = { Node: pick(['n1', 'n2']), ...pick([{}, {}, {}, {}, { PeerName: 'West' }]) }
  const node = aRegistration({ ...place, Address: pick(['10.0.0.1', '10.0.0.1', '10.0.0.2']) })
  const [ServiceID, CheckID] = [pick(['a', 'b', 'c', '']), pick(['x', 'y'])]
  const Check = aCheck({ Node: place.Node, CheckID, ServiceID, Status: pick(['passing', 'critical']) })
  const { peerings, 'peering-trust-bundles': bundles } = samplePeeringRows()
  const Config = { ClusterID: pick(['one', 'two']), ModifyIndex: 0 } as CaConfiguration
  const register = (): Command => ({ type: 'Register', body: { ...node, Service: randomInstance(pick) } })
  const rare = [
    { type: 'ConnectCA', body: { Op: 'set-config', Config } },
    { type: 'PeeringWrite', body: { Peering: { ...peerings[0], DeletedAt: null, State: 0 }, SecretsRequest: null } },
    { type: 'PeeringTrustBundleWrite', body: { PeeringTrustBundle: bundles[0] } },
    { type: 'PeeringTrustBundleDelete', body: { Name: 'West' } },
  ] as Command[]
  return pick<Command>([
    ...[register(), register(), register()],
    { type: 'Register', body: { ...node, Check } },
    { type: 'Register', body: { ...node, Check } },
    { type: 'Deregister', body: { ...place, ...pick([{ ServiceID }, { CheckID }]) } },
    { type: 'ConfigEntry', body: { Op: 'upsert', Entry: randomEntry(pick) } },
    { type: 'ConfigEntry', body: { Op: pick(['upsert', 'delete'] as const), Entry: randomEntry(pick) } },
    pick(rare),
  ])
}

function meshCluster() {
  const cluster = makeCluster()
  const features = { [VIRTUAL_IPS]: 'true', [GATEWAY_VIRTUAL_IPS]: 'true', [INTENTION_FORMAT]: CONFIG_ENTRIES }
  for (const [Key, Value] of Object.entries(features)) {
    const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
    cluster.apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
  }
  return cluster
}

/** Runs a read, and watches what it read. */
function watch(cluster: ReturnType<typeof makeCluster>, [method, args]: [Method, object]) {
  const seen = { index: 0, result: {} as unknown, fired: false, cancel: () => {} }
  cluster.traced = (watchSet) => {
    seen.cancel = cluster.store.watch(watchSet, () => {
      seen.fired = true
    })
  }
  try {
    const { Index, ...result } = cluster.call(method, args as never) as QueryMeta
    Object.assign(seen, { index: Index, result })
  } catch {
    // A chain that does not compile: the client retries.
    seen.result = undefined
  }
  return seen
}

test('a write that changes the result of a read fires its watch and raises its index', () => {
  const unchanged = new Set(READS)
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const random = seededRandom(seed)
    const pick: Pick = (choices) => choices[Math.floor(random.float() * choices.length)]!
    const cluster = meshCluster()
    const watches = READS.map((read) => watch(cluster, read))
    for (let write = 0; write < WRITES; write++) {
      const command = randomCommand(pick)
      const { index, changes } = cluster.apply(command)
      if (changes.length === 0) continue
      for (const [i, read] of READS.entries()) {
        const before = watches[i]!
        before.cancel()
        const after = watch(cluster, read)
        watches[i] = after
        if (!before.result || !after.result || isDeepStrictEqual(before.result, after.result)) continue
        unchanged.delete(read)
        if (before.fired && after.index === index) continue
        const outcome = `fired ${before.fired}, index from ${before.index} to ${after.index} at ${index}`
        assert.fail(
          `SEED=${seed}: ${JSON.stringify(read)}: ${outcome}, by ${JSON.stringify(command, (_, v) => (typeof v === 'bigint' ? 0 : v || undefined))}`,
        )
      }
    }
  }
  assert.deepEqual([...unchanged], [], 'every result has changed at least once')
})

test("another instance of a known service wakes neither a transparent proxy's query nor another service's", () => {
  const cluster = meshCluster()
  const register = (ID: string, Service: string, fields: object = {}) =>
    cluster.call(
      'Catalog.Register',
      aRegistration({ Node: 'n1', Service: aService({ ID, Service, Port: 1, ...fields }) }),
    )
  register('web', 'web', { Connect: { Native: true } })
  register('api-1', 'api')
  const watches = [
    watch(cluster, ['Internal.IntentionUpstreams', { ServiceName: 'web' }]),
    watch(cluster, ['Health.ServiceNodes', { ServiceName: 'web', Connect: true }]),
  ]
  register('api-2', 'api')
  assert.deepEqual(
    watches.map(({ fired }) => fired),
    [false, false],
  )
})

test("a config entry of one service does not wake the queries of another's proxy", () => {
  const cluster = meshCluster()
  const watches = [
    watch(cluster, ['DiscoveryChain.Get', { Name: 'web' }]),
    watch(cluster, ['ConfigEntry.Get', { Kind: 'mesh', Name: 'mesh' }]),
    watch(cluster, ['ConfigEntry.ResolveServiceConfig', { Name: 'web' }]),
    watch(cluster, [
      'Intention.Match',
      { Match: { Type: 'destination', Entries: [{ Namespace: 'default', Name: 'web' }] } },
    ]),
  ]
  const Entry = completeEntry({ Kind: 'service-defaults', Name: 'other', Protocol: 'http' })
  assert.notEqual(cluster.apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } }).changes.length, 0)
  assert.deepEqual(
    watches.map(({ fired, result }) => [fired, result !== undefined]),
    watches.map(() => [false, true]),
  )
})
