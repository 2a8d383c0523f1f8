/** Draws the plan of a seed. */
import { seededRandom } from '../../../src/base/random.ts'
import { FEATURES, stepsOf } from './features/index.ts'
import type { Action, Plan } from './plan.ts'
import { Sketch } from './sketch.ts'

/** Without the pauses. */
const STEPS_PER_PLAN = 14

/** @param required features that the plan has in any case */
export function drawPlan(seed: number, required: readonly string[] = []): Plan {
  const random = seededRandom(seed ^ 0x2545f491)
  const drawn = Object.keys(FEATURES).filter((name) => random.float() < FEATURES[name]!.chance)
  const excluded = required.flatMap((name) => FEATURES[name]?.excludes ?? [])
  const features = [...new Set([...required, ...drawn.filter((name) => !excluded.includes(name))])]
  const shape = { seed, servers: random.float() < 0.3 ? 1 : 3, clients: [1, 2, 2, 2, 3, 4][random.int(6)]!, features }
  const sketch = new Sketch(shape, random)
  const urn = Object.entries(stepsOf(shape)).flatMap((entry) => Array.from({ length: entry[1].weight }, () => entry))
  const actions: Action[] = []
  while (sketch.taken.length < STEPS_PER_PLAN) {
    const [name, step] = sketch.pick(urn)
    const args = step.draw(sketch)
    if (args === undefined) continue
    if (actions.length > 0 && sketch.chance(0.75)) actions.push(['wait', sketch.pause()])
    sketch.taken.push(name)
    actions.push([name, ...args])
  }
  return { ...shape, actions }
}
