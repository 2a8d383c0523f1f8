import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../test/support/fast-check.ts'
import { bestMatches, rankOf, wordsOf } from './match.ts'

const find = (names: string[], search: string, countMax = 10) =>
  bestMatches(names, wordsOf(search), countMax, (name) => name).best.map(({ item }) => item)

test('the whole name precedes its start, the start of a word, and the rest', () => {
  assert.deepEqual(find(['rapid', 'my-api', 'api-gateway', 'web', 'api-v2', 'API'], 'api'), [
    'API',
    'api-v2',
    'api-gateway',
    'my-api',
    'rapid',
  ])
})

test('every word must occur, in any order, and is not a pattern', () => {
  assert.deepEqual(find(['shop/limits.json', 'shop/settings.yaml', 'limits'], ' limits  shop '), ['shop/limits.json'])
  assert.deepEqual(find(['a.b', 'axb', 'a(b'], 'a.b'), ['a.b'])
})

test('a match of an alias comes last', () => {
  const tags: Record<string, string[]> = { web: ['canary'], 'old-canary': [], db: [] }
  const { best } = bestMatches(Object.keys(tags), ['canary'], 5, String, (name) => tags[name]!)
  assert.deepEqual(
    best.map(({ item }) => item),
    ['old-canary', 'web'],
  )
})

test('the result equals the start of a full sort, and counts all matches', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'B', '/', ' ', 'İ', '键'), maxLength: 5 })
  await fc.assert(
    fc.property(fc.array(text, { maxLength: 40 }), text, fc.nat(8), (names, search, countMax) => {
      const words = wordsOf(search)
      const sorted = names
        .filter((name) => rankOf(name, words) !== undefined)
        .sort((a, b) => rankOf(a, words)! - rankOf(b, words)! || a.length - b.length)
      assert.deepEqual(find(names, search, countMax), sorted.slice(0, countMax))
      assert.equal(bestMatches(names, words, countMax, String).count, sorted.length)
    }),
    { seed: 1 },
  )
})
