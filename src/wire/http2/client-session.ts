/**
 * A client's side of an HTTP/2 connection with one request at a time (RFC 9113), without I/O. Like Go's clients, it
 * leaves the fields of a response to its caller: nghttp2 resets a stream for a `connection` header or a wrong
 * `content-length`, which would make a healthy service critical.
 */
import { ConnectionError, ERROR } from './errors.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { DEFAULT_WINDOW_BYTES, FLAG, FRAME, PAYLOAD_BYTES_MAX, PREFACE, SETTING, SETTING_BYTES } from './frames.ts'
import { HeaderBlocks } from './header-blocks.ts'
import { HpackEncoder } from './hpack-encoder.ts'
import type { Field } from './hpack-table.ts'

export type ClientEvent =
  /** The server's first SETTINGS have arrived. */
  | { kind: 'ready' }
  | { kind: 'pong' }
  /** @param header gives the first value of a lower-case name, as Latin-1 */
  | { kind: 'headers'; header(name: string): string | undefined; endStream: boolean }
  | { kind: 'data'; chunk: Uint8Array; endStream: boolean }
  | { kind: 'reset'; code: number }
  /** A GOAWAY says that the server has not processed the request. */
  | { kind: 'unprocessed' }
  /** The last event. */
  | { kind: 'failed'; error: ConnectionError }

export interface Goaway {
  lastStreamId: number
  code: number
  debug: string
}

/** The receive window of the connection and of the stream. The socket applies the backpressure. */
const WINDOW_BYTES = 4 << 20
const HEADER_LIST_BYTES_MAX = 1 << 20
/** Bounds the output that a server can cause without reading it. */
const ACKNOWLEDGEMENTS_MAX = 10_000
const DEBUG_BYTES_MAX = 256
const PING_PAYLOAD = new Uint8Array(8)

export class ClientSession {
  isReady = false
  /** The latest, if the server has sent one. */
  goaway: Goaway | undefined
  readonly #frame = new FrameReader('server')
  readonly #blocks = new HeaderBlocks(HEADER_LIST_BYTES_MAX)
  readonly #encoder = new HpackEncoder()
  readonly #writer = new FrameWriter()
  #hasSentPreface = false
  #streamId = -1
  /** What is left of the request's body. */
  #unsent: Uint8Array = new Uint8Array()
  readonly #sendWindow = { connection: DEFAULT_WINDOW_BYTES, stream: 0, initial: DEFAULT_WINDOW_BYTES }
  #receivedBytes = 0
  #acknowledgements = 0

  constructor() {
    this.#writer.settings([
      [SETTING.enablePush, 0],
      [SETTING.initialWindowSize, WINDOW_BYTES],
    ])
    this.#writer.windowUpdate(0, WINDOW_BYTES)
  }

  /** Replaces the previous request, which must have ended. @param fields alternating lower-case names and values */
  request(fields: readonly string[], body: Uint8Array): void {
    this.#streamId += 2
    this.#unsent = body
    this.#sendWindow.stream = this.#sendWindow.initial
    this.#writer.headers(this.#streamId, this.#encoder.encode(fields), body.length === 0)
  }

  ping(): void {
    this.#writer.ping(PING_PAYLOAD, false)
  }

  close(): void {
    this.#unsent = new Uint8Array()
    this.#writer.goaway(0, ERROR.none)
  }

  /** @returns the bytes to send, which may be none */
  take(): Uint8Array {
    this.#sendBody()
    const output = Buffer.concat([...(this.#hasSentPreface ? [] : [PREFACE]), this.#writer.take()])
    this.#hasSentPreface = true
    this.#writer.recycle()
    return output
  }

  receive(chunk: Buffer): ClientEvent[] {
    const events: ClientEvent[] = []
    this.#frame.append(chunk)
    try {
      while (this.#frame.next()) {
        const event = this.#onFrame(this.#frame)
        if (event !== undefined) events.push(event)
      }
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error
      events.push({ kind: 'failed', error })
    }
    return events
  }

  #onFrame(frame: FrameReader): ClientEvent | undefined {
    if (!this.isReady && frame.type !== FRAME.settings) {
      throw new ConnectionError(ERROR.protocol, 'first frame received is not a setting frame')
    }
    this.#blocks.checkOrder(frame)
    const isOurs = frame.streamId === this.#streamId
    switch (frame.type) {
      case FRAME.settings:
        return this.#onSettings(frame)
      case FRAME.headers:
      case FRAME.continuation: {
        const fields = this.#blocks.add(frame)
        return fields !== undefined && isOurs ? headersEvent(fields, this.#blocks.endStream) : undefined
      }
      case FRAME.data:
        this.#replenish(frame.length)
        return isOurs ? { kind: 'data', chunk: frame.content(), endStream: frame.has(FLAG.endStream) } : undefined
      case FRAME.rstStream:
        return isOurs ? { kind: 'reset', code: frame.content().readUInt32BE() } : undefined
      case FRAME.ping:
        if (frame.has(FLAG.ack)) return { kind: 'pong' }
        this.#countAcknowledgement()
        return void this.#writer.ping(frame.content(), true)
      case FRAME.goaway: {
        const content = frame.content()
        const debug = content.toString('latin1', 8, 8 + DEBUG_BYTES_MAX)
        this.goaway = { lastStreamId: frame.increment(), code: content.readUInt32BE(4), debug }
        return this.goaway.lastStreamId < this.#streamId ? { kind: 'unprocessed' } : undefined
      }
      case FRAME.windowUpdate:
        if (frame.streamId === 0) this.#sendWindow.connection += frame.increment()
        else if (isOurs) this.#sendWindow.stream += frame.increment()
        return undefined
      default:
        return undefined
    }
  }

  #onSettings(frame: FrameReader): ClientEvent | undefined {
    const content = frame.content()
    for (let at = 0; at < content.length; at += SETTING_BYTES) {
      const [id, value] = [content.readUInt16BE(at), content.readUInt32BE(at + 2)]
      if (id === SETTING.headerTableSize) this.#encoder.limitTable(value)
      if (id !== SETTING.initialWindowSize) continue
      this.#sendWindow.stream += value - this.#sendWindow.initial
      this.#sendWindow.initial = value
    }
    if (!frame.has(FLAG.ack)) {
      this.#countAcknowledgement()
      this.#writer.settingsAck()
    }
    if (this.isReady) return undefined
    this.isReady = true
    return { kind: 'ready' }
  }

  #countAcknowledgement(): void {
    if (++this.#acknowledgements <= ACKNOWLEDGEMENTS_MAX) return
    throw new ConnectionError(ERROR.enhanceYourCalm, 'too many PING and SETTINGS frames')
  }

  #replenish(bytes: number): void {
    this.#receivedBytes += bytes
    if (this.#receivedBytes < WINDOW_BYTES / 2 || this.#streamId < 0) return
    for (const id of [0, this.#streamId]) this.#writer.windowUpdate(id, this.#receivedBytes)
    this.#receivedBytes = 0
  }

  #sendBody(): void {
    const window = this.#sendWindow
    for (;;) {
      const size = Math.min(this.#unsent.length, window.connection, window.stream, PAYLOAD_BYTES_MAX)
      if (size <= 0) return
      this.#writer.data(this.#streamId, this.#unsent.subarray(0, size), size === this.#unsent.length)
      this.#unsent = this.#unsent.subarray(size)
      window.connection -= size
      window.stream -= size
    }
  }
}

function headersEvent(fields: readonly Field[], endStream: boolean): ClientEvent {
  return { kind: 'headers', header: (name) => fields.find((field) => field.name === name)?.value, endStream }
}
