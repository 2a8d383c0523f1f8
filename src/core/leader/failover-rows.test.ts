/** What a target sends, and the writes that a leader makes of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { drain } from '../../base/slices.ts'
import { failoverError, type ServiceUpdate, UNLESS_HEALTHY } from '../../model/sites/failover.ts'
import { declareCommand } from '../store/sites/declarations.ts'
import { orphanWrites, type RowWrite, updateWrites } from './failover-rows.ts'

const WEB = { Service: 'web', Datacenters: ['dc2'], Nearest: false, Tags: [] }

function twoSites() {
  const [here, target] = [makeCluster(), makeCluster()]
  for (const { apply } of [here, target])
    apply(declareCommand('dc1', 'failover', 'web', { ...WEB, ID: 'id', Secret: 'secret' }))
  let stored = { Version: '', Index: 0 }
  function write(writes: RowWrite[]): void {
    for (const [Key, Value] of writes) {
      const Entry = { Key, Value: Value ?? '', CreateIndex: 0, ModifyIndex: 0 }
      here.apply({ type: 'SystemMetadata', body: { Op: Value === undefined ? 'delete' : 'upsert', Entry } })
    }
  }
  write([['proconsul-failover-targets', '["dc2"]']])
  const ask = (Secret = 'secret') =>
    target.call('Failover.Updates', { Services: [{ Service: 'web', Secret, ...stored }] })
  return {
    here,
    target,
    ask,
    write,
    register(Node: string, Status: string, { Output = '', CheckID = 'alive' } = {}) {
      const Check = aCheck({ Node, CheckID, ServiceID: 'web', Status, Output })
      target.call('Catalog.Register', aRegistration({ Node, Service: aService({ ID: 'web', Service: 'web' }), Check }))
    },
    /** @returns the numbers of the instances that were sent and of the writes; undefined without an update */
    sync(): [number, number | undefined] | undefined {
      const update: ServiceUpdate | undefined = ask().Updates[0]
      if (update === undefined) return undefined
      const writes = here.store.read((txn) => drain(updateWrites(txn, 'dc2', update)))
      write(writes ?? [])
      stored = writes === undefined ? { Version: '', Index: 0 } : { Version: update.Version, Index: update.Index }
      return [update.Instances.length, writes?.length]
    },
    served: () =>
      (here.call('Health.ServiceNodes', { ServiceName: 'web', Failover: UNLESS_HEALTHY }).Nodes ?? [])
        .map(({ Node }) => Node.Node)
        .sort(),
  }
}

test('a change costs one instance and one write, and a new output nothing', () => {
  const { register, sync, served } = twoSites()
  for (const node of ['a', 'b', 'c']) register(node, 'passing')
  assert.deepEqual(sync(), [3, 3])
  register('a', 'warning')
  assert.deepEqual(sync(), [1, 1])
  register('b', 'critical')
  assert.deepEqual(sync(), [0, 1])
  register('c', 'passing', { Output: 'new' })
  assert.equal(sync(), undefined)
  assert.deepEqual(served(), ['a', 'c'])
})

test('an instance that recovers by losing a check is fetched with all others, and only it is written', () => {
  const { target, register, sync, served } = twoSites()
  register('a', 'critical', { CheckID: 'maintenance' })
  register('b', 'passing')
  assert.deepEqual(sync(), [1, 1])
  target.call('Catalog.Deregister', { Node: 'a', CheckID: 'maintenance' })
  assert.deepEqual([sync(), served()], [[0, undefined], ['b']])
  assert.deepEqual(
    [sync(), served()],
    [
      [2, 1],
      ['a', 'b'],
    ],
  )
})

test('a target refuses another secret, and a service that it has not declared', () => {
  const { target, register, ask } = twoSites()
  register('a', 'passing')
  for (const secret of ['secreT', '']) assert.deepEqual([ask(secret).Updates, ask(secret).Refused], [[], ['web']])
  target.call('Failover.Delete', { Service: 'WEB' })
  for (const secret of ['secret', '']) assert.deepEqual([ask(secret).Updates, ask(secret).Refused], [[], ['web']])
})

test('the rows of a target go when the declaration no longer names it', () => {
  const { here, register, sync } = twoSites()
  register('a', 'passing')
  sync()
  const orphans = (keepsRows: boolean) => here.store.read((txn) => drain(orphanWrites(txn, () => keepsRows))).length
  assert.deepEqual([orphans(true), orphans(false)], [0, 1])
  here.call('Failover.Set', { ...WEB, Datacenters: ['dc1'] })
  assert.equal(orphans(true), 1)
})

test('an invalid declaration is refused with its reason', () => {
  for (const [fields, reason] of [
    [{ Service: 'Consul' }, /cannot fail over/],
    [{ Service: 'web*' }, /without wildcards/],
    [{ Service: 'a b' }, /has a space/],
    [{ Service: 'é'.repeat(65) }, /longer than 128 bytes/],
    [{ Nearest: true }, /not both/],
    [{ Datacenters: [] }, /Set Datacenters or Nearest/],
    [{ Datacenters: ['dc2', ''] }, /datacenter name is empty/],
    [{ Tags: ['a', 'A'] }, /"A" is listed twice/],
    [{ Tags: Array.from({ length: 17 }, (_, i) => `t${i}`) }, /More than 16 tags/],
  ] as [object, RegExp][]) {
    assert.match(failoverError({ ...WEB, ...fields })!, reason)
    assert.throws(() => makeCluster().call('Failover.Set', { ...WEB, ...fields }), reason)
  }
})
