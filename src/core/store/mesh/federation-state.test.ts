/** Tests federation states, which a Consul leader writes soon after its election. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FederationState } from '../../../model/mesh/federation-state.ts'
import { memoryRows } from '../engine/memory.ts'
import { makeStore } from '../store.ts'

const state: FederationState = {
  Datacenter: 'dc1',
  MeshGateways: null,
  UpdatedAt: { seconds: 1, nanos: 2, offsetMin: null, offsetSec: 0 },
  PrimaryModifyIndex: 0,
  CreateIndex: 0,
  ModifyIndex: 0,
}

test('keeps one row per datacenter with its CreateIndex, and raises the table index only on changes', () => {
  const store = makeStore(memoryRows())
  const apply = (index: number, Op: 'upsert' | 'delete', State: FederationState | null) =>
    store.apply(index, { type: 'FederationState', body: { Op, State } }).result
  const row = () => store.read((txn) => txn.get('federation-states', 'dc1'))
  const tableIndex = () => store.read((txn) => txn.tableIndex('federation-states'))

  assert.deepEqual(apply(5, 'upsert', state), { kind: 'bool', value: true })
  assert.deepEqual(row(), { ...state, CreateIndex: 5, ModifyIndex: 5, PrimaryModifyIndex: 5 })
  apply(7, 'upsert', { ...state, Datacenter: 'DC1', PrimaryModifyIndex: 3 })
  assert.deepEqual(row(), { ...state, Datacenter: 'DC1', CreateIndex: 5, ModifyIndex: 7, PrimaryModifyIndex: 3 })
  apply(8, 'delete', { ...state, Datacenter: 'dc2' })
  assert.equal(tableIndex(), 7)
  apply(9, 'delete', state)
  assert.deepEqual([row(), tableIndex()], [undefined, 9])
  assert.equal(apply(10, 'upsert', null).kind, 'failed')
  assert.equal(apply(11, 'upsert', { ...state, Datacenter: '' }).kind, 'failed')
  assert.equal(tableIndex(), 9)
})
