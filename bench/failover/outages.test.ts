/** The figures of the failover benchmark, from known observations. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { figureOf, gaps, staleness } from './outages.ts'

test('a pause between successes counts without the period, and is unresolved if it reaches the end', () => {
  const figure = (end: number) => figureOf(gaps([-50, 100, 3200, 3300, 3400], 100, 0, end), end)
  assert.deepEqual(figure(3400), { seconds: 3, totalSeconds: 3, unresolved: true })
  assert.deepEqual(figure(9500), { seconds: 6, totalSeconds: 9, unresolved: true })
  const recovered = Array.from({ length: 30 }, (_, n) => 2100 + n * 100)
  assert.deepEqual(figureOf(gaps(recovered, 100, 0, 5000), 5000), { seconds: 2, totalSeconds: 2, unresolved: false })
})

test('an answer is stale from the acknowledgement of the first change that it lacks', () => {
  const changes = [1, 2, 3].map((version) => ({ sentAt: version * 1000 - 10, at: version * 1000, version }))
  const answers = [1500, 3000, 4000].map((at) => ({ at, version: 1 }))
  const outages = staleness([...answers, { at: 4500, version: 3 }], changes, 0)
  assert.deepEqual(figureOf(outages, 9000), { seconds: 2, totalSeconds: 2, unresolved: false })
})

test('a change that commits late does not make answers stale', () => {
  const changes = [
    { version: 2, sentAt: 1000, at: 1010 },
    { version: 1, sentAt: 500, at: 7000 },
  ]
  assert.deepEqual(staleness([{ at: 7100, version: 1 }], changes, 0), [])
})
