/** Surrounds a plan with an upgrade from the previous release and the way back, as before a release. */
import { type Action, agentsOf, type Plan } from './plan.ts'

const PAUSE_SECONDS = '15'

/** The cluster starts on the previous release, takes the plan's steps on this one, goes back, and is upgraded again. */
export function withRoundTrip(plan: Plan): Plan {
  const { initial, spare } = agentsOf(plan)
  const all = plan.actions.some((action) => action.includes(spare)) ? [...initial, spare] : initial
  const inTurn = (step: string, ids: string[]) =>
    ids.flatMap((id): Action[] => [
      [step, id],
      ['wait', PAUSE_SECONDS],
    ])
  const actions: Action[] = [
    ['put', 'c1', 'before'],
    ...inTurn('upgrade', initial),
    ...plan.actions,
    ['heal'],
    ...all.map((id): Action => ['start', id]),
    ['wait', '60'],
    ...inTurn('downgrade', all),
    ['put', 'c1', 'between'],
    ...inTurn('upgrade', all),
  ]
  return { ...plan, features: [...plan.features, 'all-previous'], actions }
}
