/** The cases of `decideFounding` that test/sim/founding.test.ts does not reach. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decideFounding, type SurveyedServer } from './founding.ts'

const EMPTY = { alive: true, raftVersion: 3, bootstrap: false, expect: 3, seed: '', hasClusterTag: false }

/** Decides for the first server. */
function decide(expected: number, servers: Partial<SurveyedServer>[], isOverdue = true): string {
  const [self, ...others] = servers.map(
    (own, i): SurveyedServer => ({ ...EMPTY, log: 'empty', name: `s${i}`, id: `id${i}`, address: `a${i}`, ...own }),
  )
  const decision = decideFounding({ self: self!, others, expected, quorum: 1, isOverdue })
  return decision.kind === 'wait' ? decision.reason : decision.kind
}

test('bootstrap_expect never takes a silent server, or the tags of a lost one, for an empty server', () => {
  assert.equal(decide(3, [{}, {}, {}]), 'found')
  assert.equal(decide(3, [{}, {}, {}, { log: 'unknown' }]), 'silent')
  assert.equal(decide(3, [{}, {}, { hasClusterTag: true }]), 'silent')
  assert.equal(decide(3, [{}, { log: 'unknown' }, { log: 'begun' }]), 'join')
  assert.equal(decide(3, [{}, {}, { expect: 5 }]), 'conflict')
})

test('bootstrap mode gives up on a silent server, unless gossip shows that it has a cluster', () => {
  assert.equal(decide(1, [{}, { log: 'unknown' }], false), 'silent')
  assert.equal(decide(1, [{}, { log: 'unknown' }]), 'found')
  assert.equal(decide(1, [{}, { log: 'unknown', hasClusterTag: true }]), 'silent')
})

test('an empty server in bootstrap mode yields to a prepared one', () => {
  const [alone, prepared] = [{ bootstrap: true, expect: 0 }, { seed: 'x' }]
  assert.equal(decide(1, [alone, prepared]), 'join')
  assert.equal(decide(3, [prepared, alone, {}]), 'found')
})

test('of two prepared servers, the one that needs no others founds', () => {
  const [first, alone] = [
    { name: 'a', seed: 'x' },
    { name: 'b', seed: 'x', expect: 0 },
  ]
  assert.equal(decide(3, [first, alone, {}]), 'other-founder')
  assert.equal(decide(1, [alone, first]), 'found')
  assert.equal(
    decide(1, [
      { ...alone, bootstrap: true },
      { ...first, expect: 0 },
    ]),
    'found',
  )
})
