import assert from 'node:assert/strict'
import { test } from 'node:test'
import { manualClock } from './clock.testing.ts'
import { ageOf, wakeAtDate } from './wall-steps.ts'

const HOUR_MS = 3_600_000

test('a timer for a date follows steps in both directions, and fires once', async () => {
  const { clocks, advance, step } = manualClock()
  const fired: string[] = []
  const set = (name: string, hours: number) => wakeAtDate(clocks, hours * HOUR_MS, () => fired.push(name))
  set('passed', 1)
  set('later', 3)
  set('cancelled', 1)()
  await step(2 * HOUR_MS)
  assert.deepEqual(fired, ['passed'])
  await step(-HOUR_MS)
  await advance(1.9 * HOUR_MS)
  assert.deepEqual(fired, ['passed'])
  await advance(0.1 * HOUR_MS)
  await step(HOUR_MS)
  assert.deepEqual(fired, ['passed', 'later'])
})

test('an age counts what the wall clock has gained since, however many steps there were', async () => {
  const { clocks, step } = manualClock()
  const hoursSince = (at: number) => Math.round(ageOf(clocks, at) / HOUR_MS)
  await step(5 * HOUR_MS)
  const between = clocks.now()
  await step(-2 * HOUR_MS)
  assert.deepEqual([hoursSince(0), hoursSince(between)], [3, 0])
  for (let i = 0; i < 100; i++) await step(HOUR_MS)
  assert.deepEqual([hoursSince(0), hoursSince(clocks.now() - 10), hoursSince(clocks.now())], [103, 10, 0])
})
