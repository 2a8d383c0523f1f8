/** The expected values are those of Go's time.ParseDuration and Duration.String. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DURATION_MAX, formatGoDuration, parseGoDuration } from './duration.ts'

test("the ends of Go's range are accepted and printed, and nothing beyond them", () => {
  for (const text of ['2562047h47m16.854775807s', '-2562047h47m16.854775808s', '2562047h0m0s', '876000h0m0s'])
    assert.equal(formatGoDuration(parseGoDuration(text)!), text)
  assert.equal(parseGoDuration('9223372036854775807ns'), DURATION_MAX)
  for (const text of ['9223372036854775808ns', '-9223372036854775809ns', '2562048h'])
    assert.equal(parseGoDuration(text), undefined, text)
})

test('decimal fractions lose no nanosecond', () => {
  for (let ms = 1; ms < 20_000; ms += 7) assert.equal(parseGoDuration(`${ms / 1000}s`), ms * 1e6)
  assert.deepEqual(['.5h', '1.s', '0.9ns', '-0s'].map(parseGoDuration), [1800e9, 1e9, 0, 0])
})

test('a computed duration is printed so that Go can parse it', () => {
  const computed = [Number.POSITIVE_INFINITY, 1e30, 1e-7, 1.5]
  assert.deepEqual(computed.map(formatGoDuration), [
    '2562047h47m16.854775807s',
    '2562047h47m16.854775807s',
    '1ns',
    '2ns',
  ])
})
