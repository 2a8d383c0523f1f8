/**
 * One HTTP/1 server connection. Requests are handled sequentially: each goes to the handler when it is complete, and
 * its response is sent before the next request is parsed. This file handles backpressure, discarding of unwanted
 * bodies, and closing. Parsing and serialization are in wire/http.ts.
 *
 * The hot path is a request without a body and a synchronous handler: it needs no promise or timer, and the response
 * is a single write.
 */
import { Buffer } from 'node:buffer'
import type { Socket } from 'node:net'
import { ByteCollector } from '../../base/byte-collector.ts'
import type { ReportLimit } from '../../base/limits.ts'
import { UNCOUNTED_BYTES_MAX } from '../../base/transfer-budget.ts'
import {
  ChunkedReader,
  HeadError,
  HeadParser,
  headEnd,
  parseRequestLine,
  REQUEST_TIMEOUT,
  type RequestHead,
  TOO_LARGE,
  TOO_MUCH_MEMORY,
} from '../../wire/http.ts'
import type { BodyChunks, HttpHandler, HttpResponse } from '../host.ts'
import { ReadBuffer } from '../net/read-buffer.ts'
import { readShared } from '../net/shared-read.ts'
import type { BodyBudget } from './body-budget.ts'
import { BodyStream } from './body-stream.ts'
import { HTTP_LIMITS } from './limits.ts'
import { Request } from './request.ts'
import { type Framing, sendChunkedHead, sendChunks, sendResponse, supportsChunked, writeInPieces } from './response.ts'
import { SocketTransfers } from './socket-transfers.ts'
import { type HttpTransfers, streamBytes } from './transfers.ts'

/** A connection, as seen by its listener. */
export interface ServerConnection {
  /** No request is being received or handled. */
  isIdle(): boolean
  /** Closes the connection if it is idle; otherwise it closes after the current response. */
  closeWhenIdle(): void
  destroy(): void
  /**
   * Ends the current request or response if it has timed out. Time is counted in sweeps, the listener's periodic timeout checks.
   * @param headerSweeps timeout for the headers, in sweeps
   * @param requestSweeps timeout for the entire request, and for a response without progress, in sweeps
   */
  expire(headerSweeps: number, requestSweeps: number): void
}

/** State shared by all connections of a listener. */
export interface ListenerState {
  readonly handle: HttpHandler
  readonly bodyBytesMax: (method: string, url: string) => number
  readonly connections: Set<ServerConnection>
  readonly bodyBudget: BodyBudget
  readonly transfers: HttpTransfers
  readonly reportLimit: ReportLimit
  /** Maximum size of the request line and headers. */
  readonly headBytesMax: number
  /** Number of timeout sweeps so far, starting at 1. Connections use it as a coarse clock that is free to read. */
  sweeps: number
  /** The listener is closing: each connection closes after its next response. */
  closing: boolean
}

/** Maximum buffered bytes of pipelined requests; beyond it the socket is paused. */
const UNREAD_BYTES_MAX = 64 << 10
/**
 * Maximum bytes of an unwanted body that are drained so that the response gets through. Beyond it the connection is
 * destroyed.
 */
const DISCARD_BYTES_MAX = 16 << 20
/** How long a client that has half-closed may wait for its response before it is considered disconnected. */
const HALF_CLOSED_MS = 500
/** How long a client gets to read the final response before the connection is destroyed. */
const LINGER_MS = 500
/** Maximum pipelined requests handled before yielding to the event loop. */
const PIPELINED_BATCH_MAX = 50
/** Maximum connections served before their responses are written, which bounds the delay of the first. */
const CORKED_CONNECTIONS_MAX = 32
/** The heap cost of a header's name or value, besides its text. */
const HEADER_STRING_BYTES = 32
const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'

/** State of the request body that is being read. */
interface Incoming {
  mode: 'collect' | 'stream' | 'discard'
  /** Bytes remaining; -1 for a chunked body. */
  remaining: number
  chunked: ChunkedReader | undefined
  /** The body if it has arrived in one read, or else its parts so far. */
  collected: Uint8Array | ByteCollector | undefined
  /** The `Content-Length`; -1 for a chunked body. */
  length: number
  bytesMax: number
}

export class HttpConnection implements ServerConnection {
  /**
   * The connections that have begun a request in this event loop tick. They are all read, then served, then written to:
   * alternating between system calls, TLS and handlers evicts each from the CPU's caches.
   */
  static #batch: HttpConnection[] = []

  readonly #listener: ListenerState
  readonly #socket: Socket
  readonly #unread = new ReadBuffer()
  readonly #parser = new HeadParser()
  /** Number of unread bytes already searched for the end of the headers. */
  #scanned = 0
  /** The value of `listener.sweeps`, the coarse timeout clock, when the current request began; 0 between requests. */
  #since = 0
  #request: Request | undefined
  #incoming: Incoming | undefined
  /** The handler has the request, and the response is not fully sent. */
  #responding = false
  /**
   * A chunked or large response is being sent. Its progress shows that the client is alive, so the half-close timeout does not
   * apply.
   */
  #sending = false
  #advancing = false
  /** Processing is suspended until the next event loop tick. */
  #yielding = false
  /** Whether the connection is kept alive after the current request. */
  #persistent = true
  /** The socket's write buffer is full. */
  #needsDrain = false
  #paused = false
  /** The client has closed its side. */
  #halfClosed = false
  /** We have closed our side, or are about to. */
  #ending = false
  #discarded = 0
  /** The client may still be sending the current request, so the connection needs a lingering close. */
  #lingers = false
  #timer: NodeJS.Timeout | undefined
  /** Undefined until the connection first holds more than a small request or response. */
  #transfers: SocketTransfers | undefined
  readonly #settle = (response: HttpResponse) => this.#reply(response)
  readonly #onHandlerError = () => this.#reply(internalError())

  constructor(listener: ListenerState, socket: Socket) {
    this.#listener = listener
    this.#socket = socket
    listener.connections.add(this)
    readShared(socket, (buffer, length) => this.#onRead(buffer, length))
    socket.on('end', () => this.#halfClose())
    socket.on('drain', () => this.#drained())
    // The error itself does not matter: `close` follows.
    socket.on('error', () => {})
    socket.on('close', () => this.#onClose())
  }

  get client(): string {
    return this.#held().client
  }

  isIdle(): boolean {
    return this.#since === 0
  }

  closeWhenIdle(): void {
    if (this.#since !== 0 && !(this.#ending && this.#socket.writableFinished)) return
    if (this.#socket.writableLength === 0) this.destroy()
    // The client is still reading the last response.
    else if (!this.#ending) this.#close()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  expire(headerSweeps: number, requestSweeps: number): void {
    if (this.#socket.writableLength > 0 && this.#held().unreadSweeps(this.#listener.sweeps) > requestSweeps) {
      this.#report('responseTimeout')
      return this.destroy()
    }
    if (this.#since === 0 || this.#ending) return
    // A streamed body that is paused by our own backpressure does not time out.
    if (this.#paused && this.#incoming?.mode === 'stream') this.#since = this.#listener.sweeps
    if (this.#request !== undefined && this.#incoming === undefined) return
    if (this.#listener.sweeps - this.#since <= (this.#request === undefined ? headerSweeps : requestSweeps)) return
    this.#report('requestTimeout')
    if (this.#responding) this.destroy()
    else this.#reject(REQUEST_TIMEOUT)
  }

  /** Sends `response` and closes without parsing any input. */
  rejectWith(response: string): void {
    this.#socket.write(response, 'latin1')
    this.#end()
  }

  onBudgetFreed(): void {
    this.#updateBackpressure()
  }

  #held(): SocketTransfers {
    this.#transfers ??= new SocketTransfers(this.#listener.transfers, this.#socket, () => this.#shedRequest())
    return this.#transfers
  }

  /** A request that its handler has is aborted only if it is a read. */
  #shedRequest(): boolean {
    if (!this.#responding) this.#reject(TOO_MUCH_MEMORY)
    else if (this.#request?.method === 'GET') this.destroy()
    else return false
    return true
  }

  #releaseRequest(): void {
    this.#listener.bodyBudget.release(this)
    this.#transfers?.releaseRequest()
  }

  #onRead(buffer: Buffer, length: number): void {
    if (this.#ending) return this.#discard(length)
    const wasIdle = this.#since === 0
    // Only a request's first read comes from Node's pool: each retained slice would keep a whole pool alive.
    const chunk = wasIdle ? Buffer.allocUnsafe(length) : Buffer.allocUnsafeSlow(length)
    buffer.copy(chunk, 0, 0, length)
    this.#unread.append(chunk)
    // Further reads are processed at once, so that backpressure applies to them.
    if (!wasIdle) return this.#advance()
    this.#since = this.#listener.sweeps
    if (HttpConnection.#batch.push(this) === 1) setImmediate(HttpConnection.#advanceBatch)
  }

  static #advanceBatch(): void {
    const batch = HttpConnection.#batch
    HttpConnection.#batch = []
    for (let at = 0; at < batch.length; at += CORKED_CONNECTIONS_MAX) {
      const group = batch.slice(at, at + CORKED_CONNECTIONS_MAX)
      for (const connection of group) connection.#socket.cork()
      for (const connection of group) connection.#advance()
      for (const connection of group) connection.#socket.uncork()
    }
  }

  /** Processes as much of the buffered input as possible. */
  #advance(): void {
    if (this.#advancing || this.#yielding) return
    this.#advancing = true
    let corked = false
    let handled = 0
    while (!this.#ending && !this.#socket.destroyed) {
      if (this.#incoming !== undefined) {
        if (!this.#readBody(this.#incoming)) break
      } else if (this.#responding || this.#needsDrain || !this.#readHead()) break
      else if (!corked && this.#unread.bytes.length > 0) {
        // Pipelined requests: coalesce their responses.
        corked = true
        this.#socket.cork()
      } else if (++handled === PIPELINED_BATCH_MAX) {
        this.#yield()
        break
      }
    }
    if (corked) this.#socket.uncork()
    this.#advancing = false
    this.#updateBackpressure()
  }

  #yield(): void {
    this.#yielding = true
    setImmediate(() => {
      this.#yielding = false
      this.#advance()
    })
  }

  #updateBackpressure(): void {
    const full = this.#incoming === undefined ? this.#unread.bytes.length > UNREAD_BYTES_MAX : this.#streamIsFull()
    const busy = this.#responding || this.#needsDrain || this.#yielding
    const hold = ((full && busy) || this.#bodyMustWait()) && !this.#ending
    if (hold === this.#paused) return
    this.#paused = hold
    if (hold) this.#socket.pause()
    else this.#socket.resume()
  }

  #streamIsFull(): boolean {
    return this.#incoming?.mode === 'stream' && this.#request?.chunks?.full === true
  }

  #bodyMustWait(): boolean {
    return this.#incoming?.mode === 'collect' && !this.#listener.bodyBudget.mayGrow(this)
  }

  /** @returns false if more input is needed */
  #readHead(): boolean {
    const unread = this.#unread.bytes
    if (unread.length === 0 && !this.#halfClosed) return false
    const end = headEnd(unread, this.#scanned)
    const { headBytesMax } = this.#listener
    if (end < 0 || end > headBytesMax) {
      this.#scanned = Math.max(0, unread.length - 2)
      if (unread.length > headBytesMax) this.#reject(TOO_LARGE)
      else if (this.#halfClosed) this.#close()
      else if (unread.length > 0) this.#checkFirstLine()
      if (unread.length > UNCOUNTED_BYTES_MAX && !this.#ending) this.#held().holdHead(unread.buffer.byteLength)
      return false
    }
    const head = this.#parser.parse(unread.toString('latin1', 0, end))
    this.#unread.consume(end)
    this.#scanned = 0
    if (head instanceof HeadError) this.#reject(head)
    else {
      if (end > UNCOUNTED_BYTES_MAX) this.#held().holdHead(end + HEADER_STRING_BYTES * head.headers.length)
      if (!this.#ending) this.#begin(head)
    }
    return true
  }

  /** Rejects a client that speaks another protocol right away, without waiting for complete headers. */
  #checkFirstLine(): void {
    const unread = this.#unread.bytes
    const lf = unread.indexOf(10)
    if (lf < 0) return
    const line = parseRequestLine(unread.toString('latin1', 0, lf + 1))
    if (line instanceof HeadError) this.#reject(line)
  }

  #begin(head: RequestHead): void {
    const request = new Request(head, this.#socket)
    this.#request = request
    this.#persistent = head.persistent
    this.#discarded = 0
    this.#lingers = false
    if (head.length === 0 && head.expect !== 'other') return this.#dispatch(request)

    const bytesMax = this.#listener.bodyBytesMax(head.method, head.url)
    if (head.expect === 'other' || (head.expect === 'continue' && head.length > bytesMax)) {
      // The client may or may not send the body now, so the connection cannot be reused.
      this.#persistent = false
      this.#lingers = true
      request.tooLarge = head.length > bytesMax
      if (request.tooLarge) this.#report('bodySize')
      if (head.expect === 'continue') return this.#dispatch(request)
      this.#responding = true
      return this.#reply({ status: 417, headers: [] })
    }
    if (head.expect === 'continue') this.#socket.write(CONTINUE, 'latin1')
    const chunked = head.length < 0 ? new ChunkedReader() : undefined
    const { length } = head
    const incoming: Incoming = { mode: 'collect', remaining: length, chunked, collected: undefined, length, bytesMax }
    this.#incoming = incoming
    if (bytesMax === Number.POSITIVE_INFINITY) {
      incoming.mode = 'stream'
      request.chunks = new BodyStream(() => this.#updateBackpressure())
      this.#dispatch(request)
    } else if (head.length > bytesMax) this.#rejectBody(request, incoming)
  }

  /** Responds immediately and discards the rest of the body. */
  #rejectBody(request: Request, incoming: Incoming): void {
    incoming.mode = 'discard'
    incoming.collected = undefined
    this.#releaseRequest()
    request.tooLarge = true
    this.#report('bodySize')
    this.#dispatch(request)
  }

  /** @returns whether the body is complete */
  #readBody(incoming: Incoming): boolean {
    const unread = this.#unread.bytes
    const { chunked } = incoming
    let end: number | undefined
    if (chunked === undefined) {
      end = Math.min(incoming.remaining, unread.length)
      incoming.remaining -= end
      if (end > 0) this.#onBodyData(incoming, end === unread.length ? unread : unread.subarray(0, end))
    } else end = chunked.read(unread, (data) => this.#onBodyData(incoming, data))
    if (incoming.mode === 'collect') this.#holdBody(incoming)
    if (this.#ending) return false
    if (end === undefined) {
      this.#onMalformedBody(incoming)
      return true
    }
    this.#unread.consume(end)
    if (chunked === undefined ? incoming.remaining > 0 : !chunked.done) {
      if (this.#halfClosed) this.#onTruncatedBody(incoming)
      return false
    }
    this.#incoming = undefined
    const request = this.#request
    if (request === undefined) this.#idleOrClose()
    else if (incoming.mode === 'stream') request.chunks!.end()
    else if (incoming.mode === 'collect') {
      const { collected = request.body } = incoming
      request.body = collected instanceof ByteCollector ? Buffer.concat(collected.takeParts()) : collected
      this.#dispatch(request)
    }
    return true
  }

  #onBodyData(incoming: Incoming, data: Buffer): void {
    if (incoming.mode === 'stream') {
      // A streamed body has no size or total time limit; it times out only when it stalls.
      this.#since = this.#listener.sweeps
      return this.#request!.chunks!.push(data)
    }
    if (incoming.mode === 'discard') {
      this.#lingers = true
      return this.#discard(data.length)
    }
    if ((incoming.collected?.length ?? 0) + data.length > incoming.bytesMax) this.#rejectBody(this.#request!, incoming)
    else if (data.length === incoming.length) incoming.collected = data
    else {
      if (!(incoming.collected instanceof ByteCollector)) incoming.collected = new ByteCollector()
      incoming.collected.append(data)
    }
  }

  #holdBody({ collected, length }: Incoming): void {
    const bytes = collected?.length ?? 0
    if (bytes <= UNCOUNTED_BYTES_MAX) return
    this.#listener.bodyBudget.hold(this, bytes, length)
    this.#held().holdBody(bytes)
  }

  /** Handles malformed chunked encoding. The framing is lost, so the connection cannot be reused. */
  #onMalformedBody({ mode }: Incoming): void {
    this.#incoming = undefined
    this.#releaseRequest()
    this.#persistent = false
    this.#unread.clear()
    if (mode === 'stream') this.#request!.chunks!.fail(new Error('malformed chunked encoding'))
    if (this.#responding) return
    if (mode === 'discard') return this.#end()
    this.#responding = true
    const headers = ['Content-Type', 'text/plain; charset=utf-8']
    this.#reply({ status: 500, headers, body: 'malformed chunked encoding' })
  }

  #discard(bytes: number): void {
    this.#discarded += bytes
    if (this.#discarded > DISCARD_BYTES_MAX) this.destroy()
  }

  #dispatch(request: Request): void {
    this.#responding = true
    let result: HttpResponse | Promise<HttpResponse>
    try {
      result = this.#listener.handle(request)
    } catch {
      result = internalError()
    }
    if (result instanceof Promise) {
      if (this.#halfClosed) this.#startHalfCloseTimer()
      result.then(this.#settle, this.#onHandlerError)
    } else this.#reply(result)
  }

  #reply(response: HttpResponse): void {
    const request = this.#request
    if (request === undefined || this.#socket.destroyed) return
    if (response.close || this.#listener.closing) this.#persistent = false
    const { body } = response
    if (typeof body === 'object' && !(body instanceof Uint8Array)) this.#replyInChunks(request, response, body)
    else {
      const large = sendResponse(this.#socket, this.#framing(request), response, body)
      if (large === undefined) return this.#finish()
      this.#beginSending(large.length)
      void writeInPieces(this.#socket, large).then(() => this.#finish())
    }
  }

  #beginSending(heldBytes: number): void {
    this.#sending = true
    clearTimeout(this.#timer)
    this.#held().holdResponse(heldBytes)
  }

  #framing({ method, minor }: Request): Framing {
    return { method, minor, persistent: this.#persistent }
  }

  /**
   * The status is already sent when the body generator runs. If it fails, the connection is destroyed, so that the
   * client cannot mistake a truncated body for a complete one.
   */
  #replyInChunks(request: Request, response: HttpResponse, chunks: BodyChunks): void {
    if (!supportsChunked(request)) this.#persistent = false
    const framing = this.#framing(request)
    if (request.method === 'HEAD') {
      sendChunkedHead(this.#socket, framing, response)
      request.abort()
      return this.#finish()
    }
    const heldBytes = streamBytes(response)
    if (!response.live) this.#beginSending(heldBytes)
    sendChunks(this.#socket, framing, response, chunks, (bytes) => this.#held().holdResponse(heldBytes + bytes)).then(
      () => this.#finish(),
      () => this.destroy(),
    )
  }

  #drained(): void {
    if (!this.#needsDrain) return
    this.#needsDrain = false
    this.#transfers?.holdResponse(0)
    this.#advance()
  }

  /** Called when the response has been sent. */
  #finish(): void {
    if (this.#socket.destroyed) return
    this.#responding = false
    this.#sending = false
    this.#request = undefined
    this.#releaseRequest()
    // Before the socket is ended, after which it no longer reports this.
    if (this.#socket.writableNeedDrain) {
      this.#needsDrain = true
      this.#held().holdResponse(this.#socket.writableLength)
    } else this.#transfers?.holdResponse(0)
    if (this.#halfClosed) clearTimeout(this.#timer)
    if (this.#incoming === undefined) this.#idleOrClose()
    else if (this.#halfClosed) this.#end()
    else this.#incoming.mode = 'discard'
    this.#advance()
  }

  /** Goes idle until the next request, or closes after the last one. */
  #idleOrClose(): void {
    const over = !this.#persistent || (this.#halfClosed && this.#unread.bytes.length === 0)
    if (over) return this.#lingers || this.#unread.bytes.length > 0 ? this.#end() : this.#close()
    if (this.#unread.bytes.length > 0) this.#since = this.#listener.sweeps
    else this.#since = 0
  }

  #report(limit: keyof typeof HTTP_LIMITS): void {
    this.#listener.reportLimit(HTTP_LIMITS[limit], { client: this.#socket.remoteAddress })
  }

  #reject({ status, text }: HeadError): void {
    if (status === TOO_LARGE.status) this.#report('headerSize')
    const headers = 'Content-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n'
    this.#socket.write(`HTTP/1.1 ${status}\r\n${headers}${text}`, 'latin1')
    this.#end()
  }

  /**
   * Lingering close: half-closes, then discards input until the client closes too or `LINGER_MS` has passed. Closing
   * earlier would make the kernel reset the connection, and the client could lose the response (RFC 9112 section 9.6).
   */
  #end(): void {
    this.#stop()
    this.#socket.end(() => {
      if (!this.#socket.destroyed) this.#timer = setTimeout(() => this.destroy(), LINGER_MS)
    })
  }

  /** Closes after the final response, when the client is not known to be sending. */
  #close(): void {
    this.#stop()
    this.#socket.destroySoon()
  }

  #stop(): void {
    this.#ending = true
    this.#unread.clear()
    this.#incoming = undefined
    this.#releaseRequest()
    this.#updateBackpressure()
  }

  #halfClose(): void {
    this.#halfClosed = true
    if (this.#incoming !== undefined) this.#onTruncatedBody(this.#incoming)
    if (!this.#responding) this.#advance()
    else if (!this.#sending) this.#startHalfCloseTimer()
  }

  /**
   * The body was truncated by a half-close. Destroys the connection, unless the body was being discarded and a response
   * is in progress.
   */
  #onTruncatedBody({ mode }: Incoming): void {
    if (mode !== 'discard' || !this.#responding) this.destroy()
  }

  #startHalfCloseTimer(): void {
    this.#timer = setTimeout(() => this.destroy(), HALF_CLOSED_MS)
  }

  #onClose(): void {
    clearTimeout(this.#timer)
    this.#listener.connections.delete(this)
    this.#unread.clear()
    this.#incoming = undefined
    this.#releaseRequest()
    this.#transfers?.holdResponse(0)
    const request = this.#request
    if (request === undefined) return
    request.chunks?.fail(new Error('connection closed before the request body was complete'))
    request.abort()
    this.#request = undefined
  }
}

/** Returns a new object each time, because the headers may be appended to. */
function internalError(): HttpResponse {
  return { status: 500, headers: [] }
}
