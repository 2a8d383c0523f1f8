/**
 * The official Go client's own tests against our agent: `npm run conformance`. The client is that of Consul 1.16.4. Each
 * test starts agents of its own by HashiCorp's test server, as the tests of most Go projects do that use Consul.
 *
 * What still fails for want of something is listed in go-api-pending.ts with the reason. The list must stay true: a
 * listed test that passes fails the run, as does one that is not listed and fails.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GO_CLIENT, NO_GO } from '../../support/programs.ts'
import { PENDING } from './go-api-pending.ts'
import { type GoResults, goTests } from './go-tests.ts'

/**
 * The test server waits two seconds for each agent whatever happens: more at once use the time, too many starve the
 * agents. So what fails, or has no end in time, is looked at again with less going on.
 */
const ROUNDS = [
  { parallel: 4, timeoutMs: 420_000 },
  { parallel: 2, timeoutMs: 300_000 },
  { parallel: 1, timeoutMs: 120_000 },
]

test("the official Go client's own tests", { skip: NO_GO, timeout: 900_000 }, async (t) => {
  const tests = await goTests(GO_CLIENT)
  try {
    const listed = new Set<string>(Object.values(PENDING).flat())
    const failed = new Set<string>()
    let broken: [name: string, said: string][] = []
    let again: string[] | undefined
    for (const [round, options] of ROUNDS.entries()) {
      const results: GoResults = await tests.run({ ...options, only: again })
      if (round === 0) t.diagnostic(`${results.passed.length} pass, ${results.skipped.length} skip themselves`)
      for (const name of results.failed.keys()) failed.add(name)
      broken = [...results.failed].filter(([name]) => !listed.has(name))
      again = [...broken.map(([name]) => name), ...results.unfinished]
      if (again.length === 0) break
      t.diagnostic(`fail or have no end in round ${round + 1}: ${again.join(', ')}`)
    }
    const told = broken.map(([name, said]) => `${name}\n${said}`).join('\n')
    assert.deepEqual(again, [], `they fail and are not listed, or have no end in time:\n${told}`)
    // Where a test failed before its subtests began, these have failed in a later round.
    const unlisted = [...listed].filter((name) => !failed.has(name))
    assert.deepEqual(unlisted, [], 'they are listed and do not fail: take them off the list')
  } finally {
    tests.remove()
  }
})
