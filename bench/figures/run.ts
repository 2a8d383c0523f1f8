/** `npm run bench -- figures`: runs the benchmarks behind the manual's figures, and records their results. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { PROCONSUL_VERSION } from '../../src/agent/config/version.ts'
import { CACHE } from '../load.ts'
import { hashOfSources, ROOT } from '../table/stage.ts'
import { BENCHMARKS, type Benchmark } from './benchmarks.ts'
import { type Recording, readRecording, type Setup, writeRecording } from './recording.ts'

const HELP = `Usage: npm run bench -- figures [NAME]...

Runs the named benchmarks, or all that have no result yet, and records their results for \`npm run docs\`. Results of
other sources or another machine are discarded. Needs root, an idle machine, Consul 1.16.4 in REAL_CONSUL_1_16, and etcd
in REAL_ETCD.

${Object.entries(BENCHMARKS)
  .map(([name, { command }]) => `  ${name.padEnd(16)}${command}`)
  .join('\n')}`

const RUN_TIMEOUT_MS = 3_600_000

/** @returns what it printed */
function run(command: string, ...more: string[]): string {
  console.error(command)
  const [program, ...args] = command.split(' ')
  const { status, stdout } = spawnSync(program!, ['--silent', ...args, ...more], {
    cwd: ROOT,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: RUN_TIMEOUT_MS,
  })
  console.log(stdout)
  if (status !== 0) throw new Error(`${command} failed`)
  return stdout
}

function measure(name: string, { command, times = 1, read }: Benchmark): Recording['results'][string] {
  if (read === undefined) return run(command).replace(/ +$/gm, '').trim()
  return Array.from({ length: times }).flatMap((_, n) => {
    const file = join(CACHE, 'results', `${name}-${n + 1}.json`)
    mkdirSync(dirname(file), { recursive: true })
    rmSync(file, { force: true })
    run(command, '--json', file)
    return read(JSON.parse(readFileSync(file, 'utf8')) as never)
  })
}

function record(named: string[]): void {
  const unknown = named.find((name) => !Object.hasOwn(BENCHMARKS, name))
  if (unknown !== undefined) throw new Error(`no benchmark is named "${unknown}": --help lists them`)
  const setup: Setup = {
    version: PROCONSUL_VERSION,
    build: hashOfSources(),
    node: process.version,
    machine: `${availableParallelism()} × ${cpus()[0]?.model}`,
  }
  const previous = readRecording()
  const results = previous !== undefined && isDeepStrictEqual(previous.setup, setup) ? previous.results : {}
  const names = named.length > 0 ? named : Object.keys(BENCHMARKS).filter((name) => !Object.hasOwn(results, name))
  if (!process.env.REAL_CONSUL_1_16) throw new Error('Consul 1.16.4 is needed: set REAL_CONSUL_1_16 to its path')
  if (names.includes('leader') && !process.env.REAL_ETCD) throw new Error('etcd is needed: set REAL_ETCD to its path')
  for (const name of names) {
    try {
      results[name] = measure(name, BENCHMARKS[name]!)
      writeRecording({ setup, results })
    } catch (error) {
      console.error(`${name} was not recorded: ${error}`)
      process.exitCode = 1
    }
  }
}

const { values, positionals } = parseArgs({ options: { help: { type: 'boolean' } }, allowPositionals: true })
if (values.help) console.log(HELP)
else record(positionals)
