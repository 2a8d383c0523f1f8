/**
 * The promise of availability holds while a fault lasts. Whole agents run in virtual time, with default timing.
 *
 * `npm run soak -- liveness NAME --seeds N --trace` repeats a run with the agents' logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampled } from '../support/gate.ts'
import { assertHolds, summaryOf } from './liveness/report.ts'
import { type Scenario, simulate } from './liveness/run.ts'
import { OUTAGES } from './liveness/scenarios.ts'

/** One fault of each kind: of the network, a disk, a connection and a process. */
const IN_GATE = ['leader-and-holder-cut-off', 'leader-disk-hangs', 'client-connection-silent', 'leader-sigkill']

for (const [name, scenario] of sampled(OUTAGES, IN_GATE))
  test(`the promise holds: ${name}`, async () => assertHolds(await simulate(scenario, 1)))

test('a leader whose link flaps does not keep winning the elections', async () => {
  const inject: Scenario['inject'] = (faults, { lastLeader, servers, world }) =>
    faults.impair(lastLeader, servers, { loss: 1, flapping: { since: world.now, onMs: 3000, offMs: 3000 } })
  const outcome = await simulate({ servers: 3, clients: 2, inject }, 1)
  assert.ok(outcome.elections <= 3, summaryOf(outcome))
  assertHolds(outcome)
})
