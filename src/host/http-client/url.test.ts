/** URL parsing matches Go's client: request target, host and error messages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { hostAndPort, parseUrl, requestTarget, resolveUrl, serializeUrl, UrlError } from './url.ts'

test('host and path are preserved as written', () => {
  for (const [url, name, port, target] of [
    ['http://a', 'a', '', '/'],
    ['HTTP://A:80/x?', 'A', '80', '/x?'],
    ['http://:8080/', '', '8080', '/'],
    ['http://[127.0.0.1]:8080/', '127.0.0.1', '8080', '/'],
    ['http://[::1]:8080', '::1', '8080', '/'],
    ['http://[fe80::1%25eth0]/', 'fe80::1%eth0', '', '/'],
    ['http://127.0.022.50:1/', '127.0.022.50', '1', '/'],
    ['http://0x7f.1/', '0x7f.1', '', '/'],
    ['http://a//b/../c/./d', 'a', '', '//b/../c/./d'],
    ['http://a/%7euser/%2F/x%20y', 'a', '', '/%7euser/%2F/x%20y'],
    ['http://a/x y/é|!', 'a', '', '/x%20y/%C3%A9%7C%21'],
    ['http://a/x?q=a b|&r#part', 'a', '', '/x?q=a b|&r'],
    ['http://me:p@ss@a/\\', 'a', '', '/%5C'],
  ] as const) {
    const parsed = parseUrl(url)
    assert.deepEqual([hostAndPort(parsed), requestTarget(parsed)], [{ name, port }, target], url)
  }
  assert.equal(serializeUrl(parseUrl('http://me:secret@a:1/b?c=d#e')), 'http://me:secret@a:1/b?c=d')
})

test("invalid URLs are rejected with Go's messages", () => {
  for (const [url, reason] of [
    ['http://a:http-alt/', 'invalid port ":http-alt" after host'],
    ['http://[::1', "missing ']' in host"],
    ['http://a b/', 'invalid character " " in host name'],
    ['http://a/%zz', 'invalid URL escape "%zz"'],
    ['http://a/%2', 'invalid URL escape "%2"'],
    ['http://a%41/', 'invalid URL escape "%41"'],
    ['http://a\n/', 'net/url: invalid control character in URL'],
    [':80/', 'missing protocol scheme'],
    ['127.0.0.1:80/', 'first path segment in URL cannot contain colon'],
    ['http://[a]@b c/', 'invalid character " " in host name'],
    ['http://a"b@c/', 'net/url: invalid userinfo'],
  ] as const) {
    assert.throws(() => parseUrl(url), new UrlError(`parse ${JSON.stringify(url)}: ${reason}`), url)
  }
  // These are valid URLs, though not HTTP ones.
  assert.equal(parseUrl('localhost:80/x').scheme, 'localhost')
  assert.equal(parseUrl('nonsense').scheme, '')
})

/** Source of the examples: RFC 3986 section 5.4. */
test('resolves every form of relative reference', () => {
  const base = parseUrl('http://a/b/c/d;p?q')
  for (const [location, expected] of [
    ['g', 'http://a/b/c/g'],
    ['./g/', 'http://a/b/c/g/'],
    ['/g', 'http://a/g'],
    ['//g', 'http://g'],
    ['?y', 'http://a/b/c/d;p?y'],
    ['g?y#s', 'http://a/b/c/g?y'],
    ['', 'http://a/b/c/d;p?q'],
    ['..', 'http://a/b/'],
    ['../../../g', 'http://a/g'],
    ['/./g/../h', 'http://a/h'],
    ['https://x/y', 'https://x/y'],
  ] as const) {
    assert.equal(serializeUrl(resolveUrl(base, location)), expected, location)
  }
})

test('any input is either rejected or yields a request line without control characters', async () => {
  const text = fc.oneof(
    fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('latin1')),
    fc
      .array(
        fc.constantFrom(
          'http:',
          '//',
          '/',
          ':',
          '@',
          '[',
          ']',
          '%',
          '41',
          '%ff',
          '?',
          '#',
          ' ',
          '..',
          'é',
          '\r\n',
          'a',
        ),
      )
      .map((parts) => parts.join('')),
  )
  const base = parseUrl('http://a/b')
  await fc.assert(
    fc.property(text, (input) => {
      for (const read of [() => parseUrl(input), () => resolveUrl(base, input)]) {
        try {
          const url = read()
          assert.doesNotMatch(requestTarget(url) + url.host, /[\0-\x1f]/)
          assert.match(url.path, /^[!-~]*$/)
        } catch (error) {
          if (!(error instanceof UrlError)) throw error
        }
      }
    }),
    { seed: 16, numRuns: 1000 },
  )
})
