/**
 * Sends a request to an operator-configured server and buffers the response, for example a JWKS, an OIDC token or a
 * Kubernetes TokenReview.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { OutboundRequest, OutboundResponse } from '../host.ts'
import { openConnection } from './open.ts'
import { prepareRequest, requestBytes, validateHeaders } from './request.ts'
import { describeRequestError } from './request-error.ts'
import { EXPOSED_HEADERS, ResponseReader } from './response-reader.ts'
import { roundTrip } from './round-trip.ts'
import { type HttpUrl, parseUrl, resolveUrl, urlText } from './url.ts'

/** Default maximum response size. Legitimate responses, such as a JWKS, have a few kilobytes. */
const BODY_BYTES_MAX = 4 << 20
const REDIRECTS_MAX = 10
const REDIRECTS = new Set([301, 302, 303, 307, 308])
const TIMEOUT_MESSAGE = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)'

/** @throws Error with Go's message, which includes the URL with its password redacted */
export async function sendRequest(request: OutboundRequest): Promise<OutboundResponse> {
  const verb = request.method[0] + request.method.slice(1).toLowerCase()
  let url = parseUrl(request.url)
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(new Error(TIMEOUT_MESSAGE)), request.timeoutMs)
  const signal = request.signal === undefined ? timeout.signal : AbortSignal.any([timeout.signal, request.signal])
  try {
    for (let count = 1; ; count++) {
      signal.throwIfAborted()
      const response = await sendOnce(request, url, signal)
      const location = REDIRECTS.has(response.status) ? response.headers?.location : undefined
      // Only GET follows redirects, so that a request body never reaches another server.
      if (location === undefined || request.method !== 'GET' || request.manualRedirect) return response
      if (count >= REDIRECTS_MAX) throw new Error(`stopped after ${REDIRECTS_MAX} redirects`)
      url = resolveUrl(url, location)
    }
  } catch (error) {
    throw new Error(`${verb} ${quoteGo(urlText(url))}: ${describeRequestError(url, error)}`, { cause: error })
  } finally {
    clearTimeout(timer)
  }
}

async function sendOnce(
  { method, headers, body, timeoutMs, ...options }: OutboundRequest,
  url: HttpUrl,
  signal: AbortSignal,
): Promise<OutboundResponse> {
  if (url.scheme !== 'http' && url.scheme !== 'https') {
    throw new Error(`unsupported protocol scheme ${quoteGo(url.scheme)}`)
  }
  if (url.host === '') throw new Error('http: no Host in request URL')
  const request = {
    method,
    url,
    body,
    headers: Object.fromEntries(
      Object.entries({ 'Accept-Encoding': 'identity', ...headers }).map(([name, value]) => [name, [value]]),
    ),
  }
  const invalid = validateHeaders(request.headers)
  if (invalid !== undefined) throw new Error(invalid)
  const { skipVerify = false, serverName = '', ca, credentials } = options
  const tls = { skipVerify, serverName, ca, credentials }
  const { proxyUrl, noProxy, bodyBytesMax = BODY_BYTES_MAX } = options
  const { socket, proxy } = await openConnection(url, {
    tls,
    timeoutMs,
    signal,
    protocol: 'http/1.1',
    ...(proxyUrl && { selectProxy: () => parseUrl(proxyUrl) }),
    ...(noProxy && { selectProxy: () => undefined }),
  })
  try {
    const chunks: Uint8Array[] = []
    let size = 0
    const reader = new ResponseReader(method, (chunk) => {
      size += chunk.length
      if (size > bodyBytesMax) socket.destroy()
      else chunks.push(Uint8Array.from(chunk))
    })
    await roundTrip(socket, requestBytes(request, prepareRequest(request), proxy), reader, {
      signal,
      skipBody: () => false,
    })
    signal.throwIfAborted()
    if (size > bodyBytesMax) throw new Error(`response body exceeds ${bodyBytesMax} bytes`)
    const { status, reason } = reader
    const contentType = reader.header('content-type') ?? ''
    const exposed = Object.fromEntries(EXPOSED_HEADERS.map((name) => [name, reader.header(name)]))
    return { status, reason, contentType, headers: exposed, body: Buffer.concat(chunks) }
  } finally {
    socket.destroy()
  }
}
