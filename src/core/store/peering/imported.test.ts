import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { drain } from '../../../base/slices.ts'
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import { nodes, serviceNodes, services } from '../catalog/catalog-reads.ts'
import { checkServiceNodesInSlices, checksInState } from '../catalog/health-reads.ts'
import { serviceUsage } from '../catalog/usage.ts'
import { memoryRows } from '../engine/memory.ts'
import { virtualIp } from '../mesh/virtual-ip.ts'
import { makeStore, type Store } from '../store.ts'
import { sampleCheck, sampleService, sampleSession } from '../testing/samples.ts'
import { catalogOf } from './imported.ts'

const SESSION = '5ff4f2ea-6e3a-4a8b-9a0b-57b6a8f9a4d1'

/** A node with a proxy for "web", a node check and a service check. */
function registration(PeerName: string | undefined, Address: string, Status = 'passing'): RegisterRequest {
  const { Service } = sampleService('n1', 'web')
  return {
    Node: 'n1',
    Address,
    ...(PeerName !== undefined && { PeerName }),
    Service: { ...Service, Kind: 'connect-proxy', Proxy: { ...Service.Proxy, DestinationServiceName: 'web' } },
    Checks: [sampleCheck('n1', 'alive', { Status }), sampleCheck('n1', 'own', { ServiceID: 'web' })],
  }
}

function readCatalog(store: Store, peer = '') {
  return store.read((all) => {
    const txn = catalogOf(all, peer)
    const instances = drain(checkServiceNodesInSlices(txn, 'web'))
    return {
      nodes: drain(nodes(txn)).Nodes?.map(({ Address }) => Address) ?? [],
      services: Object.keys(drain(services(txn)).Services),
      listed: drain(serviceNodes(txn, 'web')).ServiceNodes?.map(({ PeerName }) => PeerName) ?? [],
      instances: instances.Nodes?.map(({ Node, Service, Checks }) => [Node.Address, Service.PeerName, Checks.length]),
      checks: drain(checksInState(txn, 'any')).HealthChecks?.map(({ Status }) => Status) ?? [],
      index: instances.Index,
    }
  })
}

suite('imported catalogs', () => {
  test('are separate from the local catalog, even with the same names', () => {
    const store = makeStore(memoryRows())
    store.apply(1, { type: 'SystemMetadata', body: enable('virtual-ips') })
    store.apply(2, { type: 'Register', body: registration(undefined, '10.0.0.1') })
    const local = readCatalog(store)
    store.apply(3, { type: 'Register', body: registration('West', '10.9.0.1', 'warning') })
    store.apply(4, { type: 'Register', body: registration('East', '10.8.0.1') })
    assert.deepEqual(readCatalog(store), local)
    assert.deepEqual(readCatalog(store, 'west'), {
      nodes: ['10.9.0.1'],
      services: ['web'],
      listed: ['West'],
      instances: [['10.9.0.1', 'West', 2]],
      checks: ['warning', 'passing'],
      index: 3,
    })
    assert.deepEqual(readCatalog(store, 'other').nodes, [])
    assert.deepEqual(
      store.read((txn) => ['nodes', 'peer.west:nodes', 'peer.East:service.web'].map((name) => txn.tableIndex(name))),
      [2, 3, 4],
    )
    // Each cluster's service gets its own virtual IP.
    assert.deepEqual(
      store.read((txn) => ['', 'West', 'East'].map((peer) => virtualIp(txn, 'web', peer)?.IP?.at(-1))),
      [1, 2, 3],
    )
    assert.equal(
      store.read((txn) => serviceUsage(txn).usage.Nodes),
      1,
    )
  })

  test('deregistering leaves local rows of the same name alone', () => {
    const store = makeStore(memoryRows())
    store.apply(1, { type: 'Register', body: registration(undefined, '10.0.0.1') })
    const session = sampleSession(SESSION, 'n1', { NodeChecks: ['alive'] })
    store.apply(2, { type: 'Session', body: { Op: 'create', Session: session } })
    const local = readCatalog(store)
    store.apply(3, { type: 'Register', body: registration('west', '10.9.0.1', 'critical') })
    store.apply(4, { type: 'Deregister', body: { Node: 'n1', CheckID: 'alive', PeerName: 'west' } })
    store.apply(5, { type: 'Deregister', body: { Node: 'n1', ServiceID: 'web', PeerName: 'west' } })
    assert.deepEqual([readCatalog(store, 'west').nodes, readCatalog(store, 'west').services], [['10.9.0.1'], []])
    const Node = { ...registration('west', ''), ID: '', Datacenter: '', TaggedAddresses: null, Meta: null }
    const row = { ...Node, CreateIndex: 0, ModifyIndex: 0 }
    const Ops = [
      { KV: null, Intention: null, Node: { Verb: 'delete', Node: row }, Service: null, Check: null, Session: null },
    ]
    const result = store.apply(6, { type: 'Txn', body: { Ops } as never }).result
    assert.deepEqual(result, { kind: 'txn', response: { Results: [], Errors: null } })
    assert.deepEqual(readCatalog(store, 'west').nodes, [])
    assert.deepEqual(readCatalog(store), local)
    assert.equal(store.read((txn) => [...txn.prefix('sessions', '')]).length, 1)
  })

  test('a registration cannot mix peers', () => {
    const store = makeStore(memoryRows())
    const body = registration('west', '10.9.0.1')
    const Service = { ...body.Service!, PeerName: 'east' }
    const { result } = store.apply(1, { type: 'Register', body: { ...body, Service } })
    assert.equal(result.kind === 'failed' && /multiple peer names/.test(result.message), true)
    assert.deepEqual(readCatalog(store, 'west').nodes, [])
  })
})

function enable(Key: string) {
  return { Op: 'upsert' as const, Entry: { Key, Value: 'true', CreateIndex: 0, ModifyIndex: 0 } }
}
