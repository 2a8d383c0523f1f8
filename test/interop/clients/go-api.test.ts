/**
 * Runs the test suites of Consul 1.16.4's Go client and of the newest one: `npm run conformance`. Each test starts its
 * own agents with HashiCorp's test server, like most Go projects that use Consul.
 *
 * Known failures are listed with their reasons in go-api-pending.ts. The run fails if a pending test passes or an
 * unlisted one fails.
 */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  GO_CLIENT,
  GO_OFFLINE,
  NEWEST_GO_CLIENT,
  NO_GO,
  NO_NEWEST_GO,
  newestGoOffline,
} from '../../support/programs.ts'
import { PENDING, PENDING_IN_NEWEST, type Pending, RACING_IN_NEWEST } from './go-api-pending.ts'
import { type GoResults, type GoTests, goTests } from './go-tests.ts'

/**
 * The test server always waits two seconds per agent. Parallelism uses that time, but too much starves the agents, so
 * tests that fail or time out are rerun with less.
 */
const ROUNDS = [
  { parallel: 4, timeoutMs: 420_000 },
  { parallel: 2, timeoutMs: 300_000 },
  { parallel: 1, timeoutMs: 120_000 },
]

test('the test suite of the official Go client passes', { skip: NO_GO, timeout: 900_000 }, async (t) => {
  await assertPasses(t, await goTests(GO_CLIENT, GO_OFFLINE), PENDING)
})

test('the test suite of the newest Go client passes', { skip: NO_NEWEST_GO, timeout: 900_000 }, async (t) => {
  await assertPasses(t, await goTests(NEWEST_GO_CLIENT, newestGoOffline()), PENDING_IN_NEWEST, RACING_IN_NEWEST)
})

async function assertPasses(t: TestContext, tests: GoTests, pending: Pending, racing: Pending = {}): Promise<void> {
  try {
    const listed = new Set<string>(Object.values(pending).flat())
    const excused = new Set([...listed, ...Object.values(racing).flat()])
    const failed = new Set<string>()
    let broken: [name: string, said: string][] = []
    let retry: string[] | undefined
    for (const [round, options] of ROUNDS.entries()) {
      const results: GoResults = await tests.run({ ...options, only: retry })
      if (round === 0) t.diagnostic(`${results.passed.length} pass, ${results.skipped.length} skip themselves`)
      for (const name of results.failed.keys()) failed.add(name)
      broken = [...results.failed].filter(([name]) => !excused.has(name))
      retry = [...broken.map(([name]) => name), ...results.unfinished]
      if (retry.length === 0) break
      t.diagnostic(`failed or timed out in round ${round + 1}: ${retry.join(', ')}`)
    }
    const report = broken.map(([name, output]) => `${name}\n${output}`).join('\n')
    assert.deepEqual(retry, [], `unlisted tests failed or timed out:\n${report}`)
    // If a test failed before its subtests started, they have failed in a later round.
    const unlisted = [...listed].filter((name) => !failed.has(name))
    assert.deepEqual(unlisted, [], 'listed tests no longer fail: remove them from go-api-pending.ts')
  } finally {
    tests.remove()
  }
}
