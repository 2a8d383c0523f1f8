/**
 * The test runner behind `npm test`, the scripts of the other tiers and `npm run coverage`.
 *
 *     node scripts/test/run.ts [--tier=NAME] [--gate] [--name=REGEXP] [--concurrency=N] [--coverage] [--verbose]
 *                              [TIER | FILE | FOLDER]...
 *
 * Arguments take the place of `--tier`. `--gate` leaves out the files of full-only.ts, and has simulations run a sample
 * (test/support/gate.ts). `--verbose` prints each test and its output, and is the default for a single file.
 * PROCONSUL_TEST_RESULTS names a file to write the results to, for verdict.ts, and PROCONSUL_TEST_TIMES one to append
 * each file's times to. PROCONSUL_TEST_CACHE names a folder in which several runs share their compile cache.
 * PROCONSUL_TEST_RECORD names the record of a run that can resume (resume.ts).
 */
import { appendFileSync, createWriteStream, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { type RunOptions, run } from 'node:test'
import { lcov, spec, type TestEvent } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { fillCompileCache } from './compile-cache.ts'
import { FILE_TIMEOUT_MS, runUntil } from './file-deadline.ts'
import { isInGate } from './full-only.ts'
import { describeFailures, Progress } from './progress.ts'
import type { FileTime } from './record-time.ts'
import { merge, type Results, resultsOf, summary } from './results.ts'
import { resume } from './resume.ts'
import { runFiles } from './run-files.ts'
import { isBackground, isTier, ROOT, select } from './tiers.ts'

const TEST_TIMEOUT_MS = 600_000
const SLOWEST_SHOWN = 5
/** Tests of agents mostly wait, so more files run than there are cores. */
const FILES_PER_CORE = 2
const CORES_MAX = 8
const CONDITIONS = '--conditions=proconsul-source'
const EXEC_ARGV = [CONDITIONS, `--import=${import.meta.resolve('./record-time.ts')}`]
const IN_BACKGROUND: RunOptions = {
  execArgv: [...EXEC_ARGV, `--import=${import.meta.resolve('./lowest-priority.ts')}`],
  timeout: Number.POSITIVE_INFINITY,
}
/** Progress is also printed at this interval, so that a log shows which file hangs. */
const PROGRESS_MS = 60_000
/** With fewer files, filling the compile cache in advance costs more than it saves. */
const PRECOMPILED_FILES_MIN = 20
const LCOV = join(ROOT, '.cache/coverage/lcov.info')
const COVERAGE: RunOptions = {
  coverage: true,
  coverageIncludeGlobs: ['src/**'],
  coverageExcludeGlobs: ['**/*.{test,testing,suite}.ts', '**/{testdata,testing}/**'],
}

const { values, positionals } = parseArgs({
  options: {
    tier: { type: 'string', default: 'default' },
    gate: { type: 'boolean', default: false },
    name: { type: 'string' },
    concurrency: { type: 'string', default: String(Math.min(availableParallelism(), CORES_MAX) * FILES_PER_CORE) },
    coverage: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
  allowPositionals: true,
})
const concurrency = Number(values.concurrency)
if (!Number.isInteger(concurrency) || concurrency < 1) throw new Error('--concurrency must be a positive integer')
const fromRoot = (path: string) => relative(ROOT, resolve(path)).replaceAll(sep, '/')
const selectors = positionals.map((each) => (isTier(each) ? each : fromRoot(each)))
const wanted = select(selectors.length > 0 ? selectors : [values.tier]).filter((file) => !values.gate || isInGate(file))
const { files, earlier, record } = resume(process.env.PROCONSUL_TEST_RECORD, wanted)
const common: RunOptions = { execArgv: EXEC_ARGV, timeout: TEST_TIMEOUT_MS, testNamePatterns: values.name }

const { PROCONSUL_TEST_RESULTS, PROCONSUL_TEST_TIMES } = process.env
const home = mkdtempSync(join(tmpdir(), 'proconsul-home-'))
process.once('exit', () => rmSync(home, { recursive: true, force: true }))
const timesPath = join(home, 'times.jsonl')
writeFileSync(timesPath, '')
setEnvironment()
if (process.env.PROCONSUL_TEST_REFUSALS) EXEC_ARGV.push(await watchPermissionChecks())

const running = values.coverage ? runWithCoverage() : files.length === 1 && !record ? runOne() : runMany()
const results = merge([...earlier, await running])
reportTimes()
console.log(summary(results))
if (PROCONSUL_TEST_RESULTS) writeFileSync(PROCONSUL_TEST_RESULTS, JSON.stringify(results))
process.exitCode = results.failures.length > 0 ? 1 : 0

/** @returns the argument that makes the process of a test file record its refusals */
async function watchPermissionChecks(): Promise<string> {
  const { writeInstrumented } = await import('../permission-checks/instrument.ts')
  process.env.PROCONSUL_TEST_INSTRUMENTED ??= writeInstrumented(ROOT, home)
  return `--import=${import.meta.resolve('../permission-checks/preload.ts')}`
}

function start(options: RunOptions): Readable {
  return run({ ...common, ...options })
}

async function printAll(events: Readable): Promise<void> {
  for await (const text of events.compose(new spec())) process.stdout.write(text)
}

async function print(events: TestEvent[]): Promise<void> {
  if (values.verbose) await printAll(Readable.from(events))
  else for (const text of describeFailures(events)) console.log(text)
}

async function runOne(): Promise<Results> {
  const events: TestEvent[] = []
  await printAll(start({ files }).filter((event) => events.push(event) > 0))
  return resultsOf(events)
}

async function runMany(): Promise<Results> {
  const progress = new Progress(files.length, console.log)
  setInterval(() => progress.report(), PROGRESS_MS).unref()
  // Each run listens to events of the process.
  process.setMaxListeners(0)
  const background = files.filter((file) => concurrency > 1 && isBackground(file))
  const [results] = await Promise.all([
    runFiles({
      files: files.filter((file) => !background.includes(file)),
      background,
      concurrency,
      async runFile(file) {
        progress.start(file)
        const deadline = AbortSignal.timeout(values.gate ? FILE_TIMEOUT_MS.gate : FILE_TIMEOUT_MS.other)
        const options = { ...common, ...(background.includes(file) && IN_BACKGROUND) }
        const events: TestEvent[] = await Readable.from(runUntil(deadline, file, options)).toArray()
        await print(events)
        progress.finish(file)
        record?.(file, resultsOf(events))
        return events
      },
    }),
    files.length >= PRECOMPILED_FILES_MIN && fillCompileCache(files, [CONDITIONS], process.env),
  ])
  return results
}

/** Node.js merges the coverage only of the files of one run. */
async function runWithCoverage(): Promise<Results> {
  console.log(`running ${files.length} files with coverage`)
  const events: TestEvent[] = await start({ files, concurrency, ...COVERAGE }).toArray()
  const coverage = events.filter(({ type }) => type === 'test:coverage')
  await print(events.filter((event) => !coverage.includes(event)))
  await printAll(Readable.from(coverage))
  mkdirSync(dirname(LCOV), { recursive: true })
  await pipeline(Readable.from(coverage), lcov(), createWriteStream(LCOV))
  console.log(`coverage: ${relative(ROOT, LCOV)}`)
  return resultsOf(events)
}

function reportTimes(): void {
  const lines = readFileSync(timesPath, 'utf8')
  if (PROCONSUL_TEST_TIMES) appendFileSync(PROCONSUL_TEST_TIMES, lines)
  const times = (lines.match(/.+/g) ?? []).map((line): FileTime => JSON.parse(line))
  const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`
  for (const { file, wallMs, cpuMs } of times.sort((a, b) => b.wallMs - a.wallMs).slice(0, SLOWEST_SHOWN)) {
    console.log(`took ${seconds(wallMs)}, and ${seconds(cpuMs)} of CPU time: ${file}`)
  }
  if (times.length > 1)
    console.log(`CPU time of all files: ${seconds(times.reduce((sum, { cpuMs }) => sum + cpuMs, 0))}`)
}

/**
 * Tests get a temporary home, and none of the user's settings for Consul or its neighbours. They inherit these from
 * this process.
 */
function setEnvironment(): void {
  process.chdir(ROOT)
  for (const name of Object.keys(process.env)) {
    if (/^(CONSUL_|VAULT_|NOMAD_|AWS_|XDG_\w+_HOME$|PROCONSUL_TEST_(RESULTS|RECORD|GATE)$)/.test(name))
      delete process.env[name]
  }
  Object.assign(process.env, {
    HOME: home,
    PROCONSUL_TEST_TIMES: timesPath,
    ...(values.gate && { PROCONSUL_TEST_GATE: '1' }),
    // A test that needs the instance metadata service names a mock of it (test/support/aws.ts).
    AWS_EC2_METADATA_DISABLED: 'true',
    npm_config_cache: join(home, 'npm'),
    npm_config_update_notifier: 'false',
    // Saves each process the type stripping and compilation of the sources. Cached code has coarser coverage.
    ...(!values.coverage && { NODE_COMPILE_CACHE: process.env.PROCONSUL_TEST_CACHE ?? join(home, 'compile-cache') }),
  })
}
