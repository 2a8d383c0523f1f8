import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendRequest } from './messages.ts'
import { StateAge } from './state-age.ts'

test('a link that turns slow never makes the state seem fresher than the message that vouches for it', () => {
  const age = new StateAge()
  const delayMs = 1500
  for (let sentAt = 0; sentAt < 6000; sentAt += 100) {
    const isSlow = sentAt >= 1000
    // The leader learns of the delay from the first slow response.
    const roundTripMs = sentAt >= 1000 + delayMs ? delayMs : 0
    const status = { sentAt, quorumAt: sentAt, leaseMs: 2500, commit: 1, roundTripMs }
    age.onAppend(sentAt + (isSlow ? delayMs : 0), { term: 1, commit: 1, status } as AppendRequest, false)
    age.onApplied(1, 1)
    assert.ok(age.freshAt! <= sentAt, `fresh at ${age.freshAt} by the message of ${sentAt}`)
    if (!isSlow) assert.equal(age.freshAt, sentAt)
  }
})
