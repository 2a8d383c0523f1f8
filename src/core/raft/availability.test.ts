/** Handover by a sick leader, shortened elections, and the age of a follower's state. The lease is 500 ms. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { AppendRequest, FollowerReport, LeaderStatus } from './messages.ts'
import { appendOf, command, heartbeatOf, Script, voteFor } from './script.suite.ts'
import { bytes, serverOf } from './simulation.suite.ts'

const HEALTHY: FollowerReport = { diskMs: 2, cpuMs: 0, mayLead: true, holdsOff: false }

suite('handover', () => {
  interface Follower {
    report?: FollowerReport
    storesEntries?: boolean
  }

  /** Lets the followers respond for this long. @returns the one that got TimeoutNow, if any */
  function run(script: Script, ms: number, followers: Record<string, Follower>, step = () => void script.wait(50)) {
    for (const until = script.now + ms; script.now < until; step())
      for (const sent of script.takeEffects('send')) {
        const follower = followers[sent.peer]
        if (sent.body.type === 'timeout-now') return sent.peer
        if (follower === undefined || !(sent.heartbeat || (follower.storesEntries ?? true))) continue
        const reply = {
          type: 'append',
          term: sent.body.term!,
          lastIndex: 0,
          success: true,
          noRetryBackoff: false,
        } as const
        const report = sent.heartbeat && follower.report
        script.step({ kind: 'reply', id: sent.id, body: report ? { ...reply, report } : reply })
      }
    return undefined
  }

  function withHungDisk(): Script {
    const script = new Script().leadAll()
    script.durable = false
    return script.step({ kind: 'propose', ticket: 1, data: bytes('x') })
  }

  const both = (follower: Follower) => ({ s2: follower, s3: follower })

  test('rides out a short stall of the disk, and hands over during a longer one', () => {
    const script = withHungDisk()
    assert.equal(run(script, 2_900, both({ report: HEALTHY })), undefined)
    assert.equal(run(script, 500, both({ report: HEALTHY })), 's2')
  })

  test('hands over to servers that send no report, by their response times', () => {
    assert.equal(run(withHungDisk(), 3_500, both({})), 's2')
  })

  test('hands over if it wins again right after losing its quorum', () => {
    const script = new Script().leadAll()
    while (script.status.role === 'leader') script.wait(10)
    assert.equal(run(script.clearEffects().leadAll(), 1_000, both({ report: HEALTHY })), 's2')
  })

  test('stays if no majority is better', () => {
    const slow = { report: { ...HEALTHY, diskMs: 6_000 } }
    assert.equal(run(withHungDisk(), 20_000, { s2: { report: HEALTHY } }), undefined)
    assert.equal(run(withHungDisk(), 20_000, { s2: { report: HEALTHY }, s3: slow }), undefined)
  })

  test("stays if the followers' disks hang just after its own", () => {
    const script = withHungDisk()
    assert.equal(run(script, 200, both({ report: HEALTHY })), undefined)
    assert.equal(run(script, 6_000, both({ report: HEALTHY, storesEntries: false })), undefined)
  })

  test('passes over a server that cannot lead', () => {
    const followers = { s2: { report: { ...HEALTHY, mayLead: false } }, s3: { report: HEALTHY } }
    assert.equal(run(withHungDisk(), 3_500, followers), 's3')
  })

  test('hands over if entries reach no follower, unless their disks explain that', () => {
    const stuck = (report: FollowerReport) => {
      const script = new Script().leadAll().step({ kind: 'propose', ticket: 1, data: bytes('x') })
      assert.equal(run(script, 6_900, both({ report, storesEntries: false })), undefined)
      return run(script, 1_000, both({ report, storesEntries: false }))
    }
    assert.equal(stuck(HEALTHY), 's2')
    assert.equal(stuck({ ...HEALTHY, diskMs: 7_000 }), undefined)
  })

  test('hands over for lack of CPU time, but not to a majority that has just done so', () => {
    const starved = (s3: FollowerReport) => {
      const timing = {
        heartbeatTimeoutMs: 5000,
        electionTimeoutMs: 5000,
        leaderLeaseTimeoutMs: 2500,
        commitTimeoutMs: 50,
      }
      const script = new Script({ options: { timing } }).wait(4_000).leadAll()
      return run(script, 10_000, { s2: { report: HEALTHY }, s3: { report: s3 } }, () => {
        script.now += 1_000
        script.step({ kind: 'tick' })
      })
    }
    assert.equal(starved(HEALTHY), 's2')
    assert.equal(starved({ ...HEALTHY, holdsOff: true }), undefined)
  })
})

const withStatus = (request: AppendRequest, sentAt: number, status: Partial<LeaderStatus> = {}): AppendRequest => ({
  ...request,
  status: { sentAt, quorumAt: sentAt, leaseMs: 500, commit: 1, ...status },
})

suite('a silent leader', () => {
  /** A follower whose leader has been silent for its lease, with the check that it has sent. */
  function silentFor(leaseMs: number) {
    const script = new Script({ options: { preVote: true } }).wait(800)
    script.receive(withStatus(heartbeatOf(1), 0, { leaseMs }))
    const [check] = script.clearEffects().wait(leaseMs).sentTo('s2')
    assert.equal(check?.body.type, 'pre-vote')
    return { script, id: check.id }
  }

  const grantsVote = (script: Script) =>
    script.receive(voteFor(3, 2, [1, 1]))?.type === 'vote' && script.status.term === 2

  test('whose host refuses connections is replaced after its lease and a margin, and no sooner', () => {
    for (const leaseMs of [500, 800]) {
      const { script, id } = silentFor(leaseMs)
      script.step({ kind: 'lost', id, refused: true })
      assert.equal(script.status.leader, null)
      assert.equal(grantsVote(script.wait(leaseMs * 0.2 - 1)), false)
      assert.deepEqual(script.sentTo('s3'), [])
      assert.equal(script.wait(101).sentTo('s3')[0]?.body.type, 'pre-vote')
      assert.equal(grantsVote(script), true)
    }
  })

  test('that has stepped down counts as gone; one that leads or does not respond does not', () => {
    const reply = { type: 'pre-vote', term: 1, granted: false } as const
    const leaderAfter = (input: (id: number) => Parameters<Script['step']>[0]) => {
      const { script, id } = silentFor(500)
      return script.step(input(id)).status.leader?.id
    }
    assert.equal(
      leaderAfter((id) => ({ kind: 'reply', id, body: reply })),
      undefined,
    )
    assert.equal(
      leaderAfter((id) => ({ kind: 'reply', id, body: { ...reply, leading: true } })),
      's2',
    )
    assert.equal(
      leaderAfter((id) => ({ kind: 'lost', id })),
      's2',
    )
  })

  test('that is heard again makes the refusal void', () => {
    const { script, id } = silentFor(500)
    script.receive(withStatus(heartbeatOf(1), 500))
    assert.equal(script.step({ kind: 'lost', id, refused: true }).status.leader?.id, 's2')
  })

  test('that announces no lease is not asked', () => {
    const script = new Script({ options: { preVote: true } })
    script.receive(heartbeatOf(1))
    assert.deepEqual(script.wait(999).takeEffects('send'), [])
  })

  test('keeps its lease although our own timeouts are shorter', () => {
    const script = new Script().wait(800)
    script.receive(withStatus(heartbeatOf(1), 0, { leaseMs: 2_500 }))
    assert.equal(grantsVote(script.wait(2_990)), false)
    assert.equal(script.status.term, 1)
  })
})

test('a follower does not campaign while its disk hangs, nor right afterwards', () => {
  const script = new Script()
  script.durable = false
  script.receive(heartbeatOf(2))
  const [write] = script.takeEffects('persist')
  assert.equal(script.wait(10_000).status.role, 'follower')
  script.durable = true
  script.step({ kind: 'persisted', write: write!.write })
  assert.equal(script.wait(900).status.role, 'follower')
  assert.equal(script.wait(200).status.role, 'candidate')
})

test('a split vote is retried within a tenth of the election timeout', () => {
  const script = new Script()
  while (script.status.role !== 'candidate') script.wait(10)
  const [request] = script.sentTo('s2')
  script.step({ kind: 'reply', id: request!.id, body: { type: 'vote', term: 2, granted: false } })
  assert.equal(script.wait(100).status.term, 3)
})

suite('the age of a state', () => {
  const ageOf = (script: Script) => script.now - script.raft.freshUntil()!

  /** A follower that is current. The leader's clock is 50 s ahead. */
  function follower() {
    const script = new Script()
    script.receive(withStatus(appendOf(1, [1, 1], [], 1), script.now + 50_000))
    script.step({ kind: 'applied', index: 1 })
    assert.equal(ageOf(script), 0)
    const heartbeat = (status: Partial<LeaderStatus>, delayMs = 0) =>
      script.receive(withStatus(heartbeatOf(1), script.now + 50_000 - delayMs, status))
    return { script, heartbeat }
  }

  test('grows during heartbeats while committed entries are not applied', () => {
    const { script, heartbeat } = follower()
    for (let i = 0; i < 10; i++) {
      heartbeat({ commit: 2 })
      script.wait(300)
    }
    assert.equal(ageOf(script), 3_000)
    script.receive({ ...appendOf(1, [1, 1], [command(2, 1)], 2), leader: serverOf(2).address })
    assert.equal(ageOf(script.step({ kind: 'applied', index: 2 })), 0)
  })

  test('includes the time for which a message was held up', () => {
    const { script, heartbeat } = follower()
    script.wait(900)
    heartbeat({}, 800)
    assert.ok(ageOf(script) >= 790, `${ageOf(script)} ms`)
  })

  test('is not renewed by a leader whose lease has ended', () => {
    const { script, heartbeat } = follower()
    const quorumAt = script.now + 50_000
    script.wait(900)
    heartbeat({ quorumAt })
    assert.equal(ageOf(script), 400)
    assert.equal(script.now - script.raft.quorumAt(script.now)!, 900)
  })

  test('grows on a leader that was paused beyond its lease', () => {
    const script = new Script().leadAll().step({ kind: 'applied', index: 2 })
    assert.ok(ageOf(script) < 0)
    script.now += 5_000
    assert.ok(ageOf(script) >= 4_500)
  })
})
