/**
 * One HTTP/2 server connection: moves bytes between a socket and a session (wire/http2), and enforces the limits that
 * concern the whole connection. Each stream is a request (http2-exchange.ts).
 *
 * All output of one event loop tick leaves in one write, and the next write waits for it.
 */

import type { Socket } from 'node:net'
import { guarded } from '../../base/containment.ts'
import { HTTP2_STREAMS_MAX } from '../../base/limits/table.ts'
import type { Transfer } from '../../base/limits/transfer-budget.ts'
import type { Millis } from '../../base/text/units.ts'
import { type ConnectionError, ERROR } from '../../wire/http2/errors.ts'
import type { RequestHead } from '../../wire/http2/messages.ts'
import { ServerSession, type SessionHandler } from '../../wire/http2/session.ts'
import type { Stream } from '../../wire/http2/stream.ts'
import { threadClock } from '../clock.ts'
import type { Address } from '../host.ts'
import { closeWithPeer } from '../http2/session.ts'
import { readShared } from '../net/shared-read.ts'
import { Exchange, type ExchangeOwner, WINDOW_BYTES } from './http2-exchange.ts'
import { HTTP_LIMITS } from './limits.ts'
import type { Drain, ListenerState, ServerConnection } from './listener-state.ts'

/**
 * Maximum running handlers per connection. Only a client whose streams are reset faster than their handlers finish
 * reaches it (CVE-2023-44487).
 */
const HANDLERS_MAX = 4 * HTTP2_STREAMS_MAX
/** New streams are refused while this much response data is unsent. */
const QUEUED_DATA_BYTES_MAX = 64 << 20
/** The same, while the listener's budget for responses is exceeded. */
const CONGESTED_BYTES_MAX = 1 << 20
/** Input is not read while this much of headers and control frames is unsent. */
const QUEUED_FRAME_BYTES_MAX = 256 << 10
/** Response data per write. With the frame that exceeds it, it fits a buffer of 256 KiB. */
const WRITE_BYTES_MAX = 224 << 10
/** Maximum frames read before yielding to the event loop. */
const FRAMES_PER_TICK_MAX = 100
/** How long a graceful close waits for the client to acknowledge it. Later requests are refused, and safe to retry. */
const SHUTDOWN_ACK_MS: Millis = 2_000
/** The same at a restart, when other clients are waiting. */
const DRAIN_ACK_MS: Millis = 200
/** How long a client gets to read the GOAWAY after a connection error. */
const ERROR_LINGER_MS: Millis = 500

/** The connections that each listener has to flush. They share a task, which is cheaper than one each. */
const unflushed = new Map<ListenerState, Http2Connection[]>()

function flushDue(listener: ListenerState): void {
  const due = unflushed.get(listener)!
  let done = 0
  // Those that flushing schedules again wait for the next task.
  for (const count = due.length; done === 0 || (done < count && listener.scheduler.hasTime());) {
    const connection = due[done++]!
    try {
      connection.flush()
    } catch (error) {
      connection.fail(error)
    }
  }
  due.splice(0, done)
  if (due.length > 0) listener.scheduler.defer('http', () => flushDue(listener), due[0]!.scheduledAt)
  else unflushed.delete(listener)
}

export class Http2Connection implements ServerConnection, SessionHandler<Exchange>, ExchangeOwner {
  readonly listener: ListenerState
  readonly session: ServerSession<Exchange>
  readonly remote: Address
  readonly onReady: () => void
  runningHandlers = 0
  responseBytes = 0
  scheduledAt = 0
  readonly #socket: Socket
  readonly #headerBlock: Transfer
  readonly #responses: Transfer
  #scheduled = false
  #writing = false
  /** The socket is paused, and the session may have unread frames. */
  #paused = false
  #framesThisTick = 0
  /** The stream whose header block was incomplete at the last sweep, and the sweep that first saw it. */
  #pendingHeaders = { id: 0, since: 0 }
  /** The value of `listener.sweeps` when we closed our side; 0 before. */
  #endedAt = 0
  activeAt: number
  #shutdownTimer: NodeJS.Timeout | undefined
  #errorTimer: NodeJS.Timeout | undefined

  /** @param onReady called when the client's first SETTINGS frame arrives */
  constructor(listener: ListenerState, socket: Socket, onReady: () => void) {
    this.listener = listener
    this.activeAt = listener.sweeps
    this.remote = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    this.onReady = onReady
    this.#socket = socket
    const options = {
      streamsMax: HTTP2_STREAMS_MAX,
      windowBytes: WINDOW_BYTES,
      startsSmall: true,
      headerListBytesMax: listener.headBytesMax,
    }
    this.session = new ServerSession(options, this)
    const client = this.remote.host
    this.#headerBlock = { client, movedBytes: () => this.session.pendingHeaderBytes, shed: () => this.#shedHeaders() }
    this.#responses = { client, movedBytes: () => this.session.sentDataBytes, shed: () => this.#shedResponses() }
    listener.connections.add(this)
    const fail = (error: unknown) => this.fail(error)
    readShared(
      socket,
      guarded((buffer, length) => this.#onRead(buffer, length), fail),
    )
    // The error itself does not matter: `close` follows.
    socket.on('error', () => {})
    socket.on(
      'close',
      guarded(() => this.#onClose(), fail),
    )
    closeWithPeer(socket)
    this.scheduleFlush()
  }

  isIdle(): boolean {
    return this.session.streams.size === 0
  }

  closeWhenIdle(): void {
    this.session.shutdown()
    this.scheduleFlush()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  finiteRequests(): Exchange[] {
    return [...this.session.streams.values()].flatMap(({ handler }) => (handler?.isLive === false ? [handler] : []))
  }

  clientProgress(): number | undefined {
    const { streams, sentDataBytes } = this.session
    const waits = [...streams.values()].some(({ requestEnded, queuedBytes }) => !requestEnded || queuedBytes > 0)
    return waits ? this.#socket.bytesRead + sentDataBytes : undefined
  }

  drain({ elapsedMs }: Drain): void {
    for (const { handler } of this.session.streams.values()) handler?.finishEarly()
    this.closeWhenIdle()
    // A client that reads only during its requests neither acknowledges the GOAWAY nor closes its side.
    if (elapsedMs < DRAIN_ACK_MS) return
    this.#stopAccepting()
    if (this.#socket.writableFinished) this.destroy()
  }

  fail(error: unknown): void {
    this.destroy()
    this.listener.contain('connection', error, { client: this.remote.host })
  }

  expire(headerSweeps: number, requestSweeps: number, responseSweeps: number): void {
    const { session, listener } = this
    // Twice per header timeout, whatever the interval of the sweeps.
    if (listener.sweeps % Math.ceil(headerSweeps / 2) === 0) session.refillAllowance()
    for (const { handler } of session.streams.values()) handler?.expire(requestSweeps, responseSweeps)
    const id = session.pendingHeadersId
    if (id !== this.#pendingHeaders.id) this.#pendingHeaders = { id, since: listener.sweeps }
    if (id !== 0 && listener.sweeps - this.#pendingHeaders.since >= headerSweeps) {
      listener.reportLimit(HTTP_LIMITS.requestTimeout, { client: this.remote.host })
      this.destroy()
    }
    // The client does not read the last responses.
    if (this.#endedAt !== 0 && listener.sweeps - this.#endedAt > responseSweeps) this.destroy()
  }

  admits(): boolean {
    const { session } = this
    this.activeAt = this.listener.sweeps
    if (this.responseBytes > CONGESTED_BYTES_MAX) this.#holdResponses()
    const congested = this.responseBytes > CONGESTED_BYTES_MAX && this.listener.transfers.responses.isExceeded
    const overloaded =
      congested || this.runningHandlers >= HANDLERS_MAX || session.queuedDataBytes >= QUEUED_DATA_BYTES_MAX
    if (overloaded || session.streams.size + 1 >= HTTP2_STREAMS_MAX) {
      this.listener.reportLimit(HTTP_LIMITS.streams, { client: this.remote.host, max: HTTP2_STREAMS_MAX })
    }
    return !overloaded
  }

  onRequest(stream: Stream<Exchange>, head: RequestHead): void {
    stream.handler = new Exchange(this, stream, head)
    stream.handler.begin()
  }

  onHeadersTooLarge(): void {
    this.listener.reportLimit(HTTP_LIMITS.headerSize, { client: this.remote.host })
  }

  onError({ code, message }: ConnectionError): void {
    if (code === ERROR.enhanceYourCalm) {
      this.listener.reportLimit(HTTP_LIMITS.frames, { client: this.remote.host, reason: message })
    }
    this.#errorTimer = setTimeout(() => this.destroy(), ERROR_LINGER_MS)
  }

  scheduleFlush(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.scheduledAt = threadClock.now()
    const { listener } = this
    const due = unflushed.get(listener)
    if (due !== undefined) return void due.push(this)
    unflushed.set(listener, [this])
    listener.scheduler.defer('http', () => flushDue(listener))
  }

  /** Writes the output of this tick, and continues with the frames that had to wait. */
  flush(): void {
    const { session } = this
    this.#scheduled = false
    if (this.#socket.destroyed) return
    this.#write()
    this.#holdResponses()
    this.listener.transfers.requests.hold(this.#headerBlock, session.pendingHeaderBytes)
    this.#framesThisTick = 0
    // With too much output queued, the end of the current write schedules the next attempt.
    if (this.#paused && session.queuedFrameBytes < QUEUED_FRAME_BYTES_MAX) this.#readFrames()
    if (session.awaitsShutdownAck) this.#shutdownTimer ??= setTimeout(() => this.#stopAccepting(), SHUTDOWN_ACK_MS)
  }

  #holdResponses(): void {
    this.listener.transfers.responses.hold(this.#responses, this.responseBytes)
  }

  /** Resets the streams whose data waits for the client. */
  #shedResponses(): boolean {
    const waiting = [...this.session.streams.values()].filter(({ queuedBytes }) => queuedBytes > 0)
    for (const stream of waiting) this.session.reset(stream, ERROR.cancel)
    this.#holdResponses()
    this.scheduleFlush()
    return waiting.length > 0
  }

  /** A header block cannot be skipped, since it changes the state of the decoder. */
  #shedHeaders(): boolean {
    this.destroy()
    this.listener.transfers.requests.hold(this.#headerBlock, 0)
    return true
  }

  #onRead(buffer: Buffer, length: number): void {
    if (this.#endedAt !== 0 || this.#socket.destroyed) return
    const chunk = Buffer.allocUnsafe(length)
    buffer.copy(chunk, 0, 0, length)
    this.session.append(chunk)
    if (this.listener.scheduler.hasTime()) return this.#readFrames()
    this.#setPaused(true)
    this.scheduleFlush()
  }

  #readFrames(): void {
    const { session, listener } = this
    this.scheduleFlush()
    while (this.#framesThisTick < FRAMES_PER_TICK_MAX && session.queuedFrameBytes < QUEUED_FRAME_BYTES_MAX) {
      if (!session.readFrame()) return this.#setPaused(false)
      this.#framesThisTick += 1
      if (!listener.scheduler.hasTime()) break
    }
    this.#setPaused(true)
  }

  #setPaused(paused: boolean): void {
    if (paused === this.#paused) return
    this.#paused = paused
    if (paused) this.#socket.pause()
    else this.#socket.resume()
  }

  #write(): void {
    const { session } = this
    if (this.#endedAt !== 0 || (this.#writing && !session.finished)) return
    if (session.hasOutput) {
      const output = session.takeOutput(WRITE_BYTES_MAX)
      this.#writing = output.length > 0
      if (this.#writing) this.#socket.write(output, this.#onWritten)
    }
    if (!session.finished) return
    this.#endedAt = this.listener.sweeps
    session.destroy()
    // Input is discarded from now on. Leaving it unread would make the kernel reset the connection.
    this.#setPaused(false)
    this.#socket.end()
  }

  readonly #onWritten = (error?: Error | null): void => {
    // After the end, a second write may be in progress.
    if (error || this.#endedAt !== 0) return
    this.#writing = false
    this.session.recycleOutput()
    if (this.session.hasOutput || this.#paused) this.scheduleFlush()
  }

  #stopAccepting(): void {
    this.session.stopAccepting()
    this.scheduleFlush()
  }

  #onClose(): void {
    clearTimeout(this.#shutdownTimer)
    clearTimeout(this.#errorTimer)
    this.listener.connections.delete(this)
    this.session.destroy()
    this.#holdResponses()
    this.listener.transfers.requests.hold(this.#headerBlock, 0)
  }
}
