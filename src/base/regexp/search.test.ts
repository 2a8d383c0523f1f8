import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { MatchBudgetError, MatchMeter } from './budget.ts'
import { compileGoRegexp, limitedTest, loadRegexpEngine, storedPatternError } from './regexp.ts'

const ATOMS = String.raw`a b ab k é 😀 . (?s:.) \n [ab] [^a] \w \W \pL (?i:K) (?i:É) \x{FFFD} ^ $ (?m:^) (?m:$) \b \B (?:) [^\s\S]`
const { pattern: patterns } = fc.letrec<{ pattern: string }>((tie) => ({
  pattern: fc.oneof(
    { maxDepth: 4, depthSize: 'large' },
    fc.constantFrom(...ATOMS.split(' ')),
    fc.array(tie('pattern'), { minLength: 2, maxLength: 3 }).map((parts) => parts.join('')),
    fc.array(tie('pattern'), { minLength: 2, maxLength: 3 }).map((parts) => `(${parts.join('|')})`),
    fc
      .tuple(tie('pattern'), fc.constantFrom(...'* + ? *? +? ?? {2} {0} {1,3}'.split(' ')))
      .map(([a, b]) => `(${a})${b}`),
  ),
}))
const texts = fc.array(fc.constantFrom(...'aab k\u212aéÉ😀\n\udcff'), { maxLength: 8 }).map((chars) => chars.join(''))

test("searches and groups agree with the library's matchers, however often a search pauses", async () => {
  const { RE2JS } = loadRegexpEngine()
  const manyTexts = fc.array(texts, { minLength: 30, maxLength: 30 })
  await fc.assert(
    fc.property(patterns, manyTexts, fc.integer({ min: 1, max: 300 }), (pattern, samples, steps) => {
      const [ours, theirs] = [compileGoRegexp(pattern), RE2JS.compile(pattern)]
      const expected = samples.map((text) => {
        const match = theirs.matcher(text.toWellFormed())
        if (!match.find()) return undefined
        return Array.from({ length: match.groupCount() + 1 }, (_, i) => text.slice(match.start(i), match.end(i)))
      })
      assert.deepEqual(
        samples.map((text) => ours.groups(text)),
        expected,
      )
      // With room for no DFA, for a part of it, and for all. Later rounds use it.
      for (const cacheBytes of [0, 2000, 1 << 20]) {
        const meter = Object.assign(new MatchMeter(steps), { cacheBytes })
        const search = ours.search(meter)
        for (let i = 0; i < 5 * samples.length; i++) {
          let found = search.test(samples[i % samples.length]!)
          for (; found === undefined; found = search.resume()) meter.steps = steps
          assert.equal(found, expected[i % samples.length] !== undefined)
        }
      }
    }),
    { numRuns: 500 },
  )
})

test('validation agrees with compiling', async () => {
  const pieces = String.raw`a ( ) [ ] - \ \x \Q {1,5} {5,1} {0,1000} {1,1001} {01,2} {2}`.split(' ')
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...pieces), { maxLength: 6 }), (parts) => {
      const pattern = parts.join('')
      const message = storedPatternError(pattern)
      if (message === undefined) compileGoRegexp(pattern)
      else assert.throws(() => compileGoRegexp(pattern), { name: 'GoRegexpError' })
    }),
    { numRuns: 2000 },
  )
})

test('a limited test is charged for its work', () => {
  const hosts = Array.from({ length: 300 }, (_, i) => `host-${i}-prod`).join('|')
  const isHost = limitedTest(compileGoRegexp(hosts))
  for (let i = 0; i < 20_000; i++) assert.equal(isHost(`${i}.eu-west-1.host-${i}-prod`), i < 300)
  const irregular = Array.from({ length: 3000 }, (_, i) => i.toString(2)).join('')
  assert.throws(() => limitedTest(compileGoRegexp('1.{999}x'))(irregular), MatchBudgetError)
  assert.throws(() => compileGoRegexp('1(.{999})x').groups(irregular, new MatchMeter()), MatchBudgetError)
})
