/**
 * Fuzzes the HTTP server with fragmented and mutated request streams (seed: PROCONSUL_FUZZ_SEED). Fragmentation must
 * not change the parsed requests, and no connection may hang.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, before, beforeEach, suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import type { Listener } from '../host.ts'
import { listenHttp } from './http.ts'

const SEED = Number(process.env.PROCONSUL_FUZZ_SEED ?? 1)
const BODY_BYTES_MAX = 200
const STREAMED = '/streamed'

let listener: Listener
let seen: string[] = []
before(async () => {
  listener = await listenHttp(
    { host: '127.0.0.1', port: 0 },
    (_method, url) => (url === STREAMED ? Number.POSITIVE_INFINITY : BODY_BYTES_MAX),
    async (request) => {
      let body = Buffer.from(request.body).toString('latin1')
      for await (const chunk of request.chunks ?? []) body += Buffer.from(chunk).toString('latin1')
      seen.push(`${request.method} ${request.url} ${request.tooLarge ? 'too large' : body}`)
      return {
        status: 200,
        headers: ['X-Seen', String(seen.length)],
        body: request.url === STREAMED ? ['a', 'b'] : 'ab',
      }
    },
    { closeGraceMs: 20 },
  )
})
after(() => listener.close())
beforeEach(() => {
  seen = []
})

interface TestRequest {
  method: string
  path: string
  body: string
  chunks: number
}

const anyRequest: fc.Arbitrary<TestRequest> = fc.record({
  method: fc.constantFrom('GET', 'PUT', 'FOO'),
  path: fc.constantFrom('/a', '/b?c=%20', STREAMED),
  body: fc.string({ unit: 'binary-ascii', maxLength: BODY_BYTES_MAX + 20 }),
  /** Chunk size; 0 sends the body with Content-Length. */
  chunks: fc.nat({ max: 60 }),
})

function bytesOf({ method, path, body, chunks }: TestRequest): string {
  const head = `${method} ${path} HTTP/1.1\r\nHost: x\r\n`
  if (chunks === 0) return `${head}Content-Length: ${body.length}\r\n\r\n${body}`
  let framed = ''
  for (let at = 0; at < body.length; at += chunks) {
    const chunk = body.slice(at, at + chunks)
    framed += `${chunk.length.toString(16)}\r\n${chunk}\r\n`
  }
  return `${head}Transfer-Encoding: chunked\r\n\r\n${framed}0\r\n\r\n`
}

/** Sends one fragment per event loop tick. Resolves with everything received until the server closes. */
async function send(pieces: Buffer[]): Promise<string> {
  const socket = connect(listener.address.port, '127.0.0.1')
  socket.setNoDelay(true)
  let got = ''
  socket.on('data', (chunk) => {
    got += chunk.toString('latin1')
  })
  socket.on('error', () => {})
  const closed = once(socket, 'close')
  for (const piece of pieces) {
    socket.write(piece)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await closed
  return got
}

const LAST = 'GET /last HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'

suite('pipelined requests', () => {
  test('are parsed the same however the stream is fragmented', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyRequest, { maxLength: 6 }),
        fc.array(fc.nat({ max: 1500 }), { maxLength: 12 }),
        async (requests, cuts) => {
          seen = []
          const bytes = Buffer.from(requests.map(bytesOf).join('') + LAST, 'latin1')
          const at = [...new Set([0, ...cuts.filter((cut) => cut < bytes.length), bytes.length])].sort((a, b) => a - b)
          const got = await send(at.slice(1).map((end, i) => bytes.subarray(at[i], end)))
          const bodyOf = ({ path, body }: TestRequest) =>
            path !== STREAMED && body.length > BODY_BYTES_MAX ? 'too large' : body
          const wanted = requests.map((request) => `${request.method} ${request.path} ${bodyOf(request)}`)
          assert.deepEqual(seen, [...wanted, 'GET /last '])
          assert.equal(got.match(/HTTP\/1\.1 200 OK/g)?.length, wanted.length + 1)
        },
      ),
      { numRuns: 150, seed: SEED },
    )
  })

  test('are served up to the first malformed one, and then the connection closes', async () => {
    const change = fc.tuple(
      fc.nat({ max: 2000 }),
      fc.constantFrom('', '\r\n', '\n', ' ', ':', '\0', '\xff', '0', 'Content-Length: 3\r\n'),
    )
    await fc.assert(
      fc.property(
        fc.array(anyRequest, { minLength: 1, maxLength: 4 }),
        fc.array(change, { minLength: 1, maxLength: 4 }),
        async (requests, changes) => {
          let text = requests.map(bytesOf).join('')
          for (const [at, what] of changes) {
            const offset = at % text.length
            text = text.slice(0, offset) + what + text.slice(offset + 1)
          }
          const socket = connect(listener.address.port, '127.0.0.1')
          let got = ''
          socket.on('data', (chunk) => {
            got += chunk.toString('latin1')
          })
          socket.on('error', () => {})
          // Half-closing terminates an incomplete request.
          socket.end(Buffer.from(text, 'latin1'))
          await once(socket, 'close')
          if (got !== '') assert.match(got, /^HTTP\/1\.[01] (200|400|417|431|500|501) /)
        },
      ),
      { numRuns: 300, seed: SEED },
    )
    assert.match(await send([Buffer.from(LAST)]), /^HTTP\/1\.1 200 OK/)
  })
})
