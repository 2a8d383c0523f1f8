/** The command line of the liveness mode: `npm run soak -- liveness --help`. */
import { parseArgs } from 'node:util'
import { randomScenario } from './random-faults.ts'
import { detailOf, kindsOf, summaryOf } from './report.ts'
import { simulate } from './run.ts'
import { FALSE_ALARMS, OUTAGES } from './scenarios.ts'

const SCENARIOS = { ...OUTAGES, ...FALSE_ALARMS }
const GROUPS: Record<string, string[]> = { outages: Object.keys(OUTAGES), alarms: Object.keys(FALSE_ALARMS) }
const USAGE = `Usage: npm run soak -- liveness [SCENARIO...] [--seeds FIRST[-LAST]] [--failed] [--details] [--trace]

Prints one line per run: its faults (* marks the leader), the longest wait of each kind in seconds, and the violations.

  --seeds    default 1
  --failed   prints only the runs that fail
  --details  explains each violation; times with a sign count from the first fault
  --trace    also prints the agents' logs and the failed requests

Scenarios: random (the default: the seed chooses the faults), the groups outages and alarms, or
  ${Object.keys(SCENARIOS).join('\n  ')}`

const flag = { type: 'boolean' } as const
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string', default: '1' }, failed: flag, details: flag, trace: flag, help: flag },
})
const names = positionals.length === 0 ? ['random'] : positionals.flatMap((name) => GROUPS[name] ?? name)
const range = /^(\d+)(?:-(\d+))?$/.exec(values.seeds)
if (values.help || range === null || names.some((name) => name !== 'random' && !(name in SCENARIOS))) {
  console.log(USAGE)
  process.exit(values.help ? 0 : 2)
}

const runsByKind = new Map<string, string[]>()
let [runs, failed] = [0, 0]
for (const name of names) {
  for (let seed = Number(range[1]); seed <= Number(range[2] ?? range[1]); seed++) {
    const scenario = SCENARIOS[name] ?? randomScenario(seed)
    let isOver = false
    // The agents still log while their connections close.
    const print = values.trace ? (line: string) => isOver || console.log(line) : undefined
    const outcome = await simulate(scenario, seed, { print })
    isOver = true
    const { violations } = outcome
    const label = name === 'random' ? String(seed) : `${name}/${seed}`
    runs++
    if (violations.length > 0) failed++
    if (violations.length > 0 || !values.failed) console.log(`${label} n=${scenario.servers} ${summaryOf(outcome)}`)
    if (values.details || values.trace) for (const violation of violations) console.log(`    ${detailOf(violation)}`)
    for (const kind of kindsOf(violations)) runsByKind.set(kind, [...(runsByKind.get(kind) ?? []), label])
  }
}
const { user, system } = process.cpuUsage()
console.log(`\n${failed} of ${runs} runs failed; ${((user + system) / 1e6 / runs).toFixed(2)} s of CPU each`)
for (const [kind, labels] of [...runsByKind].sort(([, a], [, b]) => b.length - a.length))
  console.log(`${String(labels.length).padStart(5)} ${kind}: ${labels.slice(0, 8).join(' ')}`)
process.exitCode = failed > 0 ? 1 : 0
