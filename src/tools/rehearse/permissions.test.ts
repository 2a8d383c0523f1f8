/** Which tokens a rehearsal may present to Consul. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import type { AclPolicy } from '../../model/acl/acl.ts'
import { Permissions, type Token } from './permissions.ts'
import type { Question } from './question.ts'

test("a token that would alter Consul's cached policies is not used, and excuses only the merged rule", () => {
  const policy = (ID: string) => ({ ID, Rules: `service "web" { policy = "${ID}" }` }) as AclPolicy
  const tokens = [['read', 'write'], ['read']].map((ids) => ({ Policies: ids.map((ID) => ({ ID })) }) as Token)
  const permissions = new Permissions(tokens, { policy, role: () => undefined }, 'dc1')
  const [both, reader] = tokens.map((token) => permissions.question(token, true, seededRandom(1)))
  assert.match(both as string, /alters Consul's cached policies/)
  assert.deepEqual(['web', 'webx'].map((reader as Question).isMerged!), [true, false])
})
