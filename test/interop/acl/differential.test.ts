/**
 * Tokens, policies, roles, auth methods and binding rules, side by side with the real Consul 1.16.4, as in
 * differential.test.ts: against answers that were recorded, or against the binary that REAL_CONSUL_1_16 names. INTEROP_SEED
 * then asks other random requests, and INTEROP_RECORD=acl,random-acl records anew.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { DescribedAnswers } from '../harness/openapi-check.ts'
import { Recording } from '../harness/recording.ts'
import type { Request } from '../harness/request-table.ts'
import { ACL_REQUESTS, randomAclRequests } from '../http/requests/acl.ts'
import { SEED } from '../http/tables.ts'
import { ACL_AGENT } from './command-outcomes.ts'
import { ACL_EXPLAINED } from './known-differences.ts'

const real = process.env.REAL_CONSUL_1_16
const wanted = process.env.INTEROP_RECORD?.split(',') ?? []
const RANDOM_REQUESTS = 600

const OUR_ID = '-node-id=77777777-7777-4777-8777-777777777777'
const REAL_ID = '-node-id=99999999-9999-4999-8999-999999999999'

suite('access control side by side with the real Consul', () => {
  const described = new DescribedAnswers()

  for (const [table, requests, isRecorded] of [
    ['acl', ACL_REQUESTS, true],
    ['random-acl', randomAclRequests(SEED, RANDOM_REQUESTS), SEED === 1],
  ] as const) {
    const skip = !isRecorded && NO_CONSUL_1_16
    test(`${table}: ${requests.length} requests are answered alike`, { skip }, async () => {
      const found = await compare(table, requests, described)
      assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
    })
  }

  test('every answer is as it is described to be', () => {
    const faults = described.faults()
    assert.equal(faults.length, 0, `${faults.length} faults:\n${faults.join('\n')}`)
  })
})

async function compare(table: string, requests: readonly Request[], described: DescribedAnswers): Promise<string[]> {
  const starts = [startAgentProcess([...ACL_AGENT, OUR_ID])]
  if (real !== undefined) {
    starts.push(startAgentProcess([...ACL_AGENT, REAL_ID, '-hcl=ports { grpc_tls = -1 }'], { command: real }))
  }
  try {
    const [ours, live] = await Promise.all(starts)
    const theirs = live ?? Recording.of(table)
    assert.ok(theirs, `${table} was never recorded`)
    const both = new SideBySide(ours!, theirs, ACL_EXPLAINED)
    both.heard = (who, asked, answer) => {
      if (who === 'ours') described.hear(asked, answer)
    }
    await both.begin()
    const found = await both.differences(requests)
    both.close()
    if (wanted.includes(table)) both.record(table, requests)
    return found
  } finally {
    for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') await start.value.kill()
  }
}
