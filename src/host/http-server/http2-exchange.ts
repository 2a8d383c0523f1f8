/**
 * One request and its response on an HTTP/2 stream. The request goes to the listener's handler when it is complete, or
 * at once if its body is streamed or too large. The rules for an HTTP/1.1 connection (connection.ts) apply to it.
 *
 * The hot path is a request without a body and a synchronous handler: it needs no promise, event or timer.
 */
import { ByteCollector } from '../../base/bytes/byte-collector.ts'
import type { ArrivingRequest } from '../../base/limits/request-budget.ts'
import { UNCOUNTED_BYTES_MAX } from '../../base/limits/transfer-budget.ts'
import { httpDate } from '../../wire/http.ts'
import { ERROR } from '../../wire/http2/errors.ts'
import { type RequestHead, responseFields } from '../../wire/http2/messages.ts'
import { FIRST_CREDIT_BYTES, type ServerSession } from '../../wire/http2/session.ts'
import type { Stream, StreamHandler } from '../../wire/http2/stream.ts'
import type { Address, BodyChunks, HttpRequest, HttpResponse } from '../host.ts'
import { isBlockingQuery, repeatWithoutWait } from './blocking.ts'
import { BodyStream } from './body-stream.ts'
import { HTTP_LIMITS } from './limits.ts'
import type { ListenerState } from './listener-state.ts'
import { internalError, untilFailure } from './response.ts'
import { streamBytes } from './stream-bytes.ts'

const NO_BODY = new Uint8Array(0)
/** Flow control window for request bodies; large enough for any KV value. */
export const WINDOW_BYTES = 1 << 20
/** A flow control window, and the buffer of a `BodyStream`. */
const STREAMED_BYTES_MAX = 1280 << 10
const CONTINUE = [':status', '100']

/** The connection, as seen by its exchanges. */
export interface ExchangeOwner {
  readonly listener: ListenerState
  readonly session: ServerSession<Exchange>
  readonly remote: Address
  /** Handlers that have not returned their response, including those of reset streams. */
  runningHandlers: number
  /** The memory that the responses of its open streams hold. */
  responseBytes: number
  /** Must follow every call to the session that may produce output. */
  scheduleFlush(): void
  closeWhenIdle(): void
  /** Ends the connection after an exception, since the state of its header compression is then unknown. */
  fail(error: unknown): void
}

/** State of the request body that is being read. */
interface Incoming {
  /** The body so far. For a streamed body, the part that arrived while its reader was behind. */
  readonly buffer: ByteCollector
  readonly bytesMax: number
  /** The value of `listener.sweeps` at the start of the request, or at the last data of a streamed body. */
  since: number
  /** The listener's budget has no room for the rest. */
  mustWait: boolean
}

export class Exchange implements HttpRequest, StreamHandler, ArrivingRequest {
  readonly method: string
  readonly url: string
  readonly remote: Address
  body: Uint8Array = NO_BODY
  tooLarge = false
  chunks: BodyStream | undefined
  readonly #owner: ExchangeOwner
  readonly #stream: Stream
  readonly #head: RequestHead
  #incoming: Incoming | undefined
  #dispatched = false
  #response: 'none' | 'finite' | 'live' = 'none'
  #isRepeated = false
  #aborted = false
  #abortListeners: (() => void)[] | undefined
  /** Resumes a streamed response. */
  #wake: (() => void) | undefined
  /** What the request and the response count against the listener's budgets. */
  #requestBytes = 0
  #responseBytes = 0
  #writtenBytes = 0
  /** The sent bytes of the response at the last sweep, and the sweep that first saw this number. */
  #sent: { bytes: number; since: number } | undefined

  constructor(owner: ExchangeOwner, stream: Stream, head: RequestHead) {
    this.method = head.method
    this.url = head.url
    this.remote = owner.remote
    this.#owner = owner
    this.#stream = stream
    this.#head = head
  }

  get client(): string {
    return this.remote.host
  }

  get openStreams(): number {
    return this.#owner.session.streams.size
  }

  header(name: string): string | undefined {
    return this.#head.header(name)
  }

  headers(): readonly string[] {
    return this.#head.headers()
  }

  get isAborted(): boolean {
    return this.#aborted
  }

  onAbort(run: () => void): void {
    if (this.#aborted) queueMicrotask(run)
    else if (this.#abortListeners === undefined) this.#abortListeners = [run]
    else this.#abortListeners.push(run)
  }

  movedBytes(): number {
    return this.#requestBytes
  }

  /** A request that its handler has is aborted only if it is a read. Otherwise the client may safely retry it. */
  shed(): boolean {
    if (this.#dispatched && this.method !== 'GET') return false
    this.#owner.session.reset(this.#stream, this.#dispatched ? ERROR.cancel : ERROR.refusedStream)
    this.#owner.scheduleFlush()
    return true
  }

  begin(): void {
    this.#holdRequest(this.#head.bytes)
    if (this.#stream.closed) return
    if (this.#stream.requestEnded) return this.#dispatch()
    const { listener, session } = this.#owner
    const bytesMax = listener.bodyBytesMax(this.method, this.url)
    if ((this.#head.contentLength ?? 0) > bytesMax) return this.#rejectBody()
    if (this.header('expect')?.toLowerCase() === '100-continue') session.sendHeaders(this.#stream, CONTINUE, false)
    this.#incoming = { buffer: new ByteCollector(), bytesMax, since: listener.sweeps, mustWait: false }
    if (bytesMax !== Number.POSITIVE_INFINITY) return
    this.chunks = new BodyStream(() => this.#updateBackpressure())
    this.#dispatch()
  }

  onData(data: Buffer): void {
    const incoming = this.#incoming
    if (incoming === undefined) return
    const { listener } = this.#owner
    const bytes = incoming.buffer.length + data.length
    if (bytes > incoming.bytesMax) return this.#rejectBody()
    const { contentLength } = this.#head
    // Most bodies are one frame, which ends the stream.
    if (this.chunks === undefined && data.length === contentLength && this.#stream.requestEnding) this.body = data
    else incoming.buffer.append(data)
    // A streamed body has no size or total time limit; it times out only when it stalls.
    if (this.chunks !== undefined) incoming.since = listener.sweeps
    if (this.chunks !== undefined || bytes < FIRST_CREDIT_BYTES) this.#holdRequest(this.#requestBytes + data.length)
    else {
      this.#requestBytes += data.length
      const nextBytes = Math.min((contentLength ?? incoming.bytesMax) - bytes, WINDOW_BYTES)
      incoming.mustWait = !listener.transfers.requests.receive(this, this.#requestBytes, nextBytes)
    }
    this.#updateBackpressure()
  }

  onEnd(): void {
    const parts = this.#incoming?.buffer.takeParts()
    if (parts === undefined) return
    this.#incoming = undefined
    if (this.chunks === undefined) {
      this.#holdRequest(this.#requestBytes)
      if (this.#stream.closed) return
      if (parts.length > 0) this.body = Buffer.concat(parts)
      return this.#dispatch()
    }
    for (const part of parts) this.chunks.push(part)
    this.chunks.end()
  }

  onDrain(): void {
    this.#wake?.()
  }

  onClose(complete: boolean): void {
    this.#incoming = undefined
    this.#holdRequest(0)
    this.#holdResponse(0)
    this.chunks?.fail(new Error('stream closed before the request body was complete'))
    this.#wake?.()
    if (!complete) this.#abort()
  }

  resume(): void {
    if (this.#incoming !== undefined) this.#incoming.mustWait = false
    this.#updateBackpressure()
  }

  get isLive(): boolean {
    return this.#response === 'live'
  }

  /** Ends a live stream or a blocking query in the normal way, before a restart. */
  finishEarly(): void {
    if (this.isLive) return this.#abort()
    if (!this.#dispatched || this.#response !== 'none' || this.#isRepeated || !isBlockingQuery(this)) return
    this.#isRepeated = true
    this.#await(repeatWithoutWait(this.#owner.listener.handle, this))
  }

  /** Cancels the stream if its request body is late, or the client has stopped reading its response. */
  expire(requestSweeps: number, responseSweeps: number): void {
    const { listener, session } = this.#owner
    const incoming = this.#incoming
    // A streamed body that is paused by our own backpressure does not time out.
    if (incoming !== undefined && this.chunks?.full) incoming.since = listener.sweeps
    const since = incoming?.since ?? this.#stalledSince()
    if (listener.sweeps - since <= (incoming === undefined ? responseSweeps : requestSweeps)) return
    const limit = incoming === undefined ? HTTP_LIMITS.streamTimeout : HTTP_LIMITS.requestTimeout
    listener.reportLimit(limit, { client: this.remote.host })
    session.reset(this.#stream, ERROR.cancel)
    this.#owner.scheduleFlush()
  }

  /** A response that waits for its source, such as an idle event stream, is not stalled. */
  #stalledSince(): number {
    const { sweeps } = this.#owner.listener
    const { queuedBytes } = this.#stream
    if (queuedBytes === 0) return sweeps
    const bytes = this.#writtenBytes - queuedBytes
    if (this.#sent?.bytes !== bytes) this.#sent = { bytes, since: sweeps }
    return this.#sent.since
  }

  /** This can reset the stream. */
  #holdRequest(bytes: number): void {
    const wasCounted = this.#requestBytes > UNCOUNTED_BYTES_MAX
    this.#requestBytes = bytes
    if (!wasCounted && bytes <= UNCOUNTED_BYTES_MAX) return
    const { requests } = this.#owner.listener.transfers
    // A streamed body is passed on, so only a window of it is held.
    const held = this.chunks === undefined ? bytes : Math.min(bytes, STREAMED_BYTES_MAX)
    requests.hold(this, held)
  }

  /** A body counts in full until its last byte is sent, since its remainder keeps all of it alive. */
  #holdResponse(bytes: number): void {
    const counted = this.#owner.listener.transfers.responses.counted(bytes)
    this.#owner.responseBytes += counted - this.#responseBytes
    this.#responseBytes = counted
  }

  #write(bytes: Uint8Array, otherBytes = 0): void {
    if (this.#stream.closed) return
    this.#writtenBytes += bytes.length
    this.#holdResponse(otherBytes + bytes.length)
    this.#owner.session.write(this.#stream, bytes)
  }

  #updateBackpressure(): void {
    if (this.#incoming === undefined) return
    const { buffer, mustWait } = this.#incoming
    const { chunks } = this
    if (chunks !== undefined && !chunks.full) for (const part of buffer.takeParts()) chunks.push(part)
    this.#owner.session.setPaused(this.#stream, chunks?.full ?? mustWait)
    this.#owner.scheduleFlush()
  }

  /** Responds immediately and discards the rest of the body. */
  #rejectBody(): void {
    const { listener } = this.#owner
    this.#incoming = undefined
    this.tooLarge = true
    listener.reportLimit(HTTP_LIMITS.bodySize, { client: this.remote.host })
    this.#holdRequest(0)
    this.#dispatch()
  }

  #dispatch(): void {
    this.#dispatched = true
    let result: HttpResponse | Promise<HttpResponse>
    try {
      result = this.#owner.listener.handle(this)
    } catch {
      result = internalError()
    }
    if (result instanceof Promise) this.#await(result)
    else this.#reply(result)
  }

  #await(result: Promise<HttpResponse>): void {
    this.#owner.runningHandlers += 1
    result.then(
      (response) => this.#settle(response),
      () => this.#settle(internalError()),
    )
  }

  #settle(response: HttpResponse): void {
    this.#owner.runningHandlers -= 1
    try {
      this.#reply(response)
    } catch (error) {
      this.#owner.fail(error)
    }
  }

  #reply(response: HttpResponse): void {
    const { status, headers, body = NO_BODY, close } = response
    const stream = this.#stream
    if (stream.closed || this.#response !== 'none') return
    this.#response = response.live ? 'live' : 'finite'
    const owner = this.#owner
    const { session } = owner
    const date = httpDate(Date.now())
    if (typeof body === 'object' && !(body instanceof Uint8Array)) {
      session.sendHeaders(stream, responseFields(status, headers, date, undefined), this.method === 'HEAD')
      if (this.method === 'HEAD') this.#abort()
      else void this.#sendChunks(body, streamBytes(response))
    } else {
      const bytes = typeof body === 'string' ? Buffer.from(body) : body
      const bodiless = status === 204 || status === 304
      const empty = bodiless || this.method === 'HEAD' || bytes.length === 0
      session.sendHeaders(stream, responseFields(status, headers, date, bodiless ? undefined : bytes.length), empty)
      this.#write(bytes)
      session.end(stream)
    }
    if (close || owner.listener.closing) owner.closeWhenIdle()
    owner.scheduleFlush()
  }

  /**
   * Pulls a chunk when the previous one has left, and it is its turn. If the iterator throws, the
   * stream is reset, so that the client cannot mistake a truncated body for a complete one.
   */
  async #sendChunks(chunks: BodyChunks, heldBytes: number): Promise<void> {
    const stream = this.#stream
    const owner = this.#owner
    try {
      for await (const chunk of untilFailure(chunks, () => owner.session.reset(stream, ERROR.cancel))) {
        if (stream.closed) return
        this.#write(typeof chunk === 'string' ? Buffer.from(chunk) : chunk, heldBytes)
        owner.scheduleFlush()
        if (chunk.length > 0) {
          await new Promise<void>((resolve) => {
            this.#wake = resolve
          })
        }
        await owner.listener.scheduler.turn('requests')
        if (stream.closed) return
        this.#holdResponse(heldBytes)
        owner.scheduleFlush()
      }
      owner.session.end(stream)
    } catch (error) {
      owner.fail(error)
    }
    owner.scheduleFlush()
  }

  /** Notifies the handler that the response is no longer needed. */
  #abort(): void {
    const listeners = this.#abortListeners
    this.#aborted = true
    this.#abortListeners = undefined
    for (const run of listeners ?? []) run()
  }
}
