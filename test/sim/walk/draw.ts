/** Draws the plan of a seed. */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { CHOICES, type Configuration, DEFAULT_CONFIGURATION } from './configuration.ts'
import { FEATURES, featuresOf, stepsOf } from './features/index.ts'
import type { Action, Plan } from './plan.ts'
import { isPortable, portableArgs } from './portable.ts'
import { Sketch } from './sketch.ts'

/** Without the pauses. */
const STEPS_PER_PLAN = { usual: 14, beside: 5 }
const BESIDE_CLIENTS_MAX = 2

function drawConfiguration(random: Random): Configuration {
  const pick = <T>(options: readonly T[]) => options[random.int(options.length)]!
  // The lists of the tutorials are twice as likely as the others.
  return { bootstrap: pick(CHOICES.bootstrap), join: pick([...CHOICES.join, 'servers', 's1']), by: pick(CHOICES.by) }
}

function withBases(name: string): string[] {
  const base = FEATURES[name]?.extends
  return base === undefined ? [name] : [...withBases(base), name]
}

function drawFeatures(random: Random, forExtensions: Random, required: readonly string[], isBeside: boolean): string[] {
  const features = new Set(required.flatMap(withBases))
  const excluded = required.flatMap((name) => FEATURES[name]?.excludes ?? [])
  for (const [name, { chance, extends: base }] of Object.entries(FEATURES)) {
    const isDrawn = base === undefined ? random.float() < chance : forExtensions.float() < chance && features.has(base)
    if (isDrawn && (!isBeside || isPortable(name)) && !excluded.includes(name)) features.add(name)
  }
  return [...features]
}

/**
 * @param required features that the plan has in any case
 * @param options.isBeside draws a short plan that other versions can run too
 */
export function drawPlan(seed: number, required: readonly string[] = [], { isBeside = false } = {}): Plan {
  const random = seededRandom(seed ^ 0x2545f491)
  const features = drawFeatures(random, seededRandom(seed ^ 0x5bd1e995), required, isBeside)
  const size = { servers: random.float() < 0.35 ? 1 : 3, clients: [1, 2, 2, 2, 3, 4][random.int(6)]! }
  if (isBeside) size.clients = Math.min(size.clients, BESIDE_CLIENTS_MAX)
  // `consul cluster` writes the configuration of enrolled agents.
  const configuration = features.includes('enrolled') ? DEFAULT_CONFIGURATION : drawConfiguration(random)
  const shape = { seed, ...size, ...configuration, features }
  const sketch = new Sketch(shape, random, isBeside)
  const urn = Object.entries(stepsOf(shape)).flatMap((entry) => Array.from({ length: entry[1].weight }, () => entry))
  const actions: Action[] = []
  const extraSteps = featuresOf(shape).reduce((sum, feature) => sum + (feature.extraSteps ?? 0), 0)
  while (sketch.taken.length < STEPS_PER_PLAN[isBeside ? 'beside' : 'usual'] + extraSteps) {
    const [name, step] = sketch.pick(urn)
    const drawnArgs = step.draw(sketch)
    const args = isBeside && drawnArgs ? portableArgs(step, drawnArgs) : drawnArgs
    if (args === undefined) continue
    if (actions.length > 0 && sketch.chance(0.75)) actions.push(['wait', sketch.pause()])
    sketch.taken.push(name)
    actions.push([name, ...args])
  }
  return { ...shape, actions }
}
