/**
 * Incremental parser of one HTTP/1 response, as lenient as Go's client (net/http ReadResponse): lines may end in a bare
 * LF, headers may be folded, and chunked encoding takes precedence over Content-Length. Safe only on a connection that
 * closes after one response: a keep-alive client must be stricter (RFC 9112 section 11.2). Pure. Buffers at most one
 * line, and drops whatever exceeds the limits below.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { textFromBytes } from '../../base/text/text.ts'

/** Maximum total size of status lines and headers, including those of 1xx responses. Same as in Go's client. */
export const HEAD_BYTES_MAX = 10 << 20
/** Maximum buffered length of a line; the rest of a longer line is skipped. */
const LINE_BYTES_MAX = 64 << 10
/** Maximum length of the invalid input quoted in an error message. */
const QUOTED_MAX = 4096
/** Maximum length of a chunk size line. */
const CHUNK_LINE_BYTES_MAX = 4096

export interface ResponseLimits {
  headBytesMax: number
  /** Of the head and of chunked encoding together. Parsing a line costs as much as passing on kilobytes of a body. */
  linesMax: number
}

const GO_LIMITS: ResponseLimits = { headBytesMax: HEAD_BYTES_MAX, linesMax: Number.POSITIVE_INFINITY }

/** A malformed response. The message is Go's. */
export class ResponseError extends Error {
  override name = 'ResponseError'
}

/** The connection ended before the response was complete. */
export class CutOffError extends ResponseError {}

type State = 'status' | 'headers' | 'sized' | 'unsized' | 'chunk' | 'chunk-data' | 'chunk-end' | 'done'

/** Status and headers of a response. */
export interface ResponseHead {
  readonly status: number
  /** Status code and reason phrase: "200 OK". */
  readonly reason: string
  /** Returns the first value of a retained header, by lower-case name. */
  header(name: RetainedHeader): string | undefined
}

export class ResponseReader implements ResponseHead {
  status = 0
  reason = ''
  /** True once the status line and all headers are parsed. */
  headersDone = false
  readonly #bodiless: boolean
  readonly #onChunk: (chunk: Uint8Array) => void
  readonly #limits: ResponseLimits
  readonly #retains: (name: string) => boolean
  #lines = 0
  #state: State = 'status'
  #version = ''
  #headBytes = 0
  /** The current incomplete line, as Latin-1. */
  #line = ''
  #lineBytes = 0
  /** The last header, which the next line may continue (folding). */
  #header: string | undefined
  #headers = new Map<string, string>()
  /** Bytes remaining in the body or in the current chunk. */
  #remaining = 0

  /**
   * @param onChunk receives the body in chunks, which are slices of the input
   * @param retains selects the headers to keep, by lower-case name
   */
  constructor(method: string, onChunk: (chunk: Uint8Array) => void, limits = GO_LIMITS, retains = isRetained) {
    this.#retains = retains
    this.#limits = limits
    this.#bodiless = method === 'HEAD'
    this.#onChunk = onChunk
  }

  header(name: string): string | undefined {
    return this.#headers.get(name)
  }

  get isComplete(): boolean {
    return this.#state === 'done'
  }

  /** Whether the body has no framing, so that the end of the input completes it. */
  get endsAtEof(): boolean {
    return this.#state === 'unsized'
  }

  /** @returns true when the response is complete. @throws ResponseError */
  add(bytes: Buffer): boolean {
    let at = 0
    while (at < bytes.length && this.#state !== 'done') at = this.#step(bytes, at)
    return this.isComplete
  }

  /** Call when the input ends before the response is complete. @returns the error to report */
  eofError(): ResponseError {
    if (this.headersDone) return new CutOffError('unexpected EOF')
    if (this.#headBytes === 0) return new CutOffError('EOF')
    try {
      if (this.#line !== '') this.#parseLine(this.#line)
      if (this.#header !== undefined) this.#addHeader(this.#header)
      return new CutOffError(brokenConnection('unexpected EOF').message)
    } catch (error) {
      return error as ResponseError
    }
  }

  #step(bytes: Buffer, at: number): number {
    switch (this.#state) {
      case 'unsized':
        this.#onChunk(bytes.subarray(at))
        return bytes.length
      case 'sized':
      case 'chunk-data': {
        const end = Math.min(bytes.length, at + this.#remaining)
        this.#onChunk(bytes.subarray(at, end))
        this.#remaining -= end - at
        if (this.#remaining === 0) this.#state = this.#state === 'sized' ? 'done' : 'chunk-end'
        return end
      }
      default:
        return this.#readLine(bytes, at)
    }
  }

  #readLine(bytes: Buffer, at: number): number {
    const { headBytesMax, linesMax } = this.#limits
    const newline = bytes.indexOf(10, at)
    const end = newline < 0 ? bytes.length : newline
    const capacity = LINE_BYTES_MAX - this.#line.length
    if (capacity > 0) this.#line += bytes.toString('latin1', at, Math.min(end, at + capacity))
    this.#lineBytes += end - at
    if (!this.headersDone) {
      this.#headBytes += end - at + 1
      if (this.#headBytes > headBytesMax) {
        throw new ResponseError(`net/http: server response headers exceeded ${headBytesMax} bytes; aborted`)
      }
    } else if (this.#lineBytes > CHUNK_LINE_BYTES_MAX) throw new ResponseError('header line too long')
    if (newline < 0) return end
    const line = this.#line.endsWith('\r') ? this.#line.slice(0, -1) : this.#line
    this.#line = ''
    this.#lineBytes = 0
    if (++this.#lines <= linesMax) this.#parseLine(line)
    else if (this.headersDone) throw new ResponseError(`chunked encoding exceeded ${linesMax} lines`)
    else throw new ResponseError(`net/http: server response headers exceeded ${linesMax} lines; aborted`)
    return newline + 1
  }

  #parseLine(line: string): void {
    if (this.#state === 'status') this.#readStatus(line)
    else if (this.#state === 'headers') this.#readHeader(line)
    else if (this.#state === 'chunk') this.#readChunkSize(line)
    else if (line === '') this.#state = 'chunk'
    else throw new ResponseError('malformed chunked encoding')
  }

  /** The final, empty chunk completes the body (RFC 9112 section 8). Trailers are not read. */
  #readChunkSize(line: string): void {
    const size = /^([\da-f]{1,16})[ \t]*(?:;.*)?$/i.exec(line)?.[1]
    if (size === undefined) throw new ResponseError('invalid byte in chunk length')
    this.#remaining = Number.parseInt(size, 16)
    this.#state = this.#remaining === 0 ? 'done' : 'chunk-data'
  }

  #readStatus(line: string): void {
    const space = line.indexOf(' ')
    if (space < 0) throw brokenConnection(`malformed HTTP response ${quoted(line)}`)
    this.#version = line.slice(0, space)
    const reason = line.slice(space).replace(/^ +/, '')
    const [code = ''] = reason.split(' ', 1)
    if (!/^\d{3}$/.test(code)) throw brokenConnection(`malformed HTTP status code ${quoted(code)}`)
    if (!/^HTTP\/\d\.\d$/.test(this.#version)) throw brokenConnection(`malformed HTTP version ${quoted(this.#version)}`)
    this.status = Number(code)
    this.reason = textOf(reason)
    this.#state = 'headers'
  }

  #readHeader(line: string): void {
    if (/^[ \t]/.test(line)) {
      if (this.#header === undefined) throw brokenConnection(`malformed MIME header initial line: ${quoted(line)}`)
      if (this.#header.length < LINE_BYTES_MAX) this.#header += ` ${trimmed(line)}`
      return
    }
    if (this.#header !== undefined) this.#addHeader(this.#header)
    this.#header = trimmed(line)
    if (line !== '') return
    this.#header = undefined
    this.#endHead()
  }

  #addHeader(header: string): void {
    const colon = header.indexOf(':')
    if (colon < 0) throw brokenConnection(`malformed MIME header: missing colon: ${quoted(header)}`)
    const name = header.slice(0, colon)
    const value = header.slice(colon + 1)
    if (!NAME.test(name) || CONTROL.test(value)) throw brokenConnection(`malformed MIME header line: ${quoted(header)}`)
    const lower = name.toLowerCase()
    if (!this.#retains(lower)) return
    const decoded = textOf(trimmed(value))
    const before = this.#headers.get(lower)
    if (before === undefined) this.#headers.set(lower, decoded)
    else if (lower === 'transfer-encoding') this.#headers.set(lower, `${before}, ${decoded}`)
    else if (lower === 'content-length' && before !== decoded) {
      const both = `[${quoted(before)} ${quoted(decoded)}]`
      throw brokenConnection(`http: message cannot contain multiple Content-Length headers; got ${both}`)
    }
  }

  #endHead(): void {
    // Skip interim (1xx) responses.
    if (this.status >= 100 && this.status <= 199 && this.status !== 101) {
      this.#headers.clear()
      this.#state = 'status'
      return
    }
    const encoding = this.#version === 'HTTP/1.0' ? undefined : this.header('transfer-encoding')
    if (encoding !== undefined && encoding.toLowerCase() !== 'chunked') {
      throw brokenConnection(`unsupported transfer encoding: ${quoted(encoding)}`)
    }
    const length = this.header('content-length') ?? ''
    if (!/^\d*$/.test(length) || Number(length) >= 2 ** 63)
      throw brokenConnection(`bad Content-Length ${quoted(length)}`)
    this.headersDone = true
    if (this.#bodiless || this.status === 101 || this.status === 204 || this.status === 304) this.#state = 'done'
    else if (encoding !== undefined) this.#state = 'chunk'
    else if (length === '') this.#state = 'unsized'
    else {
      this.#remaining = Number(length)
      this.#state = this.#remaining === 0 ? 'done' : 'sized'
    }
  }
}

/** The headers that callers see. */
export const EXPOSED_HEADERS = ['age', 'cache-control', 'location', 'retry-after'] as const
const RETAINED_HEADERS = [
  'x-amz-meta-proconsul-origin',
  ...EXPOSED_HEADERS,
  'content-encoding',
  'content-length',
  'content-type',
  'transfer-encoding',
] as const
export type RetainedHeader = (typeof RETAINED_HEADERS)[number]

function isRetained(name: string): boolean {
  return (RETAINED_HEADERS as readonly string[]).includes(name)
}

/** An RFC 9110 token. Names with spaces are accepted too, and match no known header. */
const NAME = /^[!#$%&'*+\-.^`|~\w ]*$/
const CONTROL = /[\0-\x08\x0a-\x1f\x7f]/

function brokenConnection(reason: string): ResponseError {
  return new ResponseError(`net/http: HTTP/1.x transport connection broken: ${reason}`)
}

/** Removes the spaces and tabs around a header value. */
export function trimmed(text: string): string {
  let [from, to] = [0, text.length]
  while (from < to && isBlank(text, from)) from += 1
  while (to > from && isBlank(text, to - 1)) to -= 1
  return text.slice(from, to)
}

function isBlank(text: string, at: number): boolean {
  const code = text.charCodeAt(at)
  return code === 32 || code === 9
}

function textOf(line: string): string {
  return textFromBytes(Buffer.from(line, 'latin1'))
}

function quoted(line: string): string {
  return quoteGo(textOf(line.slice(0, QUOTED_MAX)))
}
