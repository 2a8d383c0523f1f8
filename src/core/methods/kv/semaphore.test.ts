import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anEntry } from '../../../../test/support/cluster.ts'
import { SEMAPHORE_FLAGS } from '../../../model/kv/semaphore.ts'
import { memoryRows } from '../../store/engine/memory.ts'
import { makeStore } from '../../store/store.ts'
import { takesDelayedSlot } from './semaphore.ts'

const entry = (value: string, Flags = SEMAPHORE_FLAGS) => ({
  ...anEntry({ Key: 'jobs/.lock' }),
  Flags,
  Value: Buffer.from(value),
})
const list = (...holders: string[]) =>
  JSON.stringify({ Limit: 2, Holders: Object.fromEntries(holders.map((holder) => [holder, true])) })

test('only a new holder in place of one whose lock delay lasts has to wait', () => {
  const store = makeStore(memoryRows())
  store.apply(1, { type: 'KVS', body: { Op: 'set', DirEnt: entry(list('ended', 'alive')) } })
  const waits = (value: string, flags?: bigint, delayed = 'jobs/ended') =>
    store.read((txn) => takesDelayedSlot(txn, entry(value, flags), { lockDelayed: (key) => key === delayed }))
  assert.equal(waits(list('alive', 'new')), true)
  assert.equal(waits(list('alive', 'new'), undefined, 'jobs/other'), false)
  assert.equal(waits(list('ended', 'new')), false)
  assert.equal(waits(list()), false)
  assert.equal(waits(list('alive', 'new'), 0n), false)
  for (const value of ['', '{', 'null', '{"Holders":7}']) assert.equal(waits(value), false)
})
