/**
 * HTTP checks: 2xx is passing, 429 is warning, and anything else is critical. Each probe opens a new connection, since
 * a service that accepts none is not healthy. Source: Consul's agent/checks/check.go (CheckHTTP); redirects are
 * followed as in Go's net/http (client.go).
 */

import type { Duplex } from 'node:stream'
import { systemErrorMessage } from '../../base/errno.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { dialTargetOf, type Opened, type OpenOptions, openConnection } from '../http-client/open.ts'
import { prepareRequest, requestBytes, validateHeaders, validateMethod } from '../http-client/request.ts'
import { describeRequestError } from '../http-client/request-error.ts'
import { type ResponseHead, type ResponseLimits, ResponseReader } from '../http-client/response-reader.ts'
import { roundTrip } from '../http-client/round-trip.ts'
import { type HttpUrl, hostAndPort, parseUrl, resolveUrl, urlText } from '../http-client/url.ts'
import { HttpOutput } from './http-output.ts'
import type { Restriction } from './restriction.ts'

const USER_AGENT = 'Consul Health Check'
const ACCEPT = 'text/plain, text/*, */*'
const REDIRECTS_MAX = 10
const TIMEOUT_MESSAGE = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)'
/** For each response of a target that is not trusted. */
const RESTRICTED_LIMITS: ResponseLimits = { headBytesMax: 32 << 10, linesMax: 1024 }
const RESTRICTED_LOCATION_LENGTH_MAX = 4096

type HttpProbe = Probe & { kind: 'http' }

export async function probeHttp(
  probe: HttpProbe,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  const controller = new AbortController()
  const timer = setTimeout(() => controller.abort(new Error(TIMEOUT_MESSAGE)), probe.timeout)
  const stop = () => controller.abort(new Error('abandoned'))
  signal.addEventListener('abort', stop, { once: true })
  if (signal.aborted) stop()
  try {
    return await follow(probe, controller.signal, restriction)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
  }
}

/** The request for one hop of a redirect chain. */
interface Hop {
  url: HttpUrl
  method: string
  headers: Record<string, string[]>
  body: string
}

async function follow(probe: HttpProbe, signal: AbortSignal, restriction?: Restriction): Promise<ProbeResult> {
  const critical = (output: string): ProbeResult => ({ status: 'critical', output })
  const { method, body } = probe
  const invalid = validateMethod(method)
  if (invalid !== undefined) return critical(invalid)
  let hop: Hop
  try {
    hop = { url: parseUrl(probe.url), method, headers: headersOf(probe.headers), body }
  } catch (error) {
    return critical(systemErrorMessage(error))
  }
  const failed = (url: string, reason: string) => critical(`${verb(method)} ${quoteGo(url)}: ${reason}`)
  for (let count = 1; ; count++) {
    try {
      const { response, output } = await sendRequest(hop, probe, signal, restriction)
      const location = probe.redirects ? locationOf(response) : undefined
      if (location === undefined) {
        const { status, reason } = response
        const health = status >= 200 && status <= 299 ? 'passing' : status === 429 ? 'warning' : 'critical'
        return { status: health, output: `HTTP ${method} ${probe.url}: ${reason} Output: ${await output.text(signal)}` }
      }
      if (restriction !== undefined && location.length > RESTRICTED_LOCATION_LENGTH_MAX) {
        throw new Error(`Location header exceeds ${RESTRICTED_LOCATION_LENGTH_MAX} characters`)
      }
      if (count >= REDIRECTS_MAX) return failed(location, `stopped after ${REDIRECTS_MAX} redirects`)
      hop = redirected(hop, probe, response.status, location)
    } catch (error) {
      return failed(urlText(hop.url), describeRequestError(hop.url, error))
    }
  }
}

async function sendRequest(
  hop: Hop,
  probe: HttpProbe,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<{ response: ResponseHead; output: HttpOutput }> {
  const { tls, timeout, outputMax, redirects } = probe
  const { url } = hop
  const invalid = validateHeaders(hop.headers) ?? validateTarget(url)
  if (invalid !== undefined) throw new Error(invalid)
  const options = { tls, timeoutMs: timeout, signal }
  // Try HTTP/1.1 first: most servers support both versions, and it is much cheaper.
  const http1 = await open(url, { ...options, protocol: 'http/1.1' }, restriction).catch((error: unknown) => {
    if (!isAlpnError(error)) throw error
  })
  const { socket, proxy } = http1 ?? (await open(url, { ...options, protocol: 'h2' }, restriction))
  try {
    // Decompression would multiply the input of an untrusted target, in the thread pool that also writes the Raft log.
    const prepared = prepareRequest(hop, restriction === undefined)
    const output = new HttpOutput(outputMax, socket)
    const onChunk = (chunk: Uint8Array, response: ResponseHead) =>
      output.add(chunk, prepared.acceptsGzip && response.header('content-encoding')?.toLowerCase() === 'gzip')
    const skipBody = (response: ResponseHead) => redirects && locationOf(response) !== undefined
    if (http1 === undefined) {
      const { roundTripHttp2 } = await import('../http-client/round-trip-http2.ts')
      return { response: await roundTripHttp2(socket, hop, prepared, onChunk, { signal, skipBody }), output }
    }
    const reader: ResponseReader = new ResponseReader(
      hop.method,
      (chunk) => onChunk(chunk, reader),
      restriction && RESTRICTED_LIMITS,
    )
    await roundTrip(socket, requestBytes(hop, prepared, proxy), reader, { signal, skipBody })
    return { response: reader, output }
  } finally {
    socket.destroy()
  }
}

async function open(
  url: HttpUrl,
  options: OpenOptions,
  restriction?: Restriction,
): Promise<Pick<Opened, 'proxy'> & { socket: Duplex }> {
  if (restriction === undefined) return openConnection(url, options)
  const tls = url.scheme === 'https' ? options.tls : null
  return { socket: await restriction.connect(dialTargetOf(url), { ...options, tls }) }
}

function isAlpnError(error: unknown): boolean {
  return error instanceof Error && error.message === 'remote error: tls: no application protocol'
}

function validateTarget({ scheme, host }: HttpUrl): string | undefined {
  if (scheme !== 'http' && scheme !== 'https') return `unsupported protocol scheme ${quoteGo(scheme)}`
  return host === '' ? 'http: no Host in request URL' : undefined
}

/** Adds Consul's default headers unless the check sets them. */
function headersOf(headers: HttpProbe['headers']): Hop['headers'] {
  const has = (name: string) => Object.entries(headers).some(([key, [value]]) => key.toLowerCase() === name && value)
  return {
    ...headers,
    ...(has('user-agent') ? {} : { 'User-Agent': [USER_AGENT] }),
    ...(has('accept') ? {} : { Accept: [ACCEPT] }),
  }
}

/** @returns undefined if the response is not a redirect */
function locationOf(response: ResponseHead): string | undefined {
  return [301, 302, 303, 307, 308].includes(response.status) ? response.header('location') || undefined : undefined
}

const SENSITIVE_HEADERS = /^(?:authorization|www-authenticate|cookie2?|proxy-authorization|proxy-authenticate)$/i
const BODY_HEADERS = /^content-(?:encoding|language|location|type)$/i

/** Builds the request for the next hop. @throws if the Location is not a valid URL */
function redirected(hop: Hop, probe: HttpProbe, status: number, location: string): Hop {
  let url: HttpUrl
  try {
    url = resolveUrl(hop.url, location)
  } catch (error) {
    throw new Error(`failed to parse Location header ${quoteGo(location)}: ${systemErrorMessage(error)}`, {
      cause: error,
    })
  }
  const keepsMethod = status >= 307
  const first = hostAndPort(parseUrl(probe.url)).name
  const { name } = hostAndPort(url)
  const isTrusted = name === first || name.endsWith(`.${first}`)
  // A custom Host header is kept only across relative redirects.
  const isRelative = !/^(?:[a-z][a-z\d+.-]*:|\/\/)/i.test(location)
  const forwarded = Object.entries(hop.headers).filter(([header]) => {
    if (header.toLowerCase() === 'host') return isRelative
    return (isTrusted || !SENSITIVE_HEADERS.test(header)) && (keepsMethod || !BODY_HEADERS.test(header))
  })
  const hasReferer = forwarded.some(([header]) => /^referer$/i.test(header))
  const isDowngrade = hop.url.scheme === 'https' && url.scheme === 'http'
  const { user: _, ...from } = hop.url
  return {
    url,
    method: keepsMethod || hop.method === 'HEAD' ? hop.method : 'GET',
    headers: { ...Object.fromEntries(forwarded), ...(hasReferer || isDowngrade ? {} : { Referer: [urlText(from)] }) },
    body: keepsMethod ? hop.body : '',
  }
}

/** The method as it appears in Go's errors, such as "Get". */
function verb(method: string): string {
  return method.slice(0, 1) + method.slice(1).toLowerCase()
}
