/** Parses well-formed, legacy and malformed responses, both at once and in fragments. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { HEAD_BYTES_MAX, ResponseError, ResponseReader } from './response-reader.ts'

interface Parsed {
  status: number
  reason: string
  body: string
  complete: boolean
  failure?: string
}

/** @param cuts fragment lengths, repeated until the input is consumed */
function read(bytes: Buffer | string, { method = 'GET', cuts = [Number.POSITIVE_INFINITY] } = {}): Parsed {
  const input = typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes
  const body: Uint8Array[] = []
  const reader = new ResponseReader(method, (chunk) => body.push(Uint8Array.from(chunk)))
  let complete = false
  let failure: string | undefined
  try {
    for (let [at, i] = [0, 0]; at < input.length && !complete; i++) {
      const end = at + cuts[i % cuts.length]!
      complete = reader.add(input.subarray(at, end))
      at = end
    }
    if (!reader.headersDone) failure = reader.eofError().message
  } catch (error) {
    if (!(error instanceof ResponseError)) throw error
    failure = error.message
  }
  const { status, reason } = reader
  const text = Buffer.concat(body).toString('latin1')
  return { status, reason, body: text, complete, ...(failure !== undefined && { failure }) }
}

const BROKEN = 'net/http: HTTP/1.x transport connection broken: '

suite('ResponseReader', () => {
  test('parses every kind of response that Go accepts', () => {
    const ok = { status: 200, reason: '200 OK', body: 'hello', complete: true }
    const table: Record<string, [response: string, expected: Partial<Parsed>]> = {
      'a length': ['HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello', ok],
      'bare line feeds': ['HTTP/1.1 200 OK\nContent-Length: 5\n\nhello', ok],
      'delimited by EOF': ['HTTP/1.0 200 OK\r\n\r\nhello', { ...ok, complete: false }],
      chunks: ['HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;a=b\r\nllo\r\n0\r\n\r\n', ok],
      'chunks with bare line feeds': ['HTTP/1.1 200 OK\nTransfer-Encoding: Chunked\n\n5\nhello\n0\n\n', ok],
      'Content-Length with chunked encoding': [
        'HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n',
        ok,
      ],
      'chunked encoding is ignored in HTTP/1.0': [
        'HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\nhello',
        ok,
      ],
      'a folded header': ['HTTP/1.1 200 OK\r\nX-Long: a\r\n  b\r\n\tc\r\nContent-Length:\r\n 5\r\n\r\nhello', ok],
      'the same length twice': ['HTTP/1.1 200 OK\r\nContent-Length: 5\r\ncontent-length: 5\r\n\r\nhello', ok],
      'no reason': ['HTTP/1.1 200 \r\nContent-Length: 5\r\n\r\nhello', { ...ok, reason: '200 ' }],
      'a preceding 1xx response': [
        'HTTP/1.1 103 Early Hints\r\nContent-Length: 9\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello',
        ok,
      ],
      'no body': ['HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n', { status: 204, body: '', complete: true }],
      'names with spaces': ['HTTP/1.1 200 OK\r\nContent-Length : 99\r\nContent-Length: 5\r\n\r\nhello', ok],
      'a broken chunk, up to which the body is passed on': [
        'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\nzz\r\nllo',
        { status: 200, body: 'he', complete: false, failure: 'invalid byte in chunk length' },
      ],
    }
    for (const [what, [response, expected]] of Object.entries(table)) {
      const actual = read(response)
      assert.deepEqual({ ...actual, ...expected }, actual, what)
      assert.deepEqual(read(response, { cuts: [1] }), actual, `${what}, byte by byte`)
    }
    assert.equal(read('HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n', { method: 'HEAD' }).complete, true)
  })

  test("rejects malformed responses with Go's messages", () => {
    const table: Record<string, string> = {
      '': 'EOF',
      'SSH-2.0-OpenSSH_9.2\r\n': `${BROKEN}malformed HTTP response "SSH-2.0-OpenSSH_9.2"`,
      '\x15\x03\x01': `${BROKEN}malformed HTTP response "\\x15\\x03\\x01"`,
      'ICY 200 OK\r\n\r\n': `${BROKEN}malformed HTTP version "ICY"`,
      'HTTP/1.1 2000 OK\r\n\r\n': `${BROKEN}malformed HTTP status code "2000"`,
      'HTTP/1.1 200 OK\r\nContent-Le': `${BROKEN}malformed MIME header: missing colon: "Content-Le"`,
      'HTTP/1.1 200 OK\r\nA: b\r\n': `${BROKEN}unexpected EOF`,
      'HTTP/1.1 200 OK\r\nno colon\r\n\r\n': `${BROKEN}malformed MIME header: missing colon: "no colon"`,
      'HTTP/1.1 200 OK\r\n folded\r\n\r\n': `${BROKEN}malformed MIME header initial line: " folded"`,
      'HTTP/1.1 200 OK\r\na(b: c\r\n\r\n': `${BROKEN}malformed MIME header line: "a(b: c"`,
      'HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n': `${BROKEN}bad Content-Length "-1"`,
      'HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n': `${BROKEN}unsupported transfer encoding: "gzip"`,
      'HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello': `${BROKEN}http: message cannot contain multiple Content-Length headers; got ["5" "6"]`,
    }
    for (const [response, failure] of Object.entries(table)) {
      assert.equal(read(response).failure, failure, JSON.stringify(response))
      assert.equal(read(response, { cuts: [1] }).failure, failure, JSON.stringify(response))
    }
  })

  test('rejects endless headers without buffering them', () => {
    const reader = new ResponseReader('GET', () => {})
    reader.add(Buffer.from('HTTP/1.1 200 OK\r\nX: '))
    const piece = Buffer.alloc(1 << 20, 'x')
    const feed = () => {
      for (let bytes = 0; bytes <= HEAD_BYTES_MAX; bytes += piece.length) reader.add(piece)
    }
    assert.throws(feed, { message: `net/http: server response headers exceeded ${HEAD_BYTES_MAX} bytes; aborted` })
  })
})

const lineEnd = fc.constantFrom('\r\n', '\n')
const word = fc.stringMatching(/^[a-zA-Z\d]{1,8}$/)
const cuts = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 5 })
const content = fc.uint8Array({ maxLength: 200 }).map((bytes) => Buffer.from(bytes))

/** A complete response with arbitrary line endings and framing. */
const responses = fc
  .record({
    eol: lineEnd,
    code: fc.integer({ min: 200, max: 599 }).filter((code) => code !== 204 && code !== 304),
    reason: word,
    headers: fc.array(
      fc.record({ name: word.map((name) => `X-${name}`), values: fc.array(word, { minLength: 1, maxLength: 3 }) }),
    ),
    body: content,
    framing: fc.constantFrom('length', 'chunks', 'both', 'end'),
    chunk: fc.integer({ min: 1, max: 50 }),
  })
  .map(({ eol, code, reason, headers, body, framing, chunk }) => {
    const lines = [`HTTP/1.1 ${code} ${reason}`]
    for (const { name, values } of headers) lines.push(`${name}: ${values.join(`${eol} \t`)}`)
    if (framing === 'length') lines.push(`Content-Length: ${body.length}`)
    if (framing === 'both') lines.push(`Content-Length: ${body.length + 7}`)
    const inChunks = framing === 'chunks' || framing === 'both'
    if (inChunks) lines.push('Transfer-Encoding: chunked')
    const parts: Buffer[] = []
    for (let at = 0; inChunks && at < body.length; at += chunk) {
      const part = body.subarray(at, at + chunk)
      parts.push(Buffer.from(`${part.length.toString(16)}${eol}`), part, Buffer.from(eol))
    }
    const rest = inChunks ? [...parts, Buffer.from(`0${eol}${eol}`)] : [body]
    const bytes = Buffer.concat([Buffer.from(lines.join(eol) + eol + eol), ...rest])
    return {
      bytes,
      status: code,
      reason: `${code} ${reason}`,
      body: body.toString('latin1'),
      complete: framing !== 'end',
    }
  })

suite('ResponseReader, with generated responses', () => {
  test('parses a response correctly however it is fragmented', async () => {
    await fc.assert(
      fc.property(responses, cuts, ({ bytes, ...expected }, pieces) => {
        assert.deepEqual(read(bytes, { cuts: pieces }), expected)
      }),
      { seed: 16, numRuns: 300 },
    )
  })

  test('parses a corrupted response the same at once and in fragments, and returns no more bytes than it received', async () => {
    const damaged = fc
      .record({
        response: responses,
        at: fc.nat(),
        how: fc.constantFrom('cut', 'change', 'repeat'),
        with: fc.integer({ max: 255, min: 0 }),
      })
      .map(({ response: { bytes }, at, how, with: byte }) => {
        const offset = at % bytes.length
        if (how === 'cut') return bytes.subarray(0, offset)
        if (how === 'repeat') return Buffer.concat([bytes.subarray(0, offset), bytes.subarray(offset >> 1)])
        const changed = Buffer.from(bytes)
        changed[offset] = byte
        return changed
      })
    await fc.assert(
      fc.property(damaged, cuts, (bytes, pieces) => {
        const atOnce = read(bytes)
        assert.deepEqual(read(bytes, { cuts: pieces }), atOnce)
        assert.ok(atOnce.body.length <= bytes.length)
      }),
      { seed: 16, numRuns: 500 },
    )
  })
})
