/** A short run of the churn soak, over three years of virtual time. `npm run soak -- --churn` runs a long one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulateChurn } from '../../sim/churn/cluster.ts'

const SEED = Number(process.env.PROCONSUL_SIM_SEED ?? 1)
const YEAR_MS = 365 * 86_400_000

test('nothing has grown between N and 3 N cycles of churn', async () => {
  const grown = await simulateChurn({ seed: SEED, first: { cycles: 2 }, skippedMs: 3 * YEAR_MS })
  assert.deepEqual(grown, [])
})
