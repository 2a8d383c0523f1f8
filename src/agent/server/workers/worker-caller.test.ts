/** Which reads a worker serves itself, and that it catches up after it has checked the lease. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { methods } from '../../../core/methods/index.ts'
import { nodeHost } from '../../../host/node.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import { UNRESTRICTED } from '../../acl/resolved-token.ts'
import { loadConfig } from '../../config/build.ts'
import { SharedStatus } from './shared-status.ts'
import { workerCaller } from './worker-caller.ts'

const LEADER = { isLeader: () => true, knowsLeader: () => true, isCaughtUp: () => true, freshUntil: () => null }
const FOLLOWER = { ...LEADER, isLeader: () => false, freshUntil: () => 90 }

function setUp() {
  // With the thread's scheduler, a slow machine would count as a backlog, and every peek would miss.
  const host = withScheduler({ ...nodeHost(silentLog), now: () => 100 })
  const { config } = loadConfig({ args: ['-dev'], hostname: 'node', interfaces: host.interfaces() })
  const main = new SharedStatus(host.now)
  const status = new SharedStatus(host.now, main.memory)
  const steps: string[] = []
  const { leaseHolds } = SharedStatus.prototype
  status.leaseHolds = () => steps.push('lease') > 0 && leaseHolds.call(status)
  const world = { loaded: true, leads: true }
  const caller = workerCaller({
    host,
    config,
    methods,
    status,
    store: makeCluster().store,
    resolveToken: () => UNRESTRICTED,
    restoredAt: () => undefined,
    onReload() {},
    catchUp: () => steps.push('catch up') > 0 && world.loaded,
    main: {
      call: async () => void steps.push('main') as never,
      async verifyLeader() {
        steps.push('verify')
        if (!world.leads) throw new Error('deposed')
      },
    },
  })
  /** @returns the last two steps of a read through `peek`, or else `call` */
  async function read(options: QueryOptions & ToDatacenter = {}): Promise<string[]> {
    steps.length = 0
    const args = { Key: 'a', ...options }
    caller.peek('KVS.Get', args) ?? (await caller.call('KVS.Get', args))
    return steps.slice(-2)
  }
  return { main, world, caller, read, steps }
}

test('with a lease, a read catches up after the check', async () => {
  const { main, read } = setUp()
  main.publish(LEADER, 101)
  assert.deepEqual(await read(), ['lease', 'catch up'])
  main.publish(LEADER, Number.POSITIVE_INFINITY)
  assert.deepEqual(await read({ MinQueryIndex: 5, MaxQueryTime: 1 }), ['lease', 'catch up'])
})

test('without a lease, or if consistent, it catches up after a quorum has confirmed the leader', async () => {
  const { main, world, read } = setUp()
  main.publish(LEADER, 101)
  assert.deepEqual(await read({ RequireConsistent: true }), ['verify', 'catch up'])
  for (const end of [100, Number.NEGATIVE_INFINITY]) {
    main.publish(LEADER, end)
    assert.deepEqual(await read(), ['verify', 'catch up'])
  }
  world.leads = false
  assert.deepEqual(await read(), ['verify', 'main'])
})

test('a follower serves only stale reads, and only once it has caught up', async () => {
  const { main, caller, read } = setUp()
  main.publish(FOLLOWER, undefined)
  assert.deepEqual(await read(), ['main'])
  assert.equal(caller.peek('KVS.Get', { Key: 'a', AllowStale: true })?.LastContact, 10e6)
  main.publish({ ...FOLLOWER, isCaughtUp: () => false }, undefined)
  assert.deepEqual(await read({ AllowStale: true }), ['main'])
})

test('the main thread serves other datacenters, and everything while the state is loading', async () => {
  const { main, world, read } = setUp()
  main.publish(LEADER, 101)
  assert.deepEqual(await read({ Datacenter: 'dc2' }), ['main'])
  world.loaded = false
  assert.deepEqual(await read({ AllowStale: true }), ['catch up', 'main'])
})

test('the main thread serves the health history, which only it records', async () => {
  const { main, caller, steps } = setUp()
  main.publish(LEADER, 101)
  assert.equal(caller.peek('Internal.HealthHistory', {}), undefined)
  await caller.call('Internal.HealthHistory', {})
  assert.deepEqual(steps, ['main'])
})

test('a waiting read goes to the main thread when its server no longer leads', async (t) => {
  const { main, caller, steps } = setUp()
  t.after(caller.stop)
  main.publish(LEADER, Number.POSITIVE_INFINITY)
  const reply = caller.call('KVS.Get', { Key: 'a', MinQueryIndex: 5 })
  main.publish(FOLLOWER, undefined)
  await reply
  assert.equal(steps.at(-1), 'main')
})

test('the main thread repeats a stale blocking query that ends while its server is cut off', async () => {
  const { main, read } = setUp()
  const blocking = { AllowStale: true, MinQueryIndex: 5, MaxQueryTime: 1 }
  main.publish(FOLLOWER, undefined)
  assert.notEqual((await read(blocking)).at(-1), 'main')
  main.publish({ ...FOLLOWER, knowsLeader: () => false }, undefined)
  assert.equal((await read(blocking)).at(-1), 'main')
})
