/** Tests when the leader deregisters nodes that gossip does not know. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { NO_CHECK, SERF_HEALTH } from '../../../model/catalog/health.ts'
import type { Command } from '../../../model/command.ts'
import { reconcileDuty } from './reconcile.ts'

async function restartedLeader(externalNodes = 0, retryIntervalMs = 30_000) {
  const store = makeStore(memoryRows())
  const Check = { ...NO_CHECK, Node: 'client', CheckID: SERF_HEALTH, Name: 'serf', Status: 'passing' }
  store.apply(1, { type: 'Register', body: { Node: 'client', Address: '10.0.0.1', Check } })
  for (let n = 0; n < externalNodes; n++)
    store.apply(2 + n, { type: 'Register', body: { Node: `external-${n}`, Address: '10.0.0.2' } })
  const state = { now: 0, proposed: [] as string[], lookups: 0, members: [] as never[], isSlow: false }
  const timers = new Set<{ at: number; run(): void }>()
  const host = withScheduler({
    metrics: NO_METRICS,
    now: () => state.now,
    soon: (run: () => void) => void setImmediate(run),
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.add(timer)
      return () => timers.delete(timer)
    },
  })
  const duty = reconcileDuty({
    config: { nodeName: 'server', datacenter: 'dc1', gossip: { lan: { join: { retryIntervalMs } } } } as never,
    host: host as never,
    store,
    log: silentLog,
    members: () => state.members,
    named(name) {
      state.lookups += 1
      return state.members.filter((member: SerfMember) => member.name === name)
    },
    reportedGoneAt: () => undefined,
    isPeer: () => false,
    serversUpdateCauses: () => true,
    isCaughtUp: () => true,
    async propose(command: Command) {
      if (command.type === 'Register' && command.body.Node === 'refused') throw new Error('memory is full')
      state.proposed.push(command.type === 'Register' ? command.body.Check!.Status : command.type)
      if (state.isSlow) await tick()
      return store.apply(store.applied + 1, command)
    },
  })
  duty.start()
  await duty.all()
  async function advance(ms: number) {
    state.now += ms
    for (const timer of [...timers]) if (timer.at <= state.now && timers.delete(timer)) timer.run()
    await tick()
  }
  return { state, store, duty, timers, advance }
}

for (const [retryIntervalMs, graceMs] of [
  [1000, 60_000],
  [30_000, 60_000],
  [100_000, 130_000],
] as const) {
  test(`with a retry_interval of ${retryIntervalMs} ms, an unknown node keeps its health, fails and is reaped`, async () => {
    const { state, advance } = await restartedLeader(0, retryIntervalMs)
    await advance(graceMs - 1000)
    assert.deepEqual(state.proposed, [])
    await advance(1000)
    assert.deepEqual(state.proposed, ['critical'])
    await advance(graceMs - 1000)
    assert.deepEqual(state.proposed, ['critical'])
    await advance(1000)
    assert.deepEqual(state.proposed, ['critical', 'Deregister'])
  })
}

test('a new term does not prolong the grace period', async () => {
  const { state, duty, advance } = await restartedLeader()
  duty.stop()
  await advance(60_000)
  duty.start()
  await duty.all()
  assert.deepEqual(state.proposed, ['critical'])
})

test('a node that its agent registers again while it leaves is removed', async () => {
  const { state, store, duty, advance } = await restartedLeader()
  state.members = [{ name: 'client', status: 'left', tags: { dc: 'dc1', role: 'node' }, vsn: [] } as never]
  duty.onMember('leave', state.members[0]!)
  await advance(1000)
  store.apply(store.applied + 1, { type: 'Register', body: { Node: 'client', Address: '10.0.0.1' } })
  await advance(1000)
  assert.deepEqual(state.proposed, ['Deregister'])
  await advance(1000)
  assert.deepEqual(state.proposed, ['Deregister', 'Deregister'])
})

for (const [statuses, expected] of [
  [
    ['failed', 'alive'],
    ['critical', 'passing'],
  ],
  [
    ['left', 'alive'],
    ['Deregister', 'passing'],
  ],
  [['failed', 'alive', 'failed'], ['critical']],
] as const) {
  test(`the catalog gets the last status of a member that is ${statuses.join(', then ')} during one write`, async () => {
    const { state, duty } = await restartedLeader()
    state.isSlow = true
    for (const status of statuses) {
      state.members = [
        { name: 'client', addr: '10.0.0.1', status, tags: { dc: 'dc1', role: 'node' }, vsn: [] } as never,
      ]
      duty.onMember(({ alive: 'join', left: 'leave', failed: 'failed' } as const)[status], state.members[0]!)
    }
    await tick()
    assert.deepEqual(state.proposed, expected)
  })
}

test('a refused registration does not keep an unknown node passing', async () => {
  const { state, duty, advance } = await restartedLeader()
  duty.stop()
  state.members = [
    { name: 'refused', addr: '10.0.0.3', status: 'alive', tags: { dc: 'dc1', role: 'node' }, vsn: [] } as never,
  ]
  duty.start()
  await duty.all()
  await advance(60_000)
  assert.deepEqual(state.proposed, ['critical'])
})

test('no timer outlives the leadership', async () => {
  const { duty, timers } = await restartedLeader()
  duty.stop()
  assert.equal(timers.size, 0)
})

test('the search for unknown nodes among many external ones runs in time slices', async () => {
  const { state, duty } = await restartedLeader(3000)
  state.now += 120_000
  state.lookups = 0
  const round = duty.all()
  assert.ok(state.lookups > 0 && state.lookups < 1000, `${state.lookups} nodes in the first slice`)
  await round
  assert.deepEqual(state.proposed, ['Deregister'])
})
