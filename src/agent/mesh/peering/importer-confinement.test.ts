/** Whatever a peer sends, it can write only its own imports, within stated limits. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import { INSTANCE_BYTES_MAX, INSTANCES_PER_SERVICE_MAX, SERVICES_MAX } from '../../../core/peering/import-rules.ts'
import { RELEASE_NODE } from '../../../core/store/mesh/release-virtual-ip.ts'
import type { Change } from '../../../core/store/store.ts'
import { sampleSession } from '../../../core/store/testing/samples.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Command } from '../../../model/command.ts'
import type { PeerResource } from '../../../model/peering/peer-stream.ts'
import { TERMINATED } from '../../../model/peering/peering.ts'
import {
  check,
  instance,
  register,
  setCheck,
  setEntry,
  setRoots,
  sidecarOf,
  uuidOf,
} from '../../../sim/peering/commands.ts'
import { CLUSTER_ID, EAST, importingCluster, list, service, WEST } from './importer.testing.ts'

const [ROOT, OTHER_ROOT] = ['ca', 'server'].map((name) =>
  readFileSync(new URL(`../../config/testdata/tls/${name}.pem`, import.meta.url), 'utf8'),
) as [string, string]

function bundle(TrustDomain: string, ...RootPEMs: string[]): PeerResource {
  const claimed = { PeerName: 'east', Partition: 'other', ExportedPartition: '', CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'trust-bundle', Bundle: { TrustDomain, RootPEMs, ...claimed } }
}
const addresses = (...Addresses: string[]): PeerResource => ({ type: 'server-addresses', Addresses })

/** Local rows and another peer's, with the names and IDs that the peer will use. */
function neighbours(): Command[] {
  const local = instance({ Node: 'n1', ID: uuidOf(5) }, 'web')
  const imported = register(instance({ Node: 'n1', ID: uuidOf(5) }, sidecarOf('web')))
  return [
    ...[register(local), setCheck(check('n1', 'serfHealth', 'passing'))],
    {
      type: 'Session',
      body: { Op: 'create', Session: sampleSession(uuidOf(9), 'n1', { NodeChecks: ['serfHealth'] }) },
    },
    { ...imported, body: { ...imported.body, PeerName: 'east' } } as Command,
    setEntry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }),
    setEntry({
      Kind: 'ingress-gateway',
      Name: 'in',
      Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: '*' }] }],
    }),
    setEntry({
      Kind: 'terminating-gateway',
      Name: 'out',
      Services: [{ Name: '*' }, { Name: 'web', CAFile: '/ca.pem' }],
    }),
  ]
}

/** The allocator of virtual IPs and the read indexes are shared, and hold nobody's data. */
function isOwn({ table, key }: Change): boolean {
  if (table === 'free-virtual-ips' || table === 'read-indexes') return true
  if (table === 'index') return /^(peer\.west:|service-virtual-ips)/.test(key)
  return (table.startsWith('imported-') || table === 'service-virtual-ips') && key.startsWith('west\0')
}

suite('services from a peer', () => {
  test('random resources change only its own rows, and never fail to apply', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = seededRandom(seed)
      const pick = <T>(...values: T[]): T => values[random.int(values.length)]!
      const rarely = <T>(usual: T, ...odd: T[]): T => (random.int(8) === 0 ? pick(...odd) : usual)
      const name = () =>
        rarely(pick('web', 'db', 'web-sidecar-proxy', 'db-sidecar-proxy'), 'Web', 'consul', '*', '', 'a\0b', 'in')
      const PeerName = () => pick('', 'east', 'west', 'local')
      const randomInstance = (of: string): CheckServiceNode => {
        const ID = rarely(pick('', uuidOf(5), uuidOf(6)), 'junk')
        const node = { Node: rarely(pick('n1', 'n2'), 'N1', '', RELEASE_NODE), ID, PeerName: PeerName() }
        const { Node, Service } = instance(node, {
          Kind: rarely(
            of.endsWith('proxy') ? 'connect-proxy' : '',
            'connect-proxy',
            'mesh-gateway',
            'terminating-gateway',
          ),
          Service: rarely(of, name()),
          ID: rarely(pick(of, 'x'), 'X', ''),
          PeerName: PeerName(),
          Port: random.int(3),
          Meta: rarely<Record<string, string>>({}, { 'consul-wan-federation': '1' }, { 'a b': '' }),
          TaggedAddresses: rarely({}, { 'consul-virtual': { Address: '240.0.0.1', Port: 1 } }),
          Proxy: { DestinationServiceName: rarely(of.split('-')[0]!, name()), Upstreams: [{ DestinationName: 'web' }] },
          Connect: { Native: pick(true, false) },
        })
        const fields = () => ({ ServiceID: pick('', 'web', Service.ID), PeerName: PeerName() })
        const Checks = Array.from({ length: random.int(3) }, () =>
          check(pick('n1', 'n9'), pick('serfHealth', ''), pick('critical', 'passing', 'junk'), fields()),
        )
        return { Node, Service, Checks }
      }
      const { open, store, cluster } = importingCluster(neighbours())
      const foreign: string[] = []
      store.onCommit(({ changes }) =>
        foreign.push(...changes.filter((each) => !isOwn(each)).map((each) => `${each.table} ${each.key}`)),
      )
      const { send, events } = open()
      const resources = Array.from({ length: 150 }, name).map((of) =>
        random.int(15) === 0
          ? list(of)
          : service(of, ...Array.from({ length: random.int(4) }, () => randomInstance(of))),
      )
      const replies = await send(...resources)
      const failures = cluster.log.filter(
        ({ result }) => result.kind === 'failed' || (result.kind === 'txn' && result.response.Errors),
      )
      assert.deepEqual([foreign, failures, events], [[], [], []], `seed ${seed}`)
      assert.ok(
        !replies.includes(undefined) && store.count('imported-nodes') >= 1 && cluster.log.length > 40,
        `seed ${seed}`,
      )
      await send(list())
      assert.deepEqual(
        ['imported-nodes', 'imported-services'].map((table) => store.count(table as never)),
        [1, 1],
      )
    }
  })

  test('rows are rebuilt from the fields that a peering needs', async () => {
    const { open, instances } = importingCluster()
    const given = instance(
      { Node: 'n1', PeerName: 'east' },
      sidecarOf('web', {
        PeerName: 'east',
        Connect: { Native: true, PeerMeta: { SNI: ['web.example'], SpiffeID: ['spiffe://a/b'], Protocol: 'http' } },
        Proxy: { DestinationServiceName: 'web', Config: { a: 1 }, Upstreams: [{ DestinationName: 'db' }] },
        TaggedAddresses: {
          'consul-virtual': { Address: '10.0.0.1', Port: 1 },
          'consul-virtual:db': { Address: 'x', Port: 1 },
        },
      }),
    )
    given.Checks.push(check('n2', 'serfHealth', 'warning', { Output: 'text' }))
    await open().send(service('web-sidecar-proxy', given))
    const [{ Node, Service, Checks }] = instances() as [CheckServiceNode]
    assert.deepEqual(
      [Node.PeerName, Service.PeerName, Service.Proxy.Config, Service.Proxy.Upstreams],
      ['west', 'west', null, null],
    )
    assert.deepEqual(Service.Connect, { ...given.Service.Connect, Native: false })
    assert.deepEqual(Service.TaggedAddresses, { 'consul-virtual': { Address: '240.0.0.1', Port: 80 } })
    assert.deepEqual(
      Checks.map(({ CheckID, Status, Output, PeerName }) => [CheckID, Status, Output, PeerName]),
      [['web-sidecar-proxy:overall-check', 'warning', '', 'west']],
    )
  })

  test('an invalid instance is reported and left out, and the others are imported', async () => {
    const { open, imports } = importingCluster()
    const { send } = open()
    const name = 'web-sidecar-proxy'
    const cases: [CheckServiceNode, RegExp][] = [
      [instance('n2', 'db'), /belongs to service "db"/],
      [instance('n2', { Service: name, Kind: 'mesh-gateway' }), /kind "mesh-gateway" cannot be imported/],
      [instance('n2', sidecarOf('db', { Service: name })), /a proxy for "db" must be named after it/],
      [instance('n2', sidecarOf('web', { Port: 65_536 })), /invalid port/],
      [instance('n2', sidecarOf('web', { Connect: { PeerMeta: { SNI: ['x'.repeat(256)] } } })), /invalid SNI/],
      [instance('n2', { Service: name, Port: 2 ** 31 }), /invalid port/],
      [instance('n2', { Service: name, TaggedAddresses: { wan: { Address: '', Port: 2 ** 40 } } }), /invalid port/],
      [instance('n2', { Service: name, ID: '' }), /service ID is empty/],
      [instance('n2', { Service: name, Tags: ['x'.repeat(INSTANCE_BYTES_MAX)] }), /larger than 131072 bytes/],
      [instance({ Node: 'n2', ID: 'junk' }, name), /"junk" is not a UUID/],
      [instance('n\0', name), /node name contains a NUL/],
      [instance('n'.repeat(5000), name), /^.{100,400}longer than 4096 characters$/],
      [instance('N1', name), /listed twice/],
    ]
    for (const [invalid, message] of cases) {
      assert.match((await send(service(name, instance('n1', sidecarOf('web')), invalid)))[0]!, message)
      assert.deepEqual(imports(), [`n1/${name} ${name} passing`])
    }
  })

  test('a resource above its limit is rejected and changes nothing', async () => {
    const { open, imports } = importingCluster()
    const replies = await open().send(
      service('db', instance('n1', 'db')),
      { type: 'service', Name: 'db', Nodes: Array(INSTANCES_PER_SERVICE_MAX + 1).fill(instance('n2', 'db')) },
      { type: 'service-list', Services: Array(SERVICES_MAX + 1).fill('web') },
    )
    assert.deepEqual(replies, [
      'ok',
      'service "db" has more than 50000 instances',
      'more than 100000 exported services',
    ])
    assert.deepEqual(imports(), ['n1/db db passing'])
  })

  test('at the limit of its imports a peer can still change health and free space, also on a new stream', async () => {
    const { open, imports } = importingCluster()
    const first = open({ bytesMax: 4000 })
    for (const name of ['a', 'b']) assert.deepEqual(await first.send(service(name, instance(name, name))), ['ok'])
    first.importer.close()
    const { send } = open({ bytesMax: 4000 })
    assert.match((await send(service('c', instance('c', 'c'))))[0]!, /would exceed 4000 bytes/)
    assert.deepEqual(await send(service('a', instance('a', 'a', 'critical')), service('b')), ['ok', 'ok'])
    assert.deepEqual(await send(service('c', instance('c', 'c'))), ['ok'])
    assert.deepEqual(imports(), ['a/a a critical', 'c/c c passing'])
  })
})

suite('trust bundles and server addresses from a peer', () => {
  test("both are stored under the local name, and neither undoes the other's write", async () => {
    const { open, store, proposed } = importingCluster()
    const { send } = open()
    const resources = [bundle('west.consul', ROOT), addresses('10.9.0.2:8503', '::1:8503')]
    assert.deepEqual(await send(...resources), ['ok', 'ok'])
    const row = store.read((txn) => txn.get('peerings', WEST.ID))
    assert.deepEqual([row?.PeerCAPems, row?.PeerServerAddresses], [[ROOT], ['10.9.0.2:8503', '[::1]:8503']])
    const stored = store.read((txn) => [...txn.prefix('peering-trust-bundles', '')])
    assert.deepEqual(
      stored.map(({ PeerName, Partition }) => [PeerName, Partition]),
      [['west', '']],
    )
    proposed()
    await send(...resources)
    assert.deepEqual(proposed(), [])
  })

  test('invalid ones are rejected and change nothing', async () => {
    const { open, proposed } = importingCluster()
    const cases: [PeerResource, RegExp][] = [
      [bundle('a/b', ROOT), /invalid trust domain/],
      [bundle('west.consul'), /no roots/],
      [bundle('west.consul', ...Array(65).fill(ROOT)), /more than 64 roots/],
      [bundle('west.consul', ROOT, 'junk'), /not a PEM certificate/],
      [bundle('west.consul', ROOT.replace(/\n.{20}/, '\n')), /not a PEM certificate/],
      [bundle('west.consul', `${ROOT}-----BEGIN CERTIFICATE-----\n`), /not a PEM certificate/],
      [addresses(), /no server addresses/],
      [addresses('10.0.0.1:8503', 'junk'), /invalid server address "junk"/],
      [addresses(...Array(257).fill('a:1')), /more than 256/],
    ]
    const { send } = open()
    for (const [resource, message] of cases) assert.match((await send(resource))[0]!, message)
    assert.match((await open({ peering: EAST }).send(addresses('a:1')))[0]!, /only the dialing cluster/)
    assert.deepEqual(proposed(), [])
  })

  test('new addresses do not revive a peering that is terminated meanwhile', async () => {
    const { open, cluster, world, settle, store } = importingCluster()
    const { send, importer } = open()
    await send()
    importer.accept(addresses('10.9.0.2:8503'), 100, () => {})
    await world.run(Infinity, () => cluster.inFlight > 0)
    cluster.write({ type: 'PeeringTerminateByID', body: { ID: WEST.ID } })
    await settle()
    assert.equal(store.read((txn) => txn.get('peerings', WEST.ID))?.State, TERMINATED)
  })

  test("a peer cannot add roots to this cluster's trust domain or another peer's", async () => {
    const { open, store, cluster, settle } = importingCluster([setRoots([ROOT])])
    const [west, east] = [open(), open({ peering: EAST })]
    const rootsOf = (peer: string) => store.read((txn) => txn.get('peering-trust-bundles', peer)?.RootPEMs)
    const taken = /belongs to another cluster/
    assert.match((await west.send(bundle(`${CLUSTER_ID}.CONSUL`, ROOT, OTHER_ROOT)))[0]!, taken)
    assert.equal(rootsOf('west'), undefined)
    // A federated datacenter was only early with the new root.
    cluster.write(setRoots([OTHER_ROOT, ROOT], store))
    await settle()
    assert.deepEqual(rootsOf('west'), [ROOT, OTHER_ROOT])

    assert.deepEqual(await east.send(bundle('east.consul', ROOT)), ['ok'])
    assert.match((await west.send(bundle('east.consul', ROOT)))[0]!, taken, 'an older bundle would own the domain')
    assert.deepEqual(await west.send(bundle('west.consul', ROOT)), ['ok'])
    cluster.write({ type: 'PeeringTrustBundleDelete', body: { Name: 'east', Partition: '' } })
    assert.deepEqual(await east.send(bundle('west.consul', ROOT)), ['ok'])
    assert.match((await east.send(bundle('west.consul', ROOT, OTHER_ROOT)))[0]!, taken)
    assert.deepEqual(rootsOf('east'), [ROOT])
    await west.send(bundle('west.consul', ROOT, OTHER_ROOT))
    assert.deepEqual(rootsOf('east'), [ROOT, OTHER_ROOT])
  })
})
