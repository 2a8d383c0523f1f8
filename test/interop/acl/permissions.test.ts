/**
 * Differential test of permissions against Consul 1.16.4: sends thousands of requests with generated tokens and
 * policies, once with the default policy allow and once with deny.
 *
 * REAL_CONSUL_1_16 names Consul's binary; without it, recorded responses are used. Record them again when the requests
 * change:
 *
 *     REAL_CONSUL_1_16=/path/to/consul INTEROP_RECORD=permissions node --conditions=proconsul-source --test test/interop/acl/permissions.test.ts
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeRouter } from '../../../src/serve/http/framework/router.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import type { KnownDifference } from '../harness/known-differences.ts'
import { Recording } from '../harness/recording.ts'
import { EXPLAINED_PERMISSIONS, OWN_EXPLANATIONS } from './known-permission-differences.ts'
import { MANAGEMENT, NOT_COMPARABLE, NOT_COVERED, randomPermissions } from './random-permissions.ts'
import { startSecured } from './secured-agents.ts'

const real = process.env.REAL_CONSUL_1_16
const records = process.env.INTEROP_RECORD === 'permissions'
/** INTEROP_SEED selects other random requests, and INTEROP_COUNT their number. */
const SEED = Number(process.env.INTEROP_SEED ?? 1)
const COUNT = Number(process.env.INTEROP_COUNT ?? 3000)

test('every endpoint is requested with a non-management token', () => {
  const router = makeRouter(ROUTES)
  const requested = new Set(
    randomPermissions(1, 3000)
      .filter(({ headers }) => headers?.['X-Consul-Token'] !== MANAGEMENT)
      .map(({ method, url }) => `${method} ${router.find(url.split('?')[0]!)?.pattern}`),
  )
  const all = ROUTES.flatMap(({ pattern, endpoint }) =>
    Object.keys(endpoint.methods).map((method) => `${method} ${pattern}`),
  )
  const missing = all.filter((title) => !requested.has(title) && !NOT_COMPARABLE.test(title))
  assert.deepEqual(missing.sort(), Object.keys(NOT_COVERED).sort())
})

suite('permissions compared with Consul', () => {
  const used = new Set<KnownDifference>()
  for (const defaultPolicy of ['allow', 'deny'] as const) {
    const table = `permissions-${defaultPolicy}`
    const requests = randomPermissions(SEED, COUNT)
    const isRecorded = Recording.exists(table) && SEED === 1
    const skip = !isRecorded && NO_CONSUL_1_16
    test(`${requests.length} requests get the same responses with the default policy ${defaultPolicy}`, {
      skip,
    }, async () => {
      const agents = await startSecured(defaultPolicy, real)
      try {
        const [ours, live] = agents
        const both = new SideBySide(ours!, live ?? Recording.of(table)!, EXPLAINED_PERMISSIONS, 'server', MANAGEMENT)
        await both.begin()
        const found = await both.differences(requests)
        both.close()
        for (const each of both.used) used.add(each)
        if (records) both.record(table, requests)
        assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
      }
    })
  }

  const isFullRun = SEED === 1 && COUNT >= 3000 && (real !== undefined || Recording.exists('permissions-deny'))
  test('every known difference still occurs', {
    skip: NO_CONSUL_1_16 || (!isFullRun && 'only some tables are compared'),
  }, () => {
    const unused = OWN_EXPLANATIONS.filter((each) => !used.has(each))
    assert.deepEqual(
      unused.map(({ reason }) => reason),
      [],
    )
  })
})
