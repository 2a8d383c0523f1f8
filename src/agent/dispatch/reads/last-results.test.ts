/** Which blocking queries sleep through an equal result. test/sim/watchers.test.ts covers every read method. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { catalogMethods } from '../../../core/methods/catalog/catalog.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { staticToken, UNRESTRICTED } from '../../acl/resolved-token.ts'
import { BlockingQueries } from './blocking-queries.ts'
import { LastResults } from './last-results.ts'

function setUp(otherNodes: number) {
  const store = makeStore(memoryRows())
  const timers: (() => void)[] = []
  const wake = (_at: number, run: () => void) => {
    timers.push(run)
    return () => {}
  }
  const reads = new BlockingQueries(
    withScheduler({ now: () => 0, soon: (run: () => void) => void setImmediate(run), wake }),
    store,
  )
  const register = (Node: string, rack: string) =>
    store.apply(store.applied + 1, { type: 'Register', body: { Node, Address: '::1', NodeMeta: { rack } } })
  for (let i = 0; i <= otherNodes; i++) register(`n${i}`, i === 0 ? 'a' : 'b')
  const watch = (minIndex: number, token = UNRESTRICTED) => {
    const args = { NodeMetaFilters: { rack: 'a' }, MinQueryIndex: minIndex }
    const wait: Parameters<typeof reads.blockingRead>[3] = { minIndex, until: 1e9 }
    const found = reads.blockingRead(catalogMethods['Catalog.ListNodes'], args, token, wait)
    let hasEnded = false
    void found.then(() => (hasEnded = true))
    const settled = async () => {
      do await new Promise(setImmediate)
      while (!hasEnded && !wait.read?.isCurrent)
      return hasEnded ? 'returned' : 'waits'
    }
    return { found, settled }
  }
  return { store, timers, register, watch }
}

for (const [how, otherNodes] of [
  ['at once', 1],
  ['in slices', 5_000],
] as const) {
  test(`a query that runs ${how} sleeps through equal results, and returns the latest index at its timeout`, async () => {
    const { store, timers, register, watch } = setUp(otherNodes)
    const query = watch(store.applied)
    for (const name of ['x', 'y', 'z']) {
      assert.equal(await query.settled(), 'waits')
      register(name, 'b')
    }
    assert.equal(await query.settled(), 'waits')
    timers[0]!()
    assert.equal((await query.found)!.Index, store.applied)
  })

  test(`a query that runs ${how} returns if its client has read with earlier permissions`, async () => {
    const { store, register, watch } = setUp(otherNodes)
    const queries = [0, 1].map((later) => watch(store.applied, { ...UNRESTRICTED, changedAt: store.applied + later }))
    for (const query of queries) await query.settled()
    register('x', 'b')
    assert.deepEqual(await Promise.all(queries.map((query) => query.settled())), ['waits', 'returned'])
  })

  test(`a query that runs ${how} wakes only once for a token that the primary datacenter has resolved`, async () => {
    const { store, register, watch } = setUp(otherNodes)
    const token = staticToken({ ...UNRESTRICTED.authorizer }, EMPTY_TOKEN)
    for (const [i, expected] of ['returned', 'waits'].entries()) {
      const query = watch(store.applied, token)
      await query.settled()
      register(`x${i}`, 'b')
      assert.equal(await query.settled(), expected)
    }
  })

  test(`a query that runs ${how} returns if its client may hold a result that this server has skipped`, async () => {
    const { store, register, watch } = setUp(otherNodes)
    // The second client has read from a server that is one entry ahead.
    const [local, ahead] = [watch(store.applied), watch(store.applied + 1)]
    assert.deepEqual([await local.settled(), await ahead.settled()], ['waits', 'waits'])
    register('x', 'a')
    register('x', 'b')
    assert.equal((await ahead.found)!.Nodes!.length, 1)
    assert.equal(await local.settled(), 'waits')
    register('x', 'a')
    assert.equal((await local.found)!.Nodes!.length, 2)
  })
}

test('a result that is too large to compare within a tick is not retained', () => {
  for (const [length, expected] of [
    [10_000, 1],
    [30_000, undefined],
  ] as const) {
    const results = new LastResults()
    const compared = { Nodes: Array.from({ length }, () => 0) }
    results.replace('key', { index: 1, compared, lastRestore: undefined })
    assert.equal(results.replace('key', { index: 2, compared, lastRestore: undefined }), expected)
  }
})
