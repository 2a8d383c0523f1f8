/**
 * The vote floor: when a server replaces its diverged state with an older snapshot from the leader, the entries it had
 * acknowledged still restrict its votes. The server under test is s1. It holds a user-supplied snapshot that the leader
 * of term 3 never committed.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type InstallRequest, type RaftReply, type SnapshotMeta, UNKNOWN_INDEX } from './messages.ts'
import { appendOf, command, heartbeatOf, Script, voteFor, votersOf } from './script.suite.ts'
import { serverOf, TIMING } from './simulation.suite.ts'

const LOST: SnapshotMeta = { index: 100, term: 3, configuration: votersOf(3), configurationIndex: 1 }
const FLOOR = { index: 100, term: 3 }
const NO_VOTE = { votedTerm: 0, votedFor: '', floor: null }
/** Longer than any election timeout. */
const LONG_MS = 10 * TIMING.electionTimeoutMs

const installOf = (index: number, term: number): InstallRequest => ({
  type: 'install',
  term: 4,
  leader: serverOf(2).address,
  lastIndex: index,
  lastTerm: term,
  configuration: votersOf(3),
  configurationIndex: 1,
  size: 0,
})

const withLostSnapshot = () => new Script({ snapshot: LOST, hardState: { term: 3, ...NO_VOTE } })
const success = (reply: RaftReply | undefined) =>
  (reply?.type === 'append' || reply?.type === 'install') && reply.success
const requestsVotes = (script: Script) =>
  script.takeEffects('send').some(({ body }) => body.type === 'pre-vote' || body.type === 'vote')

/** The leader of term 4 sends an entry that conflicts with the lost snapshot. */
const sendConflictingAppend = (script: Script) => script.receive(appendOf(4, [99, 3], [command(100, 4, 'theirs')]))

/** A server that has installed the new leader's snapshot, which is older than its former state. */
function withOlderState(): Script {
  const script = withLostSnapshot()
  sendConflictingAppend(script)
  assert.equal(script.receive(installOf(90, 2)), undefined)
  const [restore] = script.takeEffects('restore')
  script.step({ kind: 'restored', id: restore!.id, ok: true })
  assert(success(script.responseTo(restore!.id)))
  return script
}

suite('a server whose state has diverged', () => {
  test('asks the leader for a snapshot only once the floor is durable', () => {
    const script = withLostSnapshot()
    script.durable = false
    assert.equal(sendConflictingAppend(script), undefined)
    const requestId = script.lastRequest
    const [write] = script.takeEffects('persist')
    assert.deepEqual(write?.hardState?.floor, FLOOR)
    script.step({ kind: 'persisted', write: write!.write })
    const response = script.responseTo(requestId)
    assert(response?.type === 'append')
    assert.deepEqual([response.success, response.lastIndex, response.noRetryBackoff], [false, 0, false])
  })

  test('installs an older snapshot only after a conflict with that leader', () => {
    const script = withLostSnapshot()
    assert(success(script.receive(installOf(90, 2))), 'without a conflict, an older snapshot is only acknowledged')
    assert.deepEqual(script.takeEffects('restore'), [])
    sendConflictingAppend(script)
    assert.equal(script.receive(installOf(90, 2)), undefined)
    const [restore] = script.takeEffects('restore')
    assert.equal(restore?.alone, true)
    script.step({ kind: 'restored', id: restore!.id, ok: true })
    assert.deepEqual([script.status.commitIndex, script.status.lastIndex], [90, 90])
    assert(success(script.receive(appendOf(4, [90, 2], [command(91, 4, 'theirs')], 91))))
    assert.deepEqual(script.committed(), ['theirs'])
    assert(success(script.receive(installOf(90, 2))), 'a repeated snapshot is only acknowledged')
    assert.deepEqual(script.takeEffects('restore'), [])
  })

  test('does not install an older snapshot from another leader without a new conflict', () => {
    const script = withLostSnapshot()
    sendConflictingAppend(script)
    assert(success(script.receive({ ...installOf(90, 2), term: 5 })))
    assert.deepEqual(script.takeEffects('restore'), [])
  })

  test('keeps its state if the snapshot transfer fails', () => {
    const script = withLostSnapshot()
    sendConflictingAppend(script)
    script.receive(installOf(90, 2))
    const [restore] = script.takeEffects('restore')
    script.step({ kind: 'restored', id: restore!.id, ok: false })
    assert.equal(script.status.lastIndex, 100)
    script.receive(installOf(90, 2))
    assert.equal(script.takeEffects('restore').length, 1, 'the retry is accepted')
  })

  test('votes only for candidates that reach its floor', () => {
    for (const [last, granted] of [
      [[200, 2], false],
      [[99, 3], false],
      [[100, 3], true],
      [[91, 4], true],
    ] as const) {
      const script = withOlderState()
      script.wait(LONG_MS)
      const reply = script.receive(voteFor(3, script.status.term + 1, [last[0], last[1]]))
      assert.deepEqual(reply, { type: 'vote', term: script.status.term, granted }, String(last))
    }
  })

  test('keeps the floor across a restart', () => {
    const snapshot = { ...LOST, index: 90, term: 2 }
    const script = new Script({ snapshot, hardState: { term: 4, ...NO_VOTE, floor: FLOOR } })
    script.wait(LONG_MS)
    assert.equal(requestsVotes(script), false)
    const reply = script.receive(voteFor(3, 9, [99, 3]))
    assert.deepEqual(reply, { type: 'vote', term: 9, granted: false })
  })

  test('does not campaign until its log reaches the floor', () => {
    const script = withOlderState().clearEffects()
    script.wait(LONG_MS)
    assert.equal(requestsVotes(script), false)
    script.receive({ type: 'timeout-now', term: null })
    assert.equal(script.status.role, 'follower')
    script.receive(appendOf(4, [90, 2], [command(91, 4, 'theirs')]))
    script.clearEffects().wait(LONG_MS)
    assert.equal(requestsVotes(script), true)
  })

  test('drops the floor only when a newer entry is committed', () => {
    const script = withOlderState()
    const floors = () =>
      script.takeEffects('persist').flatMap(({ hardState }) => (hardState === null ? [] : [hardState.floor]))
    floors()
    script.receive(appendOf(4, [90, 2], [command(91, 2, 'older'), command(92, 4, 'newer')], 91))
    assert.deepEqual(floors(), [])
    // A newer leader overwrites the last entry, so the floor applies again.
    script.receive(appendOf(5, [91, 2], [command(92, 3, 'another')]))
    script.wait(LONG_MS)
    assert.deepEqual(script.receive(voteFor(3, 8, [99, 3])), { type: 'vote', term: 8, granted: false })
    assert.deepEqual(floors().at(-1), FLOOR)
    script.receive(appendOf(9, [92, 3], [command(93, 9, 'newest')], 93))
    assert.deepEqual(floors(), [FLOOR, null])
  })
})

suite('a server that lost the end of its log in term 3', () => {
  const floor = { index: UNKNOWN_INDEX, term: 3 }
  const damaged = () => new Script({ entries: [command(2, 3, 'left')], hardState: { term: 3, ...NO_VOTE, floor } })
  const votes = (script: Script, term: number, last: [number, number]) => {
    const reply = script.wait(LONG_MS).receive(voteFor(3, term, last, true))
    return reply?.type === 'vote' && reply.granted
  }

  test('neither campaigns nor votes for a log ending in that term, even after heartbeats', () => {
    const script = damaged()
    script.receive(heartbeatOf(3))
    assert.equal(votes(script, 4, [1_000_000, 3]), false)
    assert.equal(requestsVotes(script), false)
    assert.equal(votes(script, 5, [3, 4]), true)
  })

  test('does not make the leader back off while its floor cannot be written', () => {
    const script = damaged()
    const append = appendOf(3, [70, 3], [], 60)
    script.durable = false
    script.receive(append)
    const held = script.lastRequest
    script.step({ kind: 'persist-failed', write: script.takeEffects('persist')[0]!.write, why: 'disk full' })
    assert.equal(script.responseTo(held), undefined)
    assert.equal(script.receive(append), undefined)
    assert.equal(script.receive(heartbeatOf(3))?.type, 'append')
    script.durable = true
    assert.equal(script.wait(LONG_MS).receive(append)?.type, 'append')
  })

  test('persists its floor from the first append of that term before the leader backs off', () => {
    const script = damaged()
    script.durable = false
    assert.equal(script.receive(appendOf(3, [70, 3], [], 60)), undefined)
    const [write] = script.takeEffects('persist')
    assert.deepEqual(write?.hardState?.floor, { index: 70, term: 3 })
    script.durable = true
    script.step({ kind: 'persisted', write: write!.write })
    assert(success(script.receive(appendOf(3, [2, 3], [command(3, 3, 'again')], 60))))
    assert.equal(votes(script, 4, [69, 3]), false)
    assert.equal(votes(script, 5, [70, 3]), true)
  })
})
