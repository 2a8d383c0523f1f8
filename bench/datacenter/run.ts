/**
 * `npm run bench -- datacenter`: three servers against thousands of simulated agents. See bench/datacenter/README.md
 * for the method.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { CACHE } from '../load.ts'
import type { Product } from '../table/agents.ts'
import { positiveInteger } from '../table/options.ts'
import { formatTable, type Table } from '../table/report.ts'
import { QUOTA_PERCENT_MIN } from './cpu-quota.ts'
import { measure, type Row } from './measure.ts'
import { checkoutProduct, consulProduct } from './products.ts'
import { comparisonTable, growthTable, LEGEND, notesOf, type Run, runTable } from './report.ts'
import { SCENARIOS, selectScenarios } from './scenarios.ts'
import type { AgentKind } from './shard-messages.ts'
import { stormGrowthTable, stormTables } from './storm-report.ts'
import { Workload } from './workload.ts'

/** With more, the generator itself misses its agents' deadlines when all dial at once, and never recovers. */
const OWN_AGENTS_PER_CORE = 1000

const HELP = `Usage: npm run bench -- datacenter [OPTIONS]

Measures three secured servers with simulated agents; also Consul 1.16.4, if REAL_CONSUL_1_16 has its path. Needs Linux.

  --agents N           simulated agents, with 17.2 instances each (10000; at least 10)
  --watched N          instances of the service that all agents watch (100)
  --only A,B           scenarios to run, after their prerequisites (default: all)
  --preload            write the instances in transactions before the agents join, which shortens a large run
  --product NAME       proconsul or consul (default: both)
  --patient            Proconsul's agents never take a server for silent, which shows what their deadlines cost
  --consul-agents      simulate Consul's client agents also against Proconsul, as during a migration. This is the
                       default with over ${OWN_AGENTS_PER_CORE} agents per core
  --real-agents N      real client agents in the crowd, each with three watches and a session (0)
  --cpu-quota N        percent of a core for each server after a failure (no limit; at least ${QUOTA_PERCENT_MIN}); needs root
  --growth             also run at a tenth of the size, and print the ratios
  --raft-multiplier N  of both products (5, their default)
  --steady N           seconds of the steady state (60)
  --timeout N          seconds after which a scenario fails (120, plus 60 per 1,000 agents)
  --server-config HCL  extra configuration for Proconsul's servers; repeatable
  --profile DIR        write a .cpuprofile and a .txt summary per scenario and agent of Proconsul; this distorts its figures
  --markdown           print Markdown
  --json FILE          where to write all figures (default: in .cache/results)

Scenarios:
${SCENARIOS.map(({ id, title }) => `  ${id.padEnd(21)}${title}`).join('\n')}`

const AGENTS_MIN = 10

const { values } = parseArgs({
  options: {
    agents: { type: 'string', default: '10000' },
    watched: { type: 'string', default: '100' },
    only: { type: 'string' },
    preload: { type: 'boolean', default: false },
    product: { type: 'string' },
    patient: { type: 'boolean', default: false },
    'consul-agents': { type: 'boolean', default: false },
    'real-agents': { type: 'string' },
    'cpu-quota': { type: 'string' },
    growth: { type: 'boolean', default: false },
    'raft-multiplier': { type: 'string', default: '5' },
    steady: { type: 'string', default: '60' },
    timeout: { type: 'string' },
    'server-config': { type: 'string', multiple: true, default: [] },
    profile: { type: 'string' },
    markdown: { type: 'boolean', default: false },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

async function selectProducts(): Promise<Product[]> {
  const consul = process.env.REAL_CONSUL_1_16
  const names = values.product === undefined ? ['proconsul', ...(consul ? ['consul'] : [])] : [values.product]
  return Promise.all(
    names.map((name) => {
      if (name === 'proconsul') return checkoutProduct(values['server-config'])
      if (name !== 'consul') throw new Error(`--product takes proconsul or consul, not "${name}"`)
      if (!consul) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16 to its path')
      return consulProduct(consul)
    }),
  )
}

const print = (table: Table) => console.log(`${formatTable(table, values.markdown)}\n`)

function printProgress({ id, figures, error }: Row): void {
  const cost = figures && `${figures.seconds.toFixed(1)} s, ${figures.cpuSeconds.toFixed(1)} s of CPU time`
  console.error(`  ${id}: ${[cost, error].filter(Boolean).join('; ')}`)
}

/** All sizes of one command have the same kind, so that they can be compared. */
function agentKindFor({ name }: Product): AgentKind {
  const isAffordable = Number(values.agents) <= OWN_AGENTS_PER_CORE * availableParallelism()
  if (name !== 'Proconsul' || values['consul-agents'] || !isAffordable) return 'consul'
  return values.patient ? 'patient' : 'proconsul'
}

function optionalInteger(name: 'real-agents' | 'cpu-quota'): number | undefined {
  const value = values[name]
  return value === undefined ? undefined : positiveInteger(name, value)
}

async function runOne(product: Product, agents: number): Promise<Run> {
  const size = { agents, watched: positiveInteger('watched', values.watched) }
  console.error(`${product.name}, ${agents} agents of the kind "${agentKindFor(product)}"`)
  const rows = await measure({
    product,
    size,
    isPreloaded: values.preload,
    agentKind: agentKindFor(product),
    realClients: optionalInteger('real-agents'),
    cpuQuota: optionalInteger('cpu-quota'),
    scenarios: selectScenarios(values.only?.split(',')),
    raftMultiplier: positiveInteger('raft-multiplier', values['raft-multiplier']),
    timeoutMs: values.timeout === undefined ? 120_000 + agents * 60 : positiveInteger('timeout', values.timeout) * 1000,
    steadyMs: positiveInteger('steady', values.steady) * 1000,
    profileFolder: values.profile,
    onRow: printProgress,
  })
  const run = { product: product.name, agents, instances: new Workload(size).instances, rows }
  for (const table of [runTable(run), ...stormTables(run)]) print(table)
  for (const note of rows.flatMap(notesOf)) console.log(`- ${note}`)
  console.log()
  return run
}

async function main(): Promise<void> {
  const agents = positiveInteger('agents', values.agents)
  const sizes = values.growth ? [agents, Math.round(agents / 10)] : [agents]
  if (sizes.at(-1)! < AGENTS_MIN) throw new Error(`each run needs at least ${AGENTS_MIN} agents`)
  const products = await selectProducts()
  const date = new Date().toISOString()
  const machine = `${availableParallelism()} × ${cpus()[0]?.model}`
  const file = values.json ?? join(CACHE, 'results', `datacenter-${date.replaceAll(':', '-')}.json`)
  mkdirSync(dirname(file), { recursive: true })
  const runs: Run[] = []
  for (const size of sizes) {
    for (const product of products) {
      runs.push(await runOne(product, size))
      writeFileSync(file, `${JSON.stringify({ date, machine, options: values, runs }, undefined, 2)}\n`)
    }
    if (products.length === 2) print(comparisonTable(runs.at(-2)!, runs.at(-1)!))
  }
  for (const n of values.growth ? products.keys() : []) {
    for (const tableOf of [growthTable, stormGrowthTable]) print(tableOf(runs[n]!, runs[products.length + n]!))
  }
  console.log(`${machine}, shared with the generator.\n${LEGEND}`)
  console.error(`all figures: ${file}`)
  if (runs.some(({ rows }) => rows.some(({ error }) => error !== undefined))) process.exitCode = 1
}

// Each real agent's folder is removed at the exit.
process.setMaxListeners(0)
if (values.help) console.log(HELP)
else await main()
