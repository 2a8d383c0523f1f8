/**
 * The test runner behind `npm test`, the scripts of the other tiers and `npm run coverage`.
 *
 *     node scripts/test/run.ts [--tier=NAME] [--name=REGEXP] [--concurrency=N] [--coverage] [--verbose]
 *                              [TIER | FILE | FOLDER]...
 *
 * Arguments take the place of `--tier`. `--verbose` prints each test and its output, and is the default for a single
 * file. PROCONSUL_TEST_RESULTS names a file to write the results to, for verdict.ts. PROCONSUL_TEST_CACHE names
 * a folder in which several runs share their compile cache.
 */
import { createWriteStream, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { run } from 'node:test'
import { lcov, spec, type TestEvent } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { fillCompileCache } from './compile-cache.ts'
import { Progress } from './progress.ts'
import { noResults, record, summary } from './results.ts'
import { batches, isBackground, isTier, ROOT, select, tierOf } from './tiers.ts'

const TEST_TIMEOUT_MS = 600_000
const SLOWEST_SHOWN = 5
const EXEC_ARGV = ['--conditions=proconsul-source']
const LOWEST_PRIORITY = `--import=${import.meta.resolve('./lowest-priority.ts')}`
/** Progress is also printed at this interval, so that a log shows which file hangs. */
const PROGRESS_MS = 60_000
/** With fewer files, filling the compile cache in advance costs more than it saves. */
const PRECOMPILED_FILES_MIN = 20
const LCOV = join(ROOT, '.cache/coverage/lcov.info')
const COVERAGE = {
  coverage: true,
  coverageIncludeGlobs: ['src/**'],
  coverageExcludeGlobs: ['**/*.{test,testing,suite}.ts', '**/{testdata,testing}/**'],
}

const { values, positionals } = parseArgs({
  options: {
    tier: { type: 'string', default: 'default' },
    name: { type: 'string' },
    concurrency: { type: 'string' },
    coverage: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
  allowPositionals: true,
})
const fromRoot = (path: string) => relative(ROOT, resolve(path)).replaceAll(sep, '/')
const selectors = positionals.map((each) => (isTier(each) ? each : fromRoot(each)))
const files = select(selectors.length > 0 ? selectors : [values.tier])

const results = noResults()
const durations: [file: string, ms: number][] = []
const coverage: TestEvent[] = []
const home = mkdtempSync(join(tmpdir(), 'proconsul-home-'))
process.once('exit', () => rmSync(home, { recursive: true, force: true }))

const precompiles = files.length >= PRECOMPILED_FILES_MIN && !values.coverage
await Promise.all([
  precompiles && fillCompileCache(files, EXEC_ARGV, environment()),
  values.verbose || files.length === 1 ? runVerbosely() : runWithProgress(),
])
if (values.coverage) {
  mkdirSync(dirname(LCOV), { recursive: true })
  await pipeline(Readable.from(coverage), lcov(), createWriteStream(LCOV))
  console.log(`coverage: ${relative(ROOT, LCOV)}`)
}
for (const [file, ms] of durations.sort(([, a], [, b]) => b - a).slice(0, SLOWEST_SHOWN)) {
  console.log(`took ${(ms / 1000).toFixed(1)} s: ${file}`)
}
console.log(summary(results))
if (process.env.PROCONSUL_TEST_RESULTS) writeFileSync(process.env.PROCONSUL_TEST_RESULTS, JSON.stringify(results))
process.exitCode = results.failures.length > 0 ? 1 : 0

async function runVerbosely(): Promise<void> {
  for (const batch of batches(files)) await pipeline(runBatch(batch), new spec(), process.stdout, { end: false })
}

async function runWithProgress(): Promise<void> {
  const progress = new Progress(files, console.log)
  using _timer = setInterval(() => progress.report(), PROGRESS_MS)
  const runInTurn = async (groups: string[][], inBackground: boolean) => {
    for (const batch of groups) for await (const event of runBatch(batch, inBackground)) progress.record(event)
  }
  const hasBackground = values.concurrency === undefined
  const background = files.filter((file) => hasBackground && isBackground(file))
  const foreground = files.filter((file) => !background.includes(file))
  await Promise.all([runInTurn(batches(foreground), false), runInTurn(batches(background), true)])
  // Prints the table of coverage, if there is one.
  await pipeline(Readable.from(coverage), new spec(), process.stdout, { end: false })
}

async function* runBatch(batch: string[], inBackground = false): AsyncGenerator<TestEvent> {
  const events: AsyncIterable<TestEvent> = run({
    files: batch,
    cwd: ROOT,
    env: environment(),
    execArgv: inBackground ? [...EXEC_ARGV, LOWEST_PRIORITY] : EXEC_ARGV,
    concurrency: Number(values.concurrency ?? defaultConcurrency(batch)),
    timeout: inBackground ? Number.POSITIVE_INFINITY : TEST_TIMEOUT_MS,
    testNamePatterns: values.name,
    ...(values.coverage && COVERAGE),
  })
  for await (const event of events) {
    record(results, event)
    if (event.type === 'test:coverage') coverage.push(event)
    if (event.type === 'test:summary' && event.data.file !== undefined) {
      durations.push([relative(ROOT, event.data.file), event.data.duration_ms])
    }
    yield event
  }
}

/** Tests of agents mostly wait, so more files run than there are cores. In the other tiers each starts more processes. */
function defaultConcurrency(batch: string[]): number {
  const perCore = batch.every((file) => ['default', 'long'].includes(tierOf(file))) ? 2 : 1.5
  return Math.ceil(Math.min(availableParallelism(), 8) * perCore)
}

/** Tests get a temporary home, and none of the user's settings for Consul or its neighbours. */
function environment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(CONSUL_|VAULT_|NOMAD_|AWS_|XDG_\w+_HOME$|PROCONSUL_TEST_RESULTS$)/.test(name),
  )
  return {
    ...Object.fromEntries(inherited),
    HOME: home,
    // A test that needs the instance metadata service names a mock of it (test/support/aws.ts).
    AWS_EC2_METADATA_DISABLED: 'true',
    npm_config_cache: join(home, 'npm'),
    npm_config_update_notifier: 'false',
    // Saves each process the type stripping and compilation of the sources. Cached code has coarser coverage.
    ...(!values.coverage && { NODE_COMPILE_CACHE: process.env.PROCONSUL_TEST_CACHE ?? join(home, 'compile-cache') }),
  }
}
