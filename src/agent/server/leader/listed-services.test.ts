import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { TaggedMember } from '../../../core/gossip/feature-support.ts'
import { gatewayMappings } from '../../../core/store/mesh/gateway-services.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { listedServicesDuty } from './listed-services.ts'

test('listed services keep their settings exactly while all servers support that', async () => {
  const { store, apply } = makeCluster()
  const servers: TaggedMember[] = [{ name: 'new', status: 'alive', tags: { proconsul_ft: '12' } }]
  const duty = listedServicesDuty({
    host: { now: () => 0, wake: () => () => {} },
    store,
    propose: (command) => Promise.resolve(command).then(apply),
    members: () => servers,
  })
  const mappings = async () => {
    await turn()
    return store.read((txn) => Array.from(gatewayMappings(txn, 'gw'), (row) => `${row.Service.Name} ${row.CAFile}`))
  }
  duty.start()
  await turn()
  assert.equal(store.applied, 0)
  const Services = [{ Name: '*', CAFile: 'any' }, ...['db', 'gone'].map((Name) => ({ Name, CAFile: 'own' }))]
  apply({
    type: 'ConfigEntry',
    body: { Op: 'upsert', Entry: completeEntry({ Kind: 'terminating-gateway', Name: 'gw', Services }) },
  })
  await turn()
  for (const ID of ['db', 'gone'])
    apply({ type: 'Register', body: aRegistration({ Node: 'n', Service: aService({ ID, Service: ID }) }) })
  apply({ type: 'Deregister', body: { Node: 'n', ServiceID: 'gone' } })
  assert.deepEqual(await mappings(), ['* any', 'db own', 'gone own'])
  servers.push({ name: 'old', status: 'failed', tags: { proconsul_ft: '4' } })
  duty.recheck()
  assert.deepEqual(await mappings(), ['* any', 'db any'])
  servers[1] = { ...servers[1]!, status: 'left' }
  duty.recheck()
  assert.deepEqual(await mappings(), ['* any', 'db own', 'gone own'])
})
