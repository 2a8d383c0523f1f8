/**
 * Parses the path and query of the request line as Go's net/url does, without losing bytes. KV keys are arbitrary
 * bytes; invalid UTF-8 is preserved as described in base/text/text.ts. Query parameters keep their order and
 * duplicates.
 */

import { detached } from '../../../base/cache/heap-size.ts'
import { PARAMETERS_MAX } from '../../../base/limits/table.ts'
import { bytesFromText, textFromBytes } from '../../../base/text/text.ts'

/** Matches anything but printable ASCII other than "%". A path without a match needs no decoding. */
const NOT_PLAIN = /[^!-$&-~]/
/** The complement of Go's unicode.IsPrint, except for the surrogates that represent invalid UTF-8 bytes. */
const NOT_PRINTABLE = /[^\p{L}\p{M}\p{N}\p{P}\p{S} \p{Cs}]/u
const PERCENT = 0x25
const PLUS = 0x2b
const SEPARATOR = /[&;]/
const ENCODED_CHARS_MAX = 16 << 10

export class Params {
  readonly #names: string[]
  readonly #values: string[]

  constructor(names: string[], values: string[]) {
    this.#names = names
    this.#values = values
  }

  has(name: string): boolean {
    return this.#names.includes(name)
  }

  /** The first value, or "". */
  get(name: string): string {
    const at = this.#names.indexOf(name)
    return at < 0 ? '' : this.#values[at]!
  }

  all(name: string): string[] {
    return this.#values.filter((_, i) => this.#names[i] === name)
  }

  /** Returns a copy with `name` set to `value`, or removed if `value` is "". */
  with(name: string, value: string): Params {
    const names = this.#names.filter((each) => each !== name)
    const values = this.#values.filter((_, i) => this.#names[i] !== name)
    return value === '' ? new Params(names, values) : new Params([...names, name], [...values, value])
  }

  /** Encodes as a query string for a message: sorted by name, and cut off at `ENCODED_CHARS_MAX`. */
  encode(): string {
    const sorted = this.#names
      .map((name, at) => ({ name, value: this.#values[at]! }))
      .sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)))
    let query = ''
    for (const { name, value } of sorted) {
      if (query.length > ENCODED_CHARS_MAX) break
      query += `&${[name, value].map((text) => escapeQuery(text.slice(0, ENCODED_CHARS_MAX))).join('=')}`
    }
    return query.slice(1, 1 + ENCODED_CHARS_MAX)
  }
}

export const NO_PARAMS = new Params([], [])

/**
 * @param query the text after "?"; both `&` and `;` are separators, as in the Go release that Consul 1.8 was built with
 * @returns undefined for a malformed escape or too many parameters
 */
export function parseQuery(query: string): Params | undefined {
  const names: string[] = []
  const values: string[] = []
  if (hasTooManyParameters(query)) return undefined
  for (const pair of query.split(SEPARATOR)) {
    if (pair === '') continue
    const equals = pair.indexOf('=')
    const name = unescapePercent(equals < 0 ? pair : pair.slice(0, equals), true)
    const value = equals < 0 ? '' : unescapePercent(pair.slice(equals + 1), true)
    if (name === undefined || value === undefined) return undefined
    names.push(name)
    // A value that is cached must not keep the request alive.
    values.push(detached(value))
  }
  return names.length === 0 ? NO_PARAMS : new Params(names, values)
}

export function hasTooManyParameters(query: string): boolean {
  return query.length >= PARAMETERS_MAX && query.split(SEPARATOR, PARAMETERS_MAX + 1).length > PARAMETERS_MAX
}

/** Extracts the path from a request target. Proxies send an absolute URL. */
export function pathOf(target: string): string {
  if (target.startsWith('/')) return target
  const path = /^https?:\/\/[^/]*(\/.*)?$/i.exec(target)
  return path === null ? '%' : (path[1] ?? '/')
}

export type PathError = 'malformed' | 'unprintable'

/** Returns the decoded path, which does not keep the query alive, or the reason why it is invalid. */
export function decodePath(raw: string, printableOnly = true): { path: string } | { error: PathError } {
  if (!NOT_PLAIN.test(raw)) return { path: detached(raw) }
  const path = unescapePercent(raw, false)
  if (path === undefined) return { error: 'malformed' }
  return printableOnly && NOT_PRINTABLE.test(path) ? { error: 'unprintable' } : { path }
}

/** Decodes percent escapes to bytes, then to a string. Raw non-ASCII bytes arrive as one character each (Latin-1). */
function unescapePercent(text: string, plusIsSpace: boolean): string | undefined {
  if (!NOT_PLAIN.test(text) && !(plusIsSpace && text.includes('+'))) return text
  const bytes = new Uint8Array(text.length)
  let length = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code === PERCENT) {
      const high = hexDigit(text.charCodeAt(i + 1))
      const low = hexDigit(text.charCodeAt(i + 2))
      if (high < 0 || low < 0) return undefined
      bytes[length++] = high * 16 + low
      i += 2
    } else bytes[length++] = plusIsSpace && code === PLUS ? 0x20 : code
  }
  return textFromBytes(bytes.subarray(0, length))
}

function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30
  const letter = code | 0x20
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x61 + 10 : -1
}

const QUERY_SAFE = /^[A-Za-z0-9\-_.~]*$/
const PATH_SAFE = /^[A-Za-z0-9\-_.~$&+,/:;=@]*$/
const HEADER_SAFE = /^[A-Za-z0-9\-_.~/]*$/

/** Escapes any text for a header, such that the value can be pasted into a query as it is. */
export function escapeHeader(text: string): string {
  return escapeBytes(text, HEADER_SAFE)
}

function escapeQuery(text: string): string {
  return escapeBytes(text, QUERY_SAFE).replaceAll('%20', '+')
}

export function escapePath(path: string): string {
  return escapeBytes(path, PATH_SAFE)
}

function escapeBytes(text: string, safe: RegExp): string {
  if (safe.test(text)) return text
  let out = ''
  for (const byte of bytesFromText(text)) {
    const char = String.fromCharCode(byte)
    out += byte < 0x80 && safe.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return out
}

/** Removes empty, `.` and `..` segments and keeps a trailing slash. Go's mux redirects paths that this changes. */
export function cleanPath(path: string): string {
  const segments: string[] = []
  for (const segment of path.split('/')) {
    if (segment === '' || segment === '.') continue
    if (segment === '..') segments.pop()
    else segments.push(segment)
  }
  const clean = `/${segments.join('/')}`
  return path.endsWith('/') && clean !== '/' ? `${clean}/` : clean
}
