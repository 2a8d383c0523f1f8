import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parsePoint } from './point.ts'

test('a time in the future is refused, as a local time with a Z can be', (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2026-03-01T09:00:00Z') })
  assert.throws(() => parsePoint('2026-03-01T09:50:00Z'), /is in the future: .* 2026-03-01T09:00:00.000Z/)
  for (const time of ['2026-03-01T09:50:00+01:00', '2026-03-01T09:00:30Z']) assert.equal(parsePoint(time), time)
})

test('a time needs a time zone', () => {
  assert.throws(() => parsePoint('2020-03-01T09:00:00'), /needs a time zone/)
})
