/** The pure parts of the KV pages: URLs, drafts, exports and the time that an expiry has left. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { decodeSegment, encodeSegment } from '../../segments.ts'
import { draftOf, fromText, type KeyDraft, parseDurationMs, parseFlags, textOf } from './draft.ts'
import { exported, readExported } from './exports.ts'
import { foldersAbove, pathOf, targetOf } from './paths.ts'
import { timeLeft } from './trees.ts'

const SEEDED = { seed: 1, numRuns: 1000 }
const flags = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n })

test('every key, folder and create form has a URL that leads back to it', async () => {
  const parts = fc.array(fc.constantFrom('a', 'edit', 'create', '', '.', '..', '%2F', '?# ', '$.'), { minLength: 1 })
  await fc.assert(
    fc.property(parts, fc.constantFrom('key', 'folder', 'create'), (segments, page) => {
      const name = segments.join('/') + (page === 'key' ? '' : '/')
      fc.pre(name !== '')
      const { pathname } = new URL(pathOf({ page, name }).map(encodeSegment).join('/'), 'http://ui')
      const target = targetOf(pathname.slice(1).split('/').map(decodeSegment))
      assert.deepEqual([target.page, target.name], [page, name])
    }),
    SEEDED,
  )
})

test("Consul's URLs are understood", () => {
  for (const [url, page, name] of [
    ['kv', 'folder', ''],
    ['kv/', 'folder', ''],
    ['kv/create', 'create', ''],
    ['kv/a/b/create', 'create', 'a/b/'],
    ['kv/a/b/edit', 'key', 'a/b'],
    ['kv/create/edit', 'key', 'create'],
    ['kv/edit/edit', 'key', 'edit'],
    ['kv/edit', 'folder', 'edit/'],
    ['kv/a/b', 'folder', 'a/b/'],
  ] as const) {
    const target = targetOf(url.split('/'))
    assert.deepEqual([target.page, target.name], [page, name], url)
  }
  assert.deepEqual(foldersAbove('/a//b/'), ['/', '/a/', '/a//'])
})

test('the text of a draft determines it', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', '\r', '\n', '\n\n(flags: 1)') })
  const expiry = fc.constantFrom(['keep', ''], ['never', ''], ['after', '5s'])
  await fc.assert(
    fc.property(text, fc.boolean(), flags, expiry, (text, binary, flags, [expiry, after]) => {
      const draft = { text, binary, flags: String(flags), expiry, after } as KeyDraft
      assert.deepEqual(fromText(textOf(draft)), draft)
    }),
    SEEDED,
  )
  assert.equal(draftOf({ Value: new Uint8Array(), Flags: 3304740253564472344n }).flags, '3304740253564472344')
})

test('flags and durations are validated', () => {
  assert.deepEqual(['', ' 7 ', '18446744073709551615'].map(parseFlags), [0n, 7n, 2n ** 64n - 1n])
  for (const text of ['18446744073709551616', '-1', '1.5', '0x1', '1e3']) assert.equal(parseFlags(text), undefined)
  assert.deepEqual(['1h30m', '2d', '0s', '-1s', '5', ''].map(parseDurationMs), [
    ...[5_400_000, 172_800_000, undefined, undefined, undefined, undefined],
  ])
})

test('an export is read back exactly', async () => {
  const key = fc.record({
    Key: fc.oneof(fc.string({ minLength: 1 }), fc.constant('"flags": 1')),
    Flags: flags,
    Value: fc.uint8Array(),
    ExpiresAt: fc.constantFrom(undefined, '2030-01-02T03:04:05.678Z'),
  })
  await fc.assert(
    fc.property(fc.uniqueArray(key, { selector: ({ Key }) => Key }), (keys) => {
      const plain = keys.map((each) => ({ ...each }))
      assert.deepEqual(readExported(exported(plain)), plain)
    }),
    SEEDED,
  )
})

test('field names of an export are case-insensitive, as in `consul kv import`', () => {
  const expected = [{ Key: 'a', Flags: 3304740253564472344n, Value: Uint8Array.of(97), ExpiresAt: undefined }]
  for (const key of ['key', 'Key'])
    assert.deepEqual(readExported(`[{"${key}": "a", "Flags": 3304740253564472344, "Value": "YQ=="}]`), expected)
})

test('an invalid export is refused with the reason', () => {
  for (const [text, reason] of [
    ['{}', /JSON array/],
    ['[null]', /no "key"/],
    ['[{"key": "a", "flags": -1}]', /"flags" of "a"/],
    ['[{"key": "a", "value": "*"}]', /"value" of "a"/],
    ['[{"key": "a", "value": 8080}]', /"value" of "a"/],
    ['[{"key": "a", "value": true}]', /"value" of "a"/],
    ['[{"key": "a", "expires_at": "soon"}]', /"expires_at" of "a"/],
  ] as const)
    assert.throws(() => readExported(text), reason)
})

test('a key that is past its expiry still expires', () => {
  const time = '2030-01-01T00:01:00Z'
  assert.deepEqual(
    [timeLeft(time, Date.parse(time) - 60_000), timeLeft(time, Date.parse(time) + 1)],
    ['60000ms', '1000ms'],
  )
  assert.equal(timeLeft(undefined, 0), undefined)
})
