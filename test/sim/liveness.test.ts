/**
 * The promise of availability holds while a fault lasts. Whole agents run in virtual time, with default timing.
 *
 * `npm run sim:liveness -- NAME --seeds N --trace` repeats a run with the agents' logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RESUME_MS } from './liveness/allowance.ts'
import { randomScenario } from './liveness/random-faults.ts'
import { assertHolds, summaryOf } from './liveness/report.ts'
import { type Scenario, simulate } from './liveness/run.ts'
import { OUTAGES } from './liveness/scenarios.ts'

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
