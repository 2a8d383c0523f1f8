/** `npm run soak -- walk`: runs seeds or a plan, and prints a line for each that fails. */
import { parseArgs } from 'node:util'
import { isolateThisProcess } from '../../system/walk/isolation.ts'
import { drawPlan } from './draw.ts'
import { formatPlan, type Plan, parsePlan } from './plan.ts'
import { withRoundTrip } from './round-trip.ts'
import { shrinkPlan } from './shrink.ts'
import { seconds } from './walk.ts'

const USAGE = `Usage: npm run soak -- walk [OPTIONS]

  --seeds A-B     the seeds whose plans to run, or one seed (default: 1-10)
  --with FEATURE  adds a feature to those plans; repeatable
  --plan TEXT     runs this plan instead, such as 'servers=3 acl: stop c2; wait 45; start c2'; repeatable
  --shrink        drops the steps and features that a failure does not need
  --steps         prints each step, and what has not settled yet
  --logs          also prints the agents' logs
  --processes     runs real processes in real time; needs Linux and root
  --round-trip    with --processes: upgrades from the previous release before the steps, and goes back after them`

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
    help: flag,
  },
})
const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(values.seeds) ?? []
const length = Number(last) - Number(first) + 1
if (values.help || !(length > 0)) {
  console.log(USAGE)
  process.exit(values.help ? 0 : 2)
}

const chosen: Plan[] =
  values.plan?.map(parsePlan) ?? Array.from({ length }, (_, i) => drawPlan(Number(first) + i, values.with))
const plans = values['round-trip'] ? chosen.map(withRoundTrip) : chosen
if (values.processes) isolateThisProcess()
const run = values.processes
  ? (await import('../../system/walk/processes.ts')).runOnProcesses
  : (await import('./simulated.ts')).simulate
const print = values.steps || values.logs ? console.log : undefined
let failures = 0
for (const plan of plans) {
  print?.(formatPlan(plan))
  const finding = await run(plan, { print, hasLogs: values.logs })
  if (finding === undefined) continue
  failures++
  const shown = values.shrink ? await shrinkPlan({ plan, finding }, run) : { plan, finding }
  console.log(`FAILED '${formatPlan(shown.plan)}' => ${shown.finding.kind}: ${shown.finding.detail}`)
}
const { user, system } = process.cpuUsage()
const cost = values.processes ? '' : `, with ${seconds((user + system) / 1000 / plans.length)} s of CPU time each`
console.log(`${plans.length - failures} of ${plans.length} plans passed${cost}`)
// The timeouts of the last requests need not run out.
process.stdout.write('', () => process.exit(failures > 0 ? 1 : 0))
