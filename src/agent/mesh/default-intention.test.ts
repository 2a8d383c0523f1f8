import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DENIES_TAG } from '../../model/features.ts'
import { followDefaultIntention } from './default-intention.ts'

/** @returns what a proxy is told while the only server goes through these states */
function decisions(acl: Parameters<typeof followDefaultIntention>[0], ...states: [status: string, denies: boolean][]) {
  let servers: object[] = []
  let notify: (event: string, member: object) => void
  const pools = { lanServers: () => servers, onMember: (_: string, run: typeof notify) => (notify = run) }
  const seen: boolean[] = []
  followDefaultIntention(acl, pools as never).watch((allows) => seen.push(allows))
  for (const [status, denies] of states) {
    servers = [
      {
        status,
        tags: { role: 'consul', build: '1.16.4:', port: '8300', vsn: '2', ...(denies && { [DENIES_TAG]: '1' }) },
      },
    ]
    notify!('update', servers[0]!)
  }
  return seen
}

test("the servers' deny outlasts their outage, and ends when they drop it", () => {
  assert.deepEqual(decisions({ defaultPolicy: 'allow' }, ['alive', true], ['left', true]), [true, false])
  assert.deepEqual(decisions({ defaultPolicy: 'allow' }, ['alive', true], ['alive', false]), [true, false, true])
})

test("the agent's own key decides, and servers never lift its deny", () => {
  assert.deepEqual(decisions({ defaultPolicy: 'deny', intentionPolicy: 'allow' }, ['alive', true]), [true])
  assert.deepEqual(decisions({ defaultPolicy: 'deny' }, ['alive', false]), [false])
})
