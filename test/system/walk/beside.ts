/** Runs a plan on this version and on another at once, which is the judge: we may lose nothing that it keeps. */
import type { Plan } from '../../sim/walk/plan.ts'
import { commonSteps, lossesBeside, summaryOf } from '../../sim/walk/presence.ts'
import type { Finding, RunOptions } from '../../sim/walk/walk.ts'
import { runInChild } from './jobs.ts'

export const OTHER_VERSIONS = ['consul', 'previous'] as const
export type OtherVersion = (typeof OTHER_VERSIONS)[number]

interface Options extends RunOptions {
  other: OtherVersion
  /** Receives what limits the worth of a pass. */
  warn(text: string): void
}

/**
 * Elections and failure detection are random on both sides, and the plans compete for the CPU. So a plan fails only if
 * a second run fails too, by a judge or by the loss of the same thing.
 */
export async function runBeside(plan: Plan, options: Options): Promise<Finding | undefined> {
  const first = await compare(plan, options)
  if (first.finding === undefined && first.losses.size === 0) return undefined
  const second = await compare(plan, options)
  if (second.finding !== undefined && first.finding !== undefined) return second.finding
  const repeated = [...second.losses].flatMap(([thing, loss]) => (first.losses.has(thing) ? loss : []))
  if (repeated.length > 0) return { kind: 'beside', detail: `unlike with ${options.other}, ${repeated.join('; ')}` }
  const once = [first, second].flatMap(({ finding, losses }) => [
    ...(finding ? [finding.detail] : []),
    ...losses.values(),
  ])
  options.warn(`only in one of two runs, ${once.join('; ')}`)
  return undefined
}

async function compare(plan: Plan, { other, warn, print, ...options }: Options) {
  const traceOf = (side: string) => print && ((line: string) => print(`${side.padEnd(8)} ${line}`))
  const reference = { ...plan, features: [...plan.features, `all-${other}`] }
  const [ours, theirs] = await Promise.all([
    runInChild(plan, { ...options, print: traceOf('current') }),
    runInChild(reference, { ...options, print: traceOf(other), isReference: true }),
  ])
  for (const line of summaryOf(ours.recording, theirs.recording)) print?.(line)
  const steps = commonSteps(ours.recording, theirs.recording)
  const why = theirs.finding === undefined ? 'only one side took the next' : `${other}: ${theirs.finding.detail}`
  if (ours.finding === undefined && (steps < plan.actions.length || theirs.finding !== undefined))
    warn(`only ${steps} of ${plan.actions.length} steps were compared; ${why}`)
  // A run that never had a cluster proves nothing.
  const hasNoReference = Object.keys(theirs.recording.samples).length === 0
  const finding = ours.finding ?? (hasNoReference ? { kind: 'reference', detail: why } : undefined)
  return { finding, losses: lossesBeside(ours.recording, theirs.recording) }
}
