/**
 * The last step of `.ci/run`: sums up the tiers, and fails on any failure and on any skip that is not listed.
 *
 *     node scripts/test/verdict.ts FOLDER [FAILED-STEP]...
 *
 * FOLDER holds TIER.json for each tier, as run.ts writes it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ALLOWED_SKIPS, isAllowed, readAllowedSkips } from './allowed-skips.ts'
import { merge, noResults, type Results, summary } from './results.ts'
import { TIERS, type Tier } from './tiers.ts'

const [folder, ...failedSteps] = process.argv.slice(2)

function resultsOf(tier: Tier): Results {
  const path = join(folder!, `${tier}.json`)
  const results: Results = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : noResults()
  if (results.passed === 0) results.failures.push(`the ${tier} tier did not finish, or passed no test`)
  return results
}

const allowed = readAllowedSkips()
const { passed, failures, skips } = merge(TIERS.map(resultsOf))
const unlisted = skips
  .filter((skip) => !isAllowed(skip, allowed))
  .map(({ file, reason }) => `${file}: skipped for "${reason}", which ${ALLOWED_SKIPS} does not list`)
const total: Results = {
  passed,
  failures: [...failures, ...new Set(unlisted), ...failedSteps],
  skips: skips.filter((skip) => isAllowed(skip, allowed)),
}
console.log(summary(total))
process.exitCode = total.failures.length > 0 ? 1 : 0
