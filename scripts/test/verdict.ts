/**
 * The last step of `.ci/run`: sums up the runs, and fails on any failure and on any skip that is not listed.
 *
 *     node scripts/test/verdict.ts [--full] FOLDER [FAILED-STEP]...
 *
 * FOLDER holds a file for each run that was started: its results as run.ts writes them, or nothing if it did not
 * finish. With --full, a file that had to be repeated fails too, since a lost wake-up looks like a timeout.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { ALLOWED_SKIPS, isAllowed, readAllowedSkips } from './allowed-skips.ts'
import { merge, noResults, type Results, summary } from './results.ts'
import { earlierFailures } from './resume.ts'

const { values, positionals } = parseArgs({ options: { full: { type: 'boolean' } }, allowPositionals: true })
const [folder, ...failedSteps] = positionals

function resultsOf(run: string): Results {
  const text = readFileSync(join(folder!, run), 'utf8')
  const results: Results = text === '' ? noResults() : JSON.parse(text)
  if (results.passed === 0) results.failures.push(`${run} did not finish, or passed no test`)
  return results
}

const allowed = readAllowedSkips()
const { passed, failures, skips, repeated } = merge(readdirSync(folder!).map(resultsOf))
const unlisted = skips
  .filter((skip) => !isAllowed(skip, allowed))
  .map(({ file, reason }) => `${file}: skipped for "${reason}", which ${ALLOWED_SKIPS} does not list`)
const timeouts = values.full ? repeated.map((timeout) => `in its first run: ${timeout}`) : []
const total: Results = {
  passed,
  repeated,
  failures: [...failures, ...timeouts, ...new Set(unlisted), ...failedSteps],
  skips: skips.filter((skip) => isAllowed(skip, allowed)),
}
for (const line of earlierFailures(process.env.PROCONSUL_TEST_RECORD)) console.log(line)
console.log(summary(total))
process.exitCode = total.failures.length > 0 ? 1 : 0
