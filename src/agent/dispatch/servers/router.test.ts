/** Tests how the router treats servers that gossip marks as failed, with Serf pools on a simulated network. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { type SimMember, Simulation } from '../../../core/gossip/simulation.suite.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import { ConnectionLost, makePool } from '../../network/rpc/pool.ts'
import { type RouterDeps, runRouter } from './router.ts'

type Fault = (sim: Simulation, server: SimMember, observer: SimMember) => void

const crash: Fault = (sim, server) => sim.kill(server)

const leaveWithoutIntent: Fault = (sim, server, observer) => {
  const messages = [{ type: 'dead', Incarnation: 1, Node: server.name, From: server.name } as const]
  sim.inject(observer, { kind: 'packet', from: server.address, messages })
}

/** @returns the connections that an agent of dc1 closes when a fault makes a server of `dc` fail in one of its pools */
function dropped(area: PoolName, dc: string, fault: Fault): string[] {
  const sim = new Simulation({ seed: 1 })
  const observer = sim.add('observer')
  const server = sim.add('server', { role: 'consul', build: '1.16.4', port: '8300', vsn: '2', dc })
  sim.join(server, observer)
  sim.run(1000)
  fault(sim, server, observer)
  assert.notEqual(
    sim.run(60_000, () => observer.serf.member('server')?.status === 'failed'),
    -1,
  )

  const addresses: string[] = []
  const listeners: ((event: string, member: SerfMember) => void)[] = []
  const router = runRouter({
    host: { now: () => 0, wake: () => () => {}, soon() {}, random: seededRandom(1) },
    pools: { onMember: (name: PoolName, run: (typeof listeners)[number]) => name === area && listeners.push(run) },
    area: 'wan',
    datacenter: 'dc1',
    pool: { onSuspect() {}, onOldWatch() {}, onQueued() {}, drop: (address: string) => addresses.push(address) },
    log: silentLog,
  } as unknown as RouterDeps)
  for (const run of listeners) run('failed', observer.serf.member('server')!)
  router.stop()
  return addresses
}

test('the connection to a failed server is closed', () => {
  assert.deepEqual(dropped('lan', 'dc1', crash), ['10.0.0.1:8300'])
  assert.deepEqual(dropped('wan', 'dc2', crash), ['10.0.0.1:8300'])
})

test('a local server that fails only on the WAN keeps its connection', () => {
  assert.deepEqual(dropped('wan', 'dc1', crash), [])
})

test('a leaving server keeps its connection, although its leave intent was lost', () => {
  assert.deepEqual(dropped('lan', 'dc1', leaveWithoutIntent), [])
  assert.deepEqual(dropped('wan', 'dc2', leaveWithoutIntent), [])
})

test('a call that waits for a dial from a partition gets the result of a new dial when the server returns', async () => {
  const sim = new Simulation({ seed: 1 })
  const client = sim.add('client')
  sim.join(sim.add('server', { role: 'consul', build: '1.16.4', port: '8300', vsn: '2', dc: 'dc1' }), client)
  sim.run(1000)
  let dials = 0
  const dial = () => (++dials === 1 ? new Promise(() => {}) : Promise.reject(new Error('the second dial')))
  const host = { now: () => 0, wake: () => () => {}, soon() {}, random: seededRandom(1), dial }
  const pool = makePool(host as unknown as Parameters<typeof makePool>[0])
  const listeners: ((event: string, member: SerfMember) => void)[] = []
  const router = runRouter({
    host,
    pools: { onMember: (name: PoolName, run: (typeof listeners)[number]) => name === 'lan' && listeners.push(run) },
    area: 'lan',
    datacenter: 'dc1',
    pool,
    log: silentLog,
  } as unknown as RouterDeps)
  const call = pool.call('10.0.0.1:8300', 'Status.Leader', {})
  for (const event of ['update', 'join']) for (const run of listeners) run(event, client.serf.member('server')!)
  assert.equal(dials, 2)
  await assert.rejects(call, /the second dial/)
  router.stop()
})

test('a write goes to a server that gossip has marked as failed only if that responds within a second', async () => {
  const server = { name: 's', address: 's:1', datacenter: 'dc1', failed: true } as ServerInfo
  const responses = {
    alive: async () => ({ LastContact: '0', Condition: {} }),
    stalled: () => Promise.reject(new ConsulError('refused')),
    dead: () => Promise.reject(new ConnectionLost('EOF', true)),
    frozen: () => new Promise(() => {}),
  }
  const outcomes: string[] = []
  for (const call of Object.values(responses)) {
    const wake = (at: number, run: () => void) => {
      if (at <= 1_000) setImmediate(run)
      return () => {}
    }
    const router = runRouter({
      host: { now: () => 0, wake, soon() {} },
      pools: { onMember() {} },
      pool: { onSuspect() {}, onOldWatch() {}, onQueued() {}, call },
      log: silentLog,
    } as unknown as RouterDeps)
    assert.ok(router.needsProbe(server))
    const outcome = router.requireResponse(server).then(() => 'written')
    outcomes.push(await outcome.catch(({ message, sent }: ConnectionLost) => `${message}, sent: ${sent}`))
  }
  assert.deepEqual(outcomes, ['written', 'written', 'EOF, sent: false', 'i/o timeout, sent: false'])
})

test('after a change of cluster, calls wait until the router lists a server, which gossip knows earlier', async () => {
  const sim = new Simulation({ seed: 1 })
  const client = sim.add('client')
  sim.join(sim.add('server', { role: 'consul', build: '1.16.4', port: '8300', vsn: '2', dc: 'dc1' }), client)
  sim.run(1000)
  const server = client.serf.member('server')!
  const listeners: ((event: string, member: SerfMember) => void)[] = []
  const router = runRouter({
    host: { now: () => 0, wake: () => () => {}, soon() {}, random: seededRandom(1) },
    pools: {
      lan: { serf: { roster: client.serf.roster, members: () => [] } },
      onMember: (name: PoolName, run: (typeof listeners)[number]) => name === 'lan' && listeners.push(run),
    },
    area: 'lan',
    datacenter: 'dc1',
    pool: { onSuspect() {}, onOldWatch() {}, onQueued() {}, drop() {}, repeatDial() {} },
    log: silentLog,
  } as unknown as RouterDeps)
  assert.equal(router.contact.joining(), undefined)
  for (const run of listeners) run('reap', { ...server, foreign: 'moved' })
  const joining = router.contact.joining()
  assert.notEqual(joining, undefined)
  for (const run of listeners) run('join', server)
  await joining
  assert.deepEqual([router.of('dc1').length, router.contact.joining()], [1, undefined])
  router.stop()
})
