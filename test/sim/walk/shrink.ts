/** Shrinks a failing plan by dropping steps, their options, features and choices, as long as the same judge objects. */
import { shrink } from '../../support/shrink.ts'
import { DEFAULT_CONFIGURATION } from './configuration.ts'
import { stepsOf } from './features/index.ts'
import type { Plan } from './plan.ts'
import type { Finding } from './walk.ts'

export interface Failure {
  plan: Plan
  finding: Finding
}

export async function shrinkPlan(
  failure: Failure,
  run: (plan: Plan) => Promise<Finding | undefined>,
): Promise<Failure> {
  let best = failure
  const failsWith = async (change: Partial<Plan>) => {
    const plan = { ...best.plan, ...change }
    const finding = await run(plan)
    if (finding?.kind !== failure.finding.kind) return false
    best = { plan, finding }
    return true
  }
  await shrink(best.plan.actions, (actions) => failsWith({ actions }))
  for (const [at, [name, ...args]] of best.plan.actions.entries()) {
    const from = stepsOf(best.plan)[name]?.optionsFrom ?? args.length
    await shrink(args.slice(from), (options) =>
      failsWith({ actions: best.plan.actions.with(at, [name, ...args.slice(0, from), ...options]) }),
    )
  }
  await shrink(best.plan.features, (features) => failsWith({ features }))
  for (const [key, option] of Object.entries(DEFAULT_CONFIGURATION))
    if (best.plan[key as keyof Plan] !== option) await failsWith({ [key]: option })
  return best
}
