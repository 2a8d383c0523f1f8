/** One fault of `npm run bench -- failover`, without bounds that depend on the machine's speed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { measure } from '../../../bench/failover/measure.ts'
import { report } from '../../../bench/failover/report.ts'
import { CONSUL } from '../../support/launch.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'

const options = { skip: namespacesUnavailable(), timeout: 360_000 }

test("the benchmark sees writes stop and resume when the leader's host is powered off", options, async () => {
  const fault = 'leader-power'
  const result = await measure({ fault, command: CONSUL })
  assert.equal(result.clientServer, result.leader)
  // No follower may be elected before the leader's lease of 2.5 s has ended.
  assert.ok(result.figures.writes!.seconds > 2, JSON.stringify(result))
  assert.equal(result.figures.writes!.unresolved, false, JSON.stringify(result))
  const table = report([{ fault, product: 'Proconsul', results: [result], errors: [] }])
  assert.match(table, /^\| The leader's host is powered off \| Proconsul \| \d+( \| \d+\.\d[^|]*){4}/m)
})
