/** The memory of KV entries and their history follows what is live, whatever was written before. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VersionLog } from '../kv-history/version-log.ts'
import { sampleEntry } from '../testing/samples.ts'
import { hashKey, KeyHash } from './key-hash.ts'
import { memoryRows } from './memory.ts'

const MB = 1 << 20
const ROUND_BYTES = 2 * MB
/** Each is in another size class than the one before. */
const SIZES = Array.from({ length: 12 }, (_, round) => Math.round(600 * 1.26 ** round))

const entry = (key: string, bytes: number, n: number) => sampleEntry(key, { Value: new Uint8Array(bytes).fill(n) })
const countOf = (bytes: number) => Math.floor(ROUND_BYTES / bytes)

for (const [what, isKept] of [
  ['all are deleted', () => false],
  ['a few of each page survive', (n: number) => n % 16 === 0],
] as const) {
  test(`values of growing sizes leave no memory behind if ${what}`, () => {
    const rows = memoryRows()
    const kept = new Map<string, unknown>()
    let keptBytes = 0
    for (const bytes of SIZES) {
      rows.write((txn) => {
        for (let n = 0; n < countOf(bytes); n++) {
          const row = entry(`${isKept(n) ? 'kept' : 'gone'}/${bytes}/${n}`, bytes, n)
          txn.put('kvs', row)
          if (!isKept(n)) continue
          kept.set(row.Key, row)
          keptBytes += bytes
        }
      })
      rows.write((txn) => txn.deleteUnder('kvs', 'gone/'))
    }
    while (rows.reclaim());
    const heldBytes = bufferBytesOf(rows)
    assert.ok(heldBytes < 1.5 * keptBytes + 2 * MB, `${heldBytes} bytes are held for ${keptBytes}`)
    assert.ok(Math.abs(rows.packedBytes() - heldBytes) < MB / 10, `${rows.packedBytes()} bytes are reported`)
    rows.read((txn) => assert.deepEqual(new Map([...txn.prefix('kvs', '')].map((row) => [row.Key, row])), kept))
  })
}

test('a snapshot reads the same while the pages of its entries are packed and filled again', () => {
  const rows = memoryRows()
  const all = Array.from({ length: 1000 }, (_, n) => entry(`k/${1000 + n}`, 1000, n))
  const putAll = (rowsToPut: typeof all) => rows.write((txn) => rowsToPut.map((row) => txn.put('kvs', row)))
  putAll(all)
  rows.write((txn) => all.map(({ Key }, n) => n % 10 > 0 && txn.delete('kvs', Key)))
  const before = rows.packedBytes()
  const snapshot = rows.snapshot()
  const expected = all.filter((_, n) => n % 10 === 0)
  rows.write((txn) => txn.deleteUnder('kvs', 'k/'))
  while (rows.reclaim());
  assert.ok(rows.packedBytes() < before / 3)
  assert.deepEqual([...snapshot.prefix('kvs', '')], expected)
  putAll(all.map(({ Key }) => entry(Key, 1000, 255)))
  assert.deepEqual([...snapshot.prefix('kvs', '')], expected)
})

test('the history gives up the memory of dropped versions and of their keys, also under an open view', () => {
  const log = new VersionLog()
  const append = (key: string, index: number, bytes: number) => {
    const origin = { index, time: index, timed: true, accessor: '' }
    const record = { key, change: origin, previous: origin, before: entry(key, bytes, index), purge: false }
    return log.append(record, 0, log.newest(key))
  }
  const addresses = Array.from({ length: 20_000 }, (_, n) => append(`k/${n}`, n + 1, 100 + (n >> 11) * 150))
  const kept = addresses.filter((_, n) => n % 100 === 99)
  for (const [n, address] of addresses.entries()) if (n % 100 < 99) log.drop(address)
  for (const [n, address] of [...kept].entries()) kept.push(append(log.key(address), 30_000 + n, 10))
  const expected = kept.map((address) => log.read(address))
  const { view } = log.view(40_000)
  while (log.compact());
  const heldBytes = bufferBytesOf(log)
  assert.ok(heldBytes < 3 * MB, `${heldBytes} bytes are held`)
  assert.ok(longestArray(log) < 1000, `an array has ${longestArray(log)} elements`)
  for (let n = 0; n < 2000; n++) append(`later/${n}`, 50_000 + n, 500)
  assert.deepEqual(
    [...view.inOrder([0])].map((address) => view.read(address)),
    expected,
  )
  for (const address of kept.slice(200)) assert.equal(log.newest(log.key(address)), address)
})

test('the hash table shrinks with its keys', () => {
  const keys = Array.from({ length: 20_000 }, (_, n) => `k/${n}`)
  const table = new KeyHash({ hasKey: (address, key) => keys[address] === key })
  for (const [address, key] of keys.entries()) table.add(hashKey(key), address)
  for (const key of keys.slice(100)) table.remove(key, hashKey(key))
  assert.ok(bufferBytesOf(table) < 16 << 10)
  for (const [n, key] of keys.entries()) assert.equal(table.get(key, hashKey(key)), n < 100 ? n : -1)
})

/** All objects that the root refers to, other than through closures and private names. */
function reachable(root: object): Set<object> {
  const found = new Set([root])
  for (const object of found) {
    if (ArrayBuffer.isView(object)) found.add(object.buffer)
    else {
      for (const value of object instanceof Map || object instanceof Set ? object.values() : Object.values(object))
        if (typeof value === 'object' && value !== null) found.add(value)
    }
  }
  return found
}

function bufferBytesOf(root: object): number {
  return [...reachable(root)].reduce((sum, each) => sum + (each instanceof ArrayBuffer ? each.byteLength : 0), 0)
}

function longestArray(root: object): number {
  return Math.max(...[...reachable(root)].map((each) => (Array.isArray(each) ? each.length : 0)))
}
