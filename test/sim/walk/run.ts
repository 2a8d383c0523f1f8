/** Forms the cluster of a plan, takes its steps, and lets the last of them settle. */
import { BOUNDS_MS } from './bounds.ts'
import { expectNoSurprise, secondOpinion } from './doctor.ts'
import { featuresOf, stepsOf } from './features/index.ts'
import { JUDGES, MONITORS } from './judges/index.ts'
import { startAgent } from './lifecycle.ts'
import { type Action, agentsOf } from './plan.ts'
import { settle, waitUntil } from './settling.ts'
import { type Finding, Unanswered, type Walk } from './walk.ts'

/** A cluster can look settled before the last step has done its harm. */
const AFTERMATH_MS = 35_000

export function run(walk: Walk): Promise<Finding | undefined> {
  const diagnose = async (error: unknown) => {
    throw error instanceof Unanswered && !walk.isOver && !walk.options.isReference
      ? new Unanswered(`${error.message}; ${await secondOpinion(walk)}`)
      : error
  }
  play(walk)
    .catch(diagnose)
    .then(() => walk.end(), walk.onError)
  return walk.outcome
}

async function play(walk: Walk): Promise<void> {
  const steps = stepsOf(walk.plan)
  const unknown = walk.plan.actions.find(([name]) => !Object.hasOwn(steps, name))
  if (unknown !== undefined) return walk.fail('plan', `the step "${unknown[0]}" is unknown, or needs a feature`)
  const take = async ([name, ...args]: Action) => {
    walk.note([name, ...args].join(' '))
    walk.presence.milestone('step')
    let obstacle: unknown
    for (const feature of featuresOf(walk.plan)) obstacle ??= await feature.obstacle?.(walk, [name, ...args])
    walk.step = name
    obstacle ??= await steps[name]!.take(walk, args)
    walk.step = undefined
    if (typeof obstacle === 'string') walk.note(`  skipped: ${obstacle}`)
    walk.presence.recording.taken.push(typeof obstacle !== 'string')
  }
  await formCluster(walk)
  for (const action of walk.plan.actions) if (!walk.isOver) await take(action)
  if (walk.model.isPartitioned) await take(['heal'])
  walk.presence.milestone('end')
  await waitUntil(walk, Math.min(walk.deadlines.settledAt, walk.now + AFTERMATH_MS))
  await settle(walk)
  if (!walk.options.isReference) await expectNoSurprise(walk)
}

async function formCluster(walk: Walk): Promise<void> {
  const { plan, model, deadlines } = walk
  const features = featuresOf(plan)
  for (const feature of features) feature.prepare?.(walk)
  for (const judges of [JUDGES, ...features.map((feature) => feature.judges ?? {})])
    for (const [name, judge] of Object.entries(judges)) walk.judges.set(name, judge)
  const founders = model.agents.filter(({ id }) => agentsOf(plan).initial.includes(id))
  for (const agent of founders) agent.isFounder = true
  // A server's `retry_join` ends with its first success, so the agents that only it lists must already run.
  if (plan.join === 'inbound') founders.sort((a, b) => Number(b.role === 'client') - Number(a.role === 'client'))
  for (const agent of founders) await startAgent(walk, agent)
  deadlines.allow(BOUNDS_MS.rejoin)
  await settle(walk)
  await waitUntil(walk, Math.max(...founders.map(({ readyAt }) => readyAt)))
  deadlines.settledAt = walk.now
  await settle(walk)
  for (const feature of features) await feature.begin?.(walk)
  for (const monitor of MONITORS) monitor(walk)
}
