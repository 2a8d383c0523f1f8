/** The pure parts of the copying, between two stores. test/sim/kv-replication.test.ts runs them between servers. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { anEntry, makeCluster } from '../../../test/support/cluster.ts'
import { seededRandom } from '../../base/random.ts'
import { drain } from '../../base/slices.ts'
import type { RestoreOp } from '../../model/kv/history.ts'
import type { SpanContent } from '../../model/sites/kv-replication.ts'
import { kvTableIndex } from '../store/kv/kv.ts'
import { Journal } from './journal.ts'
import { beginEpoch, continues, hasOwnWrites, newRecord } from './lineage.ts'
import { CopyPlan } from './plan.ts'
import { coversPrefix, Digester, differingSpans, digestPrefix, readSpans } from './spans.ts'

const PREFIX = 'é/'
const newHash = () => createHash('sha256')

function makeSite() {
  const { store, apply } = makeCluster()
  const write = (Op: 'set' | 'delete' | 'delete-tree', Key: string, value = '', Flags = 0n) =>
    apply({
      type: 'KVS',
      body: { Datacenter: '', Token: '', Op, DirEnt: anEntry({ Key, Value: Buffer.from(value), Flags }) },
    })
  const content = () =>
    store.read((txn) =>
      Array.from(txn.prefix('kvs', ''), ({ Key, Value, Flags }) => [Key, Value?.length ?? 0, Flags] as const),
    )
  function take(contents: SpanContent[]): RestoreOp[] {
    const ops: RestoreOp[] = []
    store.read((txn) => drain(new CopyPlan(txn, PREFIX, (op) => ops.push(op)).add(contents)))
    const Runs = [{ bytes: new Uint8Array(), ops: () => ops }]
    assert.deepEqual(
      store.apply(store.applied + 1, { type: 'KVRestore', body: { Prefix: PREFIX, Count: ops.length, Runs } }).result,
      { kind: 'bool', value: true },
    )
    return ops
  }
  return { store, write, content, take }
}

test('changes and comparisons both give a copy exactly the keys of the prefix', () => {
  const random = seededRandom(1)
  const pick = <T>(...choices: T[]) => choices[random.int(choices.length)]!
  const name = () =>
    pick('é', 'é/', 'é/', 'é/', 'é0') +
    Array.from({ length: random.int(3) }, () => pick('a', '/', '\0', '\uffff', '😀')).join('')
  const [source, follower, comparer] = [makeSite(), makeSite(), makeSite()]
  const journal = new Journal(PREFIX, 0)
  source.store.onChange(['kvs'], ({ index, changes }) => journal.record(index, changes))
  let [position, mostSpans] = [0, 0]
  for (let round = 0; round < 150; round++) {
    for (let count = random.int(12); count > 0; count--) {
      const op = random.int(15) === 0 ? 'delete-tree' : pick('set', 'set', 'set', 'delete' as const)
      source.write(op, name(), 'x'.repeat(pick(0, 1, 2, 150_000)), pick(0n, 1n))
    }
    source.store.read((txn) => {
      follower.take(drain(readSpans(txn, PREFIX, journal.changedSince(position)!))!)
      position = kvTableIndex(txn)
      const digests = drain(digestPrefix(txn, PREFIX, newHash))
      assert.ok(coversPrefix(PREFIX, digests))
      mostSpans = Math.max(mostSpans, digests.length)
      for (const { at } of comparer.store.read((own) => drain(differingSpans(own, PREFIX, digests, newHash))))
        assert.notEqual(comparer.take(drain(readSpans(txn, PREFIX, [digests[at]!]))!).length, 0)
    })
    const wanted = source.content().filter(([key]) => key.startsWith(PREFIX))
    assert.deepEqual([follower.content(), comparer.content()], [wanted, wanted])
    assert.ok(journal.isUnchangedSince(position))
  }
  assert.ok(mostSpans > 1)
})

test('a reply without spans deletes nothing, and one that leaves the prefix is refused', () => {
  const copy = makeSite()
  copy.write('set', `${PREFIX}a`)
  assert.deepEqual(copy.take([]), [])
  assert.ok(!coversPrefix(PREFIX, []))
  const [whole] = copy.store.read((txn) => drain(digestPrefix(txn, PREFIX, newHash)))
  const entry = (Key: string) => ({ Key, Value: null, Flags: 0n })
  const invalid = [
    { From: '' },
    { To: '\u0100' },
    { Entries: [entry('other')] },
    { Entries: [entry('é/b'), entry('é/a')] },
  ]
  for (const fields of invalid) assert.throws(() => copy.take([{ ...whole!, Entries: [], ...fields }]), /out of order/)
})

test('a journal that has forgotten a change says so', () => {
  const journal = new Journal('a/', 10)
  assert.equal(journal.changedSince(9), undefined)
  for (let index = 11; index < 5011; index++)
    journal.record(index, [{ table: 'kvs', key: `a/${index}`, after: anEntry({ Key: 'a' }) }])
  assert.equal(journal.changedSince(10), undefined)
  assert.equal(journal.changedSince(3010)?.length, 2000)
})

test('a source continues a copy only if its epoch has got as far', () => {
  const first = beginEpoch(newRecord(1), { Epoch: 'first', Index: 0 })
  const second = beginEpoch(first, { Epoch: 'second', Index: 20 })
  const source = { Epoch: 'second', Index: 90, Ancestors: second.Ancestors }
  const copyAt = (Epoch: string, Index: number) => ({
    ...first,
    Stage: 'complete' as const,
    Position: { Epoch, Index },
  })
  const copies = [copyAt('first', 20), copyAt('second', 90), copyAt('first', 21), copyAt('undone', 5), first]
  assert.deepEqual(
    copies.map((copy) => continues(source, copy)),
    [true, true, false, false, false],
  )
  assert.deepEqual(beginEpoch(copyAt('first', 20), { Epoch: 'promoted', Index: 99 }).Ancestors, [])
})

test('a write that another release has accepted into a copy is noticed', () => {
  const copy = makeSite()
  copy.write('set', `${PREFIX}earlier`)
  const written = new Digester(newHash)
  written.add({ Key: `${PREFIX}a`, Value: Buffer.from('copied'), Flags: 0n })
  const record = { ...newRecord(1), ModifyIndex: copy.store.applied, Written: written.digest() }
  const isNoticed = () => copy.store.read((txn) => drain(hasOwnWrites(txn, PREFIX, record, newHash)))
  assert.equal(isNoticed(), false)
  copy.write('set', `${PREFIX}a`, 'copied')
  assert.equal(isNoticed(), false)
  copy.write('set', `${PREFIX}a`, 'own')
  assert.equal(isNoticed(), true)
})
