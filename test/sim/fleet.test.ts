/** What the lookups of many client agents cost their servers, against one read for each lookup as with Consul. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fleet } from '../../src/agent/reads/last-known/last-known.testing.ts'
import { OCCASIONAL_PER_SERVER } from '../../src/agent/reads/views/candidates.ts'
import { CACHES } from '../../src/base/cache/cache-budget.ts'

// All agents share this process.
CACHES.resize(1 << 30)

/** Starts agents that look up random names at random times. */
function startAgents(fleet: Fleet, agents: number, names: number, perSecond: number, onAnswer = (_: string) => {}) {
  const { host } = fleet
  for (let n = 0; n < agents; n++) {
    const { lookUp } = fleet.addAgent()
    const next = () =>
      host.wake(host.now() - (Math.log(1 - host.random.float()) * 1000) / perSecond - 5, () => {
        lookUp(`service-${host.random.int(names)}`).then(onAnswer, () => onAnswer('error'))
        next()
      })
    next()
  }
}

/** The servers' cost during that time, for each lookup. */
async function costPerLookup(fleet: Fleet, ms: number, perSecond: number): Promise<number> {
  const from = fleet.world.now
  await fleet.sleep(ms)
  return fleet.costSince(from) / ((perSecond * ms) / 1000)
}

test('2,000 agents neither hammer servers that are down, nor stampede when they return', () => {
  const fleet = new Fleet()
  const [agents, perSecond] = [2_000, 4]
  let answers = new Set<string>()
  return fleet.play(async () => {
    startAgents(fleet, agents, 3, perSecond, (text) => answers.add(text))
    await fleet.sleep(12_000)
    assert.ok(fleet.subscriptions > 2.5 * agents, `${fleet.subscriptions} subscriptions`)
    fleet.setDown(true)
    await fleet.sleep(4_000)
    const probes = await costPerLookup(fleet, 6_000, agents)
    assert.ok(probes < 0.5, `${probes} calls a second from each agent`)
    assert.deepEqual([...answers].sort(), ['a', 'a stale'])

    fleet.change('b')
    fleet.setDown(false)
    let peak = 0
    for (let ms = 0; ms < 10_000; ms += 250) {
      if (ms === 5_000) answers = new Set()
      peak = Math.max(peak, await costPerLookup(fleet, 250, agents * perSecond))
    }
    assert.deepEqual([...answers], ['b'])
    assert.ok(peak < 1.2, `a peak of ${peak} reads for each lookup`)
  })
})

for (const [what, perSecond, changeMs, costMax] of [
  ['ten lookups a second over 100 services', 10, undefined, 0.25],
  ['three a second', 3, undefined, 1.1],
  ['one a second', 1, undefined, 1.1],
  ['services that change five times as often as they are read', 10, 2_000, 1.15],
] as const) {
  test(`views cost the servers at most ${costMax} reads for each lookup: ${what}`, () => {
    const fleet = new Fleet()
    return fleet.play(async () => {
      startAgents(fleet, 1, 100, perSecond)
      for (let ms = 0; changeMs && ms < 900_000; ms += changeMs) fleet.world.at(ms, () => fleet.change(`v${ms}`))
      await fleet.sleep(120_000)
      const cost = await costPerLookup(fleet, 600_000, perSecond)
      assert.ok(cost <= costMax, `${cost} reads for each lookup`)
    })
  })
}

test('in a large datacenter, an agent keeps only its share of occasional views', () => {
  const fleet = new Fleet()
  return fleet.play(async () => {
    startAgents(fleet, 1, 100, 10)
    await fleet.sleep(90_000)
    assert.ok(fleet.subscriptions > 95)
    fleet.size = (3 * OCCASIONAL_PER_SERVER) / 15
    await fleet.sleep(90_000)
    assert.ok(fleet.subscriptions > 10 && fleet.subscriptions <= 16, `${fleet.subscriptions} subscriptions`)
  })
})
