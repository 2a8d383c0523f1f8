/** Forwards a request to an external server and streams the response back. */
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { messageOf } from '../../base/message-of.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { HttpResponse, RelayRequest } from '../host.ts'
import { openRequest, send } from './node-http.ts'
import { openConnection } from './open.ts'
import { describeRequestError } from './request-error.ts'
import { asciiHost, authorizationOf, type HttpUrl, parseUrl, requestTarget } from './url.ts'

/** Maximum size of the status line and headers. */
const HEAD_BYTES_MAX = 64 << 10
/** Hop-by-hop headers (RFC 9110 section 7.6.1), and those that our own server sets. */
const HOP_BY_HOP = new Set(
  `connection keep-alive proxy-connection proxy-authenticate proxy-authorization te trailer transfer-encoding upgrade
  content-length date`.split(/\s+/),
)

/** @throws Error that describes why there is no response */
export async function relayRequest(request: RelayRequest): Promise<HttpResponse> {
  const url = parseUrl(request.url)
  if ((url.scheme !== 'http' && url.scheme !== 'https') || url.host === '') throw new Error('not an http or https URL')
  const timeout = new AbortController()
  const timer = setTimeout(
    () => timeout.abort(new Error(`no response within ${request.timeoutMs / 1000} s`)),
    request.timeoutMs,
  )
  const signal = AbortSignal.any([timeout.signal, request.signal])
  let socket: Socket | undefined
  try {
    const tls = { skipVerify: false, serverName: '' }
    const opened = await openConnection(url, { tls, timeoutMs: request.timeoutMs, signal, protocol: 'http/1.1' })
    socket = opened.socket
    const response = await forward(request, url, opened.socket, opened.proxy, signal)
    const length = Number(response.headers['content-length'] ?? 0)
    if (length > request.bodyBytesMax)
      throw new Error(`response body of ${length} bytes exceeds ${request.bodyBytesMax} bytes`)
    return {
      status: response.statusCode ?? 502,
      headers: endToEndHeaders(response.rawHeaders),
      body: streamBody(response, opened.socket, request),
      // `live` keeps our server from compressing the body, which is passed through with the upstream's encoding.
      live: true,
    }
  } catch (error) {
    socket?.destroy()
    throw new Error(signal.aborted ? messageOf(signal.reason) : describeRequestError(url, error), { cause: error })
  } finally {
    clearTimeout(timer)
  }
}

function forward(
  { headers }: RelayRequest,
  url: HttpUrl,
  socket: Socket,
  proxy: { authorization: string } | undefined,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const sent = endToEndHeaders(headers)
  const has = (name: string) => sent.some((each, i) => i % 2 === 0 && each.toLowerCase() === name)
  if (!has('host')) sent.unshift('Host', asciiHost(url.host))
  if (!has('authorization') && url.user !== undefined) sent.push('Authorization', authorizationOf(url))
  if (proxy !== undefined && proxy.authorization !== '') sent.push('Proxy-Authorization', proxy.authorization)
  sent.push('Connection', 'close')
  const origin = proxy === undefined ? '' : `${url.scheme}://${url.host}`
  const path = origin + requestTarget(url)
  return send(openRequest({ socket, path, headers: sent, setHost: false, signal, maxHeaderSize: HEAD_BYTES_MAX }))
}

/** Removes the hop-by-hop headers. */
function endToEndHeaders(headers: readonly string[]): string[] {
  const hopByHop = new Set(HOP_BY_HOP)
  for (let i = 0; i < headers.length; i += 2) {
    if (headers[i]!.toLowerCase() !== 'connection') continue
    for (const name of headers[i + 1]!.split(',')) hopByHop.add(name.trim().toLowerCase())
  }
  return headers.filter((_, i) => !hopByHop.has(headers[i - (i % 2)]!.toLowerCase()))
}

/** Streams the body with backpressure. Throws if it is truncated, stalls or exceeds the size limit. */
async function* streamBody(
  response: IncomingMessage,
  socket: Socket,
  request: RelayRequest,
): AsyncGenerator<Uint8Array> {
  const stop = () => socket.destroy(new Error('request canceled'))
  request.signal.addEventListener('abort', stop, { once: true })
  const source = response[Symbol.asyncIterator]() as AsyncIterator<Buffer>
  let size = 0
  try {
    for (;;) {
      const timer = setTimeout(
        () => socket.destroy(new Error('timed out reading the response body')),
        request.timeoutMs,
      )
      const step = await source.next().finally(() => clearTimeout(timer))
      if (step.done === true) return
      size += step.value.length
      if (size > request.bodyBytesMax) throw new Error(`response body exceeds ${request.bodyBytesMax} bytes`)
      yield step.value
    }
  } finally {
    request.signal.removeEventListener('abort', stop)
    socket.destroy()
  }
}
