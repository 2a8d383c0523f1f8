import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Attempt, type Failure, type Hop, type NextAttempt, nextAttempt } from './rule.ts'

const HOPS: Hop[] = ['server', 'leader', 'datacenter']
const PLAIN = { isRepeatable: false, actsForAll: false, hasUntriedServer: false, hasTime: true, wasHeld: false }
const [NONE, NOW, LATER]: NextAttempt[] = ['none', 'at-once', 'after-backoff']

/** The failure, how the attempt differs from `PLAIN`, and what follows on each of `HOPS`. */
const TABLE: [Failure, Partial<Attempt>, ...(NextAttempt | undefined)[]][] = [
  ['unsent', {}, LATER, LATER, NOW],
  ['unsent', { hasUntriedServer: true }, NOW, NOW, NOW],
  ['unsent', { hasTime: false, hasUntriedServer: true }, NONE, NONE, NOW],
  ['no-leader', {}, LATER, LATER, NOW],
  ['no-leader', { wasHeld: true }, LATER, LATER, NONE],
  ['no-leader', { hasTime: false }, NONE, NONE, NOW],
  ['server-limit', {}, LATER, NONE, NONE],
  ['leader-limit', {}, NONE, LATER, NONE],
  ['unavailable', { isRepeatable: true }, NONE, NONE, NONE],
  ['unknown-method', { hasUntriedServer: true }, NONE, NONE, NONE],
  ['unknown-method', { actsForAll: true }, NONE, NONE, NONE],
  ['unknown-method', { actsForAll: true, hasUntriedServer: true, hasTime: false }, NOW, NONE, NONE],
  ['unknown-outcome', { hasUntriedServer: true }, NONE, NONE, NONE],
  ['unknown-outcome', { isRepeatable: true }, LATER, LATER, NOW],
  ['unknown-outcome', { isRepeatable: true, wasHeld: true, hasTime: false }, NONE, NONE, NOW],
  ['result', { isRepeatable: true, hasUntriedServer: true }, NONE, NONE, NONE],
]

test('the retry rule', () => {
  for (const [failure, differences, ...expected] of TABLE) {
    const found = HOPS.map((hop) => nextAttempt(failure, { ...PLAIN, hop, ...differences }))
    assert.deepEqual(found, expected, `${failure} ${JSON.stringify(differences)}`)
  }
})
