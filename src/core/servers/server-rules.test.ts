/** What the core answers for servers in given conditions. health.test.ts has what it does over time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checked } from '../../../test/support/checked.ts'
import type { ServerInfo } from '../gossip/servers.ts'
import { ServerHealth } from './health.ts'
import type { Link } from './server-record.ts'

const DIALING: Link = { isOpen: false, isQueued: false, isSuspect: false, slowness: 1 }
const OPEN = { ...DIALING, isOpen: true }
const CONDITIONS = {
  idle: {},
  open: { link: OPEN },
  queued: { link: { ...DIALING, isQueued: true } },
  silent: { link: { ...OPEN, isSuspect: true } },
  'silent-dial': { link: { ...DIALING, isSuspect: true } },
  lossy: { link: { ...OPEN, isSuspect: true, slowness: 2 } },
  restarting: { link: OPEN, restarting: true },
  failed: { failed: true },
} satisfies Record<string, Partial<ServerInfo> & { link?: Link }>
type Condition = keyof typeof CONDITIONS

/** The servers are called a, b and c. */
function setUp(conditions: Condition[], { holdsCalls = false, isWatched = false } = {}) {
  const servers = conditions.map(
    (each, i) => ({ address: 'abc'[i], datacenter: 'dc1', ...CONDITIONS[each] }) as ServerInfo & { link?: Link },
  )
  const topology = {
    datacenter: 'dc1',
    all: () => servers,
    of: () => servers,
    link: (address: string) => servers.find((each) => each.address === address)?.link,
    isWatched: () => isWatched,
    holdsCalls: () => holdsCalls,
  }
  const core = checked(new ServerHealth(0, topology, { pollMs: 4_500, quorumLossMs: 13_000, holdMs: 7_000 }))
  return { core, servers }
}

const names = (servers: readonly ServerInfo[]) => servers.map(({ address }) => address).join('')

const ORDERS: [string, Condition[], string][] = [
  ['the list keeps its order', ['idle', 'open', 'open'], 'abc'],
  ['a silent server comes after the others, and before a failed one', ['silent', 'idle', 'failed'], 'bac'],
  ['a queued dial gives way to a working connection', ['queued', 'idle', 'open'], 'bca'],
  ['without one, the queued dial keeps its place', ['queued', 'idle', 'silent'], 'abc'],
  ['a restarting server is left out', ['open', 'restarting'], 'a'],
  ['a restarting server stays if no other can be called', ['silent', 'restarting', 'failed'], 'abc'],
]
for (const [name, conditions, expected] of ORDERS)
  test(`the next call: ${name}`, () => assert.equal(names(setUp(conditions).core.responsive(0, 'dc1')), expected))

test('just after a partition, silence passes over no server', () => {
  assert.equal(names(setUp(['silent', 'open'], { holdsCalls: true }).core.responsive(0, 'dc1')), 'ab')
})

test('a queued dial waits only if the agent needs its connection', () => {
  const actionIf = (other: Condition, hasCalls: boolean, isWatched = false) =>
    setUp(['queued', other], { isWatched }).core.actionForDial(0, 'a', hasCalls)
  const others = ['open', 'queued', 'idle', 'silent', 'restarting'] as const
  assert.equal(others.map((other) => actionIf(other, true)).join(), 'ignore,wait,wait,wait,wait')
  assert.equal(others.map((other) => actionIf(other, false)).join(), 'give-up,give-up,wait,wait,wait')
  assert.equal(actionIf('open', false, true), 'wait')
})

test('silent connections are dialed again if there are several, and loss explains none', () => {
  const redialed = (...conditions: Condition[]) => names(setUp(conditions).core.forgotten(0, 'dc1'))
  assert.equal(redialed('silent', 'open', 'silent'), 'ac')
  assert.equal(redialed('silent', 'open', 'silent-dial'), '')
  assert.equal(redialed('silent', 'lossy', 'silent'), '')
})

test('a server that has lost a call is unreachable for 30 s, or until a connection is open', () => {
  const { core, servers } = setUp(['idle', 'open', 'silent'])
  const reachAt = (now: number) => servers.map((server) => core.decide(now, 'reach', server)).join()
  for (const address of 'ab') core.step(0, { kind: 'lost', address })
  assert.equal(reachAt(29_999), 'unreachable,reachable,unreachable')
  assert.equal(reachAt(30_000), 'reachable,reachable,unreachable')
})

test('the record of an unlisted server lasts as long as its lost call counts', () => {
  const { core, servers } = setUp(['idle'])
  const unlisted = servers.pop()!
  core.step(0, { kind: 'lost', address: 'a' })
  core.step(9_000, { kind: 'tick' })
  assert.equal(core.decide(9_000, 'reach', unlisted), 'unreachable')
  core.step(30_000, { kind: 'tick' })
  assert.equal(core.recordOf('a'), undefined)
})

test('a leader gets no direct calls while it is silent', () => {
  const { core, servers } = setUp(['open', 'silent'])
  const routes = servers.map((server) => {
    core.step(0, { kind: 'leader-found', address: server.address })
    return core.decide(0, 'leaderCalls', server)
  })
  assert.deepEqual(routes, ['direct', 'forwarded'])
})

test('only the last server that has gone silent as the leader is shunned', () => {
  const { core, servers } = setUp(['open', 'open', 'open'])
  for (const server of servers) {
    if (server.address !== 'c') core.step(0, { kind: 'leader-found', address: server.address })
    core.step(0, { kind: 'call-failed', server, wasSilent: true })
  }
  assert.equal(servers.map((server) => core.decide(1, 'namedLeader', server)).join(), 'confirm,ignore,confirm')
})
