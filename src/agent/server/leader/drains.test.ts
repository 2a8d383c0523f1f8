/** When the leader ends drains, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, makeCluster } from '../../../../test/support/cluster.ts'
import type { Log } from '../../../base/logging/log.ts'
import { checkKey } from '../../../core/store/engine/tables.ts'
import { MISSING_TARGET_MS, NO_DRAIN_ORDER } from '../../../model/catalog/drain.ts'
import { drainCheckId } from '../../../model/catalog/drain-check.ts'
import { World } from '../../../sim/world.ts'
import { drainsDuty } from './drains.ts'

const HOUR_MS = 3_600_000

function setup() {
  const cluster = makeCluster()
  const world = new World()
  const epoch = cluster.env.now - world.now
  const state = { failures: 0 }
  const duty = drainsDuty({
    datacenter: 'dc1',
    host: { now: () => world.now, date: () => epoch + world.now, wake: (at, run) => world.after(at - world.now, run) },
    store: cluster.store,
    async propose(command) {
      await undefined
      if (state.failures-- > 0) throw new Error('no quorum')
      return cluster.apply(command)
    },
    log: { info() {}, warn() {} } as unknown as Log,
  })
  const register = (Node: string) => cluster.call('Catalog.Register', aRegistration({ Node }))
  function start(Node: string, durationMs = 0): string {
    register(Node)
    const order = { ...NO_DRAIN_ORDER, Node, Reason: 'test', Duration: durationMs * 1e6 }
    return cluster.call('Drain.Start', order).Drains[0]!.ID
  }
  async function drainedAfter(ms: number): Promise<string[]> {
    let isOver = false
    world.after(ms, () => {
      isOver = true
    })
    await world.run(Number.POSITIVE_INFINITY, () => isOver)
    return cluster.call('Drain.List', { Node: '', ServiceName: '' }).Drains.map(({ Node }) => Node)
  }
  duty.start()
  return { cluster, duty, state, register, start, drainedAfter }
}

test('a drain ends at its time, also after a failed proposal, and only on the leader', async () => {
  const { duty, state, start, drainedAfter } = setup()
  start('a', HOUR_MS)
  start('b', 2 * HOUR_MS)
  start('c')
  state.failures = 1
  assert.deepEqual(await drainedAfter(HOUR_MS - 1), ['a', 'b', 'c'])
  assert.deepEqual(await drainedAfter(1000), ['b', 'c'])
  duty.stop()
  assert.deepEqual(await drainedAfter(2 * HOUR_MS), ['b', 'c'])
  duty.start()
  assert.deepEqual(await drainedAfter(2 * MISSING_TARGET_MS), ['c'])
})

test('a drain without an end is removed once its target has been missing for three days in a row', async () => {
  const { cluster, register, start, drainedAfter } = setup()
  start('gone')
  start('returns')
  start('timed', 3 * MISSING_TARGET_MS)
  for (const Node of ['gone', 'returns', 'timed']) cluster.call('Catalog.Deregister', { Node })
  assert.equal((await drainedAfter(MISSING_TARGET_MS - HOUR_MS)).length, 3)
  register('returns')
  await drainedAfter(1000)
  cluster.call('Catalog.Deregister', { Node: 'returns' })
  assert.deepEqual(await drainedAfter(2 * HOUR_MS), ['returns', 'timed'])
})

test("a drain whose check Consul's servers have removed does not come back", async () => {
  const { cluster, duty, start, drainedAfter } = setup()
  const key = checkKey('a', drainCheckId(start('a')))
  const rows = cluster.store.read(
    (txn) => [[...txn.prefix('nodes', '')], [...txn.prefix('system-metadata', '')]] as const,
  )
  cluster.store.restore(cluster.store.applied, (txn) => {
    for (const node of rows[0]) txn.put('nodes', node)
    for (const entry of rows[1]) txn.put('system-metadata', entry)
  })
  duty.start()
  assert.deepEqual(await drainedAfter(1), ['a'])
  assert.deepEqual(await drainedAfter(1000), [])
  assert.equal(
    cluster.store.read((txn) => txn.get('checks', key)),
    undefined,
  )
})
