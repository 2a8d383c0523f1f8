/**
 * `npm run bench`: measures Proconsul against Consul 1.16.4 as production runs them. See bench/README.md for the
 * method.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { PARTS } from './list.ts'
import { CACHE } from './load.ts'
import type { Product } from './table/agents.ts'
import { measureRows, referenceSchedule } from './table/measure.ts'
import { COMMON_HELP, COMMON_OPTIONS, planOf, proconsulProduct, ROWS_HELP } from './table/options.ts'
import { printRun } from './table/output.ts'
import { withProfilerHook } from './table/profile.ts'
import { aloneTable, costTable, targetTable } from './table/report.ts'
import { stageCheckout } from './table/stage.ts'

const PART_NAMES = Object.keys(PARTS).join(', ')

const HELP = `Usage: npm run bench -- [OPTIONS]

Measures this checkout against Consul 1.16.4. Needs Linux, wrk, h2load and dnsperf.

${COMMON_HELP}
  --consul PATH        Consul 1.16.4 (default: $REAL_CONSUL_1_16)
  --etcd PATH          etcd, for the KV rows (default: $REAL_ETCD; skipped without it)
  --floor              also measure a minimal Node.js program, in leader-1, everyday, mixed-burst and mixed-server-memory
  --alone              measure only Proconsul, and print the CPU time of each process
  --profile DIR        run each row once more under the profiler, and write a .cpuprofile and a .txt summary per thread
  --build              only build the command; the build is cached until a source file changes
  --only mixed         the same as --rows mixed
  --only PART          the same as the subcommand PART: ${PART_NAMES}
  --scale X            with agentless: multiplies its sizes (1). Its rows are in bench/agentless/README.md

${ROWS_HELP}

To profile a change, in about 9 s per row:
  node bench/run.ts --build
  node bench/run.ts --rows client-dns,server-get-h2 --alone --pairs 1 --seconds 2 --profile .cache/profiles`

const { values } = parseArgs({
  options: {
    ...COMMON_OPTIONS,
    consul: { type: 'string' },
    etcd: { type: 'string' },
    floor: { type: 'boolean', default: false },
    alone: { type: 'boolean', default: false },
    profile: { type: 'string' },
    build: { type: 'boolean', default: false },
    only: { type: 'string' },
    scale: { type: 'string' },
  },
})

const part = values.only === 'mixed' ? undefined : values.only
if (values.only === 'mixed') values.rows ??= 'mixed'

const firstLineOf = (command: string, flag: string) =>
  execFileSync(command, [flag], { encoding: 'utf8' }).split('\n')[0]!

function consulProduct(): Product {
  const command = values.consul ?? process.env.REAL_CONSUL_1_16
  if (!command) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16, or pass --consul PATH or --alone')
  return { name: firstLineOf(command, 'version'), command, config: [], serverConfig: [], isParallel: true }
}

async function checkoutProduct(): Promise<Product> {
  const command = await stageCheckout()
  if (values.profile === undefined) return proconsulProduct('Proconsul', command, values)
  return { ...proconsulProduct('Proconsul', withProfilerHook(command), values), profiled: true }
}

async function runAlone(): Promise<void> {
  const plan = {
    ...planOf(values),
    products: [await checkoutProduct()],
    profileFolder: values.profile,
  }
  const results = await measureRows(plan)
  printRun({ plan, results, tables: [aloneTable(results)], notes: [] }, values)
}

async function runAgainstConsul(): Promise<void> {
  const settings = planOf(values)
  const consul = consulProduct()
  const etcd = values.etcd ?? (process.env.REAL_ETCD || undefined)
  const { pairs, seconds } = referenceSchedule(settings)
  const notes = [
    `A ratio is Proconsul divided by ${consul.name}: the median of alternating pairs. Servers are durable.`,
    'Secured: TLS on RPC and HTTPS, gossip encryption, default deny, and a token with one policy.',
    "HTTP/2 requests (h2load) accept gzip, as Consul's Go client does; HTTP/1.1 requests (wrk) have only the token.",
    etcd === undefined
      ? 'etcd was skipped: set REAL_ETCD to its path.'
      : `etcd ${firstLineOf(etcd, '--version').split(' ').at(-1)} serves gRPC in every row, secured with TLS and a user's token (${pairs} × ${seconds} s). In the rows with a ratio to it, it takes part in the pairs, and h2load sends all requests.`,
  ]
  if (values.floor) notes.push('The floor is a minimal Node.js program that makes the same system calls.')
  const plan = {
    ...settings,
    products: [consul, await checkoutProduct()],
    profileFolder: values.profile,
    etcd,
    floor: values.floor,
  }
  const results = await measureRows(plan)
  printRun({ plan, results, tables: [targetTable(results), costTable(results)], notes }, values)
}

async function runPart(name: string): Promise<void> {
  if (!Object.hasOwn(PARTS, name)) throw new Error(`--only takes one of ${PART_NAMES}`)
  const [, run] = PARTS[name]!
  mkdirSync(CACHE, { recursive: true })
  await run({ ...values, pairs: values.pairs ?? '3' })
}

if (values.help) console.log(HELP)
else if (values.build) console.log(await stageCheckout())
else if (part !== undefined) await runPart(part)
else if (values.alone) await runAlone()
else await runAgainstConsul()
