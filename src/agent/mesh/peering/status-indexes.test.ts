/** How changes of a peering's status reach blocking queries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STREAM_INDEX_KEY } from '../../../core/store/peering/peering.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { World } from '../../../sim/world.ts'
import { makeStatusIndexes } from './status-indexes.ts'

test('a flapping stream costs two barriers a second, and its last change is not lost', async () => {
  const world = new World()
  const { host, store } = new PeerCluster(world)
  const barrier = async () => store.advance(store.applied + 1)
  const indexes = makeStatusIndexes({ host, store, replica: { barrier } })
  for (let ms = 0; ms < 2_000; ms += 10) world.at(ms, () => indexes.raise('a'))
  await world.run(1_995)
  assert.deepEqual([indexes.of('a'), indexes.of('b')], [4, 0])
  const woken: number[] = []
  store.watch(store.trace((txn) => txn.tableIndex(STREAM_INDEX_KEY)).watchSet, () => woken.push(indexes.of('a')))
  await world.run(60_000)
  assert.deepEqual([woken, store.applied], [[5], 5])
})
