/** A filter on the name or address of a node is answered from an index, with the result of a scan. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, makeCluster } from '../../../../test/support/cluster.ts'
import { type Authorizer, allowAll } from '../../acl/authorizer.ts'
import { DenialTracker } from '../../acl/denial-tracker.ts'
import { catalogMethods } from './catalog.ts'

const FILTERS = ['10.0.0.1', '10.0.0.', '10.0.0.9', '', 'FE80::1', 'fe80::1']
  .map((address) => `Address == "${address}"`)
  .concat(['a', 'A', 'Db', 'db', 'none', ''].map((name) => `Node == "${name}"`))

function catalog() {
  const cluster = makeCluster()
  const nodes = { b: '10.0.0.1', a: '10.0.0.1', Db: 'FE80::1', moved: '10.0.0.9' }
  for (const [Node, Address] of Object.entries(nodes))
    cluster.call('Catalog.Register', aRegistration({ Node, Address }))
  cluster.call('Catalog.Register', aRegistration({ Node: 'moved', Address: '10.0.0.10' }))
  return cluster
}

test('the result, and whether ACLs have hidden a node, are those of a scan', () => {
  const onlyA: Authorizer = { all: false, allowed: (_resource, _access, name) => name === 'a' }
  for (const cluster of [makeCluster(), catalog()]) {
    for (const authorizer of [allowAll, onlyA]) {
      const list = (Filter: string) => {
        const tracker = new DenialTracker(authorizer)
        return [cluster.call('Catalog.ListNodes', { Filter }, tracker), tracker.denied]
      }
      for (const filter of FILTERS) assert.deepEqual(list(filter), list(`${filter} and ${filter}`), filter)
    }
  }
})

test('it reads no other node but the first', (t) => {
  catalog().store.read((txn) => {
    const [first] = txn.prefix('nodes', '')
    t.mock.method(txn, 'prefix', function* () {
      yield first
      assert.fail('the table was scanned')
    })
    for (const Filter of FILTERS) catalogMethods['Catalog.ListNodes'].run(txn, { Filter }, allowAll)
  })
})
