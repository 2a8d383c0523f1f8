/** Tests which copies are kept. test/sim/state-copies.test.ts uses whole servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { surplusCopies } from './state-copies.ts'

const DAY = 86_400_000
const surplus = (...days: number[]) =>
  surplusCopies(
    days.map((day) => ({ time: day * DAY, bytes: 1 })),
    days.at(-1)! * DAY,
  ).map((time) => time / DAY)

test('the newest five copies are kept, and the first three of the last 30 days', () => {
  assert.deepEqual(surplus(1, 2, 3, 4, 5, 6, 7, 8), [])
  assert.deepEqual(surplus(1, 2, 3, 4, 5, 6, 7, 8, 9), [4])
  assert.deepEqual(surplus(1, 100, 200, 300, 400), [])
  assert.deepEqual(surplus(1, 100, 101, 102, 103, 104), [1])
})
