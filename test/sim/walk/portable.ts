/** Leaves out of a plan what only this version has, so that Consul and the previous release can run it too. */
import { FEATURES, stepsOf } from './features/index.ts'
import type { Action, Plan } from './plan.ts'
import type { Step } from './steps/step.ts'

export const isPortable = (feature: string): boolean => FEATURES[feature]?.isPortable ?? false

export function portableArgs({ portable }: Step, args: string[]): string[] | undefined {
  return portable === undefined ? args : portable(args)
}

export function portablePlan(plan: Plan): Plan {
  const features = plan.features.filter(isPortable)
  const [all, remaining] = [stepsOf(plan), stepsOf({ features })]
  const actions = plan.actions.flatMap(([name, ...args]): Action[] => {
    // The run reports an unknown step.
    const kept = all[name] === undefined ? args : remaining[name] && portableArgs(remaining[name], args)
    return kept === undefined ? [] : [[name, ...kept]]
  })
  return { ...plan, features, actions }
}
