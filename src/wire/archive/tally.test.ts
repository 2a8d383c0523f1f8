import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { readArchive } from './archive.ts'
import { SnapshotError } from './snapshot.ts'
import { StateCounter, type StateTally } from './tally.ts'

async function* archive() {
  yield readFileSync(new URL('testdata/snapshot-a.tar.gz', import.meta.url))
}
const chunks: Uint8Array[] = []
await readArchive(archive(), (bytes) => void chunks.push(bytes.slice()))
const STATE = Buffer.concat(chunks)

function tally(parts: Iterable<Uint8Array>, keysBy?: { depth: number; prefix: string }): StateTally {
  const counter = new StateCounter(keysBy)
  for (const part of parts) counter.push(part)
  return counter.finish()
}

test('attributes every byte to a record type, and sorts the largest first', () => {
  const { records, bytes, keys } = tally([STATE])
  assert.equal(bytes, STATE.length)
  assert.deepEqual(keys, [])
  assert.deepEqual(
    records.map((each) => each.bytes),
    records.map((each) => each.bytes).sort((a, b) => b - a),
  )
  const count = Object.fromEntries(records.map((each) => [each.name, each.count]))
  assert.ok(count.Register! > 1 && count.KVS! > 1 && count.Index! > 1, JSON.stringify(count))
  assert.deepEqual(
    records.filter(({ name }) => name.startsWith('Unknown')),
    [],
  )
})

test('groups keys by prefix', () => {
  const all = tally([STATE], { depth: 1, prefix: '' })
  const kvs = all.records.find(({ name }) => name === 'KVS')!
  assert.deepEqual([all.keyBytes, all.keys.reduce((sum, { count }) => sum + count, 0)], [kvs.bytes, kvs.count])
  const [first] = all.keys
  const below = tally([STATE], { depth: 9, prefix: first!.name })
  assert.ok(below.keys.every(({ name }) => name.startsWith(first!.name)))
  assert.ok(below.keys.length > 0 && below.keyBytes <= all.keyBytes)
})

test('gives the same counts however the state is split', async () => {
  const expected = tally([STATE], { depth: 2, prefix: '' })
  await fc.assert(
    fc.property(fc.array(fc.nat(STATE.length), { maxLength: 12 }), (at) => {
      const edges = [0, ...at.sort((a, b) => a - b), STATE.length]
      const parts = edges.slice(1).map((edge, i) => STATE.subarray(edges[i], edge))
      assert.deepEqual(tally(parts, { depth: 2, prefix: '' }), expected)
    }),
  )
})

test('rejects a malformed or truncated state', () => {
  for (const part of [STATE.subarray(0, -1), Buffer.from([0xc1]), Buffer.alloc(0)]) {
    assert.throws(() => tally([part]), SnapshotError)
  }
})
