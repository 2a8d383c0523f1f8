/**
 * Reads the answer to one HTTP/1 request, as it comes, with the patience of Go's client (net/http ReadResponse): lines may
 * end without a carriage return, headers may be folded, and chunks count where a length stands beside them. Fit only for
 * a connection that ends with its one answer: whoever keeps one open for others must be stricter (RFC 9112 section 11.2).
 * Pure. It holds no more than a line at a time, and drops what is past the limits below.
 */
import { quoteGo } from '../../base/go-quote.ts'
import { textFromBytes } from '../../base/text.ts'

/** Of first lines and headers together, those of interim answers included: what Go's client takes. */
export const HEAD_BYTES_MAX = 10 << 20
/** What is kept of a line; the rest of a longer one is passed over. */
const LINE_BYTES_KEPT = 64 << 10
/** How much of what is wrong is told. */
const QUOTED_MAX = 4096
/** The line before a chunk. */
const CHUNK_LINE_BYTES_MAX = 4096

/** It is no answer; the message is Go's. */
export class AnswerFault extends Error {
  override name = 'AnswerFault'
}

type State = 'status' | 'headers' | 'sized' | 'unsized' | 'chunk' | 'chunk-data' | 'chunk-end' | 'whole'

/** Status and headers of an answer. */
export interface Answer {
  readonly status: number
  /** Code and reason: "200 OK". */
  readonly reason: string
  /** Of those that say what to do with an answer; by name in small letters. The first, where there are several. */
  header(name: Kept): string | undefined
}

export class AnswerReader implements Answer {
  status = 0
  reason = ''
  /** Status and headers are known: the rest is the body. */
  headed = false
  readonly #bodiless: boolean
  readonly #take: (chunk: Uint8Array) => void
  #state: State = 'status'
  #version = ''
  #headBytes = 0
  /** Of a line whose end has not come yet, a character a byte. */
  #line = ''
  #lineBytes = 0
  /** The last header, which the next line may continue. */
  #header: string | undefined
  #headers = new Map<string, string>()
  /** Bytes that the body, or its chunk, still has. */
  #left = 0

  /** @param take gets the body in pieces, which are the caller's only until it returns */
  constructor(method: string, take: (chunk: Uint8Array) => void) {
    this.#bodiless = method === 'HEAD'
    this.#take = take
  }

  header(name: Kept): string | undefined {
    return this.#headers.get(name)
  }

  /** @returns true once nothing more is wanted. @throws AnswerFault while `headed` is false */
  add(bytes: Buffer): boolean {
    let at = 0
    while (at < bytes.length && this.#state !== 'whole') at = this.#step(bytes, at)
    return this.#state === 'whole'
  }

  /** Nothing more comes, though the answer has not even told its status. @returns why it is none */
  cutShort(): AnswerFault {
    if (this.#headBytes === 0) return new AnswerFault('EOF')
    try {
      if (this.#line !== '') this.#takeLine(this.#line)
      if (this.#header !== undefined) this.#keep(this.#header)
      return broken('unexpected EOF')
    } catch (error) {
      return error as AnswerFault
    }
  }

  #step(bytes: Buffer, at: number): number {
    switch (this.#state) {
      case 'unsized':
        this.#take(bytes.subarray(at))
        return bytes.length
      case 'sized':
      case 'chunk-data': {
        const end = Math.min(bytes.length, at + this.#left)
        this.#take(bytes.subarray(at, end))
        this.#left -= end - at
        if (this.#left === 0) this.#state = this.#state === 'sized' ? 'whole' : 'chunk-end'
        return end
      }
      default:
        return this.#readLine(bytes, at)
    }
  }

  #readLine(bytes: Buffer, at: number): number {
    const newline = bytes.indexOf(10, at)
    const end = newline < 0 ? bytes.length : newline
    const room = LINE_BYTES_KEPT - this.#line.length
    if (room > 0) this.#line += bytes.toString('latin1', at, Math.min(end, at + room))
    this.#lineBytes += end - at
    if (!this.headed) {
      this.#headBytes += end - at + 1
      if (this.#headBytes > HEAD_BYTES_MAX) {
        throw new AnswerFault(`net/http: server response headers exceeded ${HEAD_BYTES_MAX} bytes; aborted`)
      }
    } else if (this.#lineBytes > CHUNK_LINE_BYTES_MAX) this.#state = 'whole'
    if (newline < 0) return end
    const line = this.#line.endsWith('\r') ? this.#line.slice(0, -1) : this.#line
    this.#line = ''
    this.#lineBytes = 0
    this.#takeLine(line)
    return newline + 1
  }

  #takeLine(line: string): void {
    if (this.#state === 'status') this.#readStatus(line)
    else if (this.#state === 'headers') this.#readHeader(line)
    else if (this.#state === 'chunk-end') this.#state = line === '' ? 'chunk' : 'whole'
    else if (this.#state === 'chunk') {
      // Broken ones end the body, of which the status has told all that matters; and so does the last, which is empty.
      const size = /^([\da-f]{1,12})[ \t]*(?:;.*)?$/i.exec(line)?.[1]
      this.#left = Number.parseInt(size ?? '0', 16)
      this.#state = this.#left === 0 ? 'whole' : 'chunk-data'
    }
  }

  #readStatus(line: string): void {
    const space = line.indexOf(' ')
    if (space < 0) throw broken(`malformed HTTP response ${quoted(line)}`)
    this.#version = line.slice(0, space)
    const reason = line.slice(space).replace(/^ +/, '')
    const [code = ''] = reason.split(' ', 1)
    if (!/^\d{3}$/.test(code)) throw broken(`malformed HTTP status code ${quoted(code)}`)
    if (!/^HTTP\/\d\.\d$/.test(this.#version)) throw broken(`malformed HTTP version ${quoted(this.#version)}`)
    this.status = Number(code)
    this.reason = textOf(reason)
    this.#state = 'headers'
  }

  #readHeader(line: string): void {
    if (/^[ \t]/.test(line)) {
      if (this.#header === undefined) throw broken(`malformed MIME header initial line: ${quoted(line)}`)
      if (this.#header.length < LINE_BYTES_KEPT) this.#header += ` ${trimmed(line)}`
      return
    }
    if (this.#header !== undefined) this.#keep(this.#header)
    this.#header = trimmed(line)
    if (line !== '') return
    this.#header = undefined
    this.#endHead()
  }

  #keep(header: string): void {
    const colon = header.indexOf(':')
    if (colon < 0) throw broken(`malformed MIME header: missing colon: ${quoted(header)}`)
    const name = header.slice(0, colon)
    const value = header.slice(colon + 1)
    if (!NAME.test(name) || CONTROL.test(value)) throw broken(`malformed MIME header line: ${quoted(header)}`)
    const lower = name.toLowerCase()
    if (!isKept(lower)) return
    const given = textOf(trimmed(value))
    const before = this.#headers.get(lower)
    if (before === undefined) this.#headers.set(lower, given)
    else if (lower === 'transfer-encoding') this.#headers.set(lower, `${before}, ${given}`)
    else if (lower === 'content-length' && before !== given) {
      const both = `[${quoted(before)} ${quoted(given)}]`
      throw broken(`http: message cannot contain multiple Content-Length headers; got ${both}`)
    }
  }

  #endHead(): void {
    // 100 and its like come before the answer.
    if (this.status >= 100 && this.status <= 199 && this.status !== 101) {
      this.#headers.clear()
      this.#state = 'status'
      return
    }
    const encoding = this.#version === 'HTTP/1.0' ? undefined : this.header('transfer-encoding')
    if (encoding !== undefined && encoding.toLowerCase() !== 'chunked') {
      throw broken(`unsupported transfer encoding: ${quoted(encoding)}`)
    }
    const length = this.header('content-length') ?? ''
    if (!/^\d*$/.test(length) || Number(length) >= 2 ** 63) throw broken(`bad Content-Length ${quoted(length)}`)
    this.headed = true
    if (this.#bodiless || this.status === 101 || this.status === 204 || this.status === 304) this.#state = 'whole'
    else if (encoding !== undefined) this.#state = 'chunk'
    else if (length === '') this.#state = 'unsized'
    else {
      this.#left = Number(length)
      this.#state = this.#left === 0 ? 'whole' : 'sized'
    }
  }
}

/** The headers that callers see. */
export const EXPOSED_HEADERS = ['age', 'cache-control', 'location', 'retry-after'] as const
const KEPT = [...EXPOSED_HEADERS, 'content-encoding', 'content-length', 'content-type', 'transfer-encoding'] as const
export type Kept = (typeof KEPT)[number]

function isKept(name: string): name is Kept {
  return (KEPT as readonly string[]).includes(name)
}

/** RFC 9110's tokens; names with spaces in them are nobody's, and pass. */
const NAME = /^[!#$%&'*+\-.^`|~\w ]*$/
const CONTROL = /[\0-\x08\x0a-\x1f\x7f]/

function broken(why: string): AnswerFault {
  return new AnswerFault(`net/http: HTTP/1.x transport connection broken: ${why}`)
}

function trimmed(text: string): string {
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
