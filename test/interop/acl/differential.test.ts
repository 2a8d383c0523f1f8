/**
 * Differential test of tokens, policies, roles, auth methods and binding rules against Consul 1.16.4: against recorded
 * responses, or against the binary in REAL_CONSUL_1_16. With the binary, INTEROP_SEED selects other random requests,
 * and INTEROP_RECORD=acl,random-acl records again.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { OpenApiChecker } from '../harness/openapi-check.ts'
import { Recording } from '../harness/recording.ts'
import type { Request } from '../harness/request-table.ts'
import { ACL_REQUESTS, randomAclRequests } from '../http/requests/acl.ts'
import { SEED } from '../http/tables.ts'
import { ACL_AGENT } from './command-outcomes.ts'
import { ACL_EXPLAINED, LinkChanges } from './known-differences.ts'

const real = process.env.REAL_CONSUL_1_16
const tablesToRecord = process.env.INTEROP_RECORD?.split(',') ?? []
const RANDOM_REQUESTS = 600

const OUR_ID = '-node-id=77777777-7777-4777-8777-777777777777'
const REAL_ID = '-node-id=99999999-9999-4999-8999-999999999999'

suite('ACL API compared with Consul', () => {
  const described = new OpenApiChecker()

  for (const [table, requests, isRecorded] of [
    ['acl', ACL_REQUESTS, true],
    ['random-acl', randomAclRequests(SEED, RANDOM_REQUESTS), SEED === 1],
  ] as const) {
    const skip = !isRecorded && NO_CONSUL_1_16
    test(`${table}: ${requests.length} requests get the same responses`, { skip }, async () => {
      const found = await compare(table, requests, described)
      assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
    })
  }

  test('every response matches the OpenAPI description', () => {
    const problems = described.violations()
    assert.equal(problems.length, 0, `${problems.length} faults:\n${problems.join('\n')}`)
  })
})

async function compare(table: string, requests: readonly Request[], described: OpenApiChecker): Promise<string[]> {
  const starts = [startAgentProcess([...ACL_AGENT, OUR_ID])]
  if (real !== undefined) {
    starts.push(startAgentProcess([...ACL_AGENT, REAL_ID, '-hcl=ports { grpc_tls = -1 }'], { command: real }))
  }
  try {
    const [ours, live] = await Promise.all(starts)
    const theirs = live ?? Recording.of(table)
    assert.ok(theirs, `${table} was never recorded`)
    const links = new LinkChanges()
    const both = new SideBySide(ours!, theirs, [...ACL_EXPLAINED, links])
    both.onResponse = (side, request, response) => {
      if (side !== 'ours') return
      described.check(request, response)
      links.record(request, response)
    }
    await both.begin()
    const found = await both.differences(requests)
    both.close()
    if (tablesToRecord.includes(table)) both.record(table, requests)
    return found
  } finally {
    for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') await start.value.kill()
  }
}
