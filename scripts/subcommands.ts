/** `npm run bench` and `npm run soak`: replaces this process with the program that the first argument names. */
import { writeSync } from 'node:fs'
import { BENCH_COMMANDS } from '../bench/list.ts'

type Subcommand = [summary: string, ...nodeArguments: string[]]

const SOURCE = '--conditions=proconsul-source'

/** The first subcommand of each script is its default. */
const SCRIPTS: Record<string, Record<string, Subcommand>> = {
  bench: BENCH_COMMANDS,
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
  const lines = Object.entries(subcommands).map(([each, [summary]]) => `  ${each.padEnd(18)}${summary}\n`)
  return `Usage: npm run ${script} -- [SUBCOMMAND] [OPTIONS]\n\n${lines.join('')}\nThe default is "${defaultName}".\n\n`
}

if (!Object.hasOwn(subcommands, name)) {
  writeSync(2, `Unknown subcommand "${name}".\n${usage()}`)
  process.exit(2)
}
if (!hasName && args.includes('--help')) writeSync(1, usage())
const [, ...nodeArguments] = subcommands[name]!
process.execve!(process.execPath, [process.execPath, ...nodeArguments, ...args], process.env)
