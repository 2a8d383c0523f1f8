/** Tests which copies are kept. test/sim/state-copies.test.ts uses whole servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { surplusCopies } from './state-copies.ts'

const HOUR = 3_600_000
const surplus = (...hours: number[]) =>
  surplusCopies(
    hours.map((hour) => hour * HOUR),
    hours.at(-1)! * HOUR,
  ).map((time) => time / HOUR)

test('three copies are kept: the first of the last day, and the newest others', () => {
  assert.deepEqual(surplus(1, 2, 3), [])
  assert.deepEqual(surplus(1, 2, 3, 4), [2])
  assert.deepEqual(surplus(1, 50, 51, 52), [1])
  assert.deepEqual(surplus(1, 50, 100, 150), [1])
})
