/**
 * Serializes a request as Go's client does (net/http/request.go): the caller's headers plus the missing defaults. Also
 * validates methods and headers against line injection. Pure.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { bytesFromText, isAscii } from '../../base/text/text.ts'
import { trimmed } from './response-reader.ts'
import { asciiHost, authorizationOf, type HttpUrl, requestTarget } from './url.ts'

export interface HttpRequest {
  method: string
  url: HttpUrl
  /** Header names keep their original case. */
  headers: Record<string, string[]>
  body: string | Uint8Array
}

/** Sent unless the caller sets its own: common firewall rules block requests without one. */
export const USER_AGENT = 'Proconsul'

export function headerLists(headers: Record<string, string>): HttpRequest['headers'] {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, [value]]))
}

/** An RFC 9110 token: the syntax of methods and header names. */
const TOKEN = /^[!#$%&'*+\-.^_`|~\w]+$/
/** Control characters, except tab, are invalid in a header value. */
const CONTROL = /[\0-\x08\x0a-\x1f\x7f]/

/** @returns an error message if a header is invalid */
export function validateHeaders(headers: HttpRequest['headers']): string | undefined {
  for (const [name, values] of Object.entries(headers)) {
    if (!TOKEN.test(name)) return `net/http: invalid header field name ${quoteGo(name)}`
    if (values.some((value) => CONTROL.test(value))) {
      return `net/http: invalid header field value for ${quoteGo(name)}`
    }
  }
  return undefined
}

export function validateMethod(method: string): string | undefined {
  return TOKEN.test(method) ? undefined : `net/http: invalid method ${quoteGo(method)}`
}

/** Headers that are generated instead of being copied from the caller's. */
const GENERATED_HEADERS = new Set(['host', 'user-agent', 'content-length', 'transfer-encoding', 'trailer'])

export interface PreparedRequest {
  host: string
  /** All headers except Host, in order. */
  fields: [name: string, value: string][]
  content: Uint8Array
  /** Whether `Accept-Encoding: gzip` was added, so that the client must decompress the response. */
  acceptsGzip: boolean
}

/**
 * @param mayCompress whether to ask for a compressed response
 * @param uploadSize the size of a body that is sent separately
 */
export function prepareRequest(
  { method, url, headers, body }: HttpRequest,
  mayCompress: boolean,
  uploadSize?: number,
): PreparedRequest {
  const provided = new Map(Object.entries(headers).map(([name, values]) => [name.toLowerCase(), values[0] ?? '']))
  const content = typeof body === 'string' ? bytesFromText(body) : body
  const size = uploadSize ?? content.length
  const fields: PreparedRequest['fields'] = []
  const agent = trimmed(provided.get('user-agent') ?? USER_AGENT)
  if (agent !== '') fields.push(['User-Agent', agent])
  if (size > 0 || ['POST', 'PUT', 'PATCH'].includes(method)) fields.push(['Content-Length', `${size}`])
  for (const [name, values] of Object.entries(headers)) {
    if (!GENERATED_HEADERS.has(name.toLowerCase())) for (const value of values) fields.push([name, trimmed(value)])
  }
  const authorization = authorizationOf(url)
  if (authorization !== '' && !provided.get('authorization')) fields.push(['Authorization', authorization])
  // A caller that sets Accept-Encoding itself gets the response body undecoded.
  const acceptsGzip = mayCompress && !provided.get('accept-encoding') && !provided.get('range') && method !== 'HEAD'
  if (acceptsGzip) fields.push(['Accept-Encoding', 'gzip'])
  return { host: hostHeader(provided.get('host') || url.host), fields, content, acceptsGzip }
}

/**
 * Serializes an HTTP/1 request for a connection that closes after the response.
 * @param proxy set if the request goes to an HTTP proxy; `authorization` is the Proxy-Authorization value
 */
export function requestBytes(
  { method, url }: HttpRequest,
  { host, fields, content }: PreparedRequest,
  proxy?: { authorization: string },
): Uint8Array {
  const origin = proxy === undefined || url.opaque !== '' ? '' : `${url.scheme}://${host}`
  const lines = [`${method} ${origin}${requestTarget(url)} HTTP/1.1`, `Host: ${host}`]
  for (const [name, value] of fields) lines.push(`${name}: ${value}`)
  if (proxy !== undefined && proxy.authorization !== '') lines.push(`Proxy-Authorization: ${proxy.authorization}`)
  if (!fields.some(([name]) => name.toLowerCase() === 'connection')) lines.push('Connection: close')
  const head = bytesFromText(`${lines.join('\r\n')}\r\n\r\n`)
  return content.length === 0 ? head : Buffer.concat([head, content])
}

const HOST = /^[\w!$%&'()*+,\-.:;=[\]~]*$/

/** Returns the Host header value, without an IPv6 zone; empty for an invalid host. */
function hostHeader(host: string): string {
  if (!isAscii(host)) return asciiHost(host)
  const withoutZone = host.replace(/^(\[[^%]*)%[^\]]*\]/, '$1]')
  return HOST.test(withoutZone) ? withoutZone : ''
}
