/**
 * One HTTP/1 server connection. Requests are handled sequentially: each goes to the handler when it is complete, and
 * its response is sent before the next request is parsed. This file sequences them and applies backpressure. Heads are
 * read in head-reader.ts and bodies in incoming-body.ts; responses are written in response.ts.
 *
 * The hot path is a request without a body and a synchronous handler: it needs no promise or timer, and the response
 * is a single write.
 */
import { Buffer } from 'node:buffer'
import type { Socket } from 'node:net'
import { UNCOUNTED_BYTES_MAX } from '../../base/limits/transfer-budget.ts'
import { HeadError, REQUEST_TIMEOUT, type RequestHead, TOO_LARGE, TOO_MUCH_MEMORY } from '../../wire/http.ts'
import type { Address, BodyChunks, HttpResponse } from '../host.ts'
import { ReadBuffer } from '../net/read-buffer.ts'
import { readShared } from '../net/shared-read.ts'
import { advanceInBatch, type Batched } from './batch.ts'
import { encodeRead, isBlockingQuery, repeatWithoutWait } from './blocking.ts'
import { BodyStream } from './body-stream.ts'
import { Closer } from './closer.ts'
import { firstLineError, HeadReader } from './head-reader.ts'
import { type BodyOwner, IncomingBody } from './incoming-body.ts'
import { HTTP_LIMITS } from './limits.ts'
import type { Drain, ListenerState, ServerConnection } from './listener-state.ts'
import { Request } from './request.ts'
import {
  type Framing,
  internalError,
  sendChunkedHead,
  sendChunks,
  sendRejection,
  sendResponse,
  supportsChunked,
  writeInPieces,
} from './response.ts'
import { type RequestOwner, SocketTransfers } from './socket-transfers.ts'
import { streamBytes } from './stream-bytes.ts'

/** Maximum buffered bytes of pipelined requests; beyond it the socket is paused. */
const UNREAD_BYTES_MAX = 64 << 10
/** Maximum pipelined requests handled before yielding to the event loop. */
const PIPELINED_BATCH_MAX = 50
/** After a read with more chunks, the next waits for a later event loop tick. Node would do 32 in a row. */
const READ_CHUNKS_MAX = 256
/** The heap cost of a header's name or value, besides its text. */
const HEADER_STRING_BYTES = 32
/** How long a restart waits for the response to a read. */
const DRAIN_PATIENCE_MS = 200
const WRITE_METHOD = /^(?:PUT|POST|DELETE) /
const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'

export class HttpConnection implements ServerConnection, Batched, BodyOwner, RequestOwner {
  readonly socket: Socket
  readonly #listener: ListenerState
  readonly #closer: Closer
  readonly #unread = new ReadBuffer()
  readonly #heads = new HeadReader()
  /** The value of `listener.sweeps`, the coarse timeout clock, when the current request began; 0 between requests. */
  #since = 0
  activeAt = 0
  #request: Request | undefined
  #incoming: IncomingBody | undefined
  /** The handler has the request, and the response is not fully sent. */
  #responding = false
  /**
   * Set while a chunked or large response is being sent. The progress of a finite one shows that the client is alive,
   * so the half-close timeout does not apply.
   */
  #sending: 'finite' | 'live' | undefined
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
  /** Undefined until the connection first holds more than a small request or response. */
  #transfers: SocketTransfers | undefined
  /** It has been kept alive after a response. */
  #isReused = false
  readonly #openedAt: number
  /** Its blocking query runs a second time, for a drain. */
  #isRepeated = false
  readonly #settle = (response: HttpResponse) => this.#guard(this.#reply, response)
  readonly #onHandlerError = () => this.#settle(internalError())

  constructor(listener: ListenerState, socket: Socket) {
    this.#listener = listener
    this.activeAt = this.#openedAt = listener.sweeps
    this.socket = socket
    this.#closer = new Closer(socket, listener.expendable)
    listener.connections.add(this)
    readShared(socket, (buffer, length) => this.#onRead(buffer, length))
    socket.on('end', () => this.#guard(this.#halfClose))
    socket.on('drain', () => this.#guard(this.#drained))
    // The error itself does not matter: `close` follows.
    socket.on('error', () => {})
    socket.on('close', (hadError: boolean) => {
      if (hadError) this.#guard(this.#handleUnreadWrite)
      this.#guard(this.#onClose)
    })
  }

  isIdle(): boolean {
    return this.#since === 0
  }

  closeWhenIdle(): void {
    if (this.#since !== 0 && !(this.#ending && this.socket.writableFinished)) return
    if (this.socket.writableLength === 0) this.destroy()
    // The client is still reading the last response.
    else if (!this.#ending) this.#close()
  }

  destroy(): void {
    this.socket.destroy()
  }

  expire(headerSweeps: number, requestSweeps: number, responseSweeps: number): void {
    if (this.socket.writableLength > 0 && this.#held().unreadSweeps(this.#listener.sweeps) > responseSweeps) {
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

  finiteRequests(): Request[] {
    return this.#request === undefined || this.#sending === 'live' ? [] : [this.#request]
  }

  get remote(): Address {
    return { host: this.socket.remoteAddress ?? '', port: this.socket.remotePort ?? 0 }
  }

  clientProgress(): number | undefined {
    const { bytesRead, bytesWritten, writableLength } = this.socket
    const isReceiving = this.#request === undefined ? !this.isIdle() : this.#incoming !== undefined && !this.#paused
    // The next program gets an incomplete head, unless it is encrypted.
    const mustArrive = isReceiving && (this.#incoming !== undefined || this.#listener.refusesKeepAlive)
    return mustArrive || writableLength > 0 ? bytesRead + bytesWritten - writableLength : undefined
  }

  mayLoseNextRequest(): boolean {
    return this.#listener.refusesKeepAlive && this.#isReused && this.isIdle()
  }

  drain({ elapsedMs, keep }: Drain): void {
    const request = this.#request
    if (this.#sending === 'live') return request?.abort()
    if (this.#sending !== undefined || this.#incoming !== undefined || this.socket.writableLength > 0) return
    if (this.#ending || this.socket.destroyed) return
    const isSlowRead = request?.method === 'GET' && elapsedMs > DRAIN_PATIENCE_MS
    if (this.#listener.holdsRequests && (request === undefined || isSlowRead)) {
      while (this.socket.readableLength > 0) this.socket.read()
      keep(this.socket, Buffer.concat([...(request ? [encodeRead(request)] : []), this.#unread.bytes]))
    } else if (request === undefined) {
      // A client that has just connected is about to send a request.
      if (this.#isReused || this.#listener.sweeps > this.#openedAt + 1) this.closeWhenIdle()
    } else if (isBlockingQuery(request) && !this.#isRepeated) {
      this.#isRepeated = true
      repeatWithoutWait(this.#listener.handle, request).then(this.#settle, this.#onHandlerError)
    }
  }

  /** Sends `response` and closes without parsing any input. */
  rejectWith(response: string): void {
    this.socket.write(response, 'latin1')
    this.#end()
  }

  /** Runs the method that handles an event. An exception ends only this connection. */
  #guard<T = undefined>(method: (argument: T) => void, argument?: T): void {
    try {
      method.call(this, argument as T)
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    const client = this.socket.remoteAddress
    this.destroy()
    this.#listener.contain('connection', error, { client })
  }

  #held(): SocketTransfers {
    this.#transfers ??= new SocketTransfers(this.#listener.transfers, this.socket, this)
    return this.#transfers
  }

  /** A request that its handler has is aborted only if it is a read. */
  shedRequest(): boolean {
    if (!this.#responding) this.#reject(TOO_MUCH_MEMORY)
    else if (this.#request?.method === 'GET') this.destroy()
    else return false
    return true
  }

  #onRead(buffer: Buffer, length: number): void {
    if (this.#ending) return this.#closer.onDiscarded(length)
    const wasIdle = this.#since === 0
    // Only a request's first read comes from Node's pool: each retained slice would keep a whole pool alive.
    const chunk = wasIdle ? Buffer.allocUnsafe(length) : Buffer.allocUnsafeSlow(length)
    buffer.copy(chunk, 0, 0, length)
    this.#unread.append(chunk)
    // Further reads are processed at once, so that backpressure applies to them.
    if (!wasIdle) return this.advance()
    this.#since = this.#listener.sweeps
    advanceInBatch(this)
  }

  /** Processes as much of the buffered input as possible. */
  advance(): void {
    if (!this.#advancing && !this.#yielding) this.#guard(this.#process)
  }

  #process(): void {
    this.#advancing = true
    let corked = false
    let handled = 0
    while (!this.#ending && !this.socket.destroyed) {
      if (this.#incoming !== undefined) {
        if (!this.#readBody(this.#incoming)) break
      } else if (this.#responding || this.#needsDrain || this.#listener.holdsRequests || !this.#readHead()) break
      else if (!corked && this.#unread.bytes.length > 0) {
        // Pipelined requests: coalesce their responses.
        corked = true
        this.socket.cork()
      } else if (++handled === PIPELINED_BATCH_MAX || (corked && !this.#listener.scheduler.hasTime())) {
        this.#yield()
        break
      }
    }
    if (corked) this.socket.uncork()
    this.#advancing = false
    this.updateBackpressure()
  }

  #yield(): void {
    this.#yielding = true
    setImmediate(() => {
      this.#yielding = false
      advanceInBatch(this)
    })
  }

  updateBackpressure(): void {
    const full = this.#incoming === undefined ? this.#unread.bytes.length > UNREAD_BYTES_MAX : this.#streamIsFull()
    const busy = this.#responding || this.#needsDrain || this.#yielding
    const bodyWaits = this.#transfers?.mustWait === true || (this.#yielding && this.#incoming !== undefined)
    const hold = ((full && busy) || bodyWaits) && !this.#ending
    if (hold === this.#paused) return
    this.#paused = hold
    if (hold) this.socket.pause()
    else this.socket.resume()
  }

  #streamIsFull(): boolean {
    return this.#incoming?.mode === 'stream' && this.#request?.chunks?.full === true
  }

  /** @returns false if more input is needed */
  #readHead(): boolean {
    if (this.#unread.bytes.length === 0 && !this.#halfClosed) return false
    const head = this.#heads.read(this.#unread, this.#listener.headBytesMax)
    if (head === undefined) this.#onIncompleteHead()
    else if (head instanceof HeadError) this.#reject(head)
    else {
      const { headBytes } = this.#heads
      if (headBytes > UNCOUNTED_BYTES_MAX) this.#held().holdHead(headBytes + HEADER_STRING_BYTES * head.headers.length)
      if (!this.#ending) this.#begin(head)
    }
    return head !== undefined
  }

  #onIncompleteHead(): void {
    if (this.#halfClosed) return this.#close()
    const unread = this.#unread.bytes
    const error = firstLineError(unread)
    if (error !== undefined) this.#reject(error)
    else if (unread.length > UNCOUNTED_BYTES_MAX) this.#held().receive(unread.buffer.byteLength, -1)
  }

  #begin(head: RequestHead): void {
    const request = new Request(head, this.socket)
    this.#request = request
    this.#persistent = head.persistent
    this.#closer.onRequest()
    if (head.length === 0 && head.expect !== 'other') return this.#dispatch(request)

    const bytesMax = this.#listener.bodyBytesMax(head.method, head.url)
    if (head.expect === 'other' || (head.expect === 'continue' && head.length > bytesMax)) {
      // The client may or may not send the body now, so the connection cannot be reused.
      this.#persistent = false
      this.#closer.lingers = true
      request.tooLarge = head.length > bytesMax
      if (request.tooLarge) this.#report('bodySize')
      if (head.expect === 'continue') return this.#dispatch(request)
      this.#responding = true
      return this.#reply({ status: 417, headers: [] })
    }
    if (head.expect === 'continue') this.socket.write(CONTINUE, 'latin1')
    const incoming = new IncomingBody(this, head.length, bytesMax)
    this.#incoming = incoming
    if (incoming.mode === 'stream') {
      request.chunks = new BodyStream(() => this.updateBackpressure())
      this.#dispatch(request)
    } else if (incoming.mode === 'discard') this.onTooLarge()
    else if (head.length > UNCOUNTED_BYTES_MAX && this.#listener.refusesBody?.(request)) {
      incoming.discard()
      // No handler may take the body for an empty one.
      request.isBodyRefused = request.tooLarge = true
      this.#dispatch(request)
    }
  }

  /** Responds immediately, while the rest of the body is discarded. */
  onTooLarge(): void {
    const request = this.#request!
    this.#transfers?.releaseRequest()
    request.tooLarge = true
    this.#report('bodySize')
    this.#dispatch(request)
  }

  onStreamed(data: Buffer): void {
    // A streamed body has no size or total time limit; it times out only when it stalls.
    this.#since = this.#listener.sweeps
    this.#request!.chunks!.push(data)
  }

  onDiscarded(bytes: number): void {
    this.#closer.onDiscarded(bytes)
  }

  /** @returns whether the body is complete */
  #readBody(incoming: IncomingBody): boolean {
    const end = incoming.read(this.#unread.bytes)
    if (incoming.mode === 'collect') this.#holdBody(incoming)
    if (this.#ending) return false
    if (end === undefined) {
      this.#onMalformedBody(incoming)
      return true
    }
    this.#unread.consume(end)
    if (!incoming.isComplete) {
      if (this.#halfClosed) this.#onTruncatedBody(incoming)
      else if (incoming.lastChunks > READ_CHUNKS_MAX) this.#yield()
      return false
    }
    this.#incoming = undefined
    const request = this.#request
    if (request === undefined) this.#idleOrClose()
    else if (incoming.mode === 'stream') request.chunks!.end()
    else if (incoming.mode === 'collect') {
      request.body = incoming.take() ?? request.body
      if (this.#transfers?.hasWaited) this.#dispatchUnlessClosed(request)
      else this.#dispatch(request)
    }
    return true
  }

  /**
   * While a request waits for memory, a close behind it is not read either. Its client may have timed out long ago, and
   * sent a later write that this one must not overwrite.
   */
  #dispatchUnlessClosed(request: Request): void {
    this.#responding = true
    const decide = () => {
      if (this.socket.destroyed) return
      if (this.#halfClosed) this.#reject(TOO_MUCH_MEMORY)
      else this.#dispatch(request)
    }
    // The socket is polled once between the two.
    setImmediate(() => setImmediate(() => this.#guard(decide)))
  }

  #holdBody({ collectedBytes, dueBytes, isComplete }: IncomingBody): void {
    if (collectedBytes <= UNCOUNTED_BYTES_MAX) return
    if (isComplete) this.#held().holdBody(collectedBytes)
    else this.#held().receive(collectedBytes, dueBytes)
  }

  /** Handles malformed chunked encoding. The framing is lost, so the connection cannot be reused. */
  #onMalformedBody({ mode }: IncomingBody): void {
    this.#incoming = undefined
    this.#transfers?.releaseRequest()
    this.#persistent = false
    this.#unread.clear()
    if (mode === 'stream') this.#request!.chunks!.fail(new Error('malformed chunked encoding'))
    if (this.#responding) return
    if (mode === 'discard') return this.#end()
    this.#responding = true
    const headers = ['Content-Type', 'text/plain; charset=utf-8']
    this.#reply({ status: 500, headers, body: 'malformed chunked encoding' })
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
      this.#closer.onWaiting()
      if (this.#halfClosed) this.#closer.onHalfClose(request)
      result.then(this.#settle, this.#onHandlerError)
    } else this.#reply(result)
  }

  #reply(response: HttpResponse): void {
    const request = this.#request
    if (request === undefined || this.#sending !== undefined || this.socket.destroyed) return
    if (response.close || this.#listener.closing || this.#listener.refusesKeepAlive) this.#persistent = false
    const { body } = response
    if (typeof body === 'object' && !(body instanceof Uint8Array)) this.#replyInChunks(request, response, body)
    else {
      const large = sendResponse(this.socket, this.#framing(request), response, body)
      if (large === undefined) return this.#finish()
      this.#beginSending(large.length)
      this.#finishAfter(writeInPieces(this.socket, large))
    }
  }

  #beginSending(heldBytes: number): void {
    this.#sending = 'finite'
    this.#closer.cancelTimer()
    this.#held().holdResponse(heldBytes)
  }

  #framing({ method, minor }: Request): Framing {
    return { method, minor, persistent: this.#persistent }
  }

  #replyInChunks(request: Request, response: HttpResponse, chunks: BodyChunks): void {
    if (!supportsChunked(request)) this.#persistent = false
    const framing = this.#framing(request)
    if (request.method === 'HEAD') {
      sendChunkedHead(this.socket, framing, response)
      request.abort()
      return this.#finish()
    }
    const heldBytes = streamBytes(response)
    if (response.live) {
      this.#sending = 'live'
      if (this.#halfClosed) this.#closer.closeSoon()
    } else this.#beginSending(heldBytes)
    const onUnsent = (bytes: number) => this.#held().holdResponse(heldBytes + bytes)
    this.#finishAfter(sendChunks(this.socket, framing, response, chunks, onUnsent))
  }

  #finishAfter(sending: Promise<void>): void {
    sending.then(() => this.#finish()).catch((error: unknown) => this.#fail(error))
  }

  #drained(): void {
    if (!this.#needsDrain) return
    this.#needsDrain = false
    this.#transfers?.holdResponse(0)
    this.advance()
  }

  /** Called when the response has been sent. */
  #finish(): void {
    if (this.socket.destroyed) return
    this.#responding = false
    this.#sending = undefined
    this.#request = undefined
    this.#transfers?.releaseRequest()
    // Before the socket is ended, after which it no longer reports this.
    if (this.socket.writableNeedDrain) {
      this.#needsDrain = true
      this.#held().holdResponse(this.socket.writableLength)
    } else this.#transfers?.holdResponse(0)
    if (this.#halfClosed) this.#closer.cancelTimer()
    if (this.#incoming === undefined) this.#idleOrClose()
    else if (this.#halfClosed) this.#end()
    else this.#incoming.discard()
    this.advance()
  }

  /** Goes idle until the next request, or closes after the last one. */
  #idleOrClose(): void {
    if (this.#listener.closing) this.#persistent = false
    const over = !this.#persistent || (this.#halfClosed && this.#unread.bytes.length === 0)
    if (over) return this.#closer.lingers || this.#unread.bytes.length > 0 ? this.#end() : this.#close()
    if (this.#unread.bytes.length > 0) this.#since = this.#listener.sweeps
    else this.#since = 0
    this.#isReused = true
    this.activeAt = this.#listener.sweeps
  }

  #report(limit: keyof typeof HTTP_LIMITS): void {
    this.#listener.reportLimit(HTTP_LIMITS[limit], { client: this.socket.remoteAddress })
  }

  #reject(error: HeadError): void {
    if (error.status === TOO_LARGE.status) this.#report('headerSize')
    sendRejection(this.socket, error)
    this.#end()
  }

  /** Closes while the client may still be sending. */
  #end(): void {
    this.#stop()
    this.#closer.linger()
  }

  /** Closes after the final response, when the client is not known to be sending. */
  #close(): void {
    this.#stop()
    this.socket.destroySoon()
  }

  #stop(): void {
    this.#ending = true
    this.#unread.clear()
    this.#incoming = undefined
    this.#transfers?.releaseRequest()
    this.updateBackpressure()
  }

  #halfClose(): void {
    this.#halfClosed = true
    if (this.#incoming !== undefined) this.#onTruncatedBody(this.#incoming)
    if (!this.#responding) return this.advance()
    if (this.socket.destroyed) return
    if (this.#sending === 'live') this.#closer.closeSoon()
    else if (this.#sending === undefined) this.#closer.onHalfClose(this.#request!)
  }

  /**
   * The body was truncated by a half-close. Destroys the connection, unless the body was being discarded and a response
   * is in progress.
   */
  #onTruncatedBody({ mode }: IncomingBody): void {
    if (mode !== 'discard' || !this.#responding) this.destroy()
  }

  /**
   * A client that closes with unread input, such as a TLS session ticket, resets the connection. The write that it sent
   * before may still be waiting for its batch.
   */
  #handleUnreadWrite(): void {
    const isWrite = WRITE_METHOD.test(this.#unread.bytes.toString('latin1', 0, 7))
    // A connection that was reset before it was accepted has no address by which to authorize it.
    if (!isWrite || this.#request !== undefined || this.#incoming !== undefined || !this.socket.remoteAddress) return
    if (this.#readHead() && this.#incoming !== undefined) this.#readBody(this.#incoming)
    const request = this.#request as Request | undefined
    if (request === undefined || request.chunks !== undefined) return
    this.#request = undefined
    request.halfClose()
    // The handler first decodes the body and makes its call.
    setImmediate(() => this.#guard(() => request.abort()))
  }

  #onClose(): void {
    this.#closer.cancelTimer()
    this.#listener.connections.delete(this)
    this.#unread.clear()
    this.#incoming = undefined
    this.#transfers?.releaseRequest()
    this.#transfers?.holdResponse(0)
    const request = this.#request
    if (request === undefined) return
    request.chunks?.fail(new Error('connection closed before the request body was complete'))
    request.abort()
    this.#request = undefined
  }
}
