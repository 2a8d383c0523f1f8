/** Tests how a log begins: with a configuration, or with a snapshot. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_HARD_STATE } from './messages.ts'
import { Script, votersOf } from './script.suite.ts'

const inTerm = (term: number, voters = 3) =>
  new Script({ voters, options: { saved: { hardState: { ...NO_HARD_STATE, term }, snapshot: null, entries: [] } } })

test('a bootstrap stores the first term and the configuration', () => {
  const script = inTerm(0).step({ kind: 'bootstrap', configuration: votersOf(3) })
  const stored = { hardState: { term: 1 }, entries: [{ index: 1, term: 1, type: 'configuration' }] }
  assert.partialDeepStrictEqual(script.takeEffects('persist'), [stored])
})

test('a server that has seen a term does not bootstrap, nor does any with an invalid configuration', () => {
  for (const [term, voters] of [
    [1, 3],
    [0, 0],
  ] as const) {
    const script = inTerm(term).step({ kind: 'bootstrap', configuration: votersOf(voters) })
    assert.deepEqual([script.takeEffects('persist'), script.status.term, script.status.lastIndex], [[], term, 0])
  }
})

test('a bootstrap from a snapshot leaves the state that a restart with it would', () => {
  for (const voters of [1, 3]) {
    const meta = { index: 50, term: 4, configuration: votersOf(voters), configurationIndex: 7 }
    const script = inTerm(0, voters).step({ kind: 'bootstrap-from', meta })
    const restarted = new Script({ voters, snapshot: meta, hardState: { ...NO_HARD_STATE, term: 4 } })
    assert.partialDeepStrictEqual(script.takeEffects('persist'), [{ hardState: { term: 4 }, compactTo: 50 }])
    assert.deepEqual(script.status, restarted.status)
    assert.deepEqual(script.wait(1).status, restarted.wait(1).status)
  }
})

test('a restored snapshot counts as applied at once, and the status names it', () => {
  const script = new Script().leadAll()
  assert.partialDeepStrictEqual(script.status, { snapshotIndex: 0, snapshotTerm: 0 })
  script.step({ kind: 'restore-snapshot', ticket: 1, index: 50 }, { kind: 'replaced', ticket: 1, ok: true })
  assert.partialDeepStrictEqual(script.status, {
    snapshotIndex: 51,
    snapshotTerm: 2,
    commitIndex: 51,
    appliedIndex: 51,
  })
})
