/** The editor's pure parts: line endings, language detection and syntax checks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { bytesOf, languageOf, syntaxError, toDisplayValue } from '../../values.ts'
import { ExactText, edited, endingsName, join, split } from './line-endings.ts'
import { errorIn } from './syntax-errors.ts'

const SEEDED = { seed: 1, numRuns: 1000 }

test('any value survives being shown, and only control characters or invalid UTF-8 make it binary', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => assert.deepEqual(bytesOf(toDisplayValue(bytes)), bytes)),
    SEEDED,
  )
  const text = '\ufeffa\r\nb\rc\n\té'
  assert.deepEqual(toDisplayValue(new TextEncoder().encode(text)), { text, binary: false })
  for (const bytes of [[0], [0xff], [97, 27]]) assert.equal(toDisplayValue(Uint8Array.from(bytes)).binary, true)
})

test('an edit changes no byte outside itself, and undoing it restores all', async () => {
  const units = fc.array(fc.constantFrom('a', 'b\n', 'c\r\n', 'd\r'))
  await fc.assert(
    fc.property(fc.constantFrom('', '\ufeff'), units, units, units, (bom, head, middle, tail) => {
      const [start, removed, end] = [head.join(''), middle.join(''), tail.join('')] as const
      const plain = (text: string) => text.replace(/\r\n?/g, '\n')
      const exact = new ExactText(bom + start + removed + end)
      assert.equal(exact.change(`${plain(start)}X${plain(end)}`), `${bom}${start}X${end}`)
      assert.equal(exact.change(plain(start + removed + end)), bom + start + removed + end)
    }),
    SEEDED,
  )
})

test('new lines get the usual ending, in each of several edits', () => {
  const { layout } = split('a\r\nb\nc\r\nd')
  const edits = [
    { line: 0, removed: 0, added: 1 },
    { line: 2, removed: 1, added: 0 },
  ]
  const text = join('a\nx\nb\ncd', edited(layout, edits, {}))
  assert.equal(text, 'a\r\nx\r\nb\ncd')
  assert.deepEqual(['a', 'a\n', 'a\r\n', 'a\r', text].map(endingsName), [undefined, 'LF', 'CRLF', 'CR', 'mixed'])
})

test('the language follows from the extension, or from an unambiguous start', () => {
  for (const [key, text, language] of [
    ['a.YML', '{"a": 1}', 'yaml'],
    ['a.properties', '', 'ini'],
    ['a', '\ufeff {"a": ', 'json'],
    ['a', '[1, 2]', 'json'],
    ['a', '[\n  {}]', 'json'],
    ['a', '[server]\r\nport = 1', 'ini'],
    ['a', '[1]\nport = 1', 'ini'],
    ['a', '[server]', 'text'],
    ['a', '[::1]:8500', 'text'],
    ['a', '{{ key "a" }}', 'text'],
    ['a', '---\r\na: 1', 'yaml'],
    ['a', '<?xml version="1.0"?><a/>', 'xml'],
  ] as const)
    assert.equal(languageOf(key, text), language, text)
})

test('valid documents get no warning, and invalid ones do', () => {
  for (const [language, valid, invalid] of [
    ['yaml', '\ufeffa: !Ref 1\r\n---\r\na: 2\r\n...\r\n---\r\n', 'a: 1\n---\nb: [1'],
    ['hcl', '\ufeffa {\r\n  b = 1\r\n}', 'a = {'],
    ['xml', '<?xml version="1.0"?>\r\n<!DOCTYPE a>\n<!-- c --><a b="1">&amp;<c/><![CDATA[<]]></a>\n', '<a><b></a>'],
  ] as const) {
    assert.equal(errorIn(language, valid), undefined, valid)
    assert.notEqual(errorIn(language, invalid), undefined, invalid)
  }
  assert.equal(syntaxError('json', '\ufeff{}\r\n'), undefined)
})
