import assert from 'node:assert/strict'
import { test } from 'node:test'
import { argumentBytesMax } from './argument-limits.ts'

test('only the methods that carry documents or values take more than a few megabytes', () => {
  const limitOf = (ServiceMethod: string) => argumentBytesMax({ Seq: 1, ServiceMethod })
  assert.deepEqual(['Status.Ping', 'KVS.Get', 'Session.Apply', 'KVS.Apply', 'Catalog.Register'].map(limitOf), [
    256 << 10,
    4 << 20,
    4 << 20,
    10 << 20,
    40 << 20,
  ])
  assert.equal(argumentBytesMax({ Seq: 1, ServiceMethod: 'Txn.Apply' }, 64 << 20), 66 << 20)
})
