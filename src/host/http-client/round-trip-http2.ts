/** Sends one request over HTTP/2, for servers that do not support HTTP/1. The connection is closed afterwards. */

import { STATUS_CODES } from 'node:http'
import { connect, constants, type IncomingHttpHeaders } from 'node:http2'
import type { Duplex, Readable } from 'node:stream'
import { utf8AsLatin1 } from '../../base/text/text.ts'
import { CLIENT_OPTIONS } from '../http2/session.ts'
import type { HttpRequest, PreparedRequest } from './request.ts'
import { CutOffError, type ResponseHead } from './response-reader.ts'
import type { Received, RoundTripOptions } from './round-trip.ts'
import { requestTarget } from './url.ts'

/** Connection-specific headers, which HTTP/2 forbids. */
const HTTP1_ONLY_HEADERS = /^(?:connection|keep-alive|proxy-connection|upgrade|te|host)$/i

/** The HTTP/2 counterpart of `roundTrip`. @param onChunk receives each body chunk, with the response head */
export function roundTripHttp2(
  socket: Duplex,
  { method, url }: HttpRequest,
  { host, fields, content }: PreparedRequest,
  onChunk: (chunk: Uint8Array, response: ResponseHead, source: Readable) => void,
  { signal, skipBody }: RoundTripOptions,
): Promise<Received> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const session = connect('https://localhost', { ...CLIENT_OPTIONS, createConnection: () => socket })
    let response: ResponseHead | undefined
    const end = (error?: unknown) => {
      signal.removeEventListener('abort', stop)
      session.destroy()
      if (response === undefined) reject(error ?? new CutOffError('unexpected EOF'))
      else resolve({ response, bodyError: error })
    }
    const stop = () => end(signal.reason)
    signal.addEventListener('abort', stop, { once: true })
    session.on('error', end)
    const headers: Record<string, string[]> = {}
    for (const [name, value] of fields) {
      const lower = name.toLowerCase()
      if (!HTTP1_ONLY_HEADERS.test(name)) headers[lower] = [...(headers[lower] ?? []), utf8AsLatin1(value)]
    }
    const path = utf8AsLatin1(requestTarget(url))
    const pseudoHeaders = { ':method': method, ':path': path, ':scheme': 'https', ':authority': host }
    const stream = session.request({ ...pseudoHeaders, ...headers }, { endStream: content.length === 0 })
    stream.on('response', (received) => {
      response = toResponseHead(received)
      if (skipBody(response)) end()
    })
    let size = 0
    stream.on('data', (chunk: Uint8Array) => {
      size += chunk.length
      try {
        if (response !== undefined) onChunk(chunk, response, stream)
      } catch (error) {
        end(error)
      }
    })
    stream.on('error', end).on('close', () => {
      // Node ends the stream without an error when the connection is lost, or the server cancels the stream.
      const isComplete = stream.rstCode === constants.NGHTTP2_NO_ERROR && size >= announcedSize(method, response)
      end(isComplete ? undefined : new CutOffError('unexpected EOF'))
    })
    if (content.length > 0) stream.end(content)
  })
}

function announcedSize(method: string, response: ResponseHead | undefined): number {
  const hasBody = method !== 'HEAD' && response?.status !== 204 && response?.status !== 304
  return hasBody ? Number(response?.header('content-length') ?? 0) : 0
}

function toResponseHead(headers: IncomingHttpHeaders & { ':status'?: number }): ResponseHead {
  const status = headers[':status'] ?? 0
  return { status, reason: `${status} ${STATUS_CODES[status] ?? ''}`, header: (name) => headers[name]?.toString() }
}
