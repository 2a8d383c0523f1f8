/** Sends one request over HTTP/2, for servers that do not support HTTP/1. The connection is closed afterwards. */
import { STATUS_CODES } from 'node:http'
import { connect, type IncomingHttpHeaders } from 'node:http2'
import type { Duplex } from 'node:stream'
import { CLIENT_OPTIONS } from '../http2/session.ts'
import type { HttpRequest, PreparedRequest } from './request.ts'
import type { ResponseHead } from './response-reader.ts'
import type { RoundTripOptions } from './round-trip.ts'
import { requestTarget } from './url.ts'

/** Connection-specific headers, which HTTP/2 forbids. */
const HTTP1_ONLY_HEADERS = /^(?:connection|keep-alive|proxy-connection|upgrade|te|host)$/i

/** The HTTP/2 counterpart of `roundTrip`. @param onChunk receives each body chunk, with the response head */
export function roundTripHttp2(
  socket: Duplex,
  { method, url }: HttpRequest,
  { host, fields, content }: PreparedRequest,
  onChunk: (chunk: Uint8Array, response: ResponseHead) => void,
  { signal, skipBody }: RoundTripOptions,
): Promise<ResponseHead> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const session = connect('https://localhost', { ...CLIENT_OPTIONS, createConnection: () => socket })
    let response: ResponseHead | undefined
    const end = (error?: unknown) => {
      signal.removeEventListener('abort', stop)
      session.destroy()
      if (response === undefined) reject(error ?? new Error('unexpected EOF'))
      else resolve(response)
    }
    const stop = () => end(signal.reason)
    signal.addEventListener('abort', stop, { once: true })
    session.on('error', end)
    const headers: Record<string, string[]> = {}
    for (const [name, value] of fields) {
      const lower = name.toLowerCase()
      if (!HTTP1_ONLY_HEADERS.test(name)) headers[lower] = [...(headers[lower] ?? []), value]
    }
    const pseudoHeaders = { ':method': method, ':path': requestTarget(url), ':scheme': 'https', ':authority': host }
    const stream = session.request({ ...pseudoHeaders, ...headers }, { endStream: content.length === 0 })
    stream.on('response', (received) => {
      response = toResponseHead(received)
      if (skipBody(response)) end()
    })
    stream.on('data', (chunk: Uint8Array) => response !== undefined && onChunk(chunk, response))
    stream.on('error', end).on('close', () => end())
    if (content.length > 0) stream.end(content)
  })
}

function toResponseHead(headers: IncomingHttpHeaders & { ':status'?: number }): ResponseHead {
  const status = headers[':status'] ?? 0
  return { status, reason: `${status} ${STATUS_CODES[status] ?? ''}`, header: (name) => headers[name] }
}
