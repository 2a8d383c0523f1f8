/**
 * `npm run bench -- database [--runs N] [--json FILE]`: for how long PostgreSQL under Patroni takes no writes when the
 * leading server is killed, with Proconsul and with Consul 1.16.4. ../README.md has the method.
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism, cpus, loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { installed, needs } from '../../test/support/programs.ts'
import { runScenario } from '../failover/measure.ts'
import { positiveInteger } from '../table/options.ts'
import { formatTable } from '../table/report.ts'
import { stageCheckout } from '../table/stage.ts'
import type { Result } from './scenario.ts'

export interface Row extends Result {
  product: string
  run: number
}

const { values } = parseArgs({ options: { runs: { type: 'string', default: '3' }, json: { type: 'string' } } })
const runs = positiveInteger('runs', values.runs)
const consul = process.env.REAL_CONSUL_1_16
if (!consul) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16 to its path')
if (installed('databases') === undefined) throw new Error(`the benchmark ${needs('databases')}`)
if (process.getuid?.() !== 0) throw new Error('namespaces need root')
// Exit handlers remove the data, and the scenario dies with this process.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))

const products = Object.entries({ Proconsul: await stageCheckout(), Consul: consul })
const rows: Row[] = []
for (let run = 1; run <= runs; run++) {
  const measuring = products.map(async ([product, command]) => {
    const result = await runScenario<Result>(join(import.meta.dirname, 'scenario.ts'), { command })
    return { product, run, ...result }
  })
  rows.push(...(await Promise.all(measuring)))
  console.error(`run ${run}: done`)
}
if (values.json) writeFileSync(values.json, `${JSON.stringify({ rows }, undefined, 2)}\n`)

function cellsOf({ product, run, byName, byAddress, demotions, electionSeconds }: Row): string[] {
  const writes = [byName, byAddress].map(
    ({ totalSeconds, unresolved }) => `${unresolved ? 'over ' : ''}${totalSeconds.toFixed(1)}`,
  )
  return [product, String(run), ...writes, String(demotions), electionSeconds.toFixed(1)]
}

const head = ['product', 'run', 'no writes by name, s', 'no writes by address, s', 'demotions', 'no leader, s']
console.log(formatTable([head, ...rows.map(cellsOf)], true))
console.log(`${availableParallelism()} × ${cpus()[0]?.model}, load average ${loadavg()[1]!.toFixed(1)}`)
