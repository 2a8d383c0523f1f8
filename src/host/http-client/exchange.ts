/**
 * Sends one request on a new connection and reads its response: chooses the HTTP version, decompresses the body, and
 * fails if the body is incomplete. `client.ts` adds the timeout and redirects.
 */
import type { Duplex, Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { quoteGo } from '../../base/go/quote.ts'
import { GzipBody } from './gzip-body.ts'
import { negotiate, selectedProtocol } from './negotiate.ts'
import { type OpenOptions, openConnection } from './open.ts'
import { type HttpRequest, prepareRequest, requestBytes, validateHeaders } from './request.ts'
import { BodyError, Http1RequiredError, UnprocessedError } from './request-error.ts'
import { type ResponseHead, type ResponseLimits, ResponseReader } from './response-reader.ts'
import { type Received, roundTrip } from './round-trip.ts'
import { asciiHost, type HttpUrl } from './url.ts'

export interface Connection {
  socket: Duplex
  proxy?: { authorization: string }
}

export interface ExchangeOptions extends Omit<OpenOptions, 'protocol'> {
  /** Receives the decompressed body, in chunks that it may keep. Throwing fails the body. */
  onBody(chunk: Uint8Array, response: ResponseHead, source: Readable): void
  /** @returns true to skip the body */
  skipBody?(response: ResponseHead): boolean
  /** For callers that judge a response by its status alone: a body that fails or times out just ends there. */
  allowPartialBody?: boolean
  /** Does not ask for a compressed response. */
  disableCompression?: boolean
  /** Lets the server choose between HTTP/2 and HTTP/1.1, as Go's client does. By default, HTTP/1.1 goes first. */
  offersHttp2?: boolean
  /** Replaces `openConnection`. */
  connect?: ((url: HttpUrl, options: OpenOptions) => Promise<Connection>) | undefined
  limits?: ResponseLimits | undefined
  /** A body that the caller writes to the socket itself, after the headers. It needs HTTP/1. */
  upload?: { size: number; start(socket: Duplex, response: ResponseReader): void } | undefined
}

/** The pause before each repetition of a request that an HTTP/2 server has not processed, as in Go's client. */
const RETRY_DELAYS_MS = [0, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000]

/** @throws BodyError, or an error for `describeRequestError` if there is no response */
export async function exchange(request: HttpRequest, options: ExchangeOptions): Promise<ResponseHead> {
  const { signal } = options
  for (const delayMs of RETRY_DELAYS_MS) {
    try {
      return await attempt(request, options)
    } catch (error) {
      if (error instanceof Http1RequiredError && options.offersHttp2) {
        return exchange(request, { ...options, offersHttp2: false })
      }
      if (!(error instanceof UnprocessedError)) throw error
      // The refusal says more than the timeout.
      await delay(delayMs, undefined, { signal }).catch(() => Promise.reject(error))
    }
  }
  return attempt(request, options)
}

async function attempt(request: HttpRequest, options: ExchangeOptions): Promise<ResponseHead> {
  const { signal, limits, upload, skipBody = () => false } = options
  signal.throwIfAborted()
  const invalid = validateHeaders(request.headers) ?? validateTarget(request.url)
  if (invalid !== undefined) throw new Error(invalid)
  const prepared = prepareRequest(request, !options.disableCompression, upload?.size)
  const offer = (protocol: OpenOptions['protocol']) => open(request.url, options, protocol)
  const mayUseHttp2 = request.url.scheme === 'https' && upload === undefined
  const { socket, proxy } = await (mayUseHttp2 && !options.offersHttp2
    ? negotiate(request.url.host, offer)
    : offer(mayUseHttp2 ? ['h2', 'http/1.1'] : 'http/1.1'))
  // Errors reach the round trip while they matter.
  socket.on('error', ignore)
  let gzip: GzipBody | undefined
  const onChunk = (chunk: Uint8Array, response: ResponseHead, source: Readable) => {
    // The start of a skipped body can arrive together with the headers.
    if (skipBody(response)) return
    const isGzip = prepared.acceptsGzip && response.header('content-encoding')?.toLowerCase() === 'gzip'
    if (!isGzip) return options.onBody(chunk, response, source)
    gzip ??= new GzipBody(source, (plain, output) => options.onBody(plain, response, output))
    gzip.add(chunk)
  }
  let received: Received
  try {
    if (selectedProtocol(socket) === 'h2') {
      const { roundTripHttp2 } = await import('./round-trip-http2.ts')
      received = await roundTripHttp2(socket, request, prepared, onChunk, { signal, skipBody })
    } else {
      const reader: ResponseReader = new ResponseReader(request.method, (c) => onChunk(c, reader, socket), limits)
      const pending = roundTrip(socket, requestBytes(request, prepared, proxy), reader, { signal, skipBody })
      upload?.start(socket, reader)
      received = await pending
    }
  } finally {
    socket.destroy()
  }
  const gzipError = gzip === undefined ? undefined : await gzip.end(signal)
  const cause = received.bodyError ?? gzipError
  if (cause !== undefined && !options.allowPartialBody) throw new BodyError(cause, received.response)
  return received.response
}

function ignore(): void {}

function open(url: HttpUrl, options: ExchangeOptions, protocol: OpenOptions['protocol']): Promise<Connection> {
  const { tls, timeoutMs, signal, selectProxy, connect = openConnection } = options
  // Resolvers, proxies and certificates know an internationalized name by its ASCII form.
  const host = asciiHost(url.host) || url.host
  return connect({ ...url, host }, { tls, timeoutMs, signal, selectProxy, protocol })
}

function validateTarget({ scheme, host }: HttpUrl): string | undefined {
  if (scheme !== 'http' && scheme !== 'https') return `unsupported protocol scheme ${quoteGo(scheme)}`
  return host === '' ? 'http: no Host in request URL' : undefined
}
