/**
 * Runs simulated clusters with fault injection over a range of seeds: `npm run soak -- --from 1 --count 10000`. Prints
 * totals every thousand seeds, stops at the first violation, and shrinks it to a minimal set of faults. With `--shrink
 * no` it only prints the seed and continues.
 */
import { parseArgs } from 'node:util'
import { type Outcome, simulate } from '../src/sim/run.ts'
import { shrink } from '../src/sim/shrink.ts'

const { values } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    count: { type: 'string', default: '10000' },
    shrink: { type: 'string', default: 'yes' },
  },
})
const from = Number(values.from)
const end = from + Number(values.count)
const REPORT_EVERY = 1000

const totals: Partial<Record<keyof Outcome['counts'], number>> = {}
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
process.exitCode = violations > 0 ? 1 : 0

function formatTotals(): string {
  return Object.entries(totals)
    .map(([name, count]) => `${name} ${count}`)
    .join(', ')
}
