/** The check that no index goes back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findIndexRegression } from './index-log.ts'

const read = (invokedAt: number, completedAt: number, index: number, scope = 'k') => ({
  scope,
  source: 'agent',
  index,
  invokedAt,
  completedAt,
})

test('an index may be lower only than those of overlapping reads and of other scopes', () => {
  assert.equal(findIndexRegression([read(0, 3, 9), read(2, 4, 8), read(5, 6, 9), read(7, 8, 1, 'other')]), undefined)
  const [high, overlapping, low] = [read(0, 2, 9), read(1, 3, 7), read(4, 5, 8)]
  assert.deepEqual(findIndexRegression([low, overlapping, high]), [low, high])
})
