/**
 * The server side of an HTTP/2 connection (RFC 9113), as a state machine without sockets, timers or clocks. The owner
 * appends the peer's bytes, calls `readFrame` as often as it has time for, and takes output when its socket is ready.
 * Requests and responses are streams in both directions, and a response may end with trailers, as gRPC needs.
 *
 * Events are callbacks rather than returned effects, so that a request allocates as little as possible. Server push and
 * priorities are not implemented.
 */
import { ConnectionError, ERROR, type ErrorCode } from './errors.ts'
import { FloodGuard } from './flood-guard.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import {
  DEFAULT_WINDOW_BYTES,
  FLAG,
  FRAME,
  PAYLOAD_BYTES_MAX,
  SETTING,
  SETTING_BYTES,
  STREAM_ID_MAX,
  WINDOW_BYTES_MAX,
} from './frames.ts'
import { HeaderBlocks } from './header-blocks.ts'
import type { Field } from './hpack-table.ts'
import { areValidTrailers, listBytes, parseRequest, type RequestHead } from './messages.ts'
import { Resets } from './resets.ts'
import { Sender } from './sender.ts'
import { Stream, type StreamHandler } from './stream.ts'

/** Maximum entries of a SETTINGS frame; each can cost a pass over all streams. */
const SETTINGS_MAX = 32
/** The largest valid SETTINGS_MAX_FRAME_SIZE. */
const FRAME_SIZE_SETTING_MAX = 2 ** 24 - 1
/** Discarded DATA frames count as a flood only below this size, since uploads can be in flight when we reset them. */
const SMALL_DATA_BYTES = 1024
const SHUTDOWN_PING = Buffer.from('shutdown')
const KEEPALIVE_PING = Buffer.alloc(8)

export interface SessionOptions {
  /** Maximum concurrent streams. */
  streamsMax: number
  /** The receive window of each stream, and of the connection; more than the default of 65,535. */
  windowBytes: number
  /**
   * Streams start with the default window, and get `windowBytes` once half of it is used, unless they are paused. This
   * bounds what a peer can send unasked on many streams.
   */
  startsSmall?: boolean
  /** Maximum decoded size of a request's headers. A larger request gets a 431. */
  headerListBytesMax: number
}

export interface SessionHandler<Handler extends StreamHandler> {
  /** The peer's first SETTINGS frame has arrived. */
  onReady(): void
  /** Whether to accept another stream. The peer may retry a refused one. */
  admits(): boolean
  /** Must set `stream.handler`. If `stream.requestEnded` is set, the request has no body, and no `onEnd` follows. */
  onRequest(stream: Stream<Handler>, head: RequestHead): void
  /** A request was rejected because of `headerListBytesMax`. */
  onHeadersTooLarge(): void
  /** The session has ended with an error. Its last output is the GOAWAY. */
  onError(error: ConnectionError): void
}

/**
 * `notified`: a first GOAWAY has told the peer to open no more streams, but those in flight are accepted. `draining`:
 * the final GOAWAY is sent. `destroyed`: no stream is left, and input is ignored.
 */
type Phase = 'open' | 'notified' | 'draining' | 'destroyed'

/** With `startsSmall`, a stream's window is not credited before it has received this much. */
export const FIRST_CREDIT_BYTES = DEFAULT_WINDOW_BYTES >> 1

const initialWindowBytes = ({ startsSmall, windowBytes }: SessionOptions) =>
  startsSmall ? DEFAULT_WINDOW_BYTES : windowBytes

/** All methods that take a stream ignore a closed one. */
export class ServerSession<Handler extends StreamHandler = StreamHandler> {
  readonly #options: SessionOptions
  readonly #handler: SessionHandler<Handler>
  readonly #frame = new FrameReader()
  readonly #writer = new FrameWriter()
  readonly #sender = new Sender(this.#writer, (stream) => this.#onResponseEnded(stream))
  readonly #guard = new FloodGuard()
  readonly #blocks: HeaderBlocks
  readonly #streams = new Map<number, Stream<Handler>>()
  readonly #resets = new Resets(this.#writer)
  #phase: Phase = 'open'
  #sawSettings = false
  /** The highest stream that the peer has opened, and the highest that was processed. */
  #lastOpenedId = 0
  #lastAcceptedId = 0
  /** Bytes received that the peer's connection window has not been credited for. */
  #unacknowledgedBytes = 0

  constructor(options: SessionOptions, handler: SessionHandler<Handler>) {
    this.#options = options
    this.#handler = handler
    this.#blocks = new HeaderBlocks(options.headerListBytesMax)
    this.#writer.settings([
      [SETTING.maxConcurrentStreams, options.streamsMax],
      [SETTING.initialWindowSize, initialWindowBytes(options)],
      [SETTING.maxHeaderListSize, Math.min(options.headerListBytesMax, 2 ** 32 - 1)],
    ])
    this.#writer.windowUpdate(0, options.windowBytes - DEFAULT_WINDOW_BYTES)
  }

  /** The open streams, by ID. */
  get streams(): ReadonlyMap<number, Stream<Handler>> {
    return this.#streams
  }

  /** The stream whose header block is incomplete, or 0. No other frame can arrive until it is complete. */
  get pendingHeadersId(): number {
    return this.#blocks.pendingStreamId
  }

  get pendingHeaderBytes(): number {
    return this.#blocks.pendingBytes
  }

  /** Response data that has been taken as output. */
  get sentDataBytes(): number {
    return this.#sender.sentBytes
  }

  /** Response data that waits for its turn or for a window. */
  get queuedDataBytes(): number {
    return this.#sender.queuedBytes
  }

  /** Headers and control frames that wait to be taken. The owner bounds them by not reading frames. */
  get queuedFrameBytes(): number {
    return this.#writer.length
  }

  get hasOutput(): boolean {
    return this.#writer.length > 0 || this.#sender.canSend
  }

  /** A graceful shutdown waits for the peer to acknowledge it. */
  get awaitsShutdownAck(): boolean {
    return this.#phase === 'notified'
  }

  /** The connection is to be closed once the output is sent. */
  get finished(): boolean {
    return this.#phase === 'destroyed' || (this.#phase === 'draining' && this.#streams.size === 0)
  }

  /** @param chunk must not be modified afterwards */
  append(chunk: Buffer): void {
    if (this.#phase !== 'destroyed') this.#frame.append(chunk)
  }

  /** Processes the next frame. @returns false if there is none */
  readFrame(): boolean {
    if (this.#phase === 'destroyed') return false
    try {
      if (!this.#frame.next()) return false
      this.#onFrame(this.#frame)
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error
      this.#writer.goaway(this.#lastAcceptedId, error.code, error.message)
      this.destroy()
      this.#handler.onError(error)
    }
    return true
  }

  /** Returns the queued frames, and adds response data until there are `bytesMax` or more. */
  takeOutput(bytesMax: number): Buffer {
    this.#guard.onDataSent(this.#sender.fill(bytesMax))
    return this.#writer.take()
  }

  /** Call when the last output is sent, so that its memory can be reused. */
  recycleOutput(): void {
    this.#writer.recycle()
  }

  /** Call instead of `recycleOutput` if it is unknown when the last output will have been sent. */
  disownOutput(): void {
    this.#writer.disown()
  }

  /** Sends a keepalive ping. */
  ping(): void {
    this.#writer.ping(KEEPALIVE_PING, false)
  }

  /** Call periodically: the allowance for frames that serve no request applies per period. */
  refillAllowance(): void {
    this.#guard.refill()
  }

  /**
   * Sends an informational or final response head.
   * @param fields alternating lower-case names and values, starting with `:status`
   */
  sendHeaders(stream: Stream, fields: readonly string[], endStream: boolean): void {
    if (!stream.closed) this.#sender.headers(stream, fields, endStream)
  }

  /** Queues response data. `data` must not be modified until `onDrain` or `onClose`. */
  write(stream: Stream, data: Uint8Array): void {
    if (!stream.closed) this.#sender.write(stream, data)
  }

  /** Ends the response after the queued data. */
  end(stream: Stream, trailers?: readonly string[]): void {
    if (!stream.closed) this.#sender.end(stream, trailers)
  }

  reset(stream: Stream, code: ErrorCode): void {
    if (stream.closed) return
    this.#resets.send(stream.id, code)
    this.#close(stream, false)
  }

  /** Applies backpressure to the request body. Up to `windowBytes` can still arrive. */
  setPaused(stream: Stream, paused: boolean): void {
    stream.paused = paused
    this.#creditWindow(stream)
  }

  /**
   * Starts a graceful shutdown that loses no request (RFC 9113 section 6.8). When the peer acknowledges the ping, it
   * has seen the GOAWAY, and all its requests have arrived.
   */
  shutdown(): void {
    if (this.#phase !== 'open') return
    this.#phase = 'notified'
    this.#writer.goaway(STREAM_ID_MAX, ERROR.none)
    this.#writer.ping(SHUTDOWN_PING, false)
  }

  /** Sends the final GOAWAY of a shutdown without waiting any longer. Open streams continue. */
  stopAccepting(): void {
    if (this.#phase !== 'notified') return
    this.#phase = 'draining'
    this.#writer.goaway(this.#lastAcceptedId, ERROR.none)
  }

  /** Aborts all streams, because the connection is gone. */
  destroy(): void {
    this.#phase = 'destroyed'
    for (const stream of this.#streams.values()) this.#close(stream, false)
  }

  #onFrame(frame: FrameReader): void {
    if (!this.#sawSettings && (frame.type !== FRAME.settings || frame.has(FLAG.ack))) {
      throw new ConnectionError(ERROR.protocol, 'expected SETTINGS')
    }
    this.#blocks.checkOrder(frame)
    if (frame.type === FRAME.data) return this.#onData(frame)
    if (frame.type === FRAME.headers || frame.type === FRAME.continuation) {
      const fields = this.#blocks.add(frame)
      if (fields !== undefined) this.#onHeaders(frame.streamId, fields, this.#blocks.endStream)
      return
    }
    this.#guard.onOverhead()
    switch (frame.type) {
      case FRAME.rstStream: {
        const stream = this.#find(frame.streamId)
        if (stream === undefined) this.#resets.onPeerClosed(frame.streamId)
        else this.#close(stream, false)
        return
      }
      case FRAME.settings:
        return this.#onSettings(frame)
      case FRAME.ping:
        if (!frame.has(FLAG.ack)) this.#writer.ping(frame.content(), true)
        else if (frame.content().equals(SHUTDOWN_PING)) this.stopAccepting()
        else this.#resets.onPingAck(frame.content())
        return
      case FRAME.goaway:
        return this.shutdown()
      case FRAME.windowUpdate:
        return this.#onWindowUpdate(frame.streamId, frame.increment())
    }
  }

  /** @returns undefined if the stream is closed */
  #find(id: number): Stream<Handler> | undefined {
    if (id > this.#lastOpenedId || id % 2 === 0) throw new ConnectionError(ERROR.protocol, 'frame on an idle stream')
    return this.#streams.get(id)
  }

  #onHeaders(id: number, fields: Field[], endStream: boolean): void {
    if (id > this.#lastOpenedId && id % 2 === 1) return this.#open(id, fields, endStream)
    const stream = this.#find(id)
    if (stream === undefined) {
      if (!this.#resets.has(id)) throw new ConnectionError(ERROR.streamClosed, 'HEADERS on a closed stream')
      this.#guard.onOverhead()
      if (endStream) this.#resets.onPeerClosed(id)
    } else if (stream.requestEnded) this.#streamError(id, ERROR.streamClosed)
    else if (endStream && this.#fits(fields) && areValidTrailers(fields)) this.#endRequest(stream)
    else this.#streamError(id, ERROR.protocol)
  }

  #fits(fields: readonly Field[]): boolean {
    return listBytes(fields) <= this.#options.headerListBytesMax
  }

  #open(id: number, fields: Field[], endStream: boolean): void {
    this.#lastOpenedId = id
    if (this.#phase === 'draining' || !this.#handler.admits() || this.#streams.size >= this.#options.streamsMax) {
      this.#guard.onOverhead()
      return this.#resets.send(id, ERROR.refusedStream)
    }
    this.#lastAcceptedId = id
    const stream = new Stream<Handler>(id, this.#sender.initialWindow)
    stream.requestEnded = endStream
    if (!this.#fits(fields)) {
      this.#guard.onStreamError()
      this.#handler.onHeadersTooLarge()
      return this.sendHeaders(stream, [':status', '431'], true)
    }
    const head = parseRequest(fields)
    if (head === undefined || (endStream && head.contentLength)) return this.#streamError(id, ERROR.protocol)
    stream.bytesDue = head.contentLength
    const initialBytes = initialWindowBytes(this.#options)
    stream.unacknowledgedBytes = this.#options.windowBytes - initialBytes
    stream.creditAtBytes = stream.unacknowledgedBytes + (initialBytes >> 1)
    this.#streams.set(id, stream)
    this.#guard.onRequest()
    this.#handler.onRequest(stream, head)
  }

  #onData(frame: FrameReader): void {
    const { streamId: id, length } = frame
    const stream = this.#find(id)
    // The connection's window is credited at once, so that a paused stream does not hold up the others.
    this.#unacknowledgedBytes += length
    if (this.#unacknowledgedBytes >= this.#options.windowBytes / 2) {
      this.#writer.windowUpdate(0, this.#unacknowledgedBytes)
      this.#unacknowledgedBytes = 0
    }
    if (stream === undefined && this.#resets.has(id)) {
      if (length < SMALL_DATA_BYTES) this.#guard.onOverhead()
      if (frame.has(FLAG.endStream)) this.#resets.onPeerClosed(id)
      return
    }
    if (stream === undefined || stream.requestEnded) return this.#streamError(id, ERROR.streamClosed)
    stream.unacknowledgedBytes += length
    if (stream.unacknowledgedBytes > this.#options.windowBytes) return this.#streamError(id, ERROR.flowControl)
    const data = frame.content()
    if (stream.bytesDue !== undefined) {
      stream.bytesDue -= data.length
      if (stream.bytesDue < 0) return this.#streamError(id, ERROR.protocol)
    }
    stream.requestEnding = frame.has(FLAG.endStream)
    if (data.length > 0) stream.handler?.onData(data)
    else this.#guard.onOverhead()
    if (stream.requestEnding) this.#endRequest(stream)
    else this.#creditWindow(stream)
  }

  #creditWindow(stream: Stream): void {
    if (stream.unacknowledgedBytes < stream.creditAtBytes) return
    if (stream.paused || stream.closed || stream.requestEnded) return
    this.#writer.windowUpdate(stream.id, stream.unacknowledgedBytes)
    stream.unacknowledgedBytes = 0
    stream.creditAtBytes = this.#options.windowBytes >> 1
  }

  #endRequest(stream: Stream): void {
    if (stream.closed) return
    if (stream.bytesDue) return this.#streamError(stream.id, ERROR.protocol)
    stream.requestEnded = true
    stream.handler?.onEnd()
  }

  #onSettings(frame: FrameReader): void {
    if (frame.has(FLAG.ack)) return
    if (frame.length > SETTINGS_MAX * SETTING_BYTES)
      throw new ConnectionError(ERROR.enhanceYourCalm, 'too many settings')
    for (let at = frame.start; at < frame.end; at += SETTING_BYTES) {
      this.#applySetting(frame.bytes.readUInt16BE(at), frame.bytes.readUInt32BE(at + 2))
    }
    this.#writer.settingsAck()
    if (this.#sawSettings) return
    this.#sawSettings = true
    this.#handler.onReady()
  }

  #applySetting(id: number, value: number): void {
    const sender = this.#sender
    switch (id) {
      case SETTING.headerTableSize:
        return sender.encoder.limitTable(value)
      case SETTING.enablePush:
        if (value > 1) throw new ConnectionError(ERROR.protocol, 'invalid SETTINGS_ENABLE_PUSH')
        return
      case SETTING.initialWindowSize: {
        let valid = value <= WINDOW_BYTES_MAX
        for (const stream of this.#streams.values())
          valid &&= sender.growStreamWindow(stream, value - sender.initialWindow)
        if (!valid) throw new ConnectionError(ERROR.flowControl, 'stream window too large')
        sender.initialWindow = value
        return
      }
      case SETTING.maxFrameSize:
        if (value < PAYLOAD_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX) {
          throw new ConnectionError(ERROR.protocol, 'invalid SETTINGS_MAX_FRAME_SIZE')
        }
    }
  }

  #onWindowUpdate(id: number, increment: number): void {
    if (id === 0) {
      if (increment === 0) throw new ConnectionError(ERROR.protocol, 'window increment of 0')
      return this.#sender.growConnectionWindow(increment)
    }
    const stream = this.#find(id)
    if (stream === undefined) return
    if (increment === 0) this.#streamError(id, ERROR.protocol)
    else if (!this.#sender.growStreamWindow(stream, increment)) this.#streamError(id, ERROR.flowControl)
  }

  /** Resets a stream, open or not, because of the peer's mistake. */
  #streamError(id: number, code: ErrorCode): void {
    this.#guard.onStreamError()
    const stream = this.#streams.get(id)
    if (stream === undefined) this.#resets.send(id, code)
    else this.reset(stream, code)
  }

  #onResponseEnded(stream: Stream): void {
    if (!stream.requestEnded) this.#resets.stopRequest(stream.id)
    this.#close(stream, true)
  }

  #close(stream: Stream, complete: boolean): void {
    stream.closed = true
    this.#streams.delete(stream.id)
    this.#sender.discard(stream)
    stream.handler?.onClose(complete)
  }
}
