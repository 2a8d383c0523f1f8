/**
 * A request with a connection of its own and a whole body, as most commands send. It does without `node:http`, whose
 * loading and first use take an eighth of a command's time.
 */
import { addAbortSignal, type Duplex } from 'node:stream'
import type { ApiResponse } from '../api/transport/client.ts'
import { headerLists, prepareRequest, requestBytes, validateHeaders } from '../host/http-client/request.ts'
import { CutOffError, ResponseReader } from '../host/http-client/response-reader.ts'
import { roundTrip } from '../host/http-client/round-trip.ts'

export interface SingleRequest {
  method: string
  /** The `Host` header, unless `headers` has one. */
  authority: string
  /** With the query. For a proxy, the whole URL. */
  path: string
  headers: Record<string, string>
  body: string | Uint8Array
  signal: AbortSignal | undefined
  /** As in `ApiRequest`. */
  streamed: boolean | undefined
}

/** They would end the path, or the request line. */
const UNESCAPED = /[\0- \x7f]/

/**
 * Closes the socket, which may still be connecting, when the response has been read.
 * @throws if the response is missing, or is incomplete and not streamed
 */
export async function sendSingle(socket: Duplex, single: SingleRequest): Promise<ApiResponse> {
  const { method, signal } = single
  const pieces: Uint8Array[] = []
  const onChunk = (chunk: Uint8Array) => void pieces.push(chunk)
  const reader = new ResponseReader(method, onChunk, undefined, () => true)
  const isStreamed = () => single.streamed === true && reader.status === 200
  // Errors reach the round trip, or the reader of the stream, while they matter.
  socket.on('error', () => {})
  try {
    signal?.throwIfAborted()
    const { bodyError } = await roundTrip(socket, bytesOf(single), reader, { signal, skipBody: isStreamed })
    if (bodyError !== undefined) throw bodyError
  } catch (error) {
    socket.destroy()
    throw withCode(error)
  }
  const head = { status: reader.status, header: (name: string) => reader.header(name.toLowerCase()) ?? null }
  if (!isStreamed()) {
    socket.destroy()
    return { ...head, body: Buffer.concat(pieces) }
  }
  if (signal !== undefined) addAbortSignal(signal, socket)
  return { ...head, body: new Uint8Array(0), chunks: restOfBody(socket, reader, pieces) }
}

function bytesOf({ method, authority, path, body, ...single }: SingleRequest): Uint8Array {
  const headers = headerLists({ 'User-Agent': '', ...single.headers })
  const invalid = UNESCAPED.test(path) ? 'Request path contains unescaped characters' : validateHeaders(headers)
  if (invalid !== undefined) throw new Error(invalid)
  const request = { method, url: { scheme: '', host: authority, path, opaque: '' }, headers, body }
  return requestBytes(request, prepareRequest(request, false))
}

/** @param pieces where the reader puts the body */
async function* restOfBody(socket: Duplex, reader: ResponseReader, pieces: Uint8Array[]): AsyncGenerator<Uint8Array> {
  try {
    yield* pieces.splice(0)
    if (reader.isComplete) return
    for await (const data of socket) {
      reader.add(data)
      yield* pieces.splice(0)
      if (reader.isComplete) return
    }
    if (!reader.endsAtEof) throw withCode(reader.eofError())
  } finally {
    socket.destroy()
  }
}

/** Callers know an early end by the code that `node:http` gives it. */
const withCode = (error: unknown) =>
  error instanceof CutOffError ? Object.assign(error, { code: 'ECONNRESET' }) : error
