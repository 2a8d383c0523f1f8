import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { bytesFromText } from '../../../base/text/text.ts'
import { cleanPath, decodePath, escapePath, NO_PARAMS, parseQuery } from './params.ts'

test('parameters keep their order and duplicates; a value may be missing', () => {
  const params = parseQuery('a=1&b&a=2;c=x%20y+z&&=5&d=a=b')!
  assert.deepEqual([params.get('a'), params.all('a'), params.get('b'), params.has('b')], ['1', ['1', '2'], '', true])
  assert.deepEqual([params.get('c'), params.get(''), params.get('d'), params.has('e')], ['x y z', '5', 'a=b', false])
  assert.equal(params.encode(), '=5&a=1&a=2&b=&c=x+y+z&d=a%3Db')
  assert.equal(parseQuery('&&'), NO_PARAMS)
})

test('a malformed escape is reported', () => {
  for (const query of ['a=%', 'a=%2', 'a=%zz', '%g0=1']) assert.equal(parseQuery(query), undefined, query)
  for (const path of ['/%', '/a%2', '/%zz']) assert.deepEqual(decodePath(path), { error: 'malformed' }, path)
})

test('paths: plus is literal, bytes are preserved, unprintable characters are reported', () => {
  assert.deepEqual(decodePath('/v1/kv/a+b%20%2F'), { path: '/v1/kv/a+b /' })
  assert.deepEqual(decodePath('/%c3%a9%ff'), { path: '/é\udcff' })
  assert.deepEqual(decodePath('/\u00c3\u00a9'), { path: '/é' })
  for (const path of ['/%00', '/%0a', '/%7f', '/%c2%a0', '/%e2%80%8b']) {
    assert.deepEqual(decodePath(path), { error: 'unprintable' }, path)
  }
})

test('arbitrary percent-encoded bytes round-trip', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      const escaped = [...bytes].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')
      assert.deepEqual(bytesFromText(parseQuery(`a=${escaped}`)!.get('a')), bytes)
      const decoded = decodePath(`/${escaped}`)
      if ('path' in decoded) assert.deepEqual(bytesFromText(decoded.path.slice(1)), bytes)
      else assert.equal(decoded.error, 'unprintable')
    }),
  )
})

test('arbitrary strings round-trip through encode', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme' }), fc.string(), (name, value) => {
      const params = parseQuery(`${encodeURIComponent(name)}=${encodeURIComponent(value)}`)!
      const again = parseQuery(params.encode())!
      assert.equal(again.get(name), value)
      assert.deepEqual(decodePath(escapePath('/é <"a>!')), { path: '/é <"a>!' })
    }),
  )
})

test('cleanPath removes empty and dot segments', async () => {
  const cases: [string, string][] = [
    ['/', '/'],
    ['//', '/'],
    ['/a//b', '/a/b'],
    ['/a/./b/', '/a/b/'],
    ['/a/../b', '/b'],
    ['/a/..', '/'],
    ['/../a', '/a'],
    ['/a/b/..', '/a'],
    ['/a/.', '/a'],
    ['/.a/..b', '/.a/..b'],
  ]
  for (const [path, clean] of cases) assert.equal(cleanPath(path), clean, path)
  await fc.assert(
    fc.property(fc.array(fc.constantFrom('a', '.', '..', '', 'b'), { maxLength: 8 }), (segments) => {
      const clean = cleanPath(`/${segments.join('/')}`)
      assert.equal(cleanPath(clean), clean)
      assert.doesNotMatch(clean, /\/\/|\/\.\.?(\/|$)/)
    }),
  )
})

test('a query in a message is sorted, and cut off if it is long', () => {
  assert.equal(parseQuery('b=%C3%A9&a=1+2')!.encode(), 'a=1+2&b=%C3%A9')
  assert.equal(parseQuery(`b=1&a=${'x'.repeat(100_000)}`)!.encode(), `a=${'x'.repeat(16_382)}`)
})
