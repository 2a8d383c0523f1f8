import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { CLEANUP_ROWS } from '../../../core/store/peering/cleanup.ts'
import { peeringNames } from '../../../core/store/peering/peering.ts'
import { deletePeering, instance, register, setEntry, sidecarOf, writePeering } from '../../../sim/peering/commands.ts'
import { EAST, importingCluster, service, WEST } from '../../mesh/peering/importer.testing.ts'
import { endedPeeringsDuty } from './peerings.ts'

const many = (name: string, count: number, node: (i: number) => string) =>
  service(name, ...Array.from({ length: count }, (_, i) => instance(node(i), { Service: name, ID: `${name}-${i}` })))
const sidecar = (name: string) => service(`${name}-sidecar-proxy`, instance('g1', sidecarOf(name)))

function setUp() {
  const importing = importingCluster([register(instance('n0', 'web'))])
  const { host, store, replica } = importing.cluster
  const errors: string[] = []
  const log = makeLog(
    'agent',
    ({ message }) => errors.push(message),
    () => 'error',
  )
  const duty = endedPeeringsDuty({ host, store, replica, log })
  duty.start()
  const rows = () =>
    (['nodes', 'imported-nodes', 'imported-services', 'imported-checks'] as const).map((table) => store.count(table))
  return { ...importing, duty, errors, rows, peerings: () => store.read(peeringNames) }
}

suite('cleaning up after an ended peering', () => {
  test('a deleted peering goes with its imports, and a terminated one loses only those', async () => {
    const { open, cluster, store, settle, rows, peerings, virtualIp, errors } = setUp()
    const bundle = { TrustDomain: 'a.consul', Partition: '', RootPEMs: ['pem'], ExportedPartition: '' }
    for (const peering of [WEST, EAST]) {
      await open({ peering }).send(
        many('web', 150, (i) => `n${i}`),
        sidecar('routed'),
        sidecar('kept'),
      )
      const PeeringTrustBundle = { ...bundle, PeerName: peering.Name, CreateIndex: 0, ModifyIndex: 0 }
      cluster.write({ type: 'PeeringTrustBundleWrite', body: { PeeringTrustBundle } })
    }
    cluster.write(setEntry({ Kind: 'service-defaults', Name: 'kept' }))
    cluster.write({ type: 'PeeringTerminateByID', body: { ID: EAST.ID } })
    await settle()
    assert.deepEqual(
      [rows(), peerings()],
      [
        [1, 151, 152, 152],
        ['east', 'west'],
      ],
    )
    assert.deepEqual([virtualIp('routed', 'east'), virtualIp('routed', 'west')], [undefined, '240.0.0.1'])
    cluster.write(deletePeering(WEST))
    await settle()
    assert.deepEqual(
      [rows(), peerings(), store.count('peering-trust-bundles'), errors],
      [[1, 0, 0, 0], ['east'], 0, []],
    )
  })

  test('commands follow each other without a pause, and each is small even on a crowded node', async () => {
    const { open, cluster, store, world, peerings } = setUp()
    await open().send(many('web', 1000, () => 'n1'))
    let most = 0
    store.onCommit(({ changes }) => {
      most = Math.max(most, changes.filter(({ table }) => table === 'imported-services').length)
    })
    cluster.write(deletePeering(WEST))
    await world.run(world.now + 20)
    assert.deepEqual([peerings(), most], [['east'], CLEANUP_ROWS])
  })

  test('imports that follow the deletion in the log are removed too', async () => {
    const { open, cluster, world, settle, rows, peerings } = setUp()
    const { send, importer } = open()
    await send()
    importer.accept(
      many('web', 10, (i) => `n${i}`),
      100,
      () => {},
    )
    await world.run(Infinity, () => cluster.inFlight > 0)
    cluster.write(deletePeering(WEST))
    await settle()
    assert.deepEqual([rows(), peerings()], [[1, 0, 0, 0], ['east']])
  })

  test('a peering that is established again during its cleanup keeps its new imports', async () => {
    const { open, cluster, world, rows } = setUp()
    const resource = many('web', 300, (i) => `n${i}`)
    const first = open()
    await first.send(resource)
    first.importer.close()
    cluster.write({ type: 'PeeringTerminateByID', body: { ID: WEST.ID } })
    await world.run(Infinity, () => rows()[1]! < 300 && cluster.inFlight > 0)
    cluster.write(writePeering(WEST))
    await open().send(resource)
    assert.deepEqual(rows(), [1, 300, 300, 300])
  })

  test('it stops with the leadership, and the next leader finishes it', async () => {
    const { open, cluster, world, settle, duty, rows } = setUp()
    await open().send(many('web', 1000, (i) => `n${i}`))
    cluster.write(deletePeering(WEST))
    await world.run(Infinity, () => rows()[2]! < 1000)
    duty.stop()
    await settle()
    assert.ok(rows()[2]! >= 1000 - 2 * CLEANUP_ROWS)
    duty.start()
    await settle()
    assert.deepEqual(rows(), [1, 0, 0, 0])
  })

  test('a failed command is logged and tried again', async () => {
    const { cluster, world, settle, peerings, errors } = setUp()
    cluster.write(deletePeering(WEST))
    await world.run(Infinity, () => cluster.inFlight > 0)
    cluster.dropProposals()
    await settle()
    assert.deepEqual([peerings(), errors], [['east'], ['failed to clean up after an ended peering, will retry']])
  })
})
