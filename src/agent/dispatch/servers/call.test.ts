/** How long client agents and followers retry a call whose connections fail. The clock is simulated. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { ConnHandler } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { ConnectionLost, makePool } from '../../network/rpc/pool.ts'
import { type ClientDispatchDeps, clientDispatch } from './client.ts'
import { type LeaderCallsDeps, makeLeaderCalls } from './leader-calls.ts'
import { monitorOf, PLAIN_ROUTING } from './router.testing.ts'

const ATTEMPTS_MAX = 20
const config = { datacenter: 'dc1', rpcHoldTimeout: 7_000, rpcClientTimeout: 60_000, maxQueryTime: 600e9 }
const dialTimeout = () => new ConnectionLost('i/o timeout', false)

/** Each failed attempt takes 10 s. @param failure undefined makes the attempt succeed */
function setUp(failure: (address: string, attempt: number) => Error | undefined) {
  let now = 0
  const tried: string[] = []
  const host = withScheduler({
    now: () => now,
    soon: setImmediate,
    random: seededRandom(1),
    metrics: { counter: () => ({ add() {} }) },
    wake(at: number, run: () => void) {
      const immediate = setImmediate(() => {
        now = Math.max(now, at)
        run()
      })
      return () => clearImmediate(immediate)
    },
  })
  const pool = {
    async call(address: string) {
      if (tried.push(address) > ATTEMPTS_MAX) throw new Error('retried without end')
      const error = failure(address, tried.length)
      if (error === undefined) return 'reply'
      now += 10_000
      throw error
    },
  }
  const servers = ['a', 'b', 'c'].map((name) => ({ name, address: name, failed: false }))
  const monitor = monitorOf([], host, pool.call as never, () => servers.push(servers.shift()!))
  const router = { ...PLAIN_ROUTING, responsive: () => servers, monitor }
  const { ungated: caller } = clientDispatch({
    config,
    host,
    pool,
    sharedReads: pool,
    router,
    log: silentLog,
    routerLog: silentLog,
    onReload() {},
    limit: { take: () => true },
  } as unknown as ClientDispatchDeps)
  const replica = { role: () => ({ leading: false, leader: { address: 'a' } }), onRole() {}, quorumAt: () => null }
  const leader = makeLeaderCalls({ host, config, replica, pool } as unknown as LeaderCallsDeps)
  return {
    tried,
    onClient: (args = {}) => caller.call('KVS.Get', args as never),
    onFollower: (args = {}) => leader.call('KVS.Get', args as never, {}, () => assert.fail('not the leader')),
  }
}

test('a client agent gives up when a firewall drops its connections to all servers', async () => {
  const { onClient, tried } = setUp(dialTimeout)
  await assert.rejects(onClient(), /i\/o timeout/)
  assert.deepEqual(tried, ['a', 'b', 'c', 'a'])
})

test('a follower gives up when a firewall drops its connections to the leader', async () => {
  await assert.rejects(setUp(dialTimeout).onFollower(), { code: 'no-leader' })
})

test('a client agent reaches the last server, although the other dials outlast the hold timeout', async () => {
  assert.equal(await setUp((address) => (address === 'c' ? undefined : dialTimeout())).onClient(), 'reply')
})

test('a call that waits for the dial to a former leader goes to the new one at once', async () => {
  const host = { ...nodeHost(silentLog), dial: () => new Promise(() => {}) }
  const real = makePool(host as never)
  const pool: typeof real = {
    ...real,
    call: (to, ...rest) => (to === 'b:1' ? ('reply' as never) : real.call(to, ...rest)),
  }
  let role = { leading: false, leader: { address: 'a:1' } }
  let announce = (_: typeof role) => {}
  const replica = { role: () => role, onRole: (listener: typeof announce) => (announce = listener) }
  const leader = makeLeaderCalls({ host, config, replica, pool } as unknown as LeaderCallsDeps)
  const reply = leader.call('KVS.Apply', {} as never, {}, () => assert.fail('not the leader'))
  role = { leading: false, leader: { address: 'b:1' } }
  announce(role)
  const first = await Promise.race([reply, new Promise((resolve) => setImmediate(resolve, 'still waiting'))])
  leader.stop()
  real.stop()
  assert.equal(first, 'reply')
})

test('the leader gets the options that are meant for a forwarded read', async () => {
  const pool = { call: async (_address: string, _method: string, args: object) => args }
  const replica = { role: () => ({ leading: false, leader: { address: 'a:1' } }), onRole() {} }
  const leader = makeLeaderCalls({ host: nodeHost(silentLog), config, replica, pool } as unknown as LeaderCallsDeps)
  const ifForwarded = { AllowStale: false, RequireConsistent: true }
  const args = { Key: 'k', AllowStale: true }
  const sent = await leader.call('KVS.Get', args, {}, () => assert.fail('not the leader'), { ifForwarded })
  assert.deepEqual(sent, { Key: 'k', Datacenter: config.datacenter, ...ifForwarded })
})

test('a write in flight stays with a server that is left, where a read does not', async (t) => {
  let handler: ConnHandler
  const conn = {
    open: (given: ConnHandler) => (handler = given),
    destroy: () => handler.close(undefined),
    write: () => true,
    cork() {},
    uncork() {},
    resume() {},
  }
  const pool = makePool({ ...nodeHost(silentLog), dial: async () => conn } as never)
  t.after(() => pool.stop())
  const failed: string[] = []
  for (const method of ['KVS.Get', 'KVS.Apply', 'Agentless.Deregister'] as const)
    pool.call('a:1', method, {} as never).catch(() => failed.push(method))
  await new Promise(setImmediate)
  pool.evict('a:1')
  await new Promise(setImmediate)
  assert.deepEqual(failed, ['KVS.Get'])
})

const lostUntil = (last: number) => (_: string, attempt: number) =>
  attempt <= last ? new ConnectionLost('EOF', true) : undefined

for (const where of ['onClient', 'onFollower'] as const) {
  test(`${where}: a blocking query that had waited long is retried each time its connection is lost`, async () => {
    const blocking = { MinQueryIndex: 7, MaxQueryTime: 300e9, AllowStale: true }
    assert.equal(await setUp(lostUntil(6))[where](blocking), 'reply')
  })

  test(`${where}: a slow read that does not block is tried on only one more server`, async () => {
    assert.equal(await setUp(lostUntil(1))[where](), 'reply')
    const calls = setUp(lostUntil(6))
    await assert.rejects(calls[where]())
    assert.equal(calls.tried.length, 2)
  })
}
