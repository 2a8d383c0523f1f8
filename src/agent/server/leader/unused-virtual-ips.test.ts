import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { RELEASE_NODE } from '../../../core/store/mesh/release-virtual-ip.ts'
import { VIRTUAL_TAG, virtualServices } from '../../../core/store/mesh/virtual-ip.ts'
import type { Command } from '../../../model/command.ts'
import {
  deleteEntry,
  deletePeering,
  deregister,
  instance,
  register,
  setEntry,
  sidecarOf,
} from '../../../sim/peering/commands.ts'
import { importingCluster, service, WEST } from '../../mesh/peering/importer.testing.ts'
import { endedPeeringsDuty } from './peerings.ts'
import { SCAN_INTERVAL_MS, unusedVirtualIpsDuty } from './unused-virtual-ips.ts'

const gateway = (...names: string[]) => ({
  Kind: 'terminating-gateway' as const,
  Name: 'gw',
  Services: names.map((Name) => ({ Name })),
})
const GATEWAY_INSTANCE = register(instance('g', { Kind: 'terminating-gateway', Service: 'gw' }))
const DB = register(instance('n', 'db'))
const DB_SIDECAR = register(instance('p', sidecarOf('db')))

/** @param racing is applied between the duty's decision and its first command */
function setUp(commands: Command[], racing: Command[] = []) {
  const importing = importingCluster()
  const { cluster, store } = importing
  const warnings: string[] = []
  const log = makeLog(
    'agent',
    ({ message }) => warnings.push(message),
    () => 'warn',
  )
  const write = (list: Command[]) => {
    for (const command of list) assert.notEqual(cluster.write(command).kind, 'failed')
  }
  const duty = unusedVirtualIpsDuty({
    host: cluster.host,
    store,
    propose(command) {
      write(racing.splice(0))
      return cluster.replica.propose(command)
    },
    log,
  })
  duty.start()
  write(commands)
  return { ...importing, duty, log, warnings, write, allocated: () => store.read(virtualServices) }
}

const LEAKS: Record<string, Command[]> = {
  "its gateway's entry is deleted": [setEntry(gateway('db')), deleteEntry(gateway())],
  'a running gateway no longer lists it': [GATEWAY_INSTANCE, setEntry(gateway('db')), setEntry(gateway())],
  'its sidecar is removed, and it never had an instance': [DB_SIDECAR, deregister('p')],
  'its sidecar moves to another service': [
    DB_SIDECAR,
    register(instance('p', sidecarOf('web', { Service: 'db-sidecar-proxy' }))),
  ],
  'a gateway with "*" linked its last instance': [
    setEntry(gateway('*')),
    ...[DB, DB_SIDECAR, deregister('p'), deregister('n')],
  ],
}

for (const [when, commands] of Object.entries(LEAKS)) {
  test(`a service's virtual IP is freed when ${when}`, async () => {
    const { allocated, settle, proposed, warnings } = setUp(commands)
    assert.ok(allocated().includes('db'))
    await settle()
    assert.ok(!allocated().includes('db'))
    await settle()
    assert.deepEqual([proposed(), warnings], [['Txn'], []])
  })
}

const USES: Record<string, Command[]> = {
  'a sidecar': [DB_SIDECAR],
  'an instance': [DB, DB_SIDECAR, deregister('p')],
  'a config entry': [setEntry({ Kind: 'service-defaults', Name: 'db' })],
  'a gateway': [setEntry(gateway('db'))],
  'a gateway that lists it beside "*"': [setEntry(gateway('db', '*')), DB, deregister('n')],
}

for (const [user, commands] of Object.entries(USES)) {
  test(`a service with ${user} keeps its virtual IP`, async () => {
    const { allocated, settle, proposed, duty } = setUp(commands)
    duty.start()
    await settle()
    assert.deepEqual([allocated().includes('db'), proposed()], [true, []])
  })
}

test('an entry that is soon written again keeps its addresses', async () => {
  const { world, write, settle, proposed } = setUp([setEntry(gateway('db')), deleteEntry(gateway())])
  await world.run(world.now + 1.5 * SCAN_INTERVAL_MS)
  write([setEntry(gateway('db'))])
  await settle()
  assert.deepEqual(proposed(), [])
})

test('a new leader frees what has accumulated, in batches', async () => {
  const { duty, write, settle, allocated, proposed } = setUp([])
  duty.stop()
  write([setEntry(gateway(...Array.from({ length: 150 }, (_, n) => `s${n}`))), deleteEntry(gateway())])
  await settle()
  assert.equal(allocated().length, 150)
  duty.start()
  await settle()
  assert.deepEqual([allocated(), proposed()], [[], ['Txn', 'Txn', 'Txn']])
})

test('a sidecar that is registered during the release gets an address', async () => {
  const { settle, virtualIp, instances } = setUp([setEntry(gateway('db', 'x')), deleteEntry(gateway())], [DB_SIDECAR])
  await settle()
  assert.equal(virtualIp('db', ''), '240.0.0.2')
  assert.equal(instances('')[0]?.Service.TaggedAddresses?.[VIRTUAL_TAG]?.Address, '240.0.0.2')
})

test("a user's node with the name of the temporary one is not deleted", async () => {
  const { settle, nodes, warnings } = setUp([register(instance(RELEASE_NODE, 'web')), DB_SIDECAR, deregister('p')])
  await settle()
  assert.deepEqual([nodes(''), warnings[0]], [[RELEASE_NODE], 'failed to free unused virtual IPs, will retry'])
})

test('an imported address that a local entry kept beyond its peering is freed with the entry', async () => {
  const entry = { Kind: 'service-defaults' as const, Name: 'db' }
  const { cluster, store, log, open, write, settle, virtualIp } = setUp([setEntry(entry)])
  endedPeeringsDuty({ host: cluster.host, store, replica: cluster.replica, log }).start()
  await open().send(service('db-sidecar-proxy', instance('g1', sidecarOf('db'))))
  write([deletePeering(WEST)])
  await settle()
  assert.ok(virtualIp('db'))
  write([deleteEntry(entry)])
  await settle()
  assert.equal(virtualIp('db'), undefined)
})
