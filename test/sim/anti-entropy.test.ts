/**
 * The model test of an agent's answers and of anti-entropy. `FUZZ_SEED` sets the first seed, `FUZZ_RUNS` their number.
 */
import { test } from 'node:test'
import { messageOf } from '../../src/base/message-of.ts'
import { type Faults, World } from './anti-entropy/world.ts'

const FIRST_SEED = Number(process.env.FUZZ_SEED ?? 1)
const RUNS = Number(process.env.FUZZ_RUNS ?? 40)
/** These have failed. */
const REGRESSIONS = [198, 1501, 1918, 2040, 3304, 4033, 5110, 5575]
const SEEDS = [...Array.from({ length: RUNS }, (_, n) => FIRST_SEED + n), ...REGRESSIONS]

const SCENARIOS: Record<string, Faults> = {
  'healthy servers': {},
  'servers that refuse some rows': { refusals: true },
  'servers that fail and hang': { outages: true },
  'deleted tokens': { deletedTokens: true },
  'deleted tokens and older servers': { deletedTokens: true, olderServers: true },
  'deleted tokens and outages': { deletedTokens: true, outages: true },
  'deleted tokens, outages and older servers': { deletedTokens: true, outages: true, olderServers: true },
}

for (const [name, faults] of Object.entries(SCENARIOS)) {
  test(`answers are true, and no instance is listed as healthier than it was, with ${name}`, () => {
    for (const seed of SEEDS) {
      const world = new World(seed, faults)
      try {
        world.run()
      } catch (error) {
        throw new Error(`seed ${seed}: ${messageOf(error)}\n${world.trace.slice(-60).join('\n')}`, { cause: error })
      }
    }
  })
}
