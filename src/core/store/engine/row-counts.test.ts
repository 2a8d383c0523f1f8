import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceRow } from '../../../model/catalog/catalog.ts'
import { NO_SERVICE } from '../../../model/catalog/service.ts'
import { serviceUsage } from '../catalog/usage.ts'
import { memoryRows } from './memory.ts'
import type { ReadTxn } from './rows.ts'

const instance = (ID: string, Service: string) => ({ Node: 'n', Service: { ...NO_SERVICE, ID, Service } }) as ServiceRow

function counted(txn: ReadTxn): number[] {
  const { Services, ServiceInstances } = serviceUsage(txn).usage
  return [Services, ServiceInstances]
}

test('counts follow renames, rollbacks and deletions, while a snapshot keeps its own', () => {
  const rows = memoryRows()
  rows.write((txn) => {
    for (const [id, name] of Object.entries({ a: 'web', b: 'WEB', c: 'db' })) txn.put('services', instance(id, name))
  })
  const snapshot = rows.snapshot()
  rows.write((txn) => txn.put('services', instance('c', 'web')))
  assert.deepEqual(rows.read(counted), [1, 3])
  assert.throws(
    () =>
      rows.write((txn) => {
        txn.deleteUnder('services', '')
        txn.put('services', instance('d', 'cache'))
        assert.deepEqual(counted(txn), [1, 1])
        throw new RangeError()
      }),
    RangeError,
  )
  assert.deepEqual(rows.read(counted), [1, 3])
  rows.clear()
  assert.deepEqual(rows.read(counted), [0, 0])
  assert.deepEqual(counted(snapshot), [2, 3])
})

test('usage scans no rows of the catalog', (t) => {
  memoryRows().read((txn) => {
    const scans = [t.mock.method(txn, 'prefix'), t.mock.method(txn, 'by')]
    serviceUsage(txn)
    for (const scan of scans) assert.equal(scan.mock.callCount(), 0)
  })
})
