/** `npm run soak -- walk`: runs seeds or a plan, and prints a line for each that fails. */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { OTHER_VERSIONS, runBeside } from '../../system/walk/beside.ts'
import { runInChild } from '../../system/walk/jobs.ts'
import { drawPlan } from './draw.ts'
import { formatPlan, type Plan, parsePlan } from './plan.ts'
import { portablePlan } from './portable.ts'
import { withRoundTrip } from './round-trip.ts'
import { shrinkPlan } from './shrink.ts'
import { type Finding, type RunOptions, seconds } from './walk.ts'

const USAGE = `Usage: npm run soak -- walk [OPTIONS]

  --seeds A-B     the seeds whose plans to run, or one seed (default: 1-10)
  --with FEATURE  adds a feature to those plans; repeatable
  --plan TEXT     runs this plan instead, such as 'servers=3 acl: stop c2; wait 45; start c2'; repeatable
  --shrink        drops the steps and features that a failure does not need
  --steps         prints each step, and what has not settled yet
  --logs          also prints the agents' logs
  --processes     runs real processes in real time; needs Linux and root
  --round-trip    with --processes: upgrades from the previous release before the steps, and goes back after them
  --beside OTHER  runs real processes, also of "consul" or the "previous" release, and fails if only we lose something
  --jobs N        with real processes: runs this many plans at once (default: 1)`

/** Agents need most of their CPU time to start, so the first plans start one after another. */
const STAGGER_MS = 10_000

const flag = { type: 'boolean' } as const
const list = { type: 'string', multiple: true } as const
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1-10' },
    with: list,
    plan: list,
    shrink: flag,
    steps: flag,
    logs: flag,
    processes: flag,
    'round-trip': flag,
    beside: { type: 'string' },
    jobs: { type: 'string', default: '1' },
    help: flag,
  },
})
const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(values.seeds) ?? []
const length = Number(last) - Number(first) + 1
const other = OTHER_VERSIONS.find((version) => version === values.beside)
const isReal = values.processes || other !== undefined
const jobs = Number(values.jobs)
const areJobsValid = jobs === 1 || (isReal && Number.isInteger(jobs) && jobs > 1)
if (values.help || !(length > 0) || other !== values.beside || !areJobsValid || (other && values['round-trip'])) {
  console.log(USAGE)
  process.exit(values.help ? 0 : 2)
}

const chosen: Plan[] =
  values.plan?.map(parsePlan) ??
  Array.from({ length }, (_, i) => drawPlan(Number(first) + i, values.with, { isBeside: other !== undefined }))
const plans = other ? chosen.map(portablePlan) : values['round-trip'] ? chosen.map(withRoundTrip) : chosen
const simulate = isReal ? undefined : (await import('./simulated.ts')).simulate

async function run(plan: Plan, options: RunOptions = {}): Promise<Finding | undefined> {
  if (simulate !== undefined) return simulate(plan, options)
  if (other === undefined) return (await runInChild(plan, options)).finding
  return runBeside(plan, { ...options, other, warn: (text) => console.log(`NOTE '${formatPlan(plan)}': ${text}`) })
}

let failures = 0
const queue = plans.entries()
async function runQueued(job: number): Promise<void> {
  await sleep(job * STAGGER_MS)
  for (const [at, plan] of queue) {
    const prefix = jobs > 1 ? `[${at + 1}] ` : ''
    const print = values.steps || values.logs ? (line: string) => console.log(prefix + line) : undefined
    print?.(formatPlan(plan))
    const finding = await run(plan, { print, hasLogs: values.logs })
    if (finding === undefined) continue
    failures++
    const shown = values.shrink ? await shrinkPlan({ plan, finding }, run) : { plan, finding }
    console.log(`FAILED '${formatPlan(shown.plan)}' => ${shown.finding.kind}: ${shown.finding.detail}`)
  }
}
await Promise.all(Array.from({ length: Math.min(jobs, plans.length) }, (_, job) => runQueued(job)))
const { user, system } = process.cpuUsage()
const cost = isReal ? '' : `, with ${seconds((user + system) / 1000 / plans.length)} s of CPU time each`
console.log(`${plans.length - failures} of ${plans.length} plans passed${cost}`)
process.stdout.write('', () => process.exit(failures > 0 ? 1 : 0))
