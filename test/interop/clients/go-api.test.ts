/**
 * Runs the test suites of Consul 1.16.4's Go client and of the newest one: `npm run conformance`. Each test starts its
 * own agents with HashiCorp's test server, like most Go projects that use Consul.
 *
 * Known failures are listed with their reasons in go-api-pending.ts. The run fails if a pending test passes or an
 * unlisted one fails.
 */

import { type TestContext, test } from 'node:test'
import {
  GO_CLIENT,
  GO_OFFLINE,
  NEWEST_GO_CLIENT,
  NO_GO,
  NO_NEWEST_GO,
  newestGoOffline,
} from '../../support/programs.ts'
import { PENDING, PENDING_IN_NEWEST, RACING_IN_NEWEST } from './go-api-pending.ts'
import { type GoTests, goTests } from './go-tests.ts'
import { assertSuitePasses, type Pending } from './outside-suite.ts'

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
    const rounds = ROUNDS.map((options) => (only?: string[]) => tests.run({ ...options, only }))
    await assertSuitePasses(t, rounds, { pending, racing })
  } finally {
    tests.remove()
  }
}
