/** Diffs and three-way merges. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../test/support/fast-check.ts'
import { diffRows, merge } from './changes.ts'

const shown = (before: string, after: string) =>
  diffRows(before, after).map((row) => {
    if (row.kind === 'skipped') return `… ${row.count}`
    const text = row.parts.map(({ text, isChanged }) => (isChanged ? `[${text}]` : text)).join('')
    return `${row.before ?? '+'} ${row.after ?? '-'} ${text}${row.ending === undefined ? '' : JSON.stringify(row.ending)}`
  })

test('a diff has line numbers, changed words and three lines of context', () => {
  const before = Array.from({ length: 20 }, (_, n) => `n = ${n + 1}\n`).join('')
  assert.deepEqual(shown(before, `new\n${before.replace('n = 12', 'n = 0')}`), [
    ...['+ 1 new', '1 2 n = 1', '2 3 n = 2', '3 4 n = 3', '… 5', '9 10 n = 9', '10 11 n = 10', '11 12 n = 11'],
    ...['12 - n = [12]', '+ 13 n = [0]', '13 14 n = 13', '14 15 n = 14', '15 16 n = 15', '… 5'],
  ])
  assert.deepEqual(shown(before, before), [])
})

test('a changed line ending is named', () => {
  assert.deepEqual(shown('a\r\nb', 'a\nb\n'), ['1 - a"\\r\\n"', '2 - b""', '+ 1 a"\\n"', '+ 2 b"\\n"'])
})

test('texts that differ everywhere are replaced as a whole', () => {
  const text = (word: string) => Array.from({ length: 5000 }, (_, n) => `${word}${n}\n`).join('')
  assert.equal(diffRows(text('a'), text('b')).length, 10_000)
})

test('changes of separate lines merge; those of the same or adjacent lines do not', () => {
  assert.equal(merge('a\nb\nc\n', 'A\nb\nc\n', 'a\nb\nc\nd'), 'A\nb\nc\nd')
  assert.equal(merge('a\nb\nc\n', 'A\nb\nc\n', 'A\nb\n'), 'A\nb\n')
  assert.equal(merge('a\nb\nc\n', 'A\nb\nc\n', 'X\nb\nc\n'), undefined)
  assert.equal(merge('a\nb\nc\n', 'A\nb\nc\n', 'a\nB\nc\n'), undefined)
  assert.equal(merge('a\n', 'a\nb\n', 'a\nc\n'), undefined)
})

test('merging one change yields it, and the order of the sides does not matter', async () => {
  const text = fc.string({ unit: fc.constantFrom('a\n', 'b\n', 'c\r\n', '\r', 'd') })
  await fc.assert(
    fc.property(text, text, text, (opened, a, b) => {
      assert.equal(merge(opened, a, opened), a)
      assert.equal(merge(opened, a, a), a)
      assert.equal(merge(opened, a, b), merge(opened, b, a))
    }),
    { seed: 1, numRuns: 1000 },
  )
})
