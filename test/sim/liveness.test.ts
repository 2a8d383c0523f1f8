/**
 * The promise of availability holds while a fault lasts. Whole agents run in virtual time, with default timing.
 *
 * `npm run sim:liveness -- NAME --seeds N --trace` repeats a run with the agents' logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RESUME_MS } from './liveness/allowance.ts'
import { randomScenario } from './liveness/random-faults.ts'
import { detailOf, summaryOf } from './liveness/report.ts'
import { type Outcome, type Scenario, simulate } from './liveness/run.ts'
import { FALSE_ALARMS, OUTAGES } from './liveness/scenarios.ts'

/** All but two once failed: by the ages of a cached result and of a moved stream, a missing handover, a starved follower, and a lock's read that was repeated. */
const RANDOM_SEEDS = [1, 2, 119, 2020, 340, 6213, 46]

function assertHolds(outcome: Outcome): void {
  const details = outcome.violations.map(detailOf)
  assert.equal(details.length, 0, [summaryOf(outcome), ...details].join('\n'))
}

for (const [name, scenario] of Object.entries(OUTAGES))
  test(`the promise holds: ${name}`, async () => assertHolds(await simulate(scenario, 1)))

test('a follower behind a slow link does not understate its age', async () =>
  assertHolds(await simulate(randomScenario(2207), 2207)))

test('a starved leader hands over although one of its Raft connections is silent', async () => {
  const { measured, faults } = await simulate(randomScenario(2155), 2155)
  assert.match(faults.join(), /20 ms of CPU.*raft connection .* silent/)
  assert.ok(measured.get('write')! <= RESUME_MS.leader + RESUME_MS.other)
})

test('a leader whose link flaps does not keep winning the elections', async () => {
  const inject: Scenario['inject'] = (faults, { lastLeader, servers, world }) =>
    faults.impair(lastLeader, servers, { loss: 1, flapping: { since: world.now, onMs: 3000, offMs: 3000 } })
  const outcome = await simulate({ servers: 3, clients: 2, inject }, 1)
  assert.ok(outcome.elections <= 3, summaryOf(outcome))
  assertHolds(outcome)
})

for (const [name, scenario] of Object.entries(FALSE_ALARMS)) {
  test(`no false alarm: ${name}`, async () => {
    const { limits } = scenario
    const outcomes: Outcome[] = []
    for (let seed = 1; seed <= limits.seeds; seed++) outcomes.push(await simulate(scenario, seed))
    for (const count of ['elections', 'reconnections'] as const) {
      const total = outcomes.reduce((sum, outcome) => sum + outcome[count], 0)
      assert.ok(total <= limits[count], `${total} ${count}, and ${limits[count]} are allowed`)
    }
    for (const outcome of outcomes) {
      assertHolds(outcome)
      assert.deepEqual(outcome.remarks, [])
    }
  })
}

for (const seed of RANDOM_SEEDS)
  test(`the promise holds under random faults: seed ${seed}`, async () =>
    assertHolds(await simulate(randomScenario(seed), seed)))
