/** `npm run soak`: long simulations (docs/internals/testing.md). */
import { parseArgs } from 'node:util'
import { type Outcome, simulate } from '../src/sim/run.ts'
import { shrink } from '../src/sim/shrink.ts'
import { parseDuration } from '../test/system/soak/duration.ts'

const HELP = `The simulation has three modes:

  [--from 1] [--count 10000] [--shrink no]
      Runs simulated clusters with injected faults over a range of seeds, and prints totals every thousand seeds. It stops
      at the first violation, and shrinks it to a minimal set of faults. With --shrink no it prints the seed and continues.
  --churn [--cycles 200] [--years 5] [--from 1] [--heap-snapshots DIR]
      Creates and removes every kind of object, in virtual time. Keep --years below ten, when the CA's root expires.
      --heap-snapshots saves the two heaps that it compares.
  --churn --processes [--duration 1h] [--from 1]
      Does the same with real processes.`

const REPORT_EVERY = 1000
const YEAR_MS = 365 * 86_400_000

const { values } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    count: { type: 'string', default: '10000' },
    shrink: { type: 'string', default: 'yes' },
    churn: { type: 'boolean', default: false },
    cycles: { type: 'string', default: '200' },
    years: { type: 'string', default: '5' },
    'heap-snapshots': { type: 'string' },
    processes: { type: 'boolean', default: false },
    duration: { type: 'string', default: '1h' },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(HELP)
  process.exit()
}
const from = Number(values.from)
const failures = values.churn || values.processes ? await churn() : await injectFaults()
process.exitCode = failures > 0 ? 1 : 0

/** @returns the number of findings */
async function churn(): Promise<number> {
  const options = { seed: from, print: console.log }
  let findings: string[]
  if (values.processes) {
    const { churnProcesses } = await import('../test/system/soak/churn.ts')
    // Exiting ends the agents.
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1))
    findings = await churnProcesses({ ...options, first: { ms: parseDuration(values.duration) / 3 } })
  } else {
    const { simulateChurn } = await import('../test/sim/churn/cluster.ts')
    const [cycles, years] = [Number(values.cycles), Number(values.years)]
    if (!(Number.isInteger(cycles) && cycles > 0 && years >= 0)) throw new Error('invalid --cycles or --years')
    const heapSnapshots = values['heap-snapshots']
    findings = await simulateChurn({ ...options, first: { cycles }, skippedMs: years * YEAR_MS, heapSnapshots })
  }
  console.log(findings.length === 0 ? 'nothing has grown' : `FAILED:\n${findings.join('\n')}`)
  return findings.length
}

/** @returns the number of violations */
async function injectFaults(): Promise<number> {
  const end = from + Number(values.count)
  const totals: Partial<Record<keyof Outcome['counts'], number>> = {}
  const formatTotals = () =>
    Object.entries(totals)
      .map(([name, count]) => `${name} ${count}`)
      .join(', ')
  let violations = 0
  for (let seed = from; seed < end; seed++) {
    const { violation, counts } = await simulate({ seed })
    for (const [name, count] of Object.entries(counts)) {
      const key = name as keyof Outcome['counts']
      totals[key] = (totals[key] ?? 0) + count
    }
    if (counts.undecided > 0) console.log(`seed ${seed}: the clients’ history is too large to check`)
    if (violation !== undefined) {
      violations++
      console.log(`seed ${seed}: ${violation}`)
      if (values.shrink === 'yes') {
        const short = await shrink({ seed })
        console.log(`with ${short.faults.length} faults: ${short.violation}`)
        for (const fault of short.faults) console.log(`  ${JSON.stringify(fault)}`)
        break
      }
    }
    if ((seed - from + 1) % REPORT_EVERY === 0)
      console.log(`${seed - from + 1} seeds, ${violations} violations: ${formatTotals()}`)
  }
  console.log(`done from ${from} to ${end - 1}, ${violations} violations: ${formatTotals()}`)
  return violations
}
