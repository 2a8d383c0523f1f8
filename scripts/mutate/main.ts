/**
 * The command behind `npm run mutate`: draws mutants, runs the gate's tests against them, and prints the survivors.
 *
 *     npm run mutate -- [--seed=N] [--count=N] [--match=REGEXP] [--except=REGEXP] [--tests=PATH]... [--budget=SECONDS]
 *                       [--list] (FOLDER | FILE | FILE:LINE | MUTANT)...
 *
 * Each mutant of the arguments is equally likely to be drawn. `--match` and `--except` apply to its file and line of
 * source, as `FILE: TEXT`. `--tests` selects tiers, folders or files of tests. `--budget` bounds the recorded CPU time
 * of the files that run for one mutant. `--list` only prints the draw.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { seededRandom } from '../../src/base/random.ts'
import { isInGate } from '../test/full-only.ts'
import { ROOT, select, TIERS } from '../test/tiers.ts'
import { readTimes } from '../test/times.ts'
import { Candidates } from './candidates.ts'
import { type Mutant, mutantsOf } from './mutants.ts'
import { Sandbox } from './sandbox.ts'
import { type Result, runTrial } from './trial.ts'

const NOT_MUTATED = /\.(test|testing|suite|d)\.ts$|\/(testdata|testing)\/|invariants\.ts$/
/** These judge the source's form or the amount of work, which the probes change too. */
const NOT_KILLERS = /^(test\/repo\/|test\/sim\/counts|scripts\/)/
const START_SECONDS = 0.3
const UNRECORDED_SECONDS = 0.2
const SHOWN_CHARACTERS_MAX = 160

const { values, positionals } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '60' },
    match: { type: 'string', default: '' },
    except: { type: 'string', default: '^$' },
    tests: { type: 'string', multiple: true, default: [...TIERS] },
    budget: { type: 'string', default: '120' },
    list: { type: 'boolean', default: false },
  },
  allowPositionals: true,
})
if (positionals.length === 0) throw new Error('name a folder, a file or a mutant')

const files = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { cwd: ROOT })
  .toString()
  .split('\0')
  .filter((file) => file !== '' && existsSync(join(ROOT, file)))
const population = [...new Map(positionals.flatMap(selectMutants).map((mutant) => [mutant.id, mutant])).values()]
const drawn = draw(population)
console.log(`drew ${drawn.length} of ${population.length} mutants with seed ${values.seed}`)
if (values.list) for (const mutant of drawn) console.log(describe(mutant))
else report(await runGate(drawn))

function integer(name: 'seed' | 'count' | 'budget'): number {
  if (!/^\d+$/.test(values[name])) throw new Error(`--${name} must be a non-negative integer`)
  return Number(values[name])
}

function selectMutants(argument: string): Mutant[] {
  const selector = relative(ROOT, resolve(argument))
  const isWithin = (name: string, prefix: string) =>
    `${name}/`.startsWith(`${prefix}/`) || name.startsWith(`${prefix}:`)
  const [match, except] = [new RegExp(values.match), new RegExp(values.except)]
  const modules = files.filter((file) => file.endsWith('.ts') && !NOT_MUTATED.test(file))
  const found = modules
    .filter((file) => isWithin(file, selector.split(':')[0]!))
    .flatMap((file) => {
      const source = readFileSync(join(ROOT, file), 'utf8')
      const lines = source.split('\n').map((text) => `${file}: ${text}`)
      const isWanted = (text: string) => match.test(text) && !except.test(text)
      return mutantsOf(file, source).filter(({ id, line }) => isWithin(id, selector) && isWanted(lines[line - 1]!))
    })
  if (found.length === 0) throw new Error(`no mutant matches ${argument}`)
  return found
}

function draw(mutants: Mutant[]): Mutant[] {
  const random = seededRandom(integer('seed'))
  const chosen = new Set<number>()
  while (chosen.size < Math.min(integer('count'), mutants.length)) chosen.add(random.int(mutants.length))
  return mutants.filter((_, index) => chosen.has(index))
}

function runGate(mutants: Mutant[]): Promise<Result[]> {
  const times = readTimes()
  const tests = select(values.tests)
    .filter((path) => isInGate(path) && !NOT_KILLERS.test(path))
    .map((path) => ({ path, seconds: START_SECONDS + (times.get(path)?.gate?.cpu ?? UNRECORDED_SECONDS) }))
  const sandbox = new Sandbox(ROOT, files, ['scripts/test/run.ts', '--gate'])
  process.once('exit', () => sandbox.close())
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
  return runTrial(mutants, {
    sandbox,
    candidates: new Candidates(ROOT, tests),
    budgetSeconds: integer('budget'),
    timeoutMs: (usualMs) => 5000 + 3 * usualMs,
    log: (line) => console.log(`${Math.round(process.uptime())} s: ${line}`),
  })
}

function describe({ id, before, after }: Mutant): string {
  const short = (code: string) => code.replace(/\s+/g, ' ').slice(0, SHOWN_CHARACTERS_MAX)
  return `${id}\n    ${short(before)} -> ${short(after)}`
}

function report(results: Result[]): void {
  const survivors = results.filter(({ killer }) => killer === undefined)
  for (const { mutant, passed, untried } of survivors) {
    const rest = untried.size > 0 ? `the budget left ${untried.size} files untried` : 'no other selected file does'
    console.log(`survived ${describe(mutant)}\n    passed ${passed.size} files that reach it; ${rest}`)
  }
  const undecided = survivors.filter(({ untried }) => untried.size > 0).length
  console.log(`${results.length - survivors.length} killed, ${survivors.length} survived (${undecided} out of budget)`)
}
