import assert from 'node:assert/strict'
import { test } from 'node:test'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { CHUNK_CHARS, chunksOf, documentInPart, encodeInPart, ITEMS_PER_STEP } from './gaps.ts'
import { COMPACT, fragments, jsonItems, jsonText } from './json.ts'
import { configEntryJson } from './mesh.ts'

const times = <T>(count: number, item: (n: number) => T) => Array.from({ length: count }, (_, n) => item(n))
const permissions = (count: number) => times(count, (n) => ({ Action: 'allow', HTTP: { PathExact: `/${n},[` } }))

const ENTRIES: Record<string, object> = {
  'many sources': { Sources: times(3 * ITEMS_PER_STEP, (n) => ({ Name: `s${n}`, Permissions: permissions(n % 3) })) },
  'long lists in a list': { Sources: times(3, (n) => ({ Name: `s${n}`, Permissions: permissions(1500 * n) })) },
  'a large map': { Meta: Object.fromEntries(times(3 * ITEMS_PER_STEP, (n) => [`k${n}`, 'v'])) },
  ...Object.fromEntries(
    ['&', '\0', '\x01', '\udcff', '"', '<😀'].map((run) => [
      `a run of ${JSON.stringify(run)}`,
      { Sources: [{ Name: 'web', Description: run.repeat(400_000) }] },
    ]),
  ),
}

for (const [name, fields] of Object.entries(ENTRIES)) {
  test(`an entry with ${name} is encoded in chunks, to the same text`, () => {
    const entry = completeEntry({ Kind: 'service-intentions', Name: 'db', ...fields })
    for (const depth of [COMPACT, 0, 1]) {
      const part = encodeInPart(configEntryJson, entry, depth)
      assert.notEqual(typeof part, 'string')
      const chunks = [...chunksOf([part])]
      assert.ok(chunks.every((chunk) => chunk.length < 16 * CHUNK_CHARS && chunk.isWellFormed()))
      assert.ok(chunks.join('') === configEntryJson(entry, depth))
    }
  })
}

test('a chunk encodes a bounded number of items', () => {
  let encoded = 0
  const item = () => jsonText(String(encoded++).padEnd(100))
  const part = documentInPart(() => `[${jsonItems(times(5 * ITEMS_PER_STEP, String), item)}]`)
  assert.equal(encoded, 0)
  chunksOf([part]).next()
  assert.ok(encoded > 0 && encoded <= ITEMS_PER_STEP)
})

test('a fragment with a gap is not cached', () => {
  const encode = fragments<{ text: string }>(({ text }) => jsonText(text))
  const row = { text: '&'.repeat(400_000) }
  encodeInPart(encode, row, COMPACT)
  assert.ok(encode(row, COMPACT) === jsonText(row.text))
})

test('an exception ends the step', () => {
  const text = '&'.repeat(400_000)
  assert.throws(() => documentInPart(() => assert.fail(jsonText(text))))
  assert.ok(JSON.parse(jsonText(text)) === text)
  assert.equal(
    documentInPart(() => '1'),
    '1',
  )
})

test('a large free-form value is encoded in chunks, to the same text', () => {
  const wide = Object.fromEntries(times(2 * ITEMS_PER_STEP, (n) => [`k${n}`, n % 2 ? [n, {}] : undefined]))
  for (const a of [
    times(2 * ITEMS_PER_STEP, (n) => ({ n, b: [[], [true]] })),
    [wide, wide],
    times(99, () => times(99, Number)),
  ]) {
    const entry = completeEntry({ Kind: 'proxy-defaults', Name: 'global', Config: { a } })
    for (const depth of [COMPACT, 1]) {
      const part = encodeInPart(configEntryJson, entry, depth)
      assert.notEqual(typeof part, 'string')
      assert.ok([...chunksOf([part])].join('') === configEntryJson(entry, depth))
    }
  }
})
