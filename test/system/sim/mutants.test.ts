/**
 * Mutation tests: known Raft bugs are planted one at a time, and the simulator must find each within a bounded number
 * of seeds.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { stormLog } from '../../../src/sim/log-storm.testing.ts'
import { simulate } from '../../../src/sim/run.ts'
import { shrink } from '../../../src/sim/shrink.ts'
import {
  LOG_MUTANTS,
  type LogMutant,
  type LogMutantName,
  MUTANTS,
  type Mutant,
  type MutantName,
  mutantLog,
  mutantRaft,
} from './mutants.ts'

/** Most are found within a few seeds. */
const SEEDS_MAX = 400

suite('planted bugs are found', () => {
  for (const name of Object.keys(MUTANTS) as MutantName[]) {
    test(`${name}: ${MUTANTS[name].about}`, async (context) => {
      const makeRaft = await mutantRaft(name)
      const mutant: Mutant = MUTANTS[name]
      const { from, step } = mutant.seeds ?? { from: 1, step: 1 }
      for (let seed = from; seed < from + SEEDS_MAX * step; seed += step) {
        const run = { seed, ...(mutant.faults && { faults: mutant.faults }) }
        const { violation } = await simulate({ ...run, makeRaft })
        // A violation that the unmodified core shows too is not the planted bug.
        if (violation === undefined || (await simulate(run)).violation !== undefined) continue
        context.diagnostic(`seed ${seed}: ${violation.slice(0, 200)}`)
        return
      }
      assert.fail(`not found in ${SEEDS_MAX} seeds`)
    })
  }
})

suite('planted bugs in the on-disk log are found', () => {
  for (const name of Object.keys(LOG_MUTANTS) as LogMutantName[]) {
    test(`${name}: ${LOG_MUTANTS[name].about}`, async (context) => {
      const openLog = await mutantLog(name)
      const { from = 1 }: LogMutant = LOG_MUTANTS[name]
      for (let seed = from; seed < from + SEEDS_MAX; seed++) {
        const found = await stormLog(seed, openLog).then(
          () => undefined,
          (error: Error) => error,
        )
        if (found === undefined) continue
        context.diagnostic(`seed ${seed}: ${found.message.slice(0, 200)}`)
        return
      }
      assert.fail(`not found in ${SEEDS_MAX} seeds`)
    })
  }
})

test('a failing run is shrunk and still fails', async () => {
  const makeRaft = await mutantRaft('any-log-elected')
  let seed = 1
  while ((await simulate({ seed, makeRaft })).violation === undefined) seed++
  const original = await simulate({ seed, makeRaft })
  const short = await shrink({ seed, makeRaft }, 60)
  assert.notEqual(short.violation, undefined)
  assert(
    short.faults.length < original.faults.length / 2,
    `${short.faults.length} of ${original.faults.length} faults left`,
  )
  assert.equal((await simulate({ seed, makeRaft, faults: short.faults })).violation, short.violation)
})
