import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { patternParts } from './parts.ts'
import { compileGoRegexp, storedPatternError } from './regexp.ts'

test('a list is split within what surrounds it, unless it is repeated or changes flags', () => {
  assert.deepEqual(patternParts('^(aa|bb|cc|dd|e)$', 4), ['^(aa|bb)$', '^(cc|dd)$', '^(e)$'])
  assert.deepEqual(patternParts('(?i)aaa[|]|bbbb\\||', 4), ['(?i)aaa[|]', '(?i)bbbb\\|', '(?i)'])
  for (const whole of ['(LIST)+', '((LIST)x){2}', '(LIST)(?i)*', '(LIST)\\Q\\E*', 'a(?i)|LIST', '(LIST', 'LIST)']) {
    const pattern = whole.replace('LIST', 'ab|'.repeat(20))
    assert.deepEqual(patternParts(pattern, 10), [pattern])
  }
})

test('the parts are valid, and match, exactly if the whole does', async () => {
  const pieces = String.raw`a a b b | | | | | (a|b) (?i) * ^ $ [|] []|] \| \Q|\E ( )`.split(' ')
  const lists = fc.array(fc.constantFrom(...pieces), { minLength: 6, maxLength: 14 })
  const frames = fc.constantFrom('_', '^(_)$', '^(_)+$', '(?i:_)b', 'b|^(_)$', '(?i)_')
  const texts = ['', 'a', 'b', 'A', '|', 'ab', 'ba', 'aB', 'Ab', 'a|', 'abb', 'baab']
  const outcome = (parts: string[]) =>
    parts.some(storedPatternError) || texts.filter((text) => parts.some((part) => compileGoRegexp(part).test(text)))
  let split = 0
  await fc.assert(
    fc.property(frames, lists, (frame, list) => {
      const pattern = frame.replace('_', () => list.join(''))
      const parts = patternParts(pattern, 6)
      if (parts.length > 1) split += 1
      assert.deepEqual(outcome(parts), outcome([pattern]), pattern)
    }),
    { numRuns: 2000 },
  )
  assert.ok(split > 100, `${split} patterns were split`)
})
