/** Tests when the leader writes a node, on a real store with scripted gossip and time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checked } from '../../../test/support/checked.ts'
import { aRegistration, aService } from '../../../test/support/cluster.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { NO_CHECK, SERF_HEALTH } from '../../model/catalog/health.ts'
import { sentBy } from '../../model/catalog/sender.ts'
import { causesOf, unsyncedCheckId } from '../../model/catalog/unsynced-check.ts'
import { STARTING, shortHash, statements, UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'
import type { Command } from '../../model/command.ts'
import type { MemberEventKind, SerfMember } from '../gossip/roster.ts'
import { memoryRows } from '../store/engine/memory.ts'
import { checkKey, nodeKey } from '../store/engine/tables.ts'
import { makeStore } from '../store/store.ts'
import { changedNodes, Nodes, type NodesInput, WRITES_MAX } from './nodes.ts'

const ID = '11111111-1111-1111-1111-111111111111'
const AGENT_META = { 'consul-network-segment': '' }
const LIKE_A_SYNC = { ID, NodeMeta: AGENT_META, SkipNodeUpdate: true }
const STATUS = { join: 'alive', update: 'alive', failed: 'failed', leave: 'left' } as const

class Server {
  readonly store = makeStore(memoryRows())
  readonly members = new Map<string, SerfMember>()
  /** The time and node of each proposal. */
  readonly attempts: string[] = []
  readonly errors: string[] = []
  readonly core: Nodes
  refuses = (_name: string) => false
  isUpgraded = true
  lookups = 0
  now = 0

  constructor({ leads = true } = {}) {
    const named = (name: string) => {
      this.lookups += 1
      return this.members.has(name) ? [this.members.get(name)!] : []
    }
    const sources = {
      named,
      reportedGoneAt: () => undefined,
      isPeer: () => false,
      isCaughtUp: () => true,
      serversUpdateCauses: () => this.isUpgraded,
    }
    this.core = checked(new Nodes(0, { ...sources, store: this.store }, { nodeName: 's1', datacenter: 'dc1' }, 30_000))
    this.store.onCommit((commit) => {
      for (const input of changedNodes(commit)) this.core.step(this.now, input)
    })
    if (leads) this.send({ kind: 'lead' })
  }

  apply(command: Command): void {
    this.store.apply(this.store.applied + 1, command)
  }

  register(Node: string, fields: Partial<RegisterRequest> = {}): void {
    const Service = aService({ ID: 'web', Service: 'web' })
    this.apply({ type: 'Register', body: { ...aRegistration({ Node, Address: '10.0.0.1' }), Service, ...fields } })
  }

  sync(name: string): void {
    this.register(name, { ...LIKE_A_SYNC, ...sentBy('own-agent') })
  }

  /** Changes the roster, and returns the event. */
  gossip(event: MemberEventKind, name: string): NodesInput {
    const status = event === 'reap' ? 'failed' : STATUS[event]
    const tags = { dc: 'dc1', role: 'node' }
    const member = { name, addr: '10.0.0.1', port: 8301, status, tags, vsn: new Uint8Array() }
    if (event === 'reap') this.members.delete(name)
    else this.members.set(name, member)
    return { kind: 'member', event, member }
  }

  send(input: NodesInput | { kind: 'tick' }): void {
    this.core.step(this.now, input)
    for (const effect of this.core.take()) {
      if (effect.kind === 'scan') this.send({ kind: 'scanned', names: [...this.members.keys()] })
      else if (effect.kind === 'write') this.#write(effect.name, effect.command)
      else if (effect.level === 'error') this.errors.push(effect.fields.member!)
    }
  }

  #write(name: string, command: Command): void {
    this.attempts.push(`${this.now} ${name}`)
    const isRefused = this.refuses(name)
    if (!isRefused) this.apply(command)
    this.send(isRefused ? { kind: 'failed', name, error: 'full', isConflict: false } : { kind: 'written', name })
  }

  runTo(end: number): void {
    for (let at = this.core.wakeAt(); at !== null && at <= end; at = this.core.wakeAt()) {
      this.now = Math.max(this.now, at)
      this.send({ kind: 'tick' })
    }
    this.now = end
  }

  /** The node's serfHealth at each of these times. */
  healthAt(name: string, ...times: number[]): string[] {
    return times.map((time) => {
      this.runTo(time)
      if (this.store.read((txn) => txn.get('nodes', nodeKey(name))) === undefined) return 'absent'
      return this.serfHealth(name)?.Status ?? 'unchecked'
    })
  }

  serfHealth(name: string) {
    return this.store.read((txn) => txn.get('checks', checkKey(name, SERF_HEALTH)))
  }
}

test('an agent that syncs but never joins fails after 15 s, and is reaped', () => {
  const server = new Server()
  server.sync('a')
  const health = server.healthAt('a', 14_000, 15_000, 119_000, 120_000)
  assert.deepEqual(health, ['passing', 'critical', 'critical', 'absent'])
})

test('an agent that syncs and then joins becomes an ordinary member', () => {
  const server = new Server()
  server.sync('a')
  server.runTo(5000)
  server.send(server.gossip('join', 'a'))
  assert.deepEqual(server.healthAt('a', 20_000, 200_000), ['passing', 'passing'])
  assert.equal(server.serfHealth('a')?.Output, 'Agent alive and reachable')
})

test('a follower that saw the sync goes on counting when it is elected', () => {
  const server = new Server({ leads: false })
  server.sync('a')
  assert.deepEqual(server.healthAt('a', 10_000), ['unchecked'])
  server.send({ kind: 'lead' })
  assert.deepEqual(server.healthAt('a', 15_000, 16_000), ['passing', 'critical'])
})

test('a leader that did not see the sync recognizes the check of the former one', () => {
  const server = new Server()
  server.sync('a')
  server.runTo(1000)
  server.send({ kind: 'restore' })
  server.send({ kind: 'lead' })
  server.send({ kind: 'scanned', names: ['a'] })
  assert.deepEqual(server.healthAt('a', 15_000, 16_000), ['passing', 'critical'])
})

test('a follower counts no grace for a node that its leader has seen alive', () => {
  const leader = new Server()
  leader.send(leader.gossip('join', 'a'))
  const server = new Server({ leads: false })
  server.sync('a')
  server.register('a', { Check: leader.serfHealth('a')!, SkipNodeUpdate: true })
  server.runTo(200_000)
  server.send({ kind: 'lead' })
  server.send({ kind: 'scanned', names: ['a'] })
  assert.deepEqual(server.healthAt('a', 259_000, 260_000), ['passing', 'critical'])
})

const WITHOUT_AGENT: Record<string, Partial<RegisterRequest>> = {
  'an external node': { ID, NodeMeta: { 'external-node': 'true' }, SkipNodeUpdate: true },
  'a synthetic node': { NodeMeta: { 'synthetic-node': 'true' }, SkipNodeUpdate: true },
  "a copy of an agent's node": { ID, NodeMeta: AGENT_META },
  'a copy without the ID': { NodeMeta: AGENT_META, SkipNodeUpdate: true },
  'a copy that adds a service': { ...LIKE_A_SYNC, ...sentBy('api-client') },
  'such a copy through an agent of Consul': LIKE_A_SYNC,
  'such a copy with the index of its original': { ...LIKE_A_SYNC, ModifyIndex: 4711 },
  "a peer's agent": { ID, NodeMeta: AGENT_META, SkipNodeUpdate: true, PeerName: 'other' },
}
for (const [title, fields] of Object.entries(WITHOUT_AGENT)) {
  test(`${title} stays untouched`, () => {
    const server = new Server()
    server.register('a', { ID: fields.ID ?? '' })
    server.register('a', fields)
    server.runTo(300_000)
    assert.deepEqual(server.attempts, [])
  })
}

test('a copied serfHealth check gets a new grace period when the script makes it pass again', () => {
  const original = new Server()
  original.send(original.gossip('join', 'a'))
  const server = new Server()
  const copy = () => server.register('a', { Check: original.serfHealth('a')! })
  copy()
  assert.deepEqual(server.healthAt('a', 59_000, 60_000, 70_000), ['passing', 'critical', 'critical'])
  copy()
  assert.deepEqual(server.healthAt('a', 129_000, 130_000, 190_000), ['passing', 'critical', 'absent'])
})

test('a sync does not claim an external node of the same name', () => {
  const server = new Server()
  server.register('a')
  server.sync('a')
  assert.deepEqual(server.healthAt('a', 300_000), ['unchecked'])
})

test('a sync that is committed after the failure of its agent is marked critical', () => {
  const server = new Server()
  server.send(server.gossip('failed', 'a'))
  server.sync('a')
  assert.deepEqual(server.healthAt('a', 2000), ['critical'])
})

test('an agent that restarts at the end of its leave has time for its gossip', () => {
  const server = new Server()
  server.send(server.gossip('leave', 'a'))
  server.runTo(9900)
  server.sync('a')
  assert.deepEqual(server.healthAt('a', 11_800, 11_900), ['unchecked', 'absent'])
})

test('a refused write is retried with backoff, and holds up no other node', () => {
  const server = new Server()
  server.send(server.gossip('join', 'dead'))
  server.members.clear()
  server.gossip('join', 'new')
  server.refuses = (name) => name === 'new'
  server.send({ kind: 'scanned', names: ['new', 'dead'] })
  assert.deepEqual(server.healthAt('dead', 60_000, 120_000), ['critical', 'absent'])
  const seconds = server.attempts.flatMap((each) => (each.endsWith('new') ? Number.parseInt(each, 10) / 1000 : []))
  assert.deepEqual(seconds, [0, 1, 3, 7, 15, 31, 61, 91])
  assert.deepEqual(server.errors, ['new'])
  server.refuses = () => false
  assert.deepEqual(server.healthAt('new', 121_000), ['passing'])
})

for (const [event, expected] of [
  ['failed', 'critical'],
  ['leave', 'absent'],
  ['reap', 'absent'],
] as const) {
  test(`the write for the event ${event} is retried until it succeeds`, () => {
    const server = new Server()
    server.send(server.gossip('join', 'a'))
    server.refuses = () => server.now < 12_000
    server.send(server.gossip(event, 'a'))
    assert.deepEqual(server.healthAt('a', 14_000, 15_000), ['passing', expected])
  })
}

test('writes in flight are bounded, and the others follow', () => {
  const server = new Server()
  const names = Array.from({ length: 2 * WRITES_MAX }, (_, i) => `n${i}`)
  for (const name of names) server.core.step(0, server.gossip('join', name))
  const writes = server.core.take().filter((effect) => effect.kind === 'write')
  assert.deepEqual([writes.length, server.core.wakeAt()], [WRITES_MAX, 60_000])
  for (const { name, command } of writes) {
    server.apply(command)
    server.send({ kind: 'written', name })
  }
  assert.ok(names.every((name) => server.healthAt(name, 0)[0] === 'passing'))
})

test('an event reads as much among many nodes as among few', () => {
  const [few, many] = [1, 500].map((size) => {
    const server = new Server()
    for (let i = 0; i < size; i++) server.send(server.gossip('join', `n${i}`))
    server.lookups = 0
    server.send(server.gossip('failed', 'n0'))
    assert.deepEqual(server.healthAt('n0', 30_000), ['critical'])
    return server.lookups
  })
  assert.equal(many, few)
})

/** The agent `a` has synced `web` long ago. */
function withAgent() {
  const server = new Server()
  const announce = (text: string | undefined, event: MemberEventKind = 'update') => {
    const input = server.gossip(event, 'a')
    Object.assign(server.members.get('a')!.tags, { id: ID }, text !== undefined && { [UNSYNCED_TAG]: text })
    server.send(input)
  }
  const checksAt = (time: number) => {
    server.runTo(time)
    return server.store.read((txn) => [...txn.prefix('checks', checkKey('a', '_'))].map(({ CheckID }) => CheckID))
  }
  announce(undefined, 'join')
  server.sync('a')
  server.runTo(20_000)
  return { server, announce, checksAt }
}

const FAILING = unsyncedCheckId('failing', 'web')
const WEB_FAILS = `1:0:${shortHash(statements.notCritical('web'))}:0:`

test('an unsynced check goes with the report, as when its agent is rolled back', () => {
  const { announce, checksAt } = withAgent()
  for (const [step, text] of [undefined, '2:of a later version'].entries()) {
    announce(WEB_FAILS)
    assert.deepEqual(checksAt(21_000 + 2000 * step), [FAILING])
    announce(text)
    assert.deepEqual(checksAt(22_000 + 2000 * step), [])
  }
})

test('an old report does not undo a later sync, unless it stands for long', () => {
  const { server, announce, checksAt } = withAgent()
  announce(WEB_FAILS)
  server.apply({
    type: 'Deregister',
    body: { Datacenter: 'dc1', Node: 'a', ServiceID: '', CheckID: FAILING, Token: '' },
  })
  assert.deepEqual([checksAt(34_000), checksAt(35_000)], [[], [FAILING]])
})

test('a report that was on its way during a sync adds no check', () => {
  const { server, announce, checksAt } = withAgent()
  const Service = aService({ ID: 'web', Service: 'web', Port: 81 })
  server.register('a', { ID, NodeMeta: AGENT_META, SkipNodeUpdate: true, Service })
  announce(WEB_FAILS)
  assert.deepEqual(checksAt(21_500), [])
  announce(undefined)
  assert.deepEqual(checksAt(90_000), [])
})

test('a node that returns before its first sync gets its unsynced checks before it passes', () => {
  const { server, announce, checksAt } = withAgent()
  announce(STARTING)
  assert.deepEqual(checksAt(21_000), [])
  announce(undefined, 'failed')
  announce(STARTING, 'join')
  assert.deepEqual(checksAt(22_000), [FAILING])
  const unsynced = server.store.read((txn) => txn.get('checks', checkKey('a', FAILING)))!
  assert.equal(server.serfHealth('a')!.Status, 'passing')
  assert.ok(unsynced.ModifyIndex < server.serfHealth('a')!.ModifyIndex)
})

test('a forged report that refutes everything leaves the node and the service consul alone', () => {
  const { server, announce, checksAt } = withAgent()
  server.register('a', { ID, Service: aService({ ID: 'consul', Service: 'consul' }) })
  announce('1:0::9:AAAA')
  assert.deepEqual(checksAt(21_000), [unsyncedCheckId('excluded', 'web')])
  assert.equal(server.serfHealth('a')!.Status, 'passing')
})

test('an unsynced check names its causes only if the report has them all, and no server would leave them outdated', () => {
  const { server, announce, checksAt } = withAgent()
  const Checks = ['x', 'y'].map((CheckID) => ({ ...NO_CHECK, Node: 'a', CheckID, Status: 'passing', ServiceID: 'web' }))
  server.register('a', { ID, Checks })
  const causesAfter = (...listed: string[]) => {
    announce(`1:0:${[statements.notCritical('web'), ...listed].map(shortHash).join('')}:0:`)
    assert.deepEqual(checksAt(server.now + 20_000), [FAILING])
    return causesOf(server.store.read((txn) => txn.get('checks', checkKey('a', FAILING)))!)
  }
  const [x, y] = [statements.cause('web', 'x', 'critical', 2), statements.cause('web', 'y', 'critical', 2)]
  assert.deepEqual([causesAfter(x, y), causesAfter(x), causesAfter()], [['x', 'y'], undefined, undefined])
  server.isUpgraded = false
  assert.equal(causesAfter(x, y), undefined)
})

test('the return of an agent, and each sync beside a report, compare an instance only a few times', (t) => {
  const { server, announce, checksAt } = withAgent()
  const ids = Array.from({ length: 1000 }, (_, i) => `s${i}`)
  const sync = (id: string, Status: string) => {
    const Checks = [{ ...NO_CHECK, Node: 'a', CheckID: id, ServiceID: id, Status }]
    server.register('a', { ...LIKE_A_SYNC, Service: aService({ ID: id, Service: id }), Checks })
    server.runTo(server.now + 1)
  }
  for (const id of ids) sync(id, 'passing')
  server.runTo(40_000)
  announce(undefined, 'failed')
  const { mock } = t.mock.method(statements, 'registered')
  announce(`1:0:${shortHash(statements.inService(''))}:0:`, 'join')
  assert.equal(checksAt(41_000).length, ids.length + 1)
  for (const id of ids.slice(0, 100)) sync(id, 'critical')
  announce(undefined)
  assert.deepEqual(checksAt(45_000), [])
  assert.ok(mock.callCount() >= ids.length && mock.callCount() <= 3 * ids.length, `${mock.callCount()} comparisons`)
})
