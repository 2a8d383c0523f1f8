import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { compileBudgetError } from './budget.ts'
import { patternCost } from './cost.ts'
import { compileGoRegexp, compileStoredGoRegexp, loadRegexpEngine, storedPatternError } from './regexp.ts'

const joined = (count: number, part: (i: number) => string, separator = '') =>
  Array.from({ length: count }, (_, i) => part(i)).join(separator)
const hosts = (count: number) => joined(count, (i) => `web-${i}.prod`, '|')

const EXPENSIVE = {
  'folded ranges': `(?i)${String.raw`[B-\x{1E942}]`.repeat(200)}`,
  'folded ranges of literals': `(?si:${'[^]B-\u{1E942}]'.repeat(200)})`,
  repeats: '.{1000}'.repeat(570),
  'a repeated group': `(?:${'ab'.repeat(100)}){1000}`,
  'a repeated quotation': `(?:\\Q${')'.repeat(100)}\\E){1000}`,
  'repeats behind nested empty ones': `${'('.repeat(200)}a${'{1000}){0}'.repeat(200)}${'.{1000}'.repeat(100)}`,
  'Unicode classes': String.raw`\pL`.repeat(1000),
  'nested alternatives of a class': `${'(?:'.repeat(900)}\\pL${'|a)'.repeat(900)}`,
  'unclosed POSIX classes': `[${'[:'.repeat(4900)}a]`,
}

test('expensive patterns are refused', () => {
  for (const [kind, pattern] of Object.entries(EXPENSIVE)) {
    assert.throws(() => compileGoRegexp(pattern), { name: 'GoRegexpError', message: /compile budget/ }, kind)
  }
})

test('large real patterns are within the budget', () => {
  for (const pattern of [
    `^(${hosts(700)})$`,
    `(?i)^(${hosts(300)})$`,
    'a'.repeat(10_000),
    String.raw`(?i)^[\pL\pN._-]{1,253}$`,
    String.raw`(?i)^[\p{L}\d_-]{1,128}$`,
    String.raw`(?i)[\x00-\x{10FFFF}][\x{80}-\x{FFFF}].{0,1000}`,
    String.raw`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.){1,10}[a-z]{2,63}$`,
  ]) {
    assert.equal(compileBudgetError([pattern]), undefined, pattern.slice(0, 40))
  }
})

test('distinct patterns share the budget', () => {
  assert.equal(compileBudgetError(Array(100).fill('.{1000}')), undefined)
  assert.match(compileBudgetError(Array.from({ length: 100 }, (_, i) => `.{1000}${i}`))!, /compile budget/)
})

test('stored patterns have no budget', () => {
  assert.equal(compileStoredGoRegexp('a{1000}'.repeat(35)).test('a'), false)
  assert.equal(storedPatternError('b{1000}'.repeat(35)), undefined)
  assert.equal(storedPatternError('('), 'error parsing regexp: missing closing ): `(`')
})

test('programs are cached', () => {
  assert.equal(compileGoRegexp('a+b'), compileGoRegexp('a+b'))
})

test('the estimated size is never below that of the program', async () => {
  const { RE2JS } = loadRegexpEngine()
  const pieces = String.raw`a b . ( ( ) ) (?: (?i) (?P<n> | * + ? *? {3} {0} {2,} {0,9} {03} {,3} [ ] [^ [:alpha:] - ^ $ \Q \E \\ \) \pL \x{41} \b`
  const patterns = fc.array(fc.constantFrom(...pieces.split(' ')), { maxLength: 14, size: 'max' })
  await fc.assert(
    fc.property(patterns, (parts) => {
      const pattern = parts.join('')
      const { size } = patternCost(pattern)
      if (storedPatternError(pattern) !== undefined || parts.includes('(?P<n>')) return
      assert.ok(size >= RE2JS.compile(pattern).programSize(), pattern)
    }),
    { numRuns: 3000 },
  )
})

test('thousands of repeat operators exceed the compile budget, and a thousand do not', () => {
  for (const operator of '?*+') {
    assert.equal(compileBudgetError([`a${operator}`.repeat(1000)]), undefined)
    assert.match(compileBudgetError([`a${operator}`.repeat(4000)])!, /compile budget/)
  }
})
