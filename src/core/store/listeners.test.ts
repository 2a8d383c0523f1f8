import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from './engine/memory.ts'
import { makeStore } from './store.ts'
import { sampleEntry } from './testing/samples.ts'

for (const kind of ['listener', 'watch']) {
  test(`after a ${kind} has thrown, the others get the commit and all start over`, () => {
    const store = makeStore(memoryRows())
    const events: string[] = []
    const bug = () => assert.fail('bug')
    const watch = (key: string, wake: (replaced: boolean) => void) =>
      store.watch(store.trace((txn) => txn.get('kvs', key)).watchSet, wake)
    if (kind === 'listener') store.onCommit(bug)
    else watch('a', bug)
    let errors = 0
    store.onListenerError(() => errors++)
    store.onCommit(({ index }) => events.push(`commit ${index}`))
    store.onReplace(bug)
    store.onReplace(() => events.push('replaced'))
    for (const key of ['a', 'b']) watch(key, (replaced) => events.push(`${key} ${replaced}`))
    store.batch(() => store.apply(1, { type: 'KVS', body: { Op: 'set', DirEnt: sampleEntry('a') } }))
    assert.deepEqual(events, ['commit 1', 'a false', 'replaced', 'b true'])
    assert.deepEqual([errors, store.applied, store.count('kvs')], [2, 1, 1])
  })
}

test('a listener by table gets each commit to its tables once, in the order of subscription', () => {
  const store = makeStore(memoryRows())
  const events: string[] = []
  const stop = store.onChange(['kvs', 'tombstones'], ({ index }) => events.push(`both ${index}`))
  store.onCommit(({ index }) => events.push(`all ${index}`))
  store.onChange(['tombstones'], ({ index }) => events.push(`tombstones ${index}`))
  const apply = (Op: 'set' | 'delete') =>
    store.apply(store.applied + 1, { type: 'KVS', body: { Op, DirEnt: sampleEntry('a') } })
  apply('set')
  apply('delete')
  stop()
  apply('set')
  assert.deepEqual(events, ['both 1', 'all 1', 'both 2', 'all 2', 'tombstones 2', 'all 3'])
})
