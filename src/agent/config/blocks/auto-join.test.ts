import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { redactAddress } from '../input/secrets.ts'
import { commandOf, parseArguments, parseAutoJoin } from './auto-join.ts'

const SEEDED = { seed: 1, numRuns: 500 }
const syntax = fc.string({ unit: fc.constantFrom(...'ab ="\\\'\t\n') })

test("parses go-discover's arguments", () => {
  assert.deepEqual(parseArguments(' a=1  b = 2 "c d"="e=\\"f\\"\\\\\\u00e9" g="" '), {
    a: '1',
    b: '2',
    'c d': 'e="f"\\é',
    g: '',
  })
  assert.deepEqual(parseArguments(String.raw`a=C:\keys\k.json b='c' d=e"f`), {
    a: 'C:\\keys\\k.json',
    b: "'c'",
    d: 'e"f',
  })
  for (const [text, error] of [
    ['a=1 a=2', /^argument 2: duplicate key/],
    ['a=1 b=c=d', /^argument 2: a value that contains "=" needs double quotes/],
    ['a=1 b', /^argument 2: missing "="/],
    ['a=', /^argument 1: missing value/],
    ['a="b', /^argument 1: unbalanced quotes/],
    ['a="b\\"', /^argument 1: unbalanced quotes/],
    ['a="\\q"', /invalid escape sequence/],
  ] as const) {
    assert.match(String(parseArguments(text)), error)
  }
})

test('any quoted pairs are read back', async () => {
  const text = fc.oneof(
    syntax,
    fc.string({ unit: fc.constantFrom(...'\0\x7f\u00a0é\u2028\u{1f600}') }),
    fc.constant('__proto__'),
  )
  const pairs = fc.uniqueArray(fc.tuple(text, text), { selector: ([key]) => key })
  const property = fc.property(pairs, (given) => {
    const written = given.map((pair) => pair.map((each) => quoteGo(each)).join('=')).join(' ')
    assert.deepEqual(parseArguments(written), Object.fromEntries(given))
  })
  await fc.assert(property, SEEDED)
})

test('no error quotes its input, and no surroundings expose a quoted secret', async () => {
  const property = fc.property(syntax, syntax, (before, after) => {
    const parsed = parseAutoJoin(`provider=gce ${before}s3same${after}`)
    if (parsed.kind === 'invalid') assert.doesNotMatch(parsed.error, /s3same/)
    assert.doesNotMatch(redactAddress(`provider=gce password=${quoteGo(`${before}s3same`)}${after}`), /s3same/)
  })
  await fc.assert(property, SEEDED)
})

test('a command is split without a shell', () => {
  assert.deepEqual(commandOf(String.raw`exec="C:\Program Files\d.exe"  -q $HOME;x "" selector="a=b"`), [
    ...['C:\\Program Files\\d.exe', '-q', '$HOME;x', '', 'selector="a=b"'],
  ])
  assert.deepEqual(parseAutoJoin('exec=discover provider=os'), { kind: 'exec', command: ['discover', 'provider=os'] })
  assert.equal(parseAutoJoin('exec= ').kind, 'invalid')
  // As an indented heredoc gives it.
  assert.deepEqual(parseAutoJoin('  exec=list -q\n'), { kind: 'exec', command: ['list', '-q'] })
})
