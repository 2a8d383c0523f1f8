/** A member that has left, failed or been cut off gets back into the pool, however long it was away. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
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
