/** Election rules, one short script each. The server under test is s1; s2 and s3 are its peers. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import {
  appendOf,
  command,
  configurationEntry,
  heartbeatOf,
  REPORT,
  Script,
  voteFor,
  votersOf,
} from './script.suite.ts'
import { serverOf, TIMING } from './simulation.suite.ts'
import { StateAge } from './state-age.ts'

/** A server that started long enough ago for any lease from before its restart to have expired. */
const longRunning = { options: { now: 0 } }

suite('votes (paper, sections 5.2 and 5.4.1)', () => {
  test('a vote is persisted before it is granted', () => {
    const script = new Script(longRunning)
    script.durable = false
    assert.equal(script.receive(voteFor(2, 2, [1, 1])), undefined)
    const [write] = script.takeEffects('persist')
    assert.deepEqual(write?.hardState, { term: 2, votedTerm: 2, votedFor: serverOf(2).address, floor: null })
    script.step({ kind: 'persisted', write: write!.write })
    assert.deepEqual(script.responseTo(1), { type: 'vote', term: 2, granted: true })
  })

  test('a vote that cannot be persisted is not granted', () => {
    const script = new Script(longRunning)
    script.durable = false
    script.receive(voteFor(2, 2, [1, 1]))
    script.step({ kind: 'persist-failed', write: script.takeEffects('persist')[0]!.write, why: 'full' })
    assert.deepEqual(script.responseTo(1), { type: 'vote', term: 2, granted: false })
    assert.deepEqual(script.receive(voteFor(2, 2, [1, 1])), { type: 'vote', term: 2, granted: false })
  })

  test('grants one vote per term, across restarts, and repeats it for the same candidate', () => {
    const script = new Script({
      ...longRunning,
      hardState: { term: 2, votedTerm: 2, votedFor: serverOf(2).address, floor: null },
    })
    assert.deepEqual(script.receive(voteFor(3, 2, [9, 1])), { type: 'vote', term: 2, granted: false })
    assert.deepEqual(script.receive(voteFor(2, 2, [1, 1])), { type: 'vote', term: 2, granted: true })
    assert.deepEqual(script.receive(voteFor(3, 3, [9, 1])), { type: 'vote', term: 3, granted: true })
  })

  test('rejects a candidate with an outdated log but adopts its term', () => {
    const entries = [command(2, 1), command(3, 2)]
    const ask = (last: [number, number]) => new Script({ ...longRunning, entries }).receive(voteFor(2, 5, last))
    assert.deepEqual(ask([9, 1]), { type: 'vote', term: 5, granted: false })
    assert.deepEqual(ask([2, 2]), { type: 'vote', term: 5, granted: false })
    assert.deepEqual(ask([3, 2]), { type: 'vote', term: 5, granted: true })
    assert.deepEqual(ask([2, 3]), { type: 'vote', term: 5, granted: true })
  })

  test('rejects a candidate with an older term', () => {
    const script = new Script({ hardState: { term: 4, votedTerm: 0, votedFor: '', floor: null } })
    assert.deepEqual(script.receive(voteFor(2, 3, [9, 3])), { type: 'vote', term: 4, granted: false })
  })

  test('a server with a live leader rejects candidates without adopting their term (thesis, section 4.2.3)', () => {
    const script = new Script()
    script.receive(heartbeatOf(2))
    assert.deepEqual(script.receive(voteFor(3, 7, [9, 2])), { type: 'vote', term: 2, granted: false })
    assert.deepEqual(
      script.lines().at(-1),
      [
        '[WARN] rejecting vote request since we have a leader:',
        ` from=${serverOf(3).address} leader=${serverOf(2).address}`,
      ].join(''),
    )
    // The exceptions: a leadership transfer, and a leader that has timed out.
    assert.deepEqual(script.receive(voteFor(3, 7, [9, 2], true)), { type: 'vote', term: 7, granted: true })
    const silent = new Script()
    silent.receive(heartbeatOf(2))
    silent.wait(2 * TIMING.heartbeatTimeoutMs)
    assert.equal(silent.status.leader, null)
    assert.deepEqual(silent.receive(voteFor(3, 7, [9, 2])), { type: 'vote', term: 7, granted: true })
  })
})

suite('campaigning (paper, section 5.2)', () => {
  test('a follower campaigns after one to two heartbeat timeouts, once its own vote is durable', () => {
    const script = new Script()
    script.receive(heartbeatOf(2))
    script.durable = false
    script.wait(TIMING.heartbeatTimeoutMs - 1)
    assert.equal(script.status.role, 'follower')
    script.clearEffects().wait(TIMING.heartbeatTimeoutMs + 1)
    assert.equal(script.status.role, 'candidate')
    assert.deepEqual(script.lines().slice(0, 3), [
      `[WARN] heartbeat timeout reached, starting election: last-leader=${serverOf(2).address} last-leader-addr=${serverOf(2).address} last-leader-id=s2`,
      `[INFO] entering candidate state: node=Node at ${serverOf(1).address} [Candidate] term=3`,
      '[DEBUG] votes: needed=2',
    ])
    assert.deepEqual(script.sentTo('s2'), [], 'no votes are requested before that')
    script.step({ kind: 'persisted', write: script.takeEffects('persist').at(-1)!.write })
    assert.deepEqual(script.sentTo('s2')[0]?.body, {
      type: 'vote',
      term: 3,
      candidate: serverOf(1).address,
      lastIndex: 1,
      lastTerm: 1,
      leadershipTransfer: false,
    })
  })

  test('a quorum of votes elects a leader, which appends a no-op in its term', () => {
    const script = new Script({ voters: 5 })
    script.wait(2000)
    const { term } = script.status
    const voteRequests = ['s2', 's3', 's4'].map((peer) => script.sentTo(peer)[0]!.id)
    const grant = (id: number, granted: boolean) =>
      script.step({ kind: 'reply', id, body: { type: 'vote', term, granted } })
    grant(voteRequests[0]!, true)
    grant(voteRequests[0]!, true)
    grant(voteRequests[1]!, false)
    assert.equal(script.status.role, 'candidate', 'two of five, one of them twice')
    grant(voteRequests[2]!, true)
    assert.equal(script.status.role, 'leader')
    const entries = script.takeEffects('persist').at(-1)?.entries
    assert.deepEqual(
      entries?.map((entry) => [entry.type, entry.index, entry.term]),
      [['noop', 2, term]],
    )
  })

  test('a split vote leads to another election, in a newer term', () => {
    const script = new Script()
    script.wait(2000)
    const { term } = script.status
    script.clearEffects().wait(2 * TIMING.electionTimeoutMs)
    assert(script.status.term > term)
    assert.equal(script.lines()[0], '[WARN] Election timeout reached, restarting election')
  })

  test('votes from an earlier election are ignored', () => {
    const script = new Script()
    script.wait(2000)
    const [stale] = script.sentTo('s2')
    script.wait(2 * TIMING.electionTimeoutMs)
    const { term } = script.status
    script.step({ kind: 'reply', id: stale!.id, body: { type: 'vote', term: term - 1, granted: true } })
    assert.equal(script.status.role, 'candidate')
  })

  test('a candidate steps down for a leader of its term or for a newer term', () => {
    const script = new Script()
    script.wait(2000)
    script.receive(heartbeatOf(script.status.term))
    assert.equal(script.status.role, 'follower')
    assert.equal(script.status.leader?.id, 's2')

    const other = new Script()
    other.wait(2000)
    other.step({ kind: 'reply', id: other.sentTo('s2')[0]!.id, body: { type: 'vote', term: 9, granted: false } })
    assert.equal(other.status.role, 'follower')
    assert.equal(other.status.term, 9)
    assert.equal(other.takeEffects('persist').at(-1)?.hardState?.term, 9)
  })

  test('a non-voter does not campaign, and warns once', () => {
    const script = new Script({ configuration: votersOf(3), self: serverOf(9) })
    script.wait(20_000)
    assert.equal(script.status.role, 'follower')
    const warnings = script.lines().filter((line) => line.startsWith('[WARN]'))
    assert.deepEqual(warnings, ['[WARN] not part of stable configuration, aborting election'])
  })

  test('a voter whose removal may be uncommitted still campaigns (thesis, section 4.2.2)', () => {
    const without = { servers: [serverOf(2)] }
    const script = new Script({ voters: 2, entries: [configurationEntry(2, 1, without)] })
    script.lead()
    assert.deepEqual(
      script.lines().includes(`[INFO] election won: term=${script.status.term} tally=1`),
      true,
      'wins with the vote of s2 alone',
    )
  })
})

suite('pre-votes (thesis, section 9.6)', () => {
  const options = { preVote: true }

  test('the term is not incremented until a quorum grants the pre-vote', () => {
    const script = new Script({ options })
    script.wait(2000)
    assert.equal(script.status.term, 1)
    const [ask] = script.sentTo('s2')
    assert.equal(ask?.body.type, 'pre-vote')
    assert.deepEqual(script.takeEffects('persist'), [])
    script.step({ kind: 'reply', id: ask!.id, body: { type: 'pre-vote', term: 1, granted: true } })
    assert.equal(script.status.term, 2)
    assert.equal(script.status.role, 'candidate')
  })

  test('a peer that does not support pre-vote counts as granting it', () => {
    const script = new Script({ options })
    script.wait(2000)
    script.step({ kind: 'lost', id: script.sentTo('s2')[0]!.id, unknownType: true })
    assert.equal(script.status.role, 'candidate')
    const dead = new Script({ options })
    dead.wait(2000)
    dead.step({ kind: 'lost', id: dead.sentTo('s2')[0]!.id })
    assert.equal(dead.status.role, 'follower')
  })

  test('a pre-vote follows the rules of a vote and changes no state', () => {
    const script = new Script(longRunning)
    const ask = (term: number, lastIndex: number) =>
      script.receive({ type: 'pre-vote', term, candidate: serverOf(3).address, lastIndex, lastTerm: 1 })
    assert.deepEqual(ask(2, 1), { type: 'pre-vote', term: 1, granted: true })
    assert.deepEqual(ask(2, 0), { type: 'pre-vote', term: 1, granted: false })
    script.receive(heartbeatOf(1))
    assert.deepEqual(ask(2, 1), { type: 'pre-vote', term: 1, granted: false }, 'there is a leader')
    assert.equal(script.status.term, 1)
    assert.deepEqual(script.takeEffects('persist'), [])
  })
})

suite('leader leases (thesis, section 6.4.1)', () => {
  const lease = TIMING.leaderLeaseTimeoutMs

  test('the lease starts when the request is sent, not when the response arrives', () => {
    const script = new Script().leadAll()
    script.wait(lease - 100)
    const asked = script.now
    script.step({ kind: 'verify', ticket: 1 })
    const heartbeat = script.heartbeatsTo('s2').at(-1)!
    script.wait(90)
    script.accept(heartbeat)
    script.now = asked + lease - 1
    assert.equal(script.raft.leaseHolds(script.now), true)
    assert.equal(script.raft.leaseHolds(asked + lease), false, 'still leader, but without a lease')
    assert.equal(script.status.role, 'leader')
  })

  test('the lease lasts only as long as a majority has promised', () => {
    const timing = { ...TIMING, heartbeatTimeoutMs: 5000, leaderLeaseTimeoutMs: 2500 }
    const [same, faster, unnamed] = [2500, 1000, undefined].map((leaseMs) => ({ ...REPORT, leaseMs }))
    const consul = null
    const cases = [
      [same, consul, 2500],
      [faster, consul, 1000],
      [faster, same, 2500],
      [unnamed, unnamed, 0],
      [consul, consul, 0],
    ] as const
    for (const [second, third, leaseMs] of cases) {
      const script = new Script({ options: { timing } }).wait(5000).leadAll().step({ kind: 'applied', index: 2 })
      const heartbeats = (ticket: number) =>
        script
          .step({ kind: 'verify', ticket })
          .takeEffects('send')
          .filter(({ heartbeat }) => heartbeat)
      for (const sent of heartbeats(1)) script.accept(sent, sent.peer === 's2' ? second : third)
      const end = script.now + leaseMs
      assert.deepEqual([script.raft.leaseEnd(script.now), script.raft.freshUntil()], [end, end])
      assert.equal(script.raft.leaseHolds(end), false)
      // Followers must not date their state by a longer lease either.
      script.now += 2000
      const { body } = heartbeats(2)[0]!
      assert.ok(body.type === 'append')
      const age = new StateAge()
      age.onAppend(script.now, body, false)
      age.onApplied(2, body.term)
      assert.ok(age.freshAt! <= end + 1)
    }
  })

  test('a deposed leader dates its last contact from that with a quorum', () => {
    const script = new Script().leadAll()
    const contactAt = script.now
    script.wait(2 * lease)
    const { role, lastContact } = script.raft.status(script.now)
    assert.deepEqual([role, lastContact], ['follower', contactAt])
  })

  test('a paused leader has no lease even before it steps down', () => {
    const script = new Script().leadAll()
    assert.equal(script.raft.leaseHolds(script.now), true)
    script.now += 10 * lease
    assert.equal(script.status.role, 'leader')
    assert.equal(script.raft.leaseHolds(script.now), false)
  })

  test('sending TimeoutNow ends the lease', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'transfer-leadership', ticket: 1, to: 's2' })
    assert.equal(script.status.role, 'leader')
    assert.equal(script.raft.leaseHolds(script.now), false)
  })

  test('a restarted server grants no votes until earlier leases have expired', () => {
    const script = new Script()
    const ask = () => script.receive(voteFor(3, 7, [9, 2]))
    assert.deepEqual(ask(), { type: 'vote', term: 1, granted: false })
    script.now += lease
    assert.deepEqual(ask(), { type: 'vote', term: 1, granted: false }, 'clocks run at different speeds')
    script.now += lease
    assert.deepEqual(ask(), { type: 'vote', term: 7, granted: true })
    const fresh = new Script({ hardState: { term: 0, votedTerm: 0, votedFor: '', floor: null } })
    assert.deepEqual(
      fresh.receive(voteFor(3, 7, [9, 2])),
      { type: 'vote', term: 7, granted: true },
      'a new server has granted no lease',
    )
  })

  test('a follower honours the lease after a newer term makes it forget the leader', () => {
    const script = new Script()
    script.wait(2000)
    const [voteRequest] = script.sentTo('s3')
    const { term } = script.status
    script.receive(heartbeatOf(term))
    // A late response to its own campaign carries a newer term, but the leader's lease is still valid.
    script.step({ kind: 'reply', id: voteRequest!.id, body: { type: 'vote', term: term + 3, granted: false } })
    assert.equal(script.status.leader, null)
    const ask = () => script.receive(voteFor(3, term + 4, [9, 2]))
    assert.deepEqual(ask(), { type: 'vote', term: term + 3, granted: false })
    script.now += TIMING.heartbeatTimeoutMs
    assert.deepEqual(ask(), { type: 'vote', term: term + 4, granted: true })
  })
})

suite('stepping down', () => {
  test('a leader without a quorum steps down when its lease expires (thesis, section 6.2)', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'propose', ticket: 1, data: new Uint8Array(1) })
    assert.equal(script.status.leaseValid, true)
    script.wait(TIMING.leaderLeaseTimeoutMs + 20)
    assert.equal(script.status.role, 'follower')
    assert(script.lines().includes('[WARN] failed to contact quorum of nodes, stepping down'))
    assert.deepEqual(script.takeEffects('refused'), [{ kind: 'refused', ticket: 1, why: 'lost-leadership' }])
  })

  test('a leader of three stays in office while one follower responds', () => {
    const script = new Script().leadAll()
    for (let n = 0; n < 20; n++) {
      script.wait(100)
      for (const { id } of script.heartbeatsTo('s2')) {
        const body = {
          type: 'append',
          term: script.status.term,
          lastIndex: 0,
          success: true,
          noRetryBackoff: false,
        } as const
        script.step({ kind: 'reply', id, body })
      }
    }
    assert.equal(script.status.role, 'leader')
  })

  test('a leader steps down on a newer term in a request or a response', () => {
    const asked = new Script().leadAll()
    asked.receive(appendOf(7, [1, 1], []))
    assert.deepEqual([asked.status.role, asked.status.term, asked.status.leader?.id], ['follower', 7, 's2'])

    const replied = new Script().lead()
    const [append] = replied.sentTo('s2')
    const body = { type: 'append', term: 7, lastIndex: 0, success: false, noRetryBackoff: false } as const
    replied.step({ kind: 'reply', id: append!.id, body })
    assert.deepEqual([replied.status.role, replied.status.term], ['follower', 7])
  })
})
