/**
 * More runs of test/sim/liveness.test.ts: conditions that must cause no failover, and random faults.
 *
 * Seeds that once failed belong here. The deadline of a lock's watch is not tested with a hung disk or a hanging token
 * lookup. The loss of 60 % in `leader-receives-few-packets` may cost a lock, as in seed 28, which the limits in
 * docs/reference/failures.md allow.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RESUME_MS } from '../../sim/liveness/allowance.ts'
import { randomScenario } from '../../sim/liveness/random-faults.ts'
import { assertHolds } from '../../sim/liveness/report.ts'
import { type Outcome, simulate } from '../../sim/liveness/run.ts'
import { FALSE_ALARMS, OUTAGES } from '../../sim/liveness/scenarios.ts'

/**
 * All but two once failed: by the ages of a cached result and of a moved stream, a missing handover, a starved
 * follower, a lock's read that was repeated, writes that stayed with a silent server of another datacenter (140, 304),
 * a follower's stalled connection to the leader (14, 41, 198), a stream that stayed on a lossy path (51), a lossy leader
 * that was elected again (83), and a read that was hedged to a silent server (220).
 */
const RANDOM_SEEDS = [1, 2, 119, 2020, 340, 6213, 46, 140, 304, 14, 41, 198, 51, 83, 220]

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

for (const seed of [11, 14])
  test(`a leader that loses most packets hands over in time: seed ${seed}`, async () =>
    assertHolds(await simulate(OUTAGES['leader-receives-few-packets']!, seed)))

test('a follower behind a slow link does not understate its age', async () =>
  assertHolds(await simulate(randomScenario(2207), 2207)))

test('a starved leader hands over although one of its Raft connections is silent', async () => {
  const { measured, faults } = await simulate(randomScenario(2155), 2155)
  assert.match(faults.join(), /20 ms of CPU.*raft connection .* silent/)
  assert.ok(measured.get('write')! <= RESUME_MS.leader + RESUME_MS.other)
})
