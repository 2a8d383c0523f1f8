/** A few runs of the simulations that the long tier runs by the hundred, with seeds that it does not use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runPeering } from '../../src/sim/peering/run.ts'
import { simulate } from '../../src/sim/run.ts'
import { SIMULATED_ROOTS as roots } from '../support/simulated-roots.ts'

test('clusters under random faults violate no invariant', async () => {
  for (let seed = 201; seed <= 208; seed++) {
    const { violation, counts } = await simulate({ seed })
    assert.equal(violation, undefined, `PROCONSUL_SIM_SEED=${seed} npm test -- test/sim/histories.test.ts`)
    assert.ok(counts.commits > 0)
  }
})

test('imports from a peer converge to its exports', async () => {
  const seed = 101
  const { violations, compared } = await runPeering(seed, { roots })
  assert.deepEqual(violations, [], `PEERING_SEED=${seed} npm test -- test/sim/peering.test.ts`)
  assert.ok(compared > 0)
})
