/** `npm run bench -- compare`: measures the rows of `npm run bench` for two commits, and prints their ratios. */
import { parseArgs } from 'node:util'
import { buildCommit } from './table/commits.ts'
import { measureRows } from './table/measure.ts'
import { COMMON_HELP, COMMON_OPTIONS, planOf, proconsulProduct, ROWS_HELP } from './table/options.ts'
import { printRun } from './table/output.ts'
import { comparisonTable } from './table/report.ts'

const HELP = `Usage: npm run bench -- compare REV1 [REV2] [OPTIONS]

Builds two commits in temporary worktrees, and measures REV2 (default: HEAD) against REV1. Uncommitted changes are not
included. Builds are cached in .cache/commits.

${COMMON_HELP}

${ROWS_HELP}`

const { values, positionals } = parseArgs({ options: COMMON_OPTIONS, allowPositionals: true })

async function compare(before: string, after = 'HEAD'): Promise<void> {
  const settings = planOf(values)
  const products = [before, after].map(buildCommit).map(({ id, command }) => proconsulProduct(id, command, values))
  const plan = { ...settings, products }
  const results = await measureRows(plan)
  const [first, second] = products.map(({ name }) => name) as [string, string]
  const notes = [`A ratio is ${second} divided by ${first}: the median of the pairs, then the lowest and the highest.`]
  printRun({ plan, results, tables: [comparisonTable(results, first, second)], notes }, values)
}

if (values.help) console.log(HELP)
else if (positionals.length === 1 || positionals.length === 2) await compare(positionals[0]!, positionals[1])
else {
  console.error(HELP)
  process.exitCode = 2
}
