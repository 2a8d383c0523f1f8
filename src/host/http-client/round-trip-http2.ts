/** Sends one request over HTTP/2, and closes the connection. Source: golang.org/x/net/http2/transport.go. */

import { STATUS_CODES } from 'node:http'
import type { Duplex, Readable } from 'node:stream'
import { quoteGo } from '../../base/go/quote.ts'
import { type ClientEvent, ClientSession } from '../../wire/http2/client-session.ts'
import { ConnectionError, ERROR, errorName } from '../../wire/http2/errors.ts'
import { converse } from '../http2/converse.ts'
import type { HttpRequest, PreparedRequest } from './request.ts'
import { Http1RequiredError, UnprocessedError } from './request-error.ts'
import { CutOffError, type ResponseHead } from './response-reader.ts'
import type { Received, RoundTripOptions } from './round-trip.ts'
import { requestTarget } from './url.ts'

/** Connection-specific headers, which HTTP/2 forbids. */
const HTTP1_ONLY_HEADERS = /^(?:connection|keep-alive|proxy-connection|upgrade)$/i
const HTTP1_CODES = new Set<number>([ERROR.http1Required, ERROR.inadequateSecurity])
const INTERIM_RESPONSES_MAX = 5

/**
 * The HTTP/2 counterpart of `roundTrip`.
 * @param onChunk receives each body chunk, with the response head
 * @throws also UnprocessedError and Http1RequiredError
 */
export async function roundTripHttp2(
  socket: Duplex,
  request: HttpRequest,
  prepared: PreparedRequest,
  onChunk: (chunk: Uint8Array, response: ResponseHead, source: Readable) => void,
  { signal, skipBody }: RoundTripOptions,
): Promise<Received> {
  const session = new ClientSession()
  session.request(fieldsOf(request, prepared), prepared.content)
  let response: ResponseHead | undefined
  let interimResponses = 0
  /** What `content-length` still announces. */
  let missingBytes: number | undefined

  function complete(head: ResponseHead): Received {
    return { response: head, bodyError: missingBytes ? new CutOffError('unexpected EOF') : undefined }
  }

  function onHeaders({ header, endStream }: ClientEvent & { kind: 'headers' }): Received | undefined {
    if (response !== undefined) return endStream ? complete(response) : undefined
    const status = header(':status') ?? ''
    if (!/^\d{3}$/.test(status)) throw new Error(`malformed response from server: status ${quoteGo(status)}`)
    if (status.startsWith('1')) {
      if (++interimResponses > INTERIM_RESPONSES_MAX) throw new Error('http2: too many 1xx informational responses')
      if (endStream) throw new Error('1xx informational response with END_STREAM flag')
      return undefined
    }
    response = { status: Number(status), reason: `${status} ${STATUS_CODES[status] ?? ''}`, header }
    if (request.method === 'HEAD' || skipBody(response)) return complete(response)
    const length = header('content-length') ?? ''
    if (/^\d+$/.test(length) && status !== '204' && status !== '304') missingBytes = Number(length)
    return endStream ? complete(response) : undefined
  }

  function onData({ chunk, endStream }: ClientEvent & { kind: 'data' }): Received | undefined {
    if (response === undefined) throw new Error('http2: received DATA before a HEADERS frame')
    const announced = chunk.subarray(0, missingBytes)
    if (announced.length > 0) onChunk(announced, response, socket)
    if (announced.length < chunk.length) {
      throw new Error('net/http: server replied with more than declared Content-Length; truncated')
    }
    if (missingBytes !== undefined) missingBytes -= chunk.length
    return endStream ? complete(response) : undefined
  }

  try {
    return await converse(socket, session, signal, (event) => {
      if (event.kind === 'headers') return onHeaders(event)
      if (event.kind === 'data') return onData(event)
      if (event.kind === 'reset') throw resetError(event.code)
      if (event.kind !== 'unprocessed') return undefined
      throw new UnprocessedError("http2: Transport received Server's graceful shutdown GOAWAY")
    })
  } catch (error) {
    const cause = error instanceof CutOffError ? cutOffError(session) : error
    if (response !== undefined) return { response, bodyError: cause }
    const code = session.goaway?.code
    if (code !== undefined && HTTP1_CODES.has(code)) throw new Http1RequiredError(cutOffError(session).message)
    if (session.isReady || !(error instanceof ConnectionError)) throw cause
    throw new Http1RequiredError(`http2: ${error.message}`)
  }
}

function fieldsOf({ method, url }: HttpRequest, { host, fields }: PreparedRequest): string[] {
  const allowed = fields
    .map(([name, value]) => [name.toLowerCase(), value] as const)
    .filter(([name, value]) => !HTTP1_ONLY_HEADERS.test(name) && (name !== 'te' || value === 'trailers'))
  return [':authority', host, ':method', method, ':path', requestTarget(url), ':scheme', 'https', ...allowed.flat()]
}

/** Some servers say PROTOCOL_ERROR where they mean REFUSED_STREAM, so Go's client takes the two alike. */
function resetError(code: number): Error {
  const message = `stream error: stream ID 1; ${errorName(code)}; received from peer`
  if (HTTP1_CODES.has(code)) return new Http1RequiredError(message)
  return code === ERROR.refusedStream || code === ERROR.protocol ? new UnprocessedError(message) : new Error(message)
}

/** Go's error for a connection that the server has closed. */
function cutOffError({ goaway }: ClientSession): CutOffError {
  if (goaway === undefined) return new CutOffError('unexpected EOF')
  const { lastStreamId, code, debug } = goaway
  const details = `LastStreamID=${lastStreamId}, ErrCode=${errorName(code)}, debug=${quoteGo(debug)}`
  return new CutOffError(`http2: server sent GOAWAY and closed the connection; ${details}`)
}
