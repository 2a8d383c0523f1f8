/** Tests the conditions under which a follower accepts a leader's requests, reports to it, and campaigns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import type { InstallRequest, RaftRequest, SnapshotMeta } from './messages.ts'
import { appendOf, command, heartbeatOf, Script, voteFor, votersOf } from './script.suite.ts'
import { serverOf } from './simulation.suite.ts'

const STATUS = { sentAt: 0, quorumAt: null, leaseMs: 3000, commit: 1 }
const META: SnapshotMeta = { index: 100, term: 3, configuration: votersOf(3), configurationIndex: 1 }

function installOf(term: number, overrides: Partial<InstallRequest> = {}): InstallRequest {
  const { index: lastIndex, term: lastTerm, ...rest } = META
  return { type: 'install', term, leader: serverOf(2).address, lastIndex, lastTerm, size: 0, ...rest, ...overrides }
}

function withFailingDisk(): Script {
  const script = new Script({ hardState: { term: 4, votedTerm: 0, votedFor: '', floor: null } })
  script.durable = false
  script.receive(appendOf(4, [1, 1], [command(2, 4)]))
  return script.step({ kind: 'persist-failed', write: script.takeEffects('persist')[0]!.write, why: 'no space' })
}

function restoring(): Script {
  const script = new Script()
  script.receive(installOf(4))
  return script
}

function following(): Script {
  const script = new Script()
  script.receive(heartbeatOf(4))
  return script
}

/** The states of a follower in term 4 in which it must not lead. */
const UNFIT: Record<string, () => Script> = {
  'its disk fails': withFailingDisk,
  'it installs a snapshot': restoring,
  'it cannot apply the log': () => following().step({ kind: 'abstain', on: true }),
}
for (const [when, make] of Object.entries(UNFIT)) {
  test(`a follower reports that it may not lead, and does not campaign, while ${when}`, () => {
    const script = make()
    assert.partialDeepStrictEqual(script.receive({ ...heartbeatOf(4), status: STATUS }), { report: { mayLead: false } })
    assert.deepEqual(script.clearEffects().wait(10_000).sentTo('s3'), [])
    assert.partialDeepStrictEqual(script.status, { role: 'follower', term: 4 })
  })
}

test('a follower keeps its leader while it installs a snapshot, and then waits a whole timeout', () => {
  const script = restoring().wait(10_000)
  assert.equal(script.status.leader?.id, 's2')
  script.step({ kind: 'restored', id: script.lastRequest + 1, ok: true })
  assert.equal(script.status.snapshotIndex, 0, 'the result of another request is ignored')
  script.step({ kind: 'restored', id: script.lastRequest, ok: true })
  assert.partialDeepStrictEqual(script.wait(999).status, { role: 'follower', snapshotIndex: 100, appliedIndex: 100 })
  assert.equal(script.wait(1001).status.role, 'candidate')
})

test('a server that has shut down neither responds nor campaigns', () => {
  const script = new Script().step({ kind: 'shutdown' }).clearEffects()
  script.now += 10_000
  script.step({ kind: 'tick' }, { kind: 'shutdown' }, { kind: 'abstain', on: true })
  script.step({ kind: 'reply', id: 1, body: { type: 'vote', term: 9, granted: true } })
  script.receive(heartbeatOf(9))
  assert.deepEqual([script.effects, script.status.role, script.raft.wakeAt()], [[], 'shutdown', null])
})

const REJECTED: Record<string, [() => Script, RaftRequest]> = {
  'a snapshot of an earlier term': [following, installOf(3)],
  'a snapshot without a voter': [following, installOf(4, { configuration: { servers: [] } })],
  'a snapshot during another': [restoring, installOf(4, { lastIndex: 200 })],
  'a snapshot while its disk fails': [withFailingDisk, installOf(4)],
  'entries during a snapshot': [restoring, appendOf(4, [1, 1], [command(2, 4)])],
  'entries whose terms fall': [following, appendOf(4, [1, 1], [command(2, 3), command(3, 2)])],
  'entries from beyond the term': [following, appendOf(4, [1, 1], [command(2, 5)])],
  'an undecodable configuration': [following, appendOf(4, [1, 1], [{ ...command(2, 4), type: 'configuration' }])],
}
for (const [what, [make, request]] of Object.entries(REJECTED)) {
  test(`a follower rejects ${what}, and lets the leader back off`, () => {
    const script = make().clearEffects()
    const { lastIndex } = script.status
    const hint = request.type === 'append' && { noRetryBackoff: false, lastIndex }
    assert.deepEqual(script.receive(request), { type: request.type, term: 4, success: false, ...hint })
    assert.deepEqual([script.takeEffects('restore'), script.status.lastIndex], [[], lastIndex])
  })
}

test('only a heartbeat with a status gets a report', () => {
  const reportOf = (request: RaftRequest) => {
    const reply = following().receive(request)
    return reply?.type === 'append' ? reply.report : assert.fail()
  }
  const report = { diskMs: 0, cpuMs: 0, mayLead: true, holdsOff: false, leaseMs: 500 }
  assert.deepEqual(reportOf({ ...heartbeatOf(4), status: STATUS }), report)
  assert.equal(reportOf(heartbeatOf(4)), undefined)
  assert.equal(reportOf({ ...appendOf(4, [1, 1], []), status: STATUS }), undefined)
})

test("a snapshot renews the promise behind its sender's lease, and a new leader does not inherit that", () => {
  const votesSoonAfter = (install: InstallRequest) => {
    const script = new Script()
    script.receive({ ...heartbeatOf(4), status: STATUS })
    script.receive(install)
    script.step({ kind: 'restored', id: script.lastRequest, ok: false })
    script.now += 3000
    const reply = script.receive(voteFor(4, 9, [1, 1]))
    return reply?.type === 'vote' && reply.granted
  }
  assert.equal(votesSoonAfter(installOf(4)), false)
  assert.equal(votesSoonAfter(installOf(5, { leader: serverOf(3).address })), true)
})

test('a second divergence does not lower the vote floor', () => {
  const floor = { index: 200, term: 3 }
  const script = new Script({ snapshot: META, hardState: { term: 4, votedTerm: 0, votedFor: '', floor } })
  assert.partialDeepStrictEqual(script.receive(appendOf(4, [100, 4], [])), { success: false, lastIndex: 0 })
  script.wait(2000)
  assert.partialDeepStrictEqual(script.receive(voteFor(3, 5, [199, 3])), { granted: false })
  assert.partialDeepStrictEqual(script.receive(voteFor(3, 5, [200, 3])), { granted: true })
})

test('each campaign is reported once, with whether a transfer has caused it', () => {
  for (const preVote of [false, true]) {
    const script = new Script({ options: { preVote } })
    while (script.sentTo('s2').length === 0) script.wait(10)
    assert.deepEqual(script.takeEffects('campaign'), [{ kind: 'campaign', isTransfer: false }])
  }
  const script = following()
  script.receive({ type: 'timeout-now', term: 4 })
  assert.deepEqual(script.takeEffects('campaign'), [{ kind: 'campaign', isTransfer: true }])
})

test('a candidate asks again only those voters that have neither granted a vote nor a request in flight', () => {
  const script = new Script({ voters: 5 })
  while (script.status.role !== 'candidate') script.wait(10)
  const [granted, lost] = script.takeEffects('send')
  script.step({ kind: 'reply', id: granted!.id, body: { type: 'vote', term: 2, granted: true } })
  script.step({ kind: 'lost', id: lost!.id })
  const askedAfter = (ms: number) => Array.from(script.wait(ms).takeEffects('send'), ({ peer }) => peer)
  assert.deepEqual([askedAfter(89), askedAfter(111)], [[], [lost!.peer]])
})

test('the delay after a refused vote doubles with each election, until a leader is known', () => {
  const script = new Script({ options: { random: { ...seededRandom(1), float: () => 0.999 } } })
  const delayAfterRefusal = () => {
    while (script.status.role !== 'candidate') script.wait(10)
    const { term } = script.status
    const start = script.now
    script.step({ kind: 'reply', id: script.sentTo('s2').at(-1)!.id, body: { type: 'vote', term, granted: false } })
    while (script.status.term === term) script.wait(10)
    return script.now - start
  }
  assert.deepEqual([delayAfterRefusal(), delayAfterRefusal(), delayAfterRefusal()], [100, 200, 400])
  script.receive(heartbeatOf(script.status.term))
  assert.equal(delayAfterRefusal(), 100)
})

test('a follower that has postponed its campaign for a failing disk begins it soon after the disk works again', () => {
  const script = withFailingDisk()
  while (script.status.leader !== null) {
    for (const { write } of script.wait(10).takeEffects('persist'))
      script.step({ kind: 'persist-failed', write, why: 'no space' })
  }
  script.durable = true
  assert.equal(script.wait(500).status.role, 'candidate')
})

test('a follower whose disk hangs holds a bounded number of responses, and rejects further requests', () => {
  const script = following()
  script.durable = false
  const append = appendOf(4, [1, 1], [command(2, 4)])
  for (let held = 0; held < 4096; held++) assert.equal(script.receive(append), undefined)
  assert.partialDeepStrictEqual(script.receive(append), { success: false })
})

test('the write of entries that were replaced meanwhile does not acknowledge or commit their replacements', () => {
  const script = following()
  script.durable = false
  script.receive(appendOf(4, [1, 1], [command(2, 2), command(3, 2)]))
  const completeWrite = () => script.step({ kind: 'persisted', write: script.takeEffects('persist').at(-1)!.write })
  script.receive(appendOf(4, [1, 1], [command(2, 4), command(3, 4)], 3))
  assert.deepEqual([completeWrite().status.commitIndex, script.responseTo(script.lastRequest)], [1, undefined])
  assert.equal(completeWrite().status.commitIndex, 3)
  assert.partialDeepStrictEqual(script.responseTo(script.lastRequest), { success: true })
})

test('a peer without pre-votes counts as granting only once its own heartbeat timeout must have passed', () => {
  const script = new Script({ options: { preVote: true } })
  script.receive({ ...heartbeatOf(4), status: { ...STATUS, leaseMs: 500 } })
  const start = script.now
  script.step({ kind: 'lost', id: script.wait(500).sentTo('s2')[0]!.id, refused: true })
  const askedAt: number[] = []
  while (script.status.term === 4) {
    for (const { id } of script.wait(10).sentTo('s3')) {
      askedAt.push(script.now - start)
      script.step({ kind: 'lost', id, unknownType: true })
    }
  }
  assert.ok(askedAt[0]! < 1000 && askedAt.at(-1)! >= 1000, `${askedAt}`)
})

test('a held TimeoutNow is answered once', () => {
  const script = following()
  script.receive({ type: 'timeout-now', term: 4, resumesOnReply: true })
  const answers = script.wait(5000).takeEffects('respond')
  assert.equal(answers.filter(({ body }) => body.type === 'timeout-now').length, 1)
})
