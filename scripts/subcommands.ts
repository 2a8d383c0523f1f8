/** `npm run bench` and `npm run soak`: replaces this process with the program that the first argument names. */
import { writeSync } from 'node:fs'

type Subcommand = [summary: string, ...nodeArguments: string[]]

const SOURCE = '--conditions=proconsul-source'

/** The first subcommand of each script is its default. */
const SCRIPTS: Record<string, Record<string, Subcommand>> = {
  bench: {
    table: ['rates, latency and memory, against Consul and etcd', 'bench/run.ts'],
    compare: ['the same rows for two commits', 'bench/compare.ts'],
    counts: ['calls, promises and heap of single requests', 'bench/counts/run.ts'],
    figures: ["records the manual's figures", 'bench/figures/run.ts'],
    failover: ['the outages that faults cause', 'bench/failover/run.ts'],
    overload: ['more requests than a cluster can serve', 'bench/overload/run.ts'],
    datacenter: ['thousands of agents', SOURCE, '--disable-warning=ExperimentalWarning', 'bench/datacenter/run.ts'],
    cost: ['searches for expensive input', SOURCE, 'bench/cost/run.ts'],
    scale: ['a large state', 'bench/subjects/scale.ts'],
    cluster: ['replication among servers', 'bench/subjects/cluster.ts'],
    clients: ['client agents', 'bench/subjects/clients.ts'],
    gossip: ['membership', 'bench/subjects/gossip.ts'],
    checks: ['many health checks on one agent', 'bench/subjects/checks.ts'],
    reload: ['reloading many definitions', 'bench/subjects/reload.ts'],
  },
  soak: {
    simulation: ['Raft under simulated faults, or years of churn with --churn', SOURCE, 'scripts/soak.ts'],
    liveness: ['availability while simulated faults last', SOURCE, 'test/sim/liveness/main.ts'],
    walk: ["random sequences of operators' actions", SOURCE, 'test/sim/walk/main.ts'],
    processes: ['real processes that are killed, paused or partitioned', SOURCE, '--test', 'test/system/chaos/soak.ts'],
    production: ['the executable in a secured datacenter, under disruptions', SOURCE, 'test/system/soak/run.ts'],
    patroni: ['Patroni with PostgreSQL', SOURCE, '--test', 'test/interop/clients/patroni.ts'],
  },
}

const [script, ...args] = process.argv.slice(2)
const subcommands = SCRIPTS[script!]!
const defaultName = Object.keys(subcommands)[0]!
const hasName = args[0] !== undefined && !args[0].startsWith('-')
const name = hasName ? args.shift()! : defaultName

function usage(): string {
  const lines = Object.entries(subcommands).map(([each, [summary]]) => `  ${each.padEnd(12)}${summary}\n`)
  return `Usage: npm run ${script} -- [SUBCOMMAND] [OPTIONS]\n\n${lines.join('')}\nThe default is "${defaultName}".\n\n`
}

if (!Object.hasOwn(subcommands, name)) {
  writeSync(2, `Unknown subcommand "${name}".\n${usage()}`)
  process.exit(2)
}
if (!hasName && args.includes('--help')) writeSync(1, usage())
const [, ...nodeArguments] = subcommands[name]!
process.execve!(process.execPath, [process.execPath, ...nodeArguments, ...args], process.env)
