/**
 * Runs the acceptance suite of the npm client `consul` 2.0.1, unchanged. Each of its files starts three agents on
 * Consul's default ports.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { runIsolated } from '../../support/isolated.ts'
import { assertSuitePasses, type Pending, type Round, type SuiteResults, suiteFolder } from './outside-suite.ts'

const SUITE = process.env.SUITE_NPM_CONSUL
const NO_SUITE = !SUITE && "needs the npm client's test suite: set SUITE_NPM_CONSUL to its folder"

const RACING: Pending = {
  // Consul 1.16.4 passes: with no other live member it sends no leave intent, so the node never learns of it.
  'expects a live node to be leaving after a force-leave, which the node has usually refuted by then': [
    'Agent forceLeave should remove node2 from the cluster',
  ],
  // On a busy machine, these two also fail with Consul 1.16.4.
  'expects a watch to see every value, but writes without waiting for it': ['Watch should work'],
  "allows the client's own timers an error of 20 ms": ['Watch should exponential retry'],
}

type MochaReport = Record<'passes' | 'pending' | 'failures', { fullTitle: string; err: { stack?: string } }[]>

test('the acceptance suite of the npm client passes', { skip: NO_SUITE, timeout: 900_000 }, async (t) => {
  const round: Round = (only) => runMocha(t, only)
  await assertSuitePasses(t, [round, round], { racing: RACING, passedMin: 57 })
})

async function runMocha(t: TestContext, only: string[] = []): Promise<SuiteResults> {
  const { folder, env } = suiteFolder(t)
  const reportPath = join(folder, 'report.json')
  // The tests of a file depend on each other, so all are repeated. Their titles have the same first word.
  const firstWords = only.map((title) => title.split(' ')[0])
  const mocha = [
    ...[process.execPath, 'node_modules/mocha/bin/mocha.js', 'test/acceptance', `--grep=^(${firstWords.join('|')})`],
    ...['--check-leaks', '--timeout=30000', '--exit', '--reporter=json', `--reporter-option=output=${reportPath}`],
  ]
  const { stderr } = await runIsolated(mocha, { cwd: SUITE!, env: { ...env, ACCEPTANCE: 'true' }, timeoutMs: 420_000 })
  assert.ok(existsSync(reportPath), `Mocha did not finish:\n${stderr}`)
  const { passes, pending, failures } = JSON.parse(readFileSync(reportPath, 'utf8')) as MochaReport
  return {
    passed: passes.map(({ fullTitle }) => fullTitle),
    skipped: pending.map(({ fullTitle }) => fullTitle),
    failed: new Map(failures.map(({ fullTitle, err }) => [fullTitle, err.stack ?? ''])),
    unfinished: [],
  }
}
