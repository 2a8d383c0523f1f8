/** Catching up with a backlog of changes. test/sim/kv-history.test.ts compares the feed with a model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeHistoryCluster } from '../../../../test/support/kv-history.ts'
import { seededRandom } from '../../../base/random.ts'
import type { Store } from '../store.ts'
import { type ChangeBatch, changesAfter, type FeedPosition } from './changes.ts'
import { deletedKeys } from './reads.ts'

function readBatch(store: Store, prefix: string, after: FeedPosition, limit: number) {
  return store.read((txn) => {
    const read = changesAfter(txn, prefix, after, limit, undefined)
    for (let slices = 0; ; slices++) {
      const step = read.next()
      if (step.done === true) return { batch: step.value, slices }
    }
  })
}

const behind = ({ Through, ThroughKey, Checked }: ChangeBatch): FeedPosition => ({
  index: Through,
  key: ThroughKey,
  checked: Checked,
})

test('the cost of catching up is proportional to the backlog, also while versions are dropped', () => {
  const { store, put, retain, remove } = makeHistoryCluster()
  retain('', { Versions: 3 })
  retain('a/rare/')
  let after: FeedPosition = { index: store.applied, key: '' }
  const KEYS = 10_000
  for (let n = 0; n < KEYS; n++) put(`a/${n}`, 'v')
  put('a/rare/1', 'v')
  remove('delete-tree', 'a/')
  let [changes, total] = [0, 0]
  for (let more = true; more;) {
    const { batch, slices } = readBatch(store, 'a/', after, 100)
    changes += batch.Changes!.length
    total += slices
    after = behind(batch)
    more = batch.More
    put('busy', String(changes))
  }
  assert.equal(changes, 2 * (KEYS + 1))
  // A pass over the backlog takes 20 slices.
  assert.ok(total < 60, `${total} slices`)
})

test('a reader that continues gets the batches of one that starts at the same position', () => {
  const counts = { gone: 0, batches: 0 }
  for (let seed = 1; seed <= 90; seed++) {
    const random = seededRandom(seed)
    const { store, put, retain, remove, call } = makeHistoryCluster()
    const key = () => `${['a/', 'a/n/', 'b/'][random.int(3)]}${random.int(4)}`
    function write(): void {
      const draw = random.int(60)
      if (draw === 0) call('KVS.Purge', { Key: key(), Recurse: false })
      else if (draw === 1) retain('a/n/', { Versions: 2 + random.int(6) })
      else if (draw < 5) remove('delete-tree', 'a/')
      else put(key(), String(store.applied))
    }
    retain('', { Versions: 8 })
    retain('a/n/')
    let after: FeedPosition = { index: store.applied, key: '' }
    for (let n = 0; n < 30; n++) write()
    for (let round = 0; round < 30; round++) {
      const { rows } = store.snapshot()
      if (random.int(2) === 0) rows.release()
      for (let n = random.int(6); n > 0; n--) write()
      const { batch } = readBatch(store, 'a/', after, 2)
      const fresh = readBatch(store, 'a/', { ...after, checked: 0 }, 2).batch
      assert.deepEqual(batch, fresh, `seed ${seed}`)
      rows.release()
      counts[batch.Gone === null ? 'batches' : 'gone'] += 1
      if (batch.Gone !== null) break
      after = behind(batch)
    }
  }
  assert.ok(counts.gone > 30 && counts.batches > 300, JSON.stringify(counts))
})

test('the search for deleted keys yields while it passes over many others', () => {
  const { store, put, retain } = makeHistoryCluster()
  retain('')
  for (let n = 0; n < 2100; n++) put(`a/${n}`, 'v')
  assert.equal(
    store.read((txn) => [...deletedKeys(txn, 'a/', 10, undefined)].length),
    2,
  )
})
