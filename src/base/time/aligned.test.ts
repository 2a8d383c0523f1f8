import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextAligned } from './aligned.ts'

test('a timer that fires a little early, on time or late is next due at the following multiple', () => {
  for (const now of [999.2, 1_000, 1_003, 1_400]) assert.equal(nextAligned(now, 500), 1_500)
})
