/**
 * `npm run bench -- failover`: what applications see while a server, link or disk is sick. README.md has the method.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { positiveInteger } from '../table/options.ts'
import { stageCheckout } from '../table/stage.ts'
import { FAULTS } from './faults.ts'
import { measure } from './measure.ts'
import { type Row, report } from './report.ts'

const HELP = `Usage: npm run bench -- failover [OPTIONS]

Injects faults into secured clusters in network namespaces, and prints the outages at a client agent.
Needs Linux and root, and on Debian: apt-get install iproute2 nftables e2fsprogs vde-switch vde-wirefilter

  --only A,B       faults to inject (default: all); a prefix such as "leader" selects a group
  --product A,B    proconsul (this checkout), consul (from REAL_CONSUL_1_16), or the path of another
                   checkout's bin/consul (default: proconsul,consul)
  --runs N         runs of each fault and product (1)
  --parallel N     clusters at a time (1)
  --keep-logs DIR  write the agents' output there
  --json FILE      write all figures there

Faults:
${Object.entries(FAULTS)
  .map(([id, { title }]) => `  ${id.padEnd(22)}${title}`)
  .join('\n')}`

/** Between the first clusters, whose starts would otherwise compete for the CPU. */
const STAGGER_MS = 5000

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    product: { type: 'string' },
    runs: { type: 'string', default: '1' },
    parallel: { type: 'string', default: '1' },
    'keep-logs': { type: 'string' },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})
const consul = process.env.REAL_CONSUL_1_16

function selectFaults(): string[] {
  const ids = Object.keys(FAULTS)
  const selected = values.only?.split(',').flatMap((name) => {
    const matches = ids.filter((id) => id === name || id.startsWith(`${name}-`))
    if (matches.length === 0) throw new Error(`unknown fault "${name}": --help lists them`)
    return matches
  })
  return [...new Set(selected ?? ids)]
}

async function productOf(name: string): Promise<{ product: string; command: string }> {
  if (name === 'proconsul') return { product: 'Proconsul', command: await stageCheckout() }
  if (name === 'consul') {
    if (!consul) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16 to its path')
    return { product: 'Consul', command: consul }
  }
  if (!existsSync(name)) throw new Error(`--product takes proconsul, consul or the path of a command, not "${name}"`)
  return { product: name, command: resolve(name) }
}

async function main(): Promise<void> {
  const [runs, parallel] = [positiveInteger('runs', values.runs), positiveInteger('parallel', values.parallel)]
  const faults = selectFaults()
  if (process.getuid?.() !== 0) throw new Error('namespaces and loop mounts need root')
  const names = new Set(values.product?.split(',') ?? ['proconsul', ...(consul ? ['consul'] : [])])
  const products = await Promise.all([...names].map(productOf))
  const rows = faults.flatMap((fault) =>
    products.map((product): Row & { command: string } => ({ fault, ...product, results: [], errors: [] })),
  )
  const jobs = Array.from({ length: runs }, (_, run) => rows.map((row) => ({ row, run }))).flat()
  const date = new Date().toISOString()
  const machine = `${availableParallelism()} × ${cpus()[0]?.model}`

  async function work(delayMs: number): Promise<void> {
    await sleep(delayMs)
    for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) {
      const { fault, product, command, results, errors } = job.row
      const label = `${fault}-${product}-${job.run + 1}`.replace(/\W+/g, '-')
      const logFolder = values['keep-logs'] && resolve(join(values['keep-logs'], label))
      try {
        results.push(await measure({ fault, command, logFolder }))
        console.error(`${label}: done, ${jobs.length} to start`)
      } catch (error) {
        errors.push(String(error))
        console.error(`${label}: ${error}`)
        process.exitCode = 1
      }
      if (values.json)
        writeFileSync(values.json, `${JSON.stringify({ date, machine, options: values, rows }, undefined, 2)}\n`)
    }
  }
  await Promise.all(jobs.slice(0, parallel).map((_, n) => work(n * STAGGER_MS)))
  console.log(`${report(rows)}\n${machine}, ${parallel} at a time.`)
  if (!consul && !values.product) console.log('Consul 1.16.4 is omitted: set REAL_CONSUL_1_16 to its path.')
}

// Exit handlers remove the data. The scenarios die with this process, which thaws their disks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))
if (values.help) console.log(HELP)
else await main()
