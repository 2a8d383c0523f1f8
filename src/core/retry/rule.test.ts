import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Attempt, type Failure, type Hop, type NextAttempt, nextAttempt } from './rule.ts'

const HOPS: Hop[] = ['server', 'leader', 'datacenter']
const PLAIN = {
  isRepeatable: false,
  actsForAll: false,
  hasUntriedServer: false,
  hasTime: true,
  wasHeld: false,
  isSender: false,
  isInDoubt: false,
  count: 1,
}
const IN_DOUBT = { isSender: true, isInDoubt: true }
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
  ['unknown-method', { actsForAll: true, hasUntriedServer: true, hasTime: false }, NOW, NONE, NOW],
  ['unknown-outcome', { hasUntriedServer: true }, NONE, NONE, NONE],
  ['unknown-outcome', { isRepeatable: true }, LATER, LATER, NOW],
  ['unknown-outcome', { isRepeatable: true, wasHeld: true, hasTime: false }, NONE, NONE, NOW],
  ['unknown-outcome', IN_DOUBT, LATER, LATER, LATER],
  ['unknown-outcome', { ...IN_DOUBT, hasTime: false }, NONE, NONE, NONE],
  ['server-limit', IN_DOUBT, LATER, LATER, LATER],
  ['leader-limit', IN_DOUBT, LATER, LATER, LATER],
  ['unavailable', IN_DOUBT, LATER, LATER, LATER],
  ['unavailable', { isSender: true }, NONE, NONE, NONE],
  ['outdated-id', {}, NONE, NONE, NONE],
  ['outdated-id', { isSender: true, count: 9 }, NOW, NOW, NOW],
  ['outdated-id', { isSender: true, hasTime: false }, NOW, NOW, NOW],
  ['outdated-id', { isSender: true, hasTime: false, count: 4 }, NONE, NONE, NONE],
  ['unrecognizable', IN_DOUBT, NONE, NONE, NONE],
  ['result', IN_DOUBT, NONE, NONE, NONE],
  ['result', { isRepeatable: true, hasUntriedServer: true }, NONE, NONE, NONE],
]

test('the retry rule', () => {
  for (const [failure, differences, ...expected] of TABLE) {
    const found = HOPS.map((hop) => nextAttempt(failure, { ...PLAIN, hop, ...differences }))
    assert.deepEqual(found, expected, `${failure} ${JSON.stringify(differences)}`)
  }
})
