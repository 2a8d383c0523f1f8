/**
 * Every consumer of live results follows them through restores, revocation, failover and lagging servers. Whole agents
 * run in virtual time, and are used only through HTTP, DNS and gRPC.
 *
 * `PROCONSUL_SIM_SEEDS=500` makes a long run. `PROCONSUL_SIM_SEED=17` repeats one seed, and `PROCONSUL_SIM_LOG=1` prints
 * what happens in it, with the agents' logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from './consumers/run.ts'

const { PROCONSUL_SIM_SEED, PROCONSUL_SIM_SEEDS, PROCONSUL_SIM_LOG } = process.env
const FIRST_SEED = Number(PROCONSUL_SIM_SEED ?? 1)
const SEEDS = Number(PROCONSUL_SIM_SEEDS ?? (PROCONSUL_SIM_SEED === undefined ? 2 : 1))

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test(`consumers follow their results under faults: seed ${seed}`, async () => {
    const { violations, updates } = await simulate(seed, PROCONSUL_SIM_LOG ? console.log : undefined)
    assert.deepEqual(violations, [])
    for (const [kind, count] of updates) assert.ok(count > 1, `no result of the kind "${kind}" has changed`)
  })
}
