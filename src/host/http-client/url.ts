/**
 * URL parsing as in Go's net/url, for requests that must go exactly where they were configured to go: paths are not
 * normalized, and hosts such as `0x7f.1` are not reinterpreted as IP addresses. The WHATWG parser, `new URL`, rewrites
 * some URLs that users have in their checks and rejects others. Pure.
 */
import { domainToASCII } from 'node:url'
import { quoteGo } from '../../base/go/quote.ts'
import { bytesFromText, isAscii } from '../../base/text/text.ts'
import { withoutUrlSecrets } from '../../base/text/url-secrets.ts'

export interface HttpUrl {
  /** Lower case; "" for a relative reference. */
  scheme: string
  /** As written, still percent-encoded. */
  user?: { name: string; password?: string }
  /** Includes the port, if any, and IPv6 brackets. */
  host: string
  /** Percent-encoded for the request line. */
  path: string
  /** The text after the first "?", if any. */
  query?: string
  /** The part after the scheme of a URL without slashes, such as "mailto:a". */
  opaque: string
}

/** An invalid URL. The message is Go's. */
export class UrlError extends Error {
  override name = 'UrlError'
}

const CONTROL = /[\0-\x1f\x7f]/
const SCHEME = /^([a-z][a-z\d+.-]*):/i

/** @throws UrlError */
export function parseUrl(text: string): HttpUrl {
  const [raw = ''] = text.split('#', 1)
  const fail = (reason: string) =>
    new UrlError(`parse ${quoteGo(withoutUrlSecrets(text).split('#', 1)[0]!)}: ${reason}`)
  if (CONTROL.test(raw)) throw fail('net/url: invalid control character in URL')
  if (raw.startsWith(':')) throw fail('missing protocol scheme')
  const scheme = SCHEME.exec(raw)?.[1] ?? ''
  const [rest = '', query] = cut(scheme === '' ? raw : raw.slice(scheme.length + 1), '?')
  const url: HttpUrl = {
    scheme: scheme.toLowerCase(),
    host: '',
    path: '',
    opaque: '',
    ...(query !== undefined && { query }),
  }
  if (!rest.startsWith('/') && scheme !== '') return { ...url, opaque: rest }
  if (!rest.startsWith('/') && /^[^/]*:/.test(rest)) throw fail('first path segment in URL cannot contain colon')
  const hasHost = rest.startsWith('//') && (scheme !== '' || !rest.startsWith('///'))
  const slash = hasHost ? rest.indexOf('/', 2) : 0
  const authority = hasHost ? rest.slice(2, slash < 0 ? undefined : slash) : ''
  const path = slash < 0 ? '' : rest.slice(slash)
  const at = authority.lastIndexOf('@')
  const host = authority.slice(at + 1)
  const problem =
    validateHost(host) ?? (at < 0 ? undefined : validateUserinfo(authority.slice(0, at))) ?? validateEscapes(path)
  // The supposed port is the start of a password with an unescaped slash.
  if (problem?.startsWith('invalid port') && at < 0 && text.includes('@')) throw fail('net/url: invalid userinfo')
  if (problem !== undefined) throw fail(problem)
  // Drop a trailing colon without a port.
  url.host = (host.includes('%') ? unescaped(host) : host).replace(/:$/, '')
  url.path = escapedPath(path)
  if (at >= 0) {
    const [name = '', password] = cut(authority.slice(0, at), ':')
    url.user = password === undefined ? { name } : { name, password }
  }
  return url
}

function cut(text: string, mark: string): [string, string | undefined] {
  const at = text.indexOf(mark)
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)]
}

const PORT = /^(?::\d*)?$/
/** ASCII characters that are invalid in a host. Only non-ASCII bytes, and "%" itself, may be percent-encoded there. */
const NOT_IN_HOST = /[\0- #/?@\\^`{|}\x7f]/
const ESCAPE_IN_HOST = /%(?![89a-f][\da-f]|25)[^%]{0,2}/i

function validateHost(host: string): string | undefined {
  const bracket = host.lastIndexOf(']')
  if (host.startsWith('[') && bracket < 0) return "missing ']' in host"
  const colon = host.startsWith('[') ? bracket + 1 : host.lastIndexOf(':')
  const port = colon < 0 ? '' : host.slice(colon)
  if (!PORT.test(port)) return `invalid port ${quoteGo(port)} after host`
  const invalid = NOT_IN_HOST.exec(host)
  if (invalid !== null) return `invalid character ${quoteGo(invalid[0])} in host name`
  const [escaped] = ESCAPE_IN_HOST.exec(host) ?? []
  return escaped === undefined ? undefined : `invalid URL escape ${quoteGo(escaped)}`
}

function validateUserinfo(user: string): string | undefined {
  return /^[\w.:~!$&'()*+,;=%@-]*$/.test(user) ? validateEscapes(user) : 'net/url: invalid userinfo'
}

function validateEscapes(text: string): string | undefined {
  const invalid = /%(?![\da-f]{2}).{0,2}/is.exec(text)
  return invalid === null ? undefined : `invalid URL escape ${quoteGo(invalid[0])}`
}

/** A path that consists only of valid characters and percent escapes. */
const VALID_PATH = /^(?:[\w.~$&+,/:;=@!'()*[\]-]|%[\da-f]{2})*$/i
const PLAIN_IN_PATH = /[\w.~$&+,/:;=@-]/

/** Keeps a validly encoded path as written; otherwise re-encodes all of it, as Go does. */
function escapedPath(path: string): string {
  if (VALID_PATH.test(path)) return path
  let out = ''
  for (const byte of rawBytes(path)) {
    const char = String.fromCharCode(byte)
    out += byte < 0x80 && PLAIN_IN_PATH.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return out
}

function rawBytes(text: string): Buffer {
  const bytes = Buffer.from(bytesFromText(text))
  if (!text.includes('%')) return bytes
  const latin = bytes.toString('latin1')
  return Buffer.from(
    latin.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  )
}

export function unescaped(text: string): string {
  return rawBytes(text).toString()
}

/** Returns the basic auth header value for the URL's credentials; "" if it has none. */
export function authorizationOf({ user }: HttpUrl): string {
  if (user === undefined) return ''
  const both = `${unescaped(user.name)}:${unescaped(user.password ?? '')}`
  return `Basic ${Buffer.from(both).toString('base64')}`
}

/** The inverse of `parseUrl`. */
export function serializeUrl({ scheme, user, host, path, query, opaque }: HttpUrl): string {
  const front = scheme === '' ? '' : `${scheme}:`
  const end = query === undefined ? '' : `?${query}`
  if (opaque !== '') return front + opaque + end
  const secret = user?.password === undefined ? '' : `:${user.password}`
  const userInfo = user === undefined ? '' : `${user.name}${secret}@`
  const authority = scheme === '' && host === '' ? '' : `//${userInfo}${host.replaceAll('%', '%25')}`
  return front + authority + path + end
}

/** Returns the request target of the request line. */
export function requestTarget({ path, query, opaque }: HttpUrl): string {
  return (opaque || path || '/') + (query === undefined ? '' : `?${query}`)
}

/** Splits into host, without brackets, and port, which is "" if absent. */
export function hostAndPort({ host }: Pick<HttpUrl, 'host'>): { name: string; port: string } {
  const match = /^(.*?)(?::(\d*))?$/s.exec(host)
  // The port follows the last colon.
  const name = match?.[1] ?? host
  return { name: name.startsWith('[') && name.endsWith(']') ? name.slice(1, -1) : name, port: match?.[2] ?? '' }
}

/** More than any name that fits into DNS, with a port. */
const IDN_LENGTH_MAX = 1024

/** Converts an internationalized host to Punycode, and keeps its port. @returns "" for an invalid one */
export function asciiHost(host: string): string {
  if (isAscii(host)) return host
  // Punycode takes quadratic time.
  if (host.length > IDN_LENGTH_MAX) return ''
  const { name, port } = hostAndPort({ host })
  const ascii = domainToASCII(name)
  return ascii === '' || port === '' ? ascii : `${ascii}:${port}`
}

/** Resolves `location` against `base` (RFC 3986 section 5.2). @throws UrlError */
export function resolveUrl(base: HttpUrl, location: string): HttpUrl {
  const to = parseUrl(location)
  if (to.scheme !== '' || to.host !== '' || to.user !== undefined) {
    return { ...to, scheme: to.scheme || base.scheme, path: to.opaque === '' ? removeDotSegments(to.path) : '' }
  }
  const { path, query } = to
  const { query: _, ...rest } = base
  const resolvedQuery = path === '' && query === undefined ? base.query : query
  const full = path.startsWith('/')
    ? path
    : path === ''
      ? base.path
      : base.path.slice(0, base.path.lastIndexOf('/') + 1) + path
  return { ...rest, path: removeDotSegments(full), ...(resolvedQuery !== undefined && { query: resolvedQuery }) }
}

function removeDotSegments(path: string): string {
  if (path === '') return ''
  const parts = path.replace(/^\//, '').split('/')
  const segments: string[] = []
  for (const part of parts) {
    if (part === '..') segments.pop()
    else if (part !== '.') segments.push(part)
  }
  if (parts.at(-1) === '.' || parts.at(-1) === '..') segments.push('')
  return `/${segments.join('/')}`
}
