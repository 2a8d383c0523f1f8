import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WINDOW_BYTES } from './yamux.ts'
import { WindowGrowth } from './yamux-growth.ts'

test('a path that has become longer counts once the old round trip has expired, and a moment of queueing does not', () => {
  const growth = new WindowGrowth()
  const take = () => growth.take(WINDOW_BYTES, WINDOW_BYTES / 2, 1)
  growth.onRoundTrip(0, 1)
  growth.onRoundTrip(1_000, 1_100)
  assert.equal(take(), 0)
  growth.onRoundTrip(30_000, 30_100)
  assert.equal(take(), 3 * WINDOW_BYTES)
})
