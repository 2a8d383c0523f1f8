/** `npm run bench -- everything`: times every route, DNS form and command beside Consul. README.md has the method. */
import { mkdirSync, statSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { CACHE } from '../load.ts'
import { positiveInteger } from '../table/options.ts'
import { prepareCheckout, ROOT } from '../table/stage.ts'
import { findConsul } from '../targets.ts'
import { measureSize, type Plan } from './measure.ts'
import { growthReport, sizeReport } from './report.ts'
import { ROWS } from './rows/index.ts'
import type { SizeResult } from './summary.ts'

const HELP = `Usage: npm run bench -- everything [OPTIONS]

Times every route, DNS form and command beside Consul 1.16.4, and prints the worst ratio first.

  --only REGEXP      the rows whose names match
  --list             print the names of those rows
  --sizes A,B        sizes of the data (1). Size 1 has 1,000 nodes, 5,000 instances, 20,000 keys, 1,000 tokens,
                     900 config entries and 100 local services. With several, the growth is printed too
  --seed N           of the data and the inputs (1)
  --seconds N        for each row, two thirds of them to warm up (0.3)
  --starts N         new agents, and so samples of each first use, at the first size (3); other sizes have one
  --proconsul PATH   another checkout, which is built if it has changed, or a command (default: this checkout)
  --consul PATH      Consul 1.16.4 (default: $REAL_CONSUL_1_16)
  --config HCL       extra configuration for Proconsul's agents; repeatable
  --json FILE        also write the results there

To tune one operation:
  npm run bench -- everything --only 'check/pass' --seconds 4 --starts 1`

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    list: { type: 'boolean' },
    sizes: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '0.3' },
    starts: { type: 'string', default: '3' },
    proconsul: { type: 'string', default: ROOT },
    consul: { type: 'string' },
    config: { type: 'string', multiple: true },
    json: { type: 'string' },
    help: { type: 'boolean' },
  },
})

function positive(name: string, text: string): number {
  if (!(Number(text) > 0)) throw new Error(`--${name} takes positive numbers, not "${text}"`)
  return Number(text)
}

async function run(rows: Plan['rows']): Promise<void> {
  const sizes = values.sizes.split(',').map((size) => positive('sizes', size))
  const starts = positiveInteger('starts', values.starts)
  const path = resolve(values.proconsul)
  mkdirSync(CACHE, { recursive: true })
  const plan: Plan = {
    rows,
    seed: positiveInteger('seed', values.seed),
    seconds: positive('seconds', values.seconds),
    consul: { name: 'Consul', command: resolve(findConsul(values.consul)), config: [], serverConfig: [] },
    proconsul: {
      name: 'Proconsul',
      command: statSync(path).isDirectory() ? prepareCheckout(path) : path,
      config: values.config ?? [],
      serverConfig: ['proconsul { agentless { leases = true } }'],
    },
  }
  const results: SizeResult[] = []
  for (const size of sizes) {
    results.push({ size, rows: await measureSize(plan, size, results.length === 0 ? starts : 1) })
    console.log(sizeReport(results.at(-1)!))
    if (values.json !== undefined) writeFileSync(values.json, JSON.stringify({ seed: plan.seed, results }))
  }
  const ascending = results.toSorted((a, b) => a.size - b.size)
  for (let n = 1; n < ascending.length; n++) console.log(growthReport(ascending[n - 1]!, ascending[n]!))
  if (results.some((result) => result.rows.some(({ error }) => error !== undefined))) process.exitCode = 1
}

const selected = ROWS.filter(({ name }) => new RegExp(values.only).test(name))
if (values.help) console.log(HELP)
else if (selected.length === 0) throw new Error(`no row matches ${values.only}: --list prints their names`)
else if (values.list) console.log(selected.map(({ name }) => name).join('\n'))
else await run(selected)
