/**
 * A step of the gate: fails unless every permission check has refused in a test.
 *
 *     node scripts/permission-checks/verdict.ts RECORD
 */
import { ROOT } from '../test/tiers.ts'
import { readRecord } from './record.ts'

const checks = readRecord(ROOT, process.argv[2]!)
const untested = checks.filter(({ tests }) => tests.length === 0)
for (const { id, text } of untested) console.log(`no test is refused or filtered at ${id}: ${text}`)
console.log(`${checks.length - untested.length} of ${checks.length} permission checks have refused in a test`)
process.exitCode = untested.length > 0 ? 1 : 0
