/**
 * Disables each permission check in turn, and runs the tests in which it has refused, the cheapest first, until one
 * fails. Prints the checks for which none does. The record of refusals comes from the last `.ci/run`.
 *
 *     npm run mutate:permissions -- [--record=FILE] [--verbose] [FOLDER | FILE | FILE:LINE:]...
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { devNull, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { runToFirstFailure } from '../test/first-failure.ts'
import { ROOT } from '../test/tiers.ts'
import { readTimes } from '../test/times.ts'
import { writeInstrumented } from './instrument.ts'
import { type RecordedCheck, readRecord } from './record.ts'

const TIMEOUT_MS_MIN = 60_000

const { values, positionals } = parseArgs({
  options: { record: { type: 'string', default: join(ROOT, '.cache/refusals.tsv') }, verbose: { type: 'boolean' } },
  allowPositionals: true,
})
const isSelected = ({ id }: RecordedCheck) => positionals.length === 0 || positionals.some((at) => id.startsWith(at))
const checks = readRecord(ROOT, values.record).filter(isSelected)
const times = readTimes()
const secondsOf = (test: string) => times.get(test)?.gate?.wall ?? 1

const work = mkdtempSync(join(tmpdir(), 'proconsul-permissions-'))
const environment = {
  ...process.env,
  PROCONSUL_TEST_REFUSALS: devNull,
  PROCONSUL_TEST_INSTRUMENTED: writeInstrumented(ROOT, work),
  PROCONSUL_TEST_CACHE: join(work, 'compile-cache'),
  NODE_COMPILE_CACHE: join(work, 'compile-cache'),
  // A killed test cannot remove its temporary files.
  TMPDIR: work,
}

function buildCommand(env: NodeJS.ProcessEnv): void {
  execFileSync(process.execPath, ['scripts/prepare.ts'], { cwd: ROOT, env, stdio: 'ignore' })
}

/** @returns how the cheapest test file that notices has ended */
async function failureWithout({ id, tests }: RecordedCheck): Promise<string | undefined> {
  for (const path of tests.toSorted((a, b) => secondsOf(a) - secondsOf(b))) {
    const { verdict, failedTest } = await runToFirstFailure({
      path,
      args: ['scripts/test/run.ts', '--gate', path],
      cwd: ROOT,
      env: { ...environment, PROCONSUL_TEST_DISABLED: id },
      timeoutMs: TIMEOUT_MS_MIN + 5000 * secondsOf(path),
    })
    if (verdict !== 'passed') return `${path} has ${verdict}: ${failedTest ?? ''}`
  }
  return undefined
}

process.once('exit', () => {
  rmSync(work, { recursive: true, force: true, maxRetries: 3 })
  buildCommand(process.env)
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
buildCommand(environment)
let noticed = 0
for (const check of checks) {
  const failure = await failureWithout(check)
  if (failure === undefined) console.log(`survived ${check.id}: ${check.text}`)
  else noticed++
  if (failure !== undefined && values.verbose) console.log(`killed ${check.id}: ${failure}`)
}
console.log(`the tests noticed ${noticed} of ${checks.length} disabled permission checks`)
