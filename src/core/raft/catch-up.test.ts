/** When a restarted server may serve reads from its own state. The server under test is s1. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { appendOf, command, heartbeatOf, Script } from './script.suite.ts'

suite('a restarted server', () => {
  const restarted = () => new Script({ entries: [command(2, 1), command(3, 1)] })
  const applied = (script: Script, index: number) => script.step({ kind: 'applied', index })

  test("is caught up once it has applied the leader's commit index", () => {
    const script = restarted()
    assert.equal(script.raft.isCaughtUp(), false)
    script.receive(heartbeatOf(1))
    script.receive(appendOf(1, [3, 1], [], 0))
    assert.equal(script.raft.isCaughtUp(), false, 'the commit index is not known yet')
    script.receive(appendOf(1, [3, 1], [command(4, 1)], 5))
    applied(script, 4)
    assert.equal(script.raft.isCaughtUp(), false)
    script.receive(appendOf(1, [4, 1], [command(5, 1)], 9))
    assert.equal(script.raft.isCaughtUp(), false, 'committed, not applied')
    applied(script, 5)
    assert.equal(script.raft.isCaughtUp(), true, 'later commits only make reads stale')
    script.wait(60_000)
    assert.equal(script.raft.isCaughtUp(), true, 'also without a leader')
  })

  test('does not trust the commit index of a new leader until an entry of its term commits', () => {
    const script = restarted()
    script.receive(appendOf(2, [3, 1], [], 2))
    applied(script, 2)
    assert.equal(script.raft.isCaughtUp(), false, 'entry 3 may have been acknowledged')
    script.receive(appendOf(2, [3, 1], [command(4, 2)], 4))
    applied(script, 3)
    assert.equal(script.raft.isCaughtUp(), false)
    applied(script, 4)
    assert.equal(script.raft.isCaughtUp(), true)
  })

  test('is caught up as leader once the first entry of its term is applied', () => {
    const script = restarted().leadAll('s2')
    assert.equal(script.raft.isCaughtUp(), false)
    applied(script, 4)
    assert.equal(script.raft.isCaughtUp(), true)
  })
})
