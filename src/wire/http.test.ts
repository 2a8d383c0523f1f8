/** The HTTP/1.1 wire format: accepted input, error responses, and arbitrary fragmentation. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../test/support/fast-check.ts'
import { ChunkedReader, dateHeader, HeadError, HeadParser, headEnd, type RequestHead, responseHead } from './http.ts'

const parseHead = (text: string) => new HeadParser().parse(text)

function parsed(text: string): RequestHead {
  const head = parseHead(text)
  assert.ok(!(head instanceof HeadError), `refused: ${(head as HeadError).status}`)
  return head
}

function get(target: string, ...lines: string[]): string {
  return `${['GET ', target, ' HTTP/1.1\r\nHost: x\r\n', ...lines.map((line) => `${line}\r\n`)].join('')}\r\n`
}

suite('headEnd', () => {
  test('finds the blank line, with CRLF or LF', () => {
    for (const [text, end] of [
      ['GET / HTTP/1.1\r\nHost: x\r\n\r\nbody', 27],
      ['GET / HTTP/1.1\nHost: x\n\nbody', 24],
      ['a\r\n\nb', 4],
      ['a\n\r\nb', 4],
      ['a\r\nb\r\n', -1],
      ['a\r\n\r', -1],
    ] as const) {
      assert.equal(headEnd(Buffer.from(text), 0), end, JSON.stringify(text))
    }
  })

  test('can resume two bytes before the end of the previous search', () => {
    const bytes = Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')
    for (let cut = 0; cut < bytes.length; cut++) {
      assert.equal(headEnd(bytes.subarray(0, cut), 0), -1)
      assert.equal(headEnd(bytes, Math.max(0, cut - 2)), bytes.length)
    }
  })
})

suite('HeadParser', () => {
  test('returns method, URL and trimmed headers in order', () => {
    const head = parsed(get('/v1/kv/a?b=c', 'X-A:  1 \t', 'x-b:', ': nameless', 'X-C: a', '\tfolded '))
    assert.deepEqual(head, {
      method: 'GET',
      url: '/v1/kv/a?b=c',
      minor: 1,
      headers: ['Host', 'x', 'X-A', '1', 'x-b', '', 'X-C', 'a folded'],
      length: 0,
      persistent: true,
      expect: 'nothing',
    })
  })

  test('accepts any token as method, and percent-encodes non-ASCII bytes in the URL', () => {
    assert.equal(parsed(get('/').replace('GET', 'X-y!')).method, 'X-y!')
    assert.equal(parsed(get('/v1/kv/\xd0\xba?raw')).url, '/v1/kv/%D0%BA?raw')
    assert.equal(parsed(get('/', 'X: \xd0')).headers.at(-1), '\xd0')
  })

  test('determines keep-alive', () => {
    const persists = (version: string, connection: string) =>
      parsed(`GET / HTTP/${version}\r\nHost: x\r\nConnection: ${connection}\r\n\r\n`).persistent
    assert.deepEqual(
      [persists('1.1', ''), persists('1.1', 'Close'), persists('1.1', 'keep-alive, close'), persists('1.2', 'x')],
      [true, false, false, true],
    )
    assert.equal(persists('1.1', 'close\r\nConnection: keep-alive'), false)
    assert.deepEqual([persists('1.0', ''), persists('1.0', 'Keep-Alive')], [false, true])
  })

  test('determines the body length', () => {
    assert.equal(parsed(get('/', 'Content-Length: 12', 'content-length: 12')).length, 12)
    assert.equal(parsed(get('/', 'Content-Length:')).length, 0)
    assert.equal(parsed(get('/', 'Transfer-Encoding: Chunked')).length, -1)
    const both = parsed(get('/', 'Content-Length: 3', 'Transfer-Encoding: chunked'))
    assert.deepEqual([both.length, both.persistent], [-1, false])
    assert.equal(parsed(get('/', 'Expect: 100-Continue')).expect, 'continue')
    assert.equal(parsed(get('/', 'Expect: more')).expect, 'other')
  })

  // The responses of Consul 1.8.7; test/interop/http/malformed-requests.test.ts checks them against it.
  const refusals: [string, string][] = [
    ['GARBAGE\r\n\r\n', '400 Bad Request'],
    ['GET /\r\n\r\n', '400 Bad Request'],
    ['GET  / HTTP/1.1\r\nHost: x\r\n\r\n', '400 Bad Request'],
    ['GET /a b HTTP/1.1\r\nHost: x\r\n\r\n', '400 Bad Request'],
    ['\r\nGET / HTTP/1.1\r\nHost: x\r\n\r\n', '400 Bad Request'],
    ['G(T / HTTP/1.1\r\nHost: x\r\n\r\n', '400 Bad Request'],
    ['GET / HTTP/2.0\r\nHost: x\r\n\r\n', '505 HTTP Version Not Supported: unsupported protocol version'],
    ['GET / http/1.1\r\nHost: x\r\n\r\n', '400 Bad Request'],
    [get('/a\x01'), '400 Bad Request'],
    [get('/a\x7f'), '400 Bad Request'],
    ['GET / HTTP/1.1\r\n\r\n', '400 Bad Request: missing required Host header'],
    [get('/', 'Host: y'), '400 Bad Request: too many Host headers'],
    ['GET / HTTP/1.1\r\nHost: a b<\r\n\r\n', '400 Bad Request: malformed Host header'],
    [get('/', 'no colon'), '400 Bad Request'],
    ['GET / HTTP/1.1\r\n folded: first\r\nHost: x\r\n\r\n', '400 Bad Request'],
    [get('/', 'a : b'), '400 Bad Request: invalid header name'],
    [get('/', 'a(: b'), '400 Bad Request: invalid header name'],
    [get('/', 'a: \x01'), '400 Bad Request: invalid header value'],
    [get('/', 'a: b\rc'), '400 Bad Request: invalid header value'],
    ...['x', '-1', '+1', '1, 1', '0x1', '9'.repeat(20)].map((value): [string, string] => [
      get('/', `Content-Length: ${value}`),
      '400 Bad Request',
    ]),
    [get('/', 'Content-Length: 1', 'Content-Length: 2'), '400 Bad Request'],
    ...['gzip', 'gzip, chunked', 'identity', ''].map((value): [string, string] => [
      get('/', `Transfer-Encoding: ${value}`),
      '501 Not Implemented',
    ]),
    [get('/', 'Transfer-Encoding: chunked', 'Transfer-Encoding: chunked'), '501 Not Implemented'],
  ]
  for (const [text, status] of refusals) {
    test(`${JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text)} is refused: ${status}`, () => {
      const head = parseHead(text)
      assert.ok(head instanceof HeadError)
      assert.equal(head.status, status)
    })
  }

  test('parses a head the same whatever preceded it on the connection', async () => {
    const line = fc.constantFrom('GET /a HTTP/1.1', 'PUT /b HTTP/1.1', 'GET /a HTTP/1.0', 'POST /\xd0 HTTP/1.1', 'GET')
    const header = fc.constantFrom('Host: x', 'Content-Length: 1', 'Expect: 100-continue', 'X-Consul-Token: a', 'a(: b')
    const head = fc
      .tuple(line, fc.array(header, { maxLength: 2 }))
      .map((lines) => `${lines.flat().join('\r\n')}\r\n\r\n`)
    await fc.assert(
      fc.property(fc.array(head, { minLength: 100, maxLength: 100 }), (texts) => {
        const parser = new HeadParser()
        for (const text of texts) assert.deepEqual(parser.parse(text), parseHead(text))
      }),
      { seed: 1, numRuns: 50 },
    )
  })

  test('parses repeated headers once, unless the head is long', () => {
    const isReused = (header: string) => {
      const parser = new HeadParser()
      const [first, second] = ['/a', '/b'].map((url) => parser.parse(get(url, header)) as RequestHead)
      return first!.headers === second!.headers
    }
    assert.deepEqual([isReused('X: short'), isReused(`X: ${'long'.repeat(300)}`)], [true, false])
  })

  test('parses or rejects arbitrary bytes', async () => {
    const piece = fc.oneof(
      fc.constantFrom(
        'GET',
        ' ',
        '/',
        'HTTP/1.1',
        '\r\n',
        '\n',
        '\r',
        ':',
        'Host',
        'Content-Length',
        '1',
        ',',
        '\t',
        '\xff',
      ),
      fc.string({ maxLength: 5 }),
    )
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 30 }), (pieces) => {
        const bytes = Buffer.from(`${pieces.join('')}\r\n\r\n`, 'latin1')
        const end = headEnd(bytes, 0)
        assert.ok(end > 0)
        const head = parseHead(bytes.toString('latin1', 0, end))
        if (head instanceof HeadError) return
        assert.match(head.url, /^[\x21-\x7e]+$/)
        assert.ok(head.length >= -1 && Number.isSafeInteger(head.length))
        assert.equal(head.headers.length % 2, 0)
        for (const text of head.headers) assert.doesNotMatch(text, /[\r\n]/)
      }),
      { numRuns: 3000 },
    )
  })
})

/** Feeds the fragments one by one, as a connection does. */
function unchunk(pieces: Buffer[]): { body: string; rest: string; done: boolean } | 'broken' {
  const reader = new ChunkedReader()
  let body = ''
  let rest = ''
  for (const piece of pieces) {
    const end = reader.read(piece, (data) => {
      body += data.toString('latin1')
    })
    if (end === undefined) return 'broken'
    rest += piece.toString('latin1', end)
  }
  return { body, rest, done: reader.done }
}

suite('ChunkedReader', () => {
  test('decodes the body however it is fragmented, and stops at its end', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 40 }), { maxLength: 8 }),
        fc.array(fc.nat({ max: 300 }), { maxLength: 10 }),
        fc.constantFrom('', ';x=y'),
        (chunks, cuts, extension) => {
          const framed = chunks.map((chunk) => `${chunk.length.toString(16)}${extension}\r\n${chunk}\r\n`).join('')
          const bytes = Buffer.from(`${framed}0\r\nTrailer: x\r\n\r\nGET`, 'latin1')
          const at = [...new Set([0, ...cuts.map((cut) => Math.min(cut, bytes.length)), bytes.length])].sort(
            (a, b) => a - b,
          )
          const pieces = at.slice(1).map((end, i) => bytes.subarray(at[i], end))
          assert.deepEqual(unchunk(pieces), { body: chunks.join(''), rest: 'GET', done: true })
        },
      ),
    )
  })

  test('rejects bad sizes, bad line endings and oversized lines', () => {
    for (const text of [
      'zz\r\nq\r\n0\r\n\r\n',
      '\r\n',
      '-1\r\n',
      '1\nq\r\n0\r\n\r\n',
      '1\r\nqq\r\n0\r\n\r\n',
      '1\r\nq\n0\r\n\r\n',
      `${'0'.repeat(13)}\r\n`,
      'f'.repeat(5000),
      `0\r\n${`X: ${'y'.repeat(4000)}\r\n`.repeat(20)}`,
    ]) {
      assert.equal(unchunk([Buffer.from(text)]), 'broken', text.slice(0, 20))
    }
  })
})

suite('responseHead', () => {
  test('writes the status line and the headers in order', () => {
    assert.equal(responseHead(200, 1, ['A', '1', 'B', '2']), 'HTTP/1.1 200 OK\r\nA: 1\r\nB: 2\r\n')
    assert.equal(responseHead(404, 0, []), 'HTTP/1.0 404 Not Found\r\n')
    assert.equal(responseHead(299, 1, []), 'HTTP/1.1 299 status code 299\r\n')
  })

  test('prevents header injection and writes non-ASCII text as UTF-8', () => {
    assert.equal(responseHead(200, 1, ['A', 'b\r\nC: d\x00']), 'HTTP/1.1 200 OK\r\nA: b  C: d \r\n')
    assert.equal(responseHead(200, 1, ['A', 'é']), 'HTTP/1.1 200 OK\r\nA: \xc3\xa9\r\n')
  })

  test('the Date header changes every second', () => {
    const at = Date.UTC(2026, 10, 22, 20, 50, 58, 999)
    assert.equal(dateHeader(at), 'Date: Sun, 22 Nov 2026 20:50:58 GMT\r\n')
    assert.equal(dateHeader(at + 1), 'Date: Sun, 22 Nov 2026 20:50:59 GMT\r\n')
  })
})

test('a head may have 10,000 header lines', () => {
  const withLines = (count: number) => get('/', ...Array<string>(count - 1).fill('a: b'))
  assert.equal(parsed(withLines(10_000)).headers.length, 20_000)
  assert.match((parseHead(withLines(10_001)) as HeadError).status, /^431/)
})
