/** A busy client agent sends the leader's calls to the leader, and falls back to its own server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { SHUN_MS } from '../../../core/servers/server-record.ts'
import { SilentConnection } from '../../../host/net/watchdog.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import { BUSY_CALLS, LeaderRoute, ROUTE_MS, WINDOW_MS } from './leader-route.ts'
import { monitorOf } from './router.testing.ts'

const serverAt = (name: string): ServerInfo => ({
  name,
  node: name,
  id: name,
  datacenter: 'dc1',
  address: name,
  failed: false,
})

function setUp() {
  const servers = ['a', 'b', 'c'].map(serverAt)
  /** Whom each reachable server takes for the leader. */
  const world = { now: 0, lookups: 0, leaders: { a: 'b', b: 'b', c: 'b' } as Record<string, string> }
  const call = async (address: string) => {
    world.lookups += 1
    return world.leaders[address] ?? Promise.reject(new Error('unreachable'))
  }
  const host = { now: () => world.now }
  const monitor = monitorOf(servers, host, call as never)
  const route = new LeaderRoute({ host, datacenter: 'dc1', pool: { call: call as never }, monitor })
  const target = (method: Method = 'KVS.Get', args: QueryOptions & ToDatacenter = {}) =>
    route.serverFor(method, { Datacenter: 'dc1', ...args }, servers)?.name
  /** @returns the target of the last call of a window */
  async function window(calls: number): Promise<string | undefined> {
    world.now += WINDOW_MS
    for (let i = 1; i < calls; i++) target()
    await setImmediate()
    return target()
  }
  return { servers, world, route, monitor, target, window }
}

test('only a busy agent looks the leader up, and its route expires', async () => {
  const { world, window, target } = setUp()
  for (let i = 0; i < 3; i++) assert.equal(await window(BUSY_CALLS - 1), undefined)
  assert.equal(world.lookups, 0)
  assert.equal(await window(20 * BUSY_CALLS), 'b')
  assert.equal(world.lookups, 2)
  world.now += ROUTE_MS
  assert.equal(target(), undefined)
})

test('ten calls a second keep the route with a lookup every five seconds, and one a second loses it', async () => {
  const { world, target } = setUp()
  async function targets(calls: number, intervalMs: number): Promise<Set<string | undefined>> {
    const found = new Set<string | undefined>()
    for (let i = 0; i < calls; i++, world.now += intervalMs) {
      found.add(target())
      await setImmediate()
    }
    return found
  }
  await targets(BUSY_CALLS, 100)
  world.lookups = 0
  assert.deepEqual(await targets(300, 100), new Set(['b']))
  assert.equal(world.lookups, 2 * 6)
  await targets((WINDOW_MS + ROUTE_MS) / 1000, 1000)
  assert.deepEqual(await targets(100, 1000), new Set([undefined]))
})

test('stale, blocking and remote calls keep their server', async () => {
  const { window, target } = setUp()
  await window(2 * BUSY_CALLS)
  assert.equal(target('KVS.Apply'), 'b')
  assert.equal(target('Agentless.Renew'), 'b')
  assert.equal(target('Health.ServiceNodes', { RequireConsistent: true }), 'b')
  for (const args of [{ AllowStale: true }, { MinQueryIndex: 1 }, { Datacenter: 'dc2' }])
    assert.equal(target('KVS.Get', args), undefined)
  assert.equal(target('Status.RaftStats'), undefined)
})

test('the route follows an election, and avoids a leader that is unconfirmed, unreachable or failed', async () => {
  const { servers, world, monitor, window, target } = setUp()
  const after = (leaders: Record<string, string>) => {
    world.leaders = leaders
    return window(2 * BUSY_CALLS)
  }
  assert.equal(await after({ a: 'b', b: 'b' }), 'b')
  assert.equal(await after({ a: 'b', b: 'c' }), undefined)
  assert.equal(await after({ a: 'c', c: 'c' }), 'c')
  assert.equal(await after({ a: 'c' }), undefined)
  assert.equal(await after({ a: '' }), undefined)
  assert.equal(await after({ a: 'c', c: 'c' }), 'c')
  monitor.onCallFailed(servers[2]!, new Error('lost'))
  assert.equal(target(), undefined)
  assert.equal(await after({ a: 'c', c: 'c' }), 'c')
  servers[2]!.failed = true
  assert.equal(target(), undefined)
})

test('a leader whose connection has gone silent is not called directly for a while, although it answers lookups', async () => {
  const { servers, world, monitor, window } = setUp()
  assert.equal(await window(2 * BUSY_CALLS), 'b')
  monitor.onCallFailed(servers[1]!, new Error('lost', { cause: new SilentConnection() }))
  assert.equal(await window(2 * BUSY_CALLS), undefined)
  world.now += SHUN_MS
  assert.equal(await window(2 * BUSY_CALLS), 'b')
})

test('a list of the whole catalog waits for one lookup, and then goes to the leader', async () => {
  const { world, route, target } = setUp()
  const prepare = (method: Method, args: QueryOptions = {}) => route.prepare(method, { Datacenter: 'dc1', ...args })
  assert.equal(prepare('KVS.Get'), undefined)
  assert.equal(prepare('Internal.NodeDump', { AllowStale: true }), undefined)
  assert.equal(prepare('Health.ChecksInState', { MinQueryIndex: 1 }), undefined)
  await Promise.all([prepare('Internal.NodeDump'), prepare('Health.ChecksInState')])
  assert.equal(target('Internal.NodeDump'), 'b')
  assert.equal(prepare('Internal.ServiceDump'), undefined)
  assert.equal(world.lookups, 2)

  world.now += ROUTE_MS
  world.leaders = { a: 'b' }
  await prepare('Internal.NodeDump')
  assert.equal(target('Internal.NodeDump'), undefined)
})
