/**
 * Disables each permission check in turn, and runs the tests in which it has refused, the cheapest first, until one
 * fails. Prints the checks for which none does. The record of refusals comes from the last `.ci/run`.
 *
 *     npm run mutate:permissions -- [--record=FILE] [--verbose] [FOLDER | FILE | FILE:LINE:]...
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { devNull, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { Results } from '../test/results.ts'
import { ROOT } from '../test/tiers.ts'
import { readTimes } from '../test/times.ts'
import { writeInstrumented } from './instrument.ts'
import { type RecordedCheck, readRecord } from './record.ts'

const { values, positionals } = parseArgs({
  options: { record: { type: 'string', default: join(ROOT, '.cache/refusals.tsv') }, verbose: { type: 'boolean' } },
  allowPositionals: true,
})
const isSelected = ({ id }: RecordedCheck) => positionals.length === 0 || positionals.some((at) => id.startsWith(at))
const checks = readRecord(ROOT, values.record).filter(isSelected)
const times = readTimes()
const secondsOf = (test: string) => times.get(test)?.gate?.wall ?? 0

const work = mkdtempSync(join(tmpdir(), 'proconsul-permissions-'))
const environment = {
  ...process.env,
  PROCONSUL_TEST_REFUSALS: devNull,
  PROCONSUL_TEST_INSTRUMENTED: writeInstrumented(ROOT, work),
  PROCONSUL_TEST_CACHE: join(work, 'compile-cache'),
  PROCONSUL_TEST_RESULTS: join(work, 'results.json'),
}

function buildCommand(env: NodeJS.ProcessEnv): void {
  execFileSync(process.execPath, ['scripts/prepare.ts'], { cwd: ROOT, env, stdio: 'ignore' })
}

/** @returns the first failure of the cheapest test file that notices */
function failureWithout({ id, tests }: RecordedCheck): string | undefined {
  for (const test of tests.toSorted((a, b) => secondsOf(a) - secondsOf(b))) {
    const env = { ...environment, PROCONSUL_TEST_DISABLED: id }
    const { status } = spawnSync(process.execPath, ['scripts/test/run.ts', '--gate', test], {
      cwd: ROOT,
      env,
      stdio: 'ignore',
    })
    if (status !== 0) return (JSON.parse(readFileSync(env.PROCONSUL_TEST_RESULTS, 'utf8')) as Results).failures[0]
  }
  return undefined
}

try {
  buildCommand(environment)
  let noticed = 0
  for (const check of checks) {
    const failure = failureWithout(check)
    if (failure === undefined) console.log(`survived ${check.id}: ${check.text}`)
    else noticed++
    if (failure !== undefined && values.verbose) console.log(`killed ${check.id} by ${failure}`)
  }
  console.log(`the tests noticed ${noticed} of ${checks.length} disabled permission checks`)
} finally {
  rmSync(work, { recursive: true })
  buildCommand(process.env)
}
