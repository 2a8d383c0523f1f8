/** What the server does to Go's client and to ours. After a change, run record.ts. */
import { constants, type ServerHttp2Stream } from 'node:http2'
import { gzipSync } from 'node:zlib'
import { utf8AsLatin1 } from '../../../src/base/text/text.ts'
import type { Case } from './server.ts'

const response = (status: string, headers: string[], body = '') =>
  `HTTP/1.1 ${status}\r\n${headers.map((line) => `${line}\r\n`).join('')}\r\n${body}`
const sized = (body: string, ...headers: string[]) =>
  response('200 OK', [`Content-Length: ${body.length}`, ...headers], body)
const chunked = (body: string, ...headers: string[]) =>
  response('200 OK', ['Transfer-Encoding: chunked', ...headers], body)
const redirect = (status: number, location: string) =>
  response(`${status} Redirect`, [`Location: ${location}`, 'Content-Length: 4'], 'gone')

const OK = sized('hello')
const GZIP = 'Content-Encoding: gzip'
const ZIPPED = gzipSync('hello').toString('latin1')
const SECRETS = { Authorization: ['Bearer secret'], Cookie: ['a=1'], 'X-Team': ['ops'] }
const POST = { method: 'POST', body: 'data', headers: { 'Content-Type': ['text/plain'] } }
const NOT_ASCII = { suffix: '/通知?q=%C3%BC', headers: { 'X-Team': ['运维', 'Büro', '\u3000wide\u00a0'] } }

const worded = (error: string) => ({ because: 'only the message differs', outcome: { error } })
const withoutBodyHeaders = (requests: string[]) => ({ because: 'as in later releases of Go', outcome: { requests } })

const CUTS: Record<string, Case> = {
  'a complete body': { responses: [OK] },
  'no response': { responses: [''] },
  'cut in the headers': { responses: ['HTTP/1.1 200 OK\r\nContent-Length: 5\r\n'] },
  'cut before the body': { responses: [OK.slice(0, -5)] },
  'cut in the body': { responses: [OK.slice(0, -1)] },
  'cut in the body, with TLS': { origin: 'https', responses: [OK.slice(0, -1)] },
  'cut in the body of an error': { responses: [response('404 Not Found', ['Content-Length: 5'], 'he')] },
  'a body longer than announced': { responses: [`${OK} world`] },
  'a body that ends with the connection': { responses: [response('200 OK', [], 'hello')] },
  'a body that ends with the connection, with TLS': { origin: 'https', responses: [response('200 OK', [], 'hello')] },
  'a body that ends with a reset': {
    responses: [response('200 OK', [], 'hel')],
    ending: 'reset',
    differs: worded('connection reset by peer'),
  },
  'complete chunks': { responses: [chunked('2\r\nhe\r\n0000000000000003;x=y\r\nllo\r\n0\r\nTrailer: 1\r\n\r\n')] },
  'cut before the first chunk': { responses: [chunked('')] },
  'cut in a chunk': { responses: [chunked('5\r\nhel')] },
  'cut after a chunk': { responses: [chunked('5\r\nhello\r\n')] },
  'cut in the last chunk': { responses: [chunked('5\r\nhello\r\n0')] },
  'cut after the last chunk': {
    responses: [chunked('5\r\nhello\r\n0\r\n')],
    differs: { because: 'the body is complete (RFC 9112 section 8)', outcome: { status: 200, body: 'hello' } },
  },
  'a malformed chunk size': { responses: [chunked('2\r\nhe\r\nzz\r\nllo\r\n0\r\n\r\n')] },
  'a chunk longer than announced': { responses: [chunked('2\r\nhello\r\n0\r\n\r\n')] },
  'an endless chunk size': { responses: [chunked(`5;${'x'.repeat(5000)}\r\nhello\r\n0\r\n\r\n`)] },
  'HEAD has no body': { method: 'HEAD', responses: [OK.slice(0, -5)] },
  '204 has no body': { responses: [response('204 No Content', [])], ending: 'stall' },
  'an interim response': { responses: [response('103 Early Hints', ['Link: </a>']) + OK] },
}

const STALLS: Record<string, Case> = {
  'stalls before the headers': { responses: [''], ending: 'stall' },
  'stalls in the body': { responses: [OK.slice(0, -1)], ending: 'stall' },
  'stalls between chunks': { responses: [chunked('5\r\nhello\r\n')], ending: 'stall' },
  'stalls in a body without a length': { responses: [response('200 OK', [], 'hello')], ending: 'stall' },
  'stalls in a compressed body': { responses: [sized(ZIPPED, GZIP).slice(0, -4)], ending: 'stall' },
}

const COMPRESSION: Record<string, Case> = {
  gzip: { responses: [sized(ZIPPED, GZIP)] },
  'gzip in chunks': {
    responses: [chunked(`${ZIPPED.length.toString(16)}\r\n${ZIPPED}\r\n0\r\n\r\n`, 'Content-Encoding: GZIP')],
  },
  'gzip with two members': { responses: [sized(ZIPPED + ZIPPED, GZIP)] },
  'gzip without a body': { responses: [sized('', GZIP)] },
  'gzip that is cut, in a complete response': { responses: [sized(ZIPPED.slice(0, -4), GZIP)] },
  'gzip that is cut with the connection': { responses: [response('200 OK', [GZIP], ZIPPED.slice(0, 12))] },
  'gzip with a wrong checksum': {
    responses: [sized(`${ZIPPED.slice(0, -8)}\0\0\0\0${ZIPPED.slice(-4)}`, GZIP)],
    differs: worded('gzip: incorrect data check'),
  },
  'gzip that is plain text': {
    responses: [sized('hello, world', GZIP)],
    differs: worded('gzip: incorrect header check'),
  },
  'an encoding that the caller asked for': { headers: { 'Accept-Encoding': ['br'] }, responses: [sized('raw', GZIP)] },
  'an unknown encoding': { responses: [sized('raw', 'Content-Encoding: br')] },
}

const REDIRECTS: Record<string, Case> = {
  ...Object.fromEntries(
    [301, 302, 303, 307, 308].map((status) => [
      `POST redirected with ${status}`,
      { method: 'POST', body: 'data', responses: [redirect(status, '{http}/next'), OK] },
    ]),
  ),
  'the type of a body that a redirect drops': {
    ...POST,
    responses: [redirect(302, '{http}/next'), OK],
    differs: withoutBodyHeaders([
      'POST /case | accept-encoding: gzip | content-length: 4 | content-type: text/plain | host: 127.0.0.1 | user-agent: (default) | data',
      'GET /case/next | accept-encoding: gzip | host: 127.0.0.1 | referer: http://127.0.0.1/case | user-agent: (default)',
    ]),
  },
  'a relative redirect': {
    suffix: '/a/b?c',
    headers: SECRETS,
    responses: [redirect(302, utf8AsLatin1('../通知?d#e')), OK],
  },
  'a redirect with credentials in the URL': {
    userinfo: 'me:p%40ss@',
    suffix: '/',
    responses: [redirect(302, 'a'), OK],
  },
  'a redirect to another host': { headers: SECRETS, responses: [redirect(307, '{other}'), OK] },
  'a redirect from HTTPS to HTTP': { origin: 'https', headers: SECRETS, responses: [redirect(302, '{http}'), OK] },
  'a redirect from HTTP to HTTPS': { responses: [redirect(308, '{https}'), OK] },
  'a redirect whose body is cut': { responses: [redirect(302, '{http}/next').slice(0, -2), OK] },
  'a redirect without a location': { responses: [response('302 Found', ['Content-Length: 0'])] },
  'a redirect to an invalid URL': { responses: [redirect(302, 'http://[bad')] },
  'a redirect to another scheme': { responses: [redirect(302, 'ftp://127.0.0.1/')] },
  'a redirect loop': { responses: [redirect(302, '{http}')] },
}

const REQUESTS: Record<string, Case> = {
  'a path and headers that are not ASCII': { ...NOT_ASCII, responses: [OK] },
  'a path with dots, spaces and escapes': { suffix: '/a/../b c//%2F', responses: [OK] },
  'a body that is not ASCII': { method: 'PUT', body: '运维', responses: [OK] },
  'an empty POST': { method: 'POST', responses: [OK] },
  "the caller's User-Agent": { headers: { 'User-Agent': ['mine'] }, responses: [OK] },
  'an empty User-Agent': { headers: { 'User-Agent': [''] }, responses: [OK] },
  'a line break in a header': { headers: { 'X-Team': ['a\r\nX-Other: b'] } },
  'an invalid method': { method: 'GET /' },
}

/** Starts a response, and calls `then` once the client has received that much. */
function begin(stream: ServerHttp2Stream, headers: object, then: () => void): void {
  stream.respond({ ':status': 200, ...headers })
  stream.write('hel', () => stream.session!.ping(then))
}

const HTTP2: Record<string, Case> = Object.fromEntries(
  Object.entries<Case>({
    'a path, headers and a body': { ...POST, ...NOT_ASCII, stream: (s) => begin(s, {}, () => s.end('lo')) },
    gzip: {
      stream(stream) {
        stream.respond({ ':status': 200, 'content-encoding': 'gzip' })
        stream.end(gzipSync('hello'))
      },
    },
    HEAD: { method: 'HEAD', stream: (s) => s.respond({ ':status': 200, 'content-length': 5 }) },
    'a lost connection': { stream: (s, cut) => begin(s, {}, cut) },
    'a body shorter than announced': {
      stream: (s) => begin(s, { 'content-length': 5 }, () => s.end()),
    },
    'a stream that fails': {
      stream: (s) => begin(s, {}, () => s.destroy(new Error('failed'))),
    },
    'a session that ends with an error': {
      stream: (s) => begin(s, {}, () => s.session!.destroy(undefined, constants.NGHTTP2_INTERNAL_ERROR)),
    },
    'stalls in the body': { ending: 'stall', stream: (s) => begin(s, {}, () => {}) },
  }).map(([name, each]) => [`HTTP/2 only: ${name}`, { ...each, origin: 'h2' }]),
)

export const CASES = { ...CUTS, ...STALLS, ...COMPRESSION, ...REDIRECTS, ...REQUESTS, ...HTTP2 }
