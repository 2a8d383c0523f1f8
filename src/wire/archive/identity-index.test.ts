import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../test/support/cluster.ts'
import type { Store } from '../../core/store/store.ts'
import { IDENTITY_KEY } from '../../model/cluster/identity.ts'
import { encodeState, StateReader } from './snapshot.ts'
import { StateCounter } from './tally.ts'
import { UnknownFinder } from './unknown-finder.ts'

const RECORD = { ClusterID: 'a'.repeat(16), DataID: 'b'.repeat(16), Servers: ['10.0.0.1:8300'] }

const rowsOf = (store: Store) => store.read((txn) => [...txn.prefix('system-metadata', ''), ...txn.prefix('index', '')])

for (const keys of [[IDENTITY_KEY], [IDENTITY_KEY, 'other']]) {
  test(`a snapshot keeps the identity, and hides it from Consul 1.8 only if it is alone: ${keys}`, () => {
    const { store, apply } = makeCluster()
    for (const Key of [...keys, IDENTITY_KEY]) {
      const Entry = { Key, Value: JSON.stringify(RECORD), CreateIndex: 0, ModifyIndex: 0 }
      apply({ type: 'SystemMetadata', body: { Op: 'upsert', Entry } })
    }
    const before = rowsOf(store)
    const { rows, applied } = store.snapshot()
    const state = Buffer.concat([...encodeState(rows, applied, [])])
    const [counter, finder] = [new StateCounter(), new UnknownFinder()]
    counter.push(state)
    finder.push(state)
    assert.equal(
      counter.finish().records.some(({ name }) => name === 'SystemMetadata'),
      keys.length > 1,
    )
    assert.deepEqual(finder.identity, RECORD)
    store.restore(applied, (txn) => new StateReader(txn, applied).push(state))
    assert.deepEqual(rowsOf(store), before)
  })
}
