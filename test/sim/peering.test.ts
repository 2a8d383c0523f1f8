/** Imports converge to exports (src/sim/peering). PEERING_SEED is the first seed, and PEERING_SEEDS their number. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PEERING_FAULTS, runPeering } from '../../src/sim/peering/run.ts'
import { sized } from '../support/gate.ts'
import { SIMULATED_ROOTS as roots } from '../support/simulated-roots.ts'

const FIRST = Number(process.env.PEERING_SEED ?? 1)
const COUNT = Number(process.env.PEERING_SEEDS ?? sized({ full: 20, gate: 6 }))

test('imports converge to exports through cuts, leader changes, restarts, restores and terminations', async (t) => {
  const faults: Record<string, number> = {}
  let compared = 0
  for (let seed = FIRST; seed < FIRST + COUNT; seed++) {
    const run = await runPeering(seed, { roots })
    assert.deepEqual(run.violations, [])
    compared += run.compared
    for (const [fault, count] of Object.entries(run.faults)) faults[fault] = (faults[fault] ?? 0) + count
  }
  t.diagnostic(`${compared} rows compared; faults: ${JSON.stringify(faults)}`)
  assert.ok(compared > 50 * COUNT, `only ${compared} rows were compared`)
  if (COUNT >= 10) assert.deepEqual(Object.keys(faults).sort(), [...PEERING_FAULTS].sort())
})
