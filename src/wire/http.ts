/**
 * HTTP/1.1 wire format: parses request heads and chunked bodies, and serializes response heads. Server behaviour is in
 * host/http-server/connection.ts.
 *
 * What is accepted or rejected, and the error texts, follow Go's net/http as built into Consul 1.8.7, since clients
 * rely on it: any token as method, non-ASCII bytes in paths and values, and lines that end in a bare LF. It is stricter
 * where leniency would allow request smuggling: chunk lines must end in CRLF (RFC 9112 section 7.1), and a request with
 * both Content-Length and chunked encoding closes its connection (section 6.1). Consul's responses are recorded in
 * http.test.ts.
 */

import { detached } from '../base/cache/heap-size.ts'
import { HEADER_LINES_MAX } from '../base/limits/table.ts'

/** Maximum size of a chunk size line with its extensions, and of all trailers together. */
const CHUNK_LINE_BYTES_MAX = 4096
const TRAILER_BYTES_MAX = 64 << 10
/** Keeps lengths below 2^52, so that their sums stay exact. */
const CHUNK_DIGITS_MAX = 12
const HEX_DIGITS = '0123456789abcdef'
const LENGTH_DIGITS_MAX = 15

const LF = 10
const CR = 13

/** Longer heads are not retained for comparison with the next one, which bounds the memory of an idle connection. */
const RETAINED_HEAD_BYTES_MAX = 1024

export interface RequestHead extends RequestLine {
  /** A flat list of alternating header names and values. Names keep the case in which they were received. */
  headers: readonly string[]
  /** Body length in bytes; -1 for chunked encoding. */
  length: number
  /** Whether the connection is kept alive. */
  persistent: boolean
  /** The `Expect` header. With `continue`, the client waits for a 100 before sending the body. */
  expect: 'nothing' | 'continue' | 'other'
}

/** A rejected request head: the status code with its reason phrase, and the plain-text response body. */
export class HeadError {
  readonly status: string
  readonly text: string

  constructor(status: string, text = status) {
    this.status = status
    this.text = text
  }
}

const MALFORMED = new HeadError('400 Bad Request')
const UNKNOWN_VERSION = new HeadError('505 HTTP Version Not Supported: unsupported protocol version')
export const TOO_LARGE = new HeadError('431 Request Header Fields Too Large')
const TOO_MANY_HEADERS = new HeadError(TOO_LARGE.status, `A request is limited to ${HEADER_LINES_MAX} header lines`)
export const REQUEST_TIMEOUT = new HeadError('408 Request Timeout')
export const TOO_MUCH_MEMORY = new HeadError(
  '429 Too Many Requests',
  'Too many unfinished requests (http_request_memory)',
)
const UNKNOWN_CODING = new HeadError('501 Not Implemented', 'Unsupported transfer encoding')

/**
 * Returns the offset after the blank line that ends the head, or -1 if it has not arrived.
 * @param from where to start searching; to resume, pass two bytes before the end of the previous search
 */
export function headEnd(bytes: Uint8Array, from: number): number {
  // A loop is faster than a native `indexOf` call for each short line.
  for (let at = from, last = bytes.length - 1; at < last; at++) {
    if (bytes[at] !== LF) continue
    const next = bytes[at + 1]
    if (next === LF) return at + 2
    if (next === CR && bytes[at + 2] === LF) return at + 3
  }
  return -1
}

/** The syntax of methods and header names (RFC 9110 section 5.6.2). */
export const TOKEN = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
const VERSION = /^HTTP\/(\d{1,4})\.(\d{1,4})$/
const ABOVE_ASCII = /[\x80-\xff]/
const ABOVE_ASCII_ALL = /[\x80-\xff]/g
export const CONTROLS = /[\0-\x08\x0a-\x1f\x7f]/
/** The characters allowed in a host and port by RFC 3986, as Go checks them. */
const HOST = /^[A-Za-z0-9\-._~!$&'()*+,;=:[\]%]*$/

export interface RequestLine {
  method: string
  /** Always ASCII: other bytes are percent-encoded. */
  url: string
  /** Minor version of HTTP/1.x. */
  minor: 0 | 1
}

/** A request line that needs no further validation or decoding, as nearly all do. */
const PLAIN_REQUEST_LINE = /(?:GET|PUT) [!-~]+ HTTP\/1\.1\r\n/y
const LINE_END_LENGTH = ' HTTP/1.1\r\n'.length

/** @param text Latin-1, at least the first line with its LF */
export function parseRequestLine(text: string): RequestLine | HeadError {
  PLAIN_REQUEST_LINE.lastIndex = 0
  if (PLAIN_REQUEST_LINE.test(text)) {
    const url = text.slice('GET '.length, PLAIN_REQUEST_LINE.lastIndex - LINE_END_LENGTH)
    return { method: text[0] === 'G' ? 'GET' : 'PUT', url, minor: 1 }
  }
  const lf = text.indexOf('\n')
  const line = text.slice(0, text.charCodeAt(lf - 1) === CR ? lf - 1 : lf)
  const methodEnd = line.indexOf(' ')
  const urlEnd = line.indexOf(' ', methodEnd + 1)
  if (methodEnd < 0 || urlEnd < 0) return MALFORMED
  const minor = minorOf(line, urlEnd + 1)
  if (typeof minor === 'object') return minor
  const method = line.slice(0, methodEnd)
  const url = line.slice(methodEnd + 1, urlEnd)
  if (url === '' || CONTROLS.test(url) || !TOKEN.test(method)) return MALFORMED
  return { method, url: asciiUrl(url), minor }
}

/**
 * Parses the request heads of one connection. A client sends the same headers with most of its requests, so they are
 * parsed only when their bytes differ from those of the previous request.
 */
export class HeadParser {
  #previous: RequestHead | undefined
  #previousHeaderText = ''

  /** @param text the head as Latin-1, including its blank line */
  parse(text: string): RequestHead | HeadError {
    const line = parseRequestLine(text)
    if (line instanceof HeadError) return line
    const { method, url, minor } = line
    const headerText = text.slice(text.indexOf('\n') + 1)
    if (this.#previous?.minor === minor && headerText === this.#previousHeaderText) {
      const { headers, length, persistent, expect } = this.#previous
      return { method, url, minor, headers, length, persistent, expect }
    }
    const headers: string[] = []
    const head: RequestHead = { method, url, minor, headers, length: 0, persistent: minor === 1, expect: 'nothing' }
    const error = readHeaders(headerText, headers) ?? applyHeaders(head)
    if (error !== undefined) return error
    if (text.length <= RETAINED_HEAD_BYTES_MAX) {
      this.#previous = head
      this.#previousHeaderText = headerText
    } else {
      // A token or name that is cached must not keep a long head alive.
      head.url = detached(url)
      head.headers = headers.map(detached)
    }
    return head
  }
}

function minorOf(line: string, at: number): 0 | 1 | HeadError {
  if (line.length === at + 8 && line.startsWith('HTTP/1.1', at)) return 1
  const version = VERSION.exec(line.slice(at))
  if (version === null) return MALFORMED
  if (Number(version[1]) !== 1) return UNKNOWN_VERSION
  return Number(version[2]) === 0 ? 0 : 1
}

function badRequest(reason: string): HeadError {
  return new HeadError(`400 Bad Request: ${reason}`)
}

/** Percent-encodes the bytes above ASCII. @param url Latin-1 */
export function asciiUrl(url: string): string {
  return ABOVE_ASCII.test(url) ? url.replace(ABOVE_ASCII_ALL, percentEncoded) : url
}

function percentEncoded(char: string): string {
  return `%${char.charCodeAt(0).toString(16).toUpperCase()}`
}

/** Appends names and values to `into`. A line that starts with whitespace continues the previous value. */
function readHeaders(text: string, into: string[]): HeadError | undefined {
  for (let at = 0, lines = 0; ; lines++) {
    if (lines > HEADER_LINES_MAX) return TOO_MANY_HEADERS
    const lf = text.indexOf('\n', at)
    const end = text.charCodeAt(lf - 1) === CR && lf > at ? lf - 1 : lf
    if (end === at) return undefined
    const initial = text.charCodeAt(at)
    if (initial === 0x20 || initial === 0x09) {
      if (into.length === 0) return MALFORMED
      const continuation = trimmed(text, at, end)
      into[into.length - 1] += ` ${continuation}`
    } else {
      const colon = text.indexOf(':', at)
      if (colon < 0 || colon > end) return MALFORMED
      // Go drops a header without a name.
      if (colon > at) into.push(text.slice(at, colon), trimmed(text, colon + 1, end))
    }
    at = lf + 1
  }
}

/** The slice without surrounding whitespace. */
function trimmed(text: string, start: number, end: number): string {
  let [from, to] = [start, end]
  while (from < to && isBlank(text.charCodeAt(from))) from += 1
  while (to > from && isBlank(text.charCodeAt(to - 1))) to -= 1
  return text.slice(from, to)
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09
}

/**
 * Validates the headers and applies those that control framing and keep-alive. Switches on the name's length first, to
 * avoid most string comparisons.
 */
function applyHeaders(head: RequestHead): HeadError | undefined {
  const { headers, minor } = head
  let hosts = 0
  let connection: string | undefined
  let length: string | undefined
  let coding: string | undefined
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i]!
    const value = headers[i + 1]!
    if (!TOKEN.test(name)) return badRequest('invalid header name')
    if (CONTROLS.test(value)) return badRequest('invalid header value')
    switch (name.length) {
      case 4:
        if (!isNamed(name, 'host')) break
        hosts += 1
        if (hosts > 1) return badRequest('too many Host headers')
        if (!HOST.test(value)) return badRequest('malformed Host header')
        break
      case 6:
        if (isNamed(name, 'expect') && minor === 1) {
          head.expect = value.toLowerCase() === '100-continue' ? 'continue' : value === '' ? 'nothing' : 'other'
        }
        break
      case 10:
        if (isNamed(name, 'connection')) connection = connection === undefined ? value : `${connection},${value}`
        break
      case 14:
        if (!isNamed(name, 'content-length')) break
        if (length !== undefined && length !== value) return MALFORMED
        length = value
        break
      case 17:
        if (!isNamed(name, 'transfer-encoding')) break
        if (coding !== undefined) return UNKNOWN_CODING
        coding = value
    }
  }
  if (connection !== undefined) applyConnection(head, connection)
  if (hosts === 0 && minor === 1) return badRequest('missing required Host header')
  // HTTP/1.0 has no transfer codings. A chunked body is read anyway, and the connection is then closed.
  if (coding !== undefined) {
    if (coding.toLowerCase() !== 'chunked') return UNKNOWN_CODING
    if (length !== undefined || minor === 0) head.persistent = false
    head.length = -1
  } else if (length !== undefined && length !== '') {
    if (length.length > LENGTH_DIGITS_MAX || !DIGITS.test(length)) return MALFORMED
    head.length = Number(length)
  }
  return undefined
}

const DIGITS = /^\d+$/

/** Compares a header name, in any case, without allocating. */
export function isNamed(name: string, lowerCase: string): boolean {
  if (name.length !== lowerCase.length) return false
  for (let at = 0; at < name.length; at++) {
    const code = name.charCodeAt(at)
    if ((code >= 0x41 && code <= 0x5a ? code | 0x20 : code) !== lowerCase.charCodeAt(at)) return false
  }
  return true
}

const CLOSE = /(?:^|,)[ \t]*close[ \t]*(?:,|$)/i
const KEEP_ALIVE = /(?:^|,)[ \t]*keep-alive[ \t]*(?:,|$)/i

/** `close` takes precedence over `keep-alive` (RFC 9112 section 9.3). */
function applyConnection(head: RequestHead, options: string): void {
  if (CLOSE.test(options)) head.persistent = false
  else if (KEEP_ALIVE.test(options)) head.persistent = true
}

/** Incremental decoder of a chunked body (RFC 9112 section 7.1). Extensions and trailers are skipped. */
export class ChunkedReader {
  /** True once the body and its trailers are complete. */
  done = false
  #part: 'size' | 'data' | 'data end' | 'trailers' = 'size'
  /** Bytes remaining in the current chunk. */
  #remaining = 0
  /** The current incomplete line, as Latin-1. */
  #line = ''
  #trailerBytes = 0

  /**
   * @param onData receives the data in order, as views of `bytes`
   * @returns the number of bytes consumed, which is all of them unless `done`; undefined if the encoding is malformed
   */
  read(bytes: Buffer, onData: (data: Buffer) => void): number | undefined {
    let at = 0
    while (at < bytes.length && !this.done) {
      if (this.#part === 'data') {
        const end = Math.min(bytes.length, at + this.#remaining)
        onData(bytes.subarray(at, end))
        this.#remaining -= end - at
        at = end
        if (this.#remaining === 0) this.#part = 'data end'
        continue
      }
      const plainEnd = this.#line === '' ? this.#readPlainLine(bytes, at) : -1
      if (plainEnd >= 0) {
        at = plainEnd
        continue
      }
      const lf = bytes.indexOf(LF, at)
      const end = lf < 0 ? bytes.length : lf + 1
      if (this.#line.length + end - at > CHUNK_LINE_BYTES_MAX) return undefined
      this.#line += bytes.toString('latin1', at, end)
      at = end
      if (lf >= 0 && !this.#endLine()) return undefined
    }
    return at
  }

  /**
   * Reads the end of a chunk, or a size without extensions, and allocates nothing.
   * @returns its end; -1 for any other line
   */
  #readPlainLine(bytes: Buffer, start: number): number {
    let at = start
    let size = 0
    for (; this.#part === 'size' && at < start + CHUNK_DIGITS_MAX; at++) {
      const digit = HEX_DIGITS.indexOf(String.fromCharCode(bytes[at] ?? 0))
      if (digit < 0) break
      size = size * 16 + digit
    }
    if (bytes[at] !== CR || bytes[at + 1] !== LF || (size === 0 && this.#part !== 'data end')) return -1
    this.#remaining = size
    this.#part = size === 0 ? 'size' : 'data'
    return at + 2
  }

  #endLine(): boolean {
    const line = this.#line
    this.#line = ''
    if (!line.endsWith('\r\n')) return false
    if (this.#part === 'data end') {
      this.#part = 'size'
      return line.length === 2
    }
    if (this.#part === 'trailers') {
      this.#trailerBytes += line.length
      this.done = line.length === 2
      return this.#trailerBytes <= TRAILER_BYTES_MAX
    }
    const size = /^([0-9a-fA-F]+)[ \t]*(;[^\r]*)?\r\n$/.exec(line)?.[1]
    if (size === undefined || size.length > CHUNK_DIGITS_MAX) return false
    this.#remaining = Number.parseInt(size, 16)
    this.#part = this.#remaining === 0 ? 'trailers' : 'data'
    return true
  }
}

/** Reason phrases (RFC 9110 section 15), as Go's server sends them. */
const REASONS: Record<number, string> = {
  200: 'OK',
  204: 'No Content',
  301: 'Moved Permanently',
  304: 'Not Modified',
  307: 'Temporary Redirect',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  412: 'Precondition Failed',
  413: 'Request Entity Too Large',
  415: 'Unsupported Media Type',
  417: 'Expectation Failed',
  429: 'Too Many Requests',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  502: 'Bad Gateway',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
}

const STATUS_LINES = new Map<number, string>()

function statusLine(status: number, minor: 0 | 1): string {
  const key = status * 2 + minor
  const cached = STATUS_LINES.get(key)
  if (cached !== undefined) return cached
  const line = `HTTP/1.${minor} ${status} ${REASONS[status] ?? `status code ${status}`}\r\n`
  STATUS_LINES.set(key, line)
  return line
}

const PLAIN = /^[\t\x20-\x7e]*$/

/**
 * Serializes a response head without the final blank line, which the caller adds. To prevent header injection, control
 * characters in values become spaces. Non-ASCII text is written as UTF-8.
 * @param headers alternating names and values
 */
export function responseHead(status: number, minor: 0 | 1, headers: readonly string[]): string {
  let head = statusLine(status, minor)
  for (let i = 0; i < headers.length; i += 2) head += headerLine(i >> 1, headers[i]!, headers[i + 1]!)
  return head
}

/** The latest header line at each position of a head. Consecutive responses have most of their lines in common. */
const latestLines: { name: string; value: string; line: string }[] = []

function headerLine(position: number, name: string, value: string): string {
  const latest = latestLines[position]
  if (latest !== undefined && latest.name === name && latest.value === value) return latest.line
  // Unlike concatenation, `join` returns a flat string, which is cheaper to copy into each response.
  const line = [name, ': ', headerValue(value), '\r\n'].join('')
  latestLines[position] = { name, value, line }
  return line
}

/** The bytes of a response header's value as Latin-1: UTF-8, with spaces for control characters. */
export function headerValue(value: string): string {
  return PLAIN.test(value) ? value : Buffer.from(value).toString('latin1').replace(CONTROLS_ALL, ' ')
}

const CONTROLS_ALL = new RegExp(CONTROLS, 'g')

let dateAt = -1
let date = ''
let dateLine = ''

/** The value of the `Date` header, cached per second. */
export function httpDate(nowMs: number): string {
  const second = Math.floor(nowMs / 1000)
  if (second !== dateAt) {
    dateAt = second
    date = new Date(second * 1000).toUTCString()
    dateLine = `Date: ${date}\r\n`
  }
  return date
}

/** The `Date` header line, cached per second. */
export function dateHeader(nowMs: number): string {
  httpDate(nowMs)
  return dateLine
}
