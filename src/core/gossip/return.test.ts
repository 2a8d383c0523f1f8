/** A member that has left, failed or been cut off gets back into the pool, however long it was away. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gossipCodec } from '../../wire/gossip/serf.ts'
import { LAN, WAN } from './config.ts'
import { firstIncarnation } from './incarnation.ts'
import { type SimMember, type SimOptions, Simulation, view } from './simulation.suite.ts'

function pool(size: number, options: Partial<SimOptions> = {}) {
  const sim = new Simulation({ seed: 1, ...options })
  const all = Array.from({ length: size }, (_, i) => sim.add(`n${i}`, { role: i < 3 ? 'consul' : 'node' }))
  for (const member of all.slice(1)) sim.join(member, all[0]!)
  const isWhole = () => all.every((member) => view(member).alive?.length === size)
  const assertWholeWithin = (ms: number) => assert.ok(sim.run(ms, isWhole) >= 0, JSON.stringify(all.map(view)))
  assertWholeWithin(120_000)
  sim.run(10_000)
  return { sim, all, first: all[0]!, last: all.at(-1)!, assertWholeWithin }
}

function leave(sim: Simulation, member: SimMember): void {
  sim.inject(member, { kind: 'leave', ticket: sim.ticket() })
  sim.run(15_000)
  sim.kill(member)
}

for (const [name, memberlist] of Object.entries({ LAN, WAN })) {
  for (const awaySeconds of [1, 45, 200]) {
    test(`a member that starts at incarnation 1 returns to the ${name} ${awaySeconds} s after leaving`, () => {
      const { sim, first, last, assertWholeWithin } = pool(4, { memberlist })
      for (let round = 0; round < 3; round++) {
        leave(sim, last)
        sim.run(awaySeconds * 1000)
        sim.restart(last)
        sim.join(last, first)
        assertWholeWithin(3000)
      }
    })
  }
}

test('a member returns through a peer that never knew it', () => {
  const { sim, first, all, last, assertWholeWithin } = pool(4)
  leave(sim, last)
  sim.run(60_000)
  sim.restart(first)
  sim.join(first, all[1]!)
  sim.run(5000)
  sim.restart(last)
  sim.join(last, first)
  assertWholeWithin(3000)
})

test('a member returns without UDP', () => {
  const { sim, first, last, assertWholeWithin } = pool(2)
  leave(sim, last)
  sim.run(60_000)
  sim.loss = 1
  sim.restart(last)
  sim.join(last, first)
  assertWholeWithin(1000)
})

test('the first incarnation rises with the clock, and is valid for any clock', () => {
  const date = Date.UTC(2027, 0, 1)
  assert.equal(firstIncarnation(date + 45_000) - firstIncarnation(date), 45)
  assert.deepEqual([0, Date.UTC(2500, 0, 1)].map(firstIncarnation), [1, 2 ** 31])
})

test('a live member survives a forced leave with pruning', () => {
  const { sim, first, last, assertWholeWithin } = pool(4)
  sim.inject(first, { kind: 'force-leave', ticket: sim.ticket(), name: last.name, prune: true })
  sim.run(30_000)
  assertWholeWithin(0)
})

test('a member refutes a leave that only one node has heard of', () => {
  const { sim, first, last, assertWholeWithin } = pool(4)
  const clocks = { LTime: 50, EventLTime: 1, QueryLTime: 1 }
  const left = { StatusLTimes: { [last.name]: 40 }, LeftMembers: [last.name] }
  const userState = gossipCodec.encodeSerf({ type: 'pushPull', ...clocks, ...left, Events: [] })
  const message = { type: 'pushPull' as const, Join: false, nodes: [], userState }
  sim.inject(first, { kind: 'stream-request', id: 0, from: last.address, message })
  assert.deepEqual(view(first).leaving, [last.name])
  assertWholeWithin(1000)
})

const hasServer = ({ serf }: SimMember) => serf.roster.servers().some(({ status }) => status === 'alive')

const PARTITIONS: Record<string, (index: number) => number> = {
  'the client agents together': (index) => Number(index >= 3),
  'each client agent alone': (index) => (index >= 3 ? index : 0),
  'a server with some client agents': (index) => index % 2,
}
for (const [name, groupOf] of Object.entries(PARTITIONS)) {
  for (const seconds of [15, 50, 400]) {
    test(`the servers have all members 2 s after ${seconds} s without ${name}`, () => {
      const { sim, all, assertWholeWithin } = pool(7)
      for (const [index, member] of all.entries()) member.group = groupOf(index)
      sim.run(seconds * 1000)
      for (const member of all) member.group = 0
      const cutOff = new Set(all.slice(3).filter((client) => !hasServer(client)))
      const serversHaveAll = () => {
        // A client agent does this when it regains a server, since gossip may miss one of the others.
        for (const client of cutOff)
          if (hasServer(client) && cutOff.delete(client)) sim.inject(client, { kind: 'reconnect' })
        return all.slice(0, 3).every((server) => view(server).alive!.length === 7)
      }
      assert.ok(sim.run(2000, serversHaveAll) >= 0)
      assertWholeWithin(5000)
    })
  }
}

test('a member that restarts while all others are down finds them when they are back', () => {
  const { sim, all, first, last, assertWholeWithin } = pool(4)
  for (const member of all) sim.kill(member)
  sim.restart(last)
  sim.inject(last, { kind: 'rejoin', previous: all.map(({ name, address }) => ({ name, address, text: name })) })
  sim.run(1_000_000)
  for (const server of all.slice(0, 3)) sim.restart(server, undefined, { role: 'consul' })
  for (const server of all.slice(1, 3)) sim.join(server, first)
  assertWholeWithin(3000)
})

for (const isOldAddressServed of [false, true]) {
  test(`a member restarts at once at a new address, and the old one ${isOldAddressServed ? 'leads to it' : 'is silent'}`, () => {
    const { sim, all, first } = pool(3)
    const tags = { id: 'same' }
    const mover = sim.add('mover', tags)
    sim.join(mover, first)
    sim.run(10_000)
    sim.move(mover, '10.9.9.9', isOldAddressServed)
    sim.restart(mover, undefined, tags)
    sim.join(mover, first)
    sim.run(20_000)
    for (const { serf } of all)
      assert.partialDeepStrictEqual(serf.member('mover'), { addr: '10.9.9.9', status: 'alive' })
    assert.ok(!mover.effects.some((effect) => effect.kind === 'name-conflict' && effect.state === 'lost'))
  })
}

test('servers that restart together join a member that has not noticed', () => {
  const { sim, all, assertWholeWithin } = pool(4, { memberlist: { pushPullIntervalMs: 0 } })
  const previous = all.map(({ name, address }) => ({ name, address, text: name }))
  for (const server of all.slice(0, 3)) sim.restart(server, undefined, { role: 'consul' })
  for (const server of all.slice(0, 3)) sim.inject(server, { kind: 'rejoin', previous })
  assertWholeWithin(3000)
})

test('a member repeats its refutation to a node that still has an old leave', () => {
  const { sim, first, last } = pool(4)
  const body = gossipCodec.encodeSerf({ type: 'leave', LTime: 0, Node: last.name, Prune: false })
  last.serf.step(sim.now, { kind: 'packet', from: first.address, messages: [{ type: 'user', body }] })
  const reply = last.serf.take().find((effect) => effect.kind === 'send')!
  assert.deepEqual([reply.to, gossipCodec.decodeSerf(reply.parts[0]!.subarray(1)).type], [first.address, 'join'])
})
