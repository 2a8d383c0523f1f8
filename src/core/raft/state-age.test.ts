/** Tests the bound on the age of a follower's state, which must never be too low. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendRequest, LeaderStatus } from './messages.ts'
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

/** An append that the leader sent at `sentAt` of its clock, with a fresh quorum. */
function appendAt(sentAt: number, status: Partial<LeaderStatus> = {}, term = 1): AppendRequest {
  return { term, commit: 0, status: { sentAt, quorumAt: sentAt, leaseMs: 500, commit: 1, ...status } } as AppendRequest
}

test("the state is fresh until the message or the end of the leader's lease, less the round trip", () => {
  const cases: [Partial<LeaderStatus>, freshAt: number | null, quorumAt: number | null][] = [
    [{}, 1000, 1000],
    [{ roundTripMs: 30 }, 970, 1000],
    [{ quorumAt: 8600 }, 1000, 600],
    [{ quorumAt: 8200 }, 700, 200],
    [{ quorumAt: 8600, leaseCutMs: 300 }, 800, 600],
    [{ quorumAt: null }, null, null],
    [{ commit: 2 }, null, 1000],
  ]
  for (const [status, ...expected] of cases) {
    const age = new StateAge()
    age.onAppend(1000, appendAt(9000, status), false)
    age.onApplied(1, 1)
    assert.deepEqual([age.freshAt, age.quorumAt], expected, JSON.stringify(status))
  }
})

test("a commit index counts once it is applied, along with an entry of its leader's term", () => {
  const age = new StateAge()
  for (let commit = 1; commit <= 100; commit++) age.onAppend(commit, appendAt(commit, { commit }, 2), false)
  const freshAfter = (index: number, term: number) => {
    age.onApplied(index, term)
    return age.freshAt
  }
  assert.deepEqual([freshAfter(10, 1), freshAfter(10, 2), freshAfter(11, 3)], [null, 10, 11])
  assert.deepEqual([freshAfter(99, 2), freshAfter(100, 2)], [63, 100], 'the latest replaces those beyond the bound')
  age.onAppend(200, appendAt(200, { commit: 102 }, 2), false)
  age.onAppend(300, appendAt(7000, { commit: 101 }, 3), false)
  assert.equal(freshAfter(101, 3), 300, "a new leader has its own clock, and voids its predecessor's marks")
})

test('after a stall, a message counts only if the clock of its leader is known', () => {
  const age = new StateAge()
  age.onAppend(1000, appendAt(0), true)
  assert.equal(age.quorumAt, null)
  age.onAppend(1000, appendAt(0), false)
  age.onAppend(9000, appendAt(100), true)
  assert.equal(age.quorumAt, 1110, 'the offset of the clocks has drifted by at most 10 ms')
})

test("without a status, the time of receipt stands in, and Consul's heartbeats show only the quorum", () => {
  const age = new StateAge()
  age.onAppend(100, { term: 1, commit: 1 } as AppendRequest, false)
  age.onAppend(200, { term: 1, commit: 0 } as AppendRequest, false)
  age.onApplied(1, 1)
  assert.deepEqual([age.freshAt, age.quorumAt], [100, 200])
})
