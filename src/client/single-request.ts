/**
 * A request with a connection of its own and whole bodies, as most commands send. It does without `node:http`, whose
 * loading and first use take a sixth of a command's time.
 */
import type { Duplex } from 'node:stream'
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
}

/** They would end the path, or the request line. */
const UNESCAPED = /[\0- \x7f]/

/** Closes the socket, which may still be connecting. @throws if the response is missing or incomplete */
export async function sendSingle(socket: Duplex, single: SingleRequest): Promise<ApiResponse> {
  const { method, authority, path, body, signal } = single
  // Errors reach the round trip while they matter.
  socket.on('error', () => {})
  try {
    signal?.throwIfAborted()
    const headers = headerLists({ 'User-Agent': '', ...single.headers })
    const invalid = UNESCAPED.test(path) ? 'Request path contains unescaped characters' : validateHeaders(headers)
    if (invalid !== undefined) throw new Error(invalid)
    const request = { method, url: { scheme: '', host: authority, path, opaque: '' }, headers, body }
    const chunks: Uint8Array[] = []
    const onChunk = (chunk: Uint8Array) => void chunks.push(chunk)
    const reader = new ResponseReader(method, onChunk, undefined, () => true)
    const bytes = requestBytes(request, prepareRequest(request, false))
    const { bodyError } = await roundTrip(socket, bytes, reader, { signal })
    if (bodyError !== undefined) throw bodyError
    const header = (name: string) => reader.header(name.toLowerCase()) ?? null
    return { status: reader.status, header, body: Buffer.concat(chunks) }
  } catch (error) {
    // Callers know an early end by the code that `node:http` gives it.
    throw error instanceof CutOffError ? Object.assign(error, { code: 'ECONNRESET' }) : error
  } finally {
    socket.destroy()
  }
}
