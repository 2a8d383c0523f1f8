/**
 * `npm run bench -- overload`: what two tenants see while one of them offers more than the servers can do. README.md
 * has the method.
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { consulProduct } from '../datacenter/products.ts'
import type { Product } from '../table/agents.ts'
import { positiveInteger } from '../table/options.ts'
import { stageCheckout } from '../table/stage.ts'
import { KINDS } from './kinds.ts'
import { type Measured, measure, type Options, type Result } from './measure.ts'

const HELP = `Usage: npm run bench -- overload [OPTIONS]

Offers multiples of a secured cluster's capacity, and prints what succeeds and what a second tenant sees. Needs Linux.

  --only A,B        kinds of load (default: all)
  --product A,B     proconsul (this checkout), consul (from REAL_CONSUL_1_16), or the path of another
                    checkout's bin/consul (default: proconsul,consul)
  --loads A,B       multiples of the capacity (1,3,10)
  --seconds N       duration of each (8)
  --timeout N       seconds after which the heavy tenant abandons a request (2)
  --connections N   its requests in flight (2000)
  --via client      where it sends them: client (its own client agent) or leader
  --json FILE       write all figures there

Kinds:
${Object.entries(KINDS)
  .map(([id, { title }]) => `  ${id.padEnd(18)}${title}`)
  .join('\n')}`

const HEADINGS = [
  ...['load', 'product', 'capacity/s', 'times', 'sent/s', 'served/s', 'per CPU second', 'refused', 'timed out'],
  ...['modest: p99 ms', 'failures', 'lost', 'elections', 'leader MB', 'after 3 s'],
]
const NORMAL_P99_MS = 250
/** Of the requests after the recovery, the last ones are still in flight. */
const NORMAL_SHARE = 2 / 3

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    product: { type: 'string' },
    loads: { type: 'string', default: '1,3,10' },
    seconds: { type: 'string', default: '8' },
    timeout: { type: 'string', default: '2' },
    connections: { type: 'string', default: '2000' },
    via: { type: 'string', default: 'client' },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})
const consul = process.env.REAL_CONSUL_1_16

async function productOf(name: string): Promise<Product> {
  if (name === 'proconsul') return { name: 'Proconsul', command: await stageCheckout(), config: [], serverConfig: [] }
  if (name !== 'consul') return { name, command: resolve(name), config: [], serverConfig: [] }
  if (!consul) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16 to its path')
  return consulProduct(consul)
}

function optionsOf(): Options {
  const { via } = values
  if (via !== 'client' && via !== 'leader') throw new Error(`--via takes client or leader, not "${via}"`)
  return {
    loads: values.loads.split(',').map((load) => positiveInteger('loads', load)),
    ms: 1000 * positiveInteger('seconds', values.seconds),
    timeoutMs: 1000 * positiveInteger('timeout', values.timeout),
    connections: positiveInteger('connections', values.connections),
    via,
  }
}

function cellsOf(measured: Measured, seconds: number): (string | number)[] {
  const { load, sent, perSecond, efficiency, refused, timedOut, failed, modest, elections, leaderPeakMb } = measured
  const { modest: later, heavy } = measured.afterwards
  const isNormal = later.failures === 0 && later.p99Ms < NORMAL_P99_MS && heavy.succeeded >= heavy.sent * NORMAL_SHARE
  const others = failed === 0 ? '' : `; ${failed} failed (${measured.firstError})`
  return [
    ...[load, sent / seconds, perSecond, `${Math.round(100 * efficiency)} %`, refused, `${timedOut}${others}`],
    ...[modest.p99Ms, modest.failures, modest.losses.join(', ') || '-', elections, leaderPeakMb],
    isNormal ? 'normal' : 'impaired',
  ]
}

const printRow = (cells: (string | number)[]) =>
  console.log(`| ${cells.map((cell) => (typeof cell === 'number' ? Math.round(cell) : cell)).join(' | ')} |`)

async function main(): Promise<void> {
  const options = optionsOf()
  const kinds = values.only?.split(',') ?? Object.keys(KINDS)
  for (const kind of kinds) if (!(kind in KINDS)) throw new Error(`unknown kind "${kind}": --help lists them`)
  const names = values.product?.split(',') ?? ['proconsul', ...(consul ? ['consul'] : [])]
  const products = await Promise.all(names.map(productOf))
  const machine = `${availableParallelism()} × ${cpus()[0]?.model}`
  const rows: ({ kind: string; product: string } & Result)[] = []
  printRow(HEADINGS)
  printRow(HEADINGS.map(() => '---'))
  for (const kind of kinds) {
    for (const product of products) {
      try {
        const result = await measure(product, kind, options)
        rows.push({ kind, product: product.name, ...result })
        for (const measured of result.loads)
          printRow([KINDS[kind]!.title, product.name, result.capacity, ...cellsOf(measured, options.ms / 1000)])
      } catch (error) {
        console.error(`${kind}, ${product.name}: ${error}`)
        process.exitCode = 1
      }
      if (values.json) writeFileSync(values.json, `${JSON.stringify({ machine, options, rows }, undefined, 2)}\n`)
    }
  }
  console.log(`\n${machine}`)
}

// Exit handlers stop the agents, and remove their data.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))
if (values.help) console.log(HELP)
else await main()
