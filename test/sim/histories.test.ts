/**
 * Runs simulated clusters of three, five and seven servers under seeded random faults. The checkers in src/sim verify
 * Raft's invariants and that client histories are linearizable. PROCONSUL_SIM_SEED=17 runs one seed; `npm run soak`
 * runs many.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Outcome, simulate } from '../../src/sim/run.ts'
import { sized } from '../support/gate.ts'

const ONLY = process.env.PROCONSUL_SIM_SEED
const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? sized({ full: 100, gate: 25 }))
const seeds = ONLY === undefined ? Array.from({ length: SEEDS }, (_, n) => n + 1) : [Number(ONLY)]
/** Time budget. A busy machine runs fewer seeds, but enough for the averages below. */
const BUDGET_MS = 60_000
const SEEDS_MIN = 20

test(`${seeds.length} simulated runs violate no invariant`, async (context) => {
  const outcomes: Outcome[] = []
  const start = performance.now()
  for (const seed of seeds) {
    if (outcomes.length >= SEEDS_MIN && performance.now() - start > BUDGET_MS) {
      context.diagnostic(`only ${outcomes.length} runs fit the time budget`)
      break
    }
    const outcome = await simulate({ seed })
    assert.equal(outcome.violation, undefined, `seed ${seed} (PROCONSUL_SIM_SEED=${seed})`)
    outcomes.push(outcome)
  }
  // Runs without enough activity would prove nothing.
  if (ONLY !== undefined) return
  const total = (name: keyof Outcome['counts']) => outcomes.reduce((sum, { counts }) => sum + counts[name], 0)
  const minimums: [keyof Outcome['counts'], number][] = [
    ['elections', 2],
    ['commits', 80],
    ['operations', 120],
    ['staleReads', 15],
    ['snapshots', 3],
    ['configurations', 0.7],
    ['installs', 0.1],
  ]
  for (const [name, each] of minimums) assert(total(name) > each * outcomes.length, `only ${total(name)} ${name}`)
  assert.equal(total('undecided'), 0)
})

test('a run is deterministic for a seed, and differs between seeds', async () => {
  const [a, b, other] = [await simulate({ seed: 5 }), await simulate({ seed: 5 }), await simulate({ seed: 8 })]
  assert.deepEqual(a, b)
  assert.notEqual(a.digest, other.digest)
})
