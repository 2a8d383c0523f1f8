/**
 * A minimal HTTP/2 client for server-streaming gRPC calls. A session of `node:http2` would cost more than the server's
 * side.
 */
import type { Conn } from '../../../src/host/host.ts'
import { frame, GRPC } from '../../../src/wire/grpc/frames.ts'
import {
  DEFAULT_WINDOW_BYTES,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  PREFACE,
  SETTING,
} from '../../../src/wire/http2/frames.ts'
import { HpackDecoder } from '../../../src/wire/http2/hpack-decoder.ts'
import { header, http2Frame, numbers } from '../../stream-reader.ts'
import { counted } from '../counts.ts'

export interface CallHandler {
  message(bytes: Buffer): void
  /** @param trailers undefined if the call was aborted */
  end(status: number, trailers?: Record<string, string>): void
}

interface Call {
  handler: CallHandler
  /** The start of an incomplete message. */
  rest: Buffer
  /** Received, and not yet returned to the window. */
  unacknowledged: number
}

/** Go's client starts with less, and grows its windows with the traffic. */
const WINDOW_BYTES = 1 << 20
const KEEPALIVE_MS = 30_000
const MESSAGE_PREFIX_BYTES = 5
/** HTTP/2's error code. */
const CANCEL = 8
const EMPTY: Buffer = Buffer.alloc(0)

const windowUpdate = (stream: number, bytes: number) => http2Frame(FRAME.windowUpdate, 0, stream, numbers([4, bytes]))
const joined = (rest: Buffer, chunk: Buffer) => (rest.length === 0 ? chunk : Buffer.concat([rest, chunk]))
/** An empty view would keep its whole buffer alive. */
const restOf = (bytes: Buffer, at: number) => (at === bytes.length ? EMPTY : bytes.subarray(at))

export class GrpcConnection {
  /** Whether the server has sent its settings. */
  hasSettings = false
  readonly #conn: Conn
  readonly #calls = new Map<number, Call>()
  readonly #hpack = new HpackDecoder()
  readonly #window = { unacknowledged: 0 }
  #rest = EMPTY
  #nextStream = 1
  #isRetired = false
  #isIdle = false
  #isClosed = false

  constructor(conn: Conn) {
    this.#conn = conn
    const settings = http2Frame(FRAME.settings, 0, 0, numbers([2, SETTING.initialWindowSize], [4, WINDOW_BYTES]))
    conn.write(Buffer.concat([PREFACE, settings, windowUpdate(0, WINDOW_BYTES - DEFAULT_WINDOW_BYTES)]))
    const keepalive = setInterval(() => {
      if (this.#isIdle) this.ping()
      this.#isIdle = !this.#isIdle
    }, KEEPALIVE_MS)
    conn.open({
      data: (chunk) => this.#receive(chunk as Buffer),
      end: () => this.close(),
      close: () => {
        this.#isClosed = true
        clearInterval(keepalive)
        for (const stream of this.#calls.keys()) this.#end(stream, GRPC.unavailable)
      },
    })
  }

  get isOpen(): boolean {
    return !this.#isClosed && !this.#isRetired
  }

  get calls(): number {
    return this.#calls.size
  }

  /** @returns a function that cancels the call */
  call(path: string, request: Uint8Array, handler: CallHandler): () => void {
    if (!this.isOpen) {
      handler.end(GRPC.unavailable)
      return () => {}
    }
    const stream = this.#nextStream
    this.#nextStream += 2
    this.#calls.set(stream, { handler, rest: EMPTY, unacknowledged: 0 })
    const headers = Buffer.concat([
      header(':method', 'POST'),
      header(':scheme', 'http'),
      header(':path', path),
      header(':authority', 'server.dc1'),
      header('content-type', 'application/grpc'),
      header('te', 'trailers'),
    ])
    const body = http2Frame(FRAME.data, FLAG.endStream, stream, frame(request))
    this.#conn.write(Buffer.concat([http2Frame(FRAME.headers, FLAG.endHeaders, stream, headers), body]))
    return () => {
      if (this.#calls.delete(stream)) this.#conn.write(http2Frame(FRAME.rstStream, 0, stream, numbers([4, CANCEL])))
    }
  }

  ping(): void {
    if (this.#isClosed) return
    counted.probes += 1
    this.#conn.write(http2Frame(FRAME.ping, 0, 0, new Uint8Array(8)))
  }

  /** Closes the connection once its calls have ended. */
  retire(): void {
    this.#isRetired = true
    if (this.#calls.size === 0) this.close()
  }

  close(): void {
    this.#isClosed = true
    this.#conn.destroy()
  }

  #receive(chunk: Buffer): void {
    const bytes = joined(this.#rest, chunk)
    let at = 0
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3)
      if (end > bytes.length) break
      const payload = bytes.subarray(at + FRAME_HEADER_BYTES, end)
      this.#onFrame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), payload)
      at = end
    }
    this.#rest = restOf(bytes, at)
  }

  #onFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    if (type === FRAME.data) this.#onData(stream, payload)
    else if (type === FRAME.headers) {
      const fields = Object.fromEntries(this.#hpack.decode(payload).map(({ name, value }) => [name, value]))
      if (flags & FLAG.endStream) this.#end(stream, Number(fields['grpc-status'] ?? GRPC.unknown), fields)
    } else if (type === FRAME.rstStream) this.#end(stream, GRPC.unavailable)
    else if (type === FRAME.goaway) this.retire()
    else if ((type === FRAME.ping || type === FRAME.settings) && (flags & FLAG.ack) === 0) {
      this.hasSettings = true
      this.#conn.write(http2Frame(type, FLAG.ack, 0, type === FRAME.ping ? payload : EMPTY))
    }
  }

  #onData(stream: number, payload: Buffer): void {
    this.#isIdle = false
    this.#acknowledge(0, this.#window, payload.length)
    const call = this.#calls.get(stream)
    if (call === undefined) return
    this.#acknowledge(stream, call, payload.length)
    const bytes = joined(call.rest, payload)
    let at = 0
    while (at + MESSAGE_PREFIX_BYTES <= bytes.length) {
      const end = at + MESSAGE_PREFIX_BYTES + bytes.readUInt32BE(at + 1)
      if (end > bytes.length || !this.#calls.has(stream)) break
      call.handler.message(bytes.subarray(at + MESSAGE_PREFIX_BYTES, end))
      at = end
    }
    call.rest = restOf(bytes, at)
  }

  #acknowledge(stream: number, window: { unacknowledged: number }, bytes: number): void {
    window.unacknowledged += bytes
    if (window.unacknowledged < WINDOW_BYTES / 4) return
    this.#conn.write(windowUpdate(stream, window.unacknowledged))
    window.unacknowledged = 0
  }

  #end(stream: number, status: number, trailers?: Record<string, string>): void {
    const call = this.#calls.get(stream)
    this.#calls.delete(stream)
    call?.handler.end(status, trailers)
    if (this.#isRetired) this.retire()
  }
}
