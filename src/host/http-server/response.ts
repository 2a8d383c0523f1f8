/**
 * Writes an HTTP/1 response: in a single write where possible, or in chunks with backpressure. The caller decides what
 * happens to the connection afterwards.
 */

import { Buffer } from 'node:buffer'
import type { Socket } from 'node:net'
import { dateHeader, type HeadError, responseHead } from '../../wire/http.ts'
import type { BodyChunks, HttpResponse } from '../host.ts'
import { threadScheduler } from '../scheduler.ts'

/** Bodies up to this size are copied into one buffer with the headers; larger ones are written separately. */
const JOINED_BYTES_MAX = 16 << 10
/**
 * Larger bodies and chunks are written in pieces, so that a slow reader's progress shows, and TLS copies only a piece.
 */
const WHOLE_BYTES_MAX = 1 << 20
const PIECE_BYTES = 256 << 10

/** The properties of the request that determine how the response is framed. */
export interface Framing {
  method: string
  /** Minor version of HTTP/1.x. */
  minor: 0 | 1
  /** Whether the connection is kept alive. */
  persistent: boolean
}

/** @returns the body, if it is so large that only the headers were sent; pass it to `writeInPieces` */
export function sendResponse(
  socket: Socket,
  framing: Framing,
  { status, headers }: HttpResponse,
  body: string | Uint8Array = '',
): Uint8Array | undefined {
  const bodiless = status === 204 || status === 304
  const length = typeof body === 'string' ? Buffer.byteLength(body) : body.byteLength
  let head = responseHead(status, framing.minor, headers)
  if (!bodiless) head += `Content-Length: ${length}\r\n`
  head += finalHeaders(framing)
  if (bodiless || framing.method === 'HEAD' || length === 0) socket.write(head, 'latin1')
  else if (length > WHOLE_BYTES_MAX) {
    socket.write(head, 'latin1')
    return typeof body === 'string' ? Buffer.from(body) : body
  }
  // Fast path for ASCII bodies, the common case: a single string write.
  else if (typeof body === 'string' && length === body.length) socket.write(head + body, 'latin1')
  else if (length <= JOINED_BYTES_MAX) {
    const joined = Buffer.allocUnsafe(head.length + length)
    joined.write(head, 'latin1')
    if (typeof body === 'string') joined.write(body, head.length)
    else joined.set(body, head.length)
    socket.write(joined)
  } else {
    socket.cork()
    socket.write(head, 'latin1')
    socket.write(body)
    socket.uncork()
  }
  return undefined
}

/** Responds to a request that does not reach the handler. The connection must be closed afterwards. */
export function sendRejection(socket: Socket, { status, text }: HeadError): void {
  const headers = 'Content-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n'
  socket.write(`HTTP/1.1 ${status}\r\n${headers}${text}`, 'latin1')
}

/** Returns a new object each time, because the headers may be appended to. */
export function internalError(): HttpResponse {
  return { status: 500, headers: [] }
}

/** Resolves when the bytes are written or the client has disconnected. */
export async function writeInPieces(socket: Socket, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length && !socket.destroyed; at += PIECE_BYTES) {
    socket.write(bytes.subarray(at, at + PIECE_BYTES))
    await waitForDrain(socket)
  }
}

/**
 * Returns the Date and Connection headers and the blank line. Keep-alive is the default in HTTP/1.1, and close in
 * HTTP/1.0.
 */
function finalHeaders({ minor, persistent }: Framing): string {
  const date = dateHeader(Date.now())
  if (persistent) return minor === 1 ? `${date}\r\n` : `${date}Connection: keep-alive\r\n\r\n`
  return minor === 1 ? `${date}Connection: close\r\n\r\n` : `${date}\r\n`
}

/** Whether the client supports chunked encoding. If not, closing the connection ends the body. */
export function supportsChunked({ minor }: Pick<Framing, 'minor'>): boolean {
  return minor === 1
}

/** Sends only the headers of a chunked response, for HEAD. */
export function sendChunkedHead(socket: Socket, framing: Framing, response: HttpResponse): void {
  socket.write(chunkedHead(framing, response), 'latin1')
}

function chunkedHead(framing: Framing, { status, headers }: HttpResponse): string {
  const coding = supportsChunked(framing) ? 'Transfer-Encoding: chunked\r\n' : ''
  return responseHead(status, framing.minor, headers) + coding + finalHeaders(framing)
}

/**
 * Resolves when the body is written or the client has disconnected. If the chunk iterator throws, the connection is
 * destroyed, so that the client cannot mistake a truncated body for a complete one.
 * @param onUnsent called with the size of a chunk that has to wait for the client, and with 0 once it has left
 */
export async function sendChunks(
  socket: Socket,
  framing: Framing,
  response: HttpResponse,
  chunks: BodyChunks,
  onUnsent: (bytes: number) => void,
): Promise<void> {
  const framed = supportsChunked(framing)
  let prefix = chunkedHead(framing, response)
  if (response.live) {
    socket.write(prefix, 'latin1')
    prefix = ''
  }
  for await (const chunk of untilFailure(chunks, () => socket.destroy())) {
    if (socket.destroyed) return
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk
    // An empty chunk would terminate the body.
    if (bytes.length === 0) continue
    socket.cork()
    if (framed) prefix += `${bytes.length.toString(16)}\r\n`
    if (prefix !== '') socket.write(prefix, 'latin1')
    if (bytes.length <= WHOLE_BYTES_MAX) socket.write(bytes)
    else {
      socket.uncork()
      onUnsent(bytes.length)
      await writeInPieces(socket, bytes)
      socket.cork()
    }
    if (framed) socket.write('\r\n', 'latin1')
    socket.uncork()
    prefix = ''
    if (socket.writableNeedDrain) onUnsent(bytes.length)
    await waitForDrain(socket)
    onUnsent(0)
    // Yield explicitly: if the kernel accepts everything, waiting for drain never reaches the event loop.
    await threadScheduler.turn('requests')
    if (socket.destroyed) return
  }
  if (socket.destroyed) return
  if (framed) prefix += '0\r\n\r\n'
  if (prefix !== '') socket.write(prefix, 'latin1')
}

/** Separates the failures of a body's source, such as a lost server, from exceptions of the code that sends it. */
export async function* untilFailure(chunks: BodyChunks, onFailure: () => void): AsyncGenerator<string | Uint8Array> {
  try {
    for await (const chunk of chunks) yield chunk
  } catch {
    onFailure()
  }
}

/** Resolves when the socket is writable again, or closed. */
function waitForDrain(socket: Socket): Promise<void> | undefined {
  if (socket.destroyed || !socket.writableNeedDrain) return undefined
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('drain', done)
      socket.off('close', done)
      resolve()
    }
    socket.on('drain', done)
    socket.on('close', done)
  })
}
