/**
 * One HTTP/2 server connection. Each stream is a request that goes to the listener's handler when it is complete;
 * responses are sent as they become ready. The rules for an HTTP/1.1 connection (connection.ts) apply to each stream.
 * Uses `node:http2`, which is loaded with the first such connection.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import type { Address, BodyChunks, HttpRequest, HttpResponse } from '../host.ts'
import { closeWithPeer, NO_RESET_LIMIT } from '../http2/session.ts'
import { BodyStream } from './body-stream.ts'
import type { ListenerState, ServerConnection } from './connection.ts'
import { HTTP_LIMITS } from './limits.ts'

/** Maximum concurrent streams per connection, as in Go's server. */
const STREAMS_MAX = 250
/** Maximum running handlers per connection. Only a client that resets streams faster than they finish reaches it. */
const HANDLERS_MAX = 4 * STREAMS_MAX
/** Initial flow control window of a stream; large enough for any KV value. */
const WINDOW_BYTES = 1 << 20

/** Memory limit of a session, equal to the budget for large bodies. Node refuses new streams beyond it. */
const SESSION_MEGABYTES_MAX = 64

/** Connection-specific headers, which HTTP/2 forbids (RFC 9113 section 8.2.2). */
const HTTP1_ONLY_HEADERS = new Set(['connection', 'keep-alive', 'transfer-encoding', 'upgrade'])

export class Http2Connection implements ServerConnection {
  readonly #listener: ListenerState
  readonly #session: ServerHttp2Session
  readonly #streams = new Set<Exchange>()
  readonly #handlers = { running: 0 }

  /** @param onSettings called when the client's first SETTINGS frame arrives */
  constructor(listener: ListenerState, socket: TLSSocket, onSettings: () => void) {
    this.#listener = listener
    const remote: Address = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    const http2 = process.getBuiltinModule('node:http2')
    this.#session = http2.performServerHandshake(socket, {
      ...NO_RESET_LIMIT,
      settings: { maxConcurrentStreams: STREAMS_MAX, initialWindowSize: WINDOW_BYTES },
      maxHeaderListPairs: 1000,
      maxSessionMemory: SESSION_MEGABYTES_MAX,
    })
    closeWithPeer(socket)
    listener.connections.add(this)
    // A disconnect or protocol error affects only this connection.
    this.#session.on('error', () => {})
    this.#session.once('remoteSettings', onSettings)
    socket.once('close', () => listener.connections.delete(this))
    this.#session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      stream.on('error', () => {})
      const overloaded = this.#handlers.running >= HANDLERS_MAX
      if (overloaded || this.#streams.size + 1 >= STREAMS_MAX) {
        listener.reportLimit(HTTP_LIMITS.streams, { client: remote.host, max: STREAMS_MAX })
      }
      if (overloaded) return stream.close(http2.constants.NGHTTP2_REFUSED_STREAM)
      const exchange = new Exchange(listener, stream, headers, remote, this.#handlers)
      this.#streams.add(exchange)
      stream.once('close', () => this.#streams.delete(exchange))
      exchange.begin()
    })
  }

  closeWhenIdle(): void {
    this.#session.close()
  }

  destroy(): void {
    this.#session.destroy()
  }

  expire(_headerSweeps: number, requestSweeps: number): void {
    for (const exchange of this.#streams) {
      if (exchange.receivingSince === 0 || this.#listener.sweeps - exchange.receivingSince <= requestSweeps) continue
      this.#listener.reportLimit(HTTP_LIMITS.requestTimeout, { client: exchange.remote.host })
      exchange.cancel()
    }
  }
}

/** One request and its response. */
class Exchange implements HttpRequest {
  readonly method: string
  readonly url: string
  readonly remote: Address
  body: Uint8Array = new Uint8Array(0)
  tooLarge = false
  chunks: BodyStream | undefined
  /**
   * The value of `listener.sweeps`, the coarse timeout clock, at the start of the request or at the last chunk of a
   * streamed body; 0 once the request is fully received.
   */
  receivingSince: number
  readonly #listener: ListenerState
  readonly #stream: ServerHttp2Stream
  readonly #headers: IncomingHttpHeaders
  readonly #handlers: { running: number }
  #abortListeners: (() => void)[] = []
  #dispatched = false

  constructor(
    listener: ListenerState,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    remote: Address,
    handlers: { running: number },
  ) {
    this.#listener = listener
    this.#handlers = handlers
    this.#stream = stream
    this.#headers = headers
    this.remote = remote
    this.method = String(headers[':method'])
    this.url = String(headers[':path'] ?? '')
    this.receivingSince = listener.sweeps
    stream.once('close', () => this.#close())
  }

  header(name: string): string | undefined {
    const value = this.#headers[name] ?? (name === 'host' ? this.#headers[':authority'] : undefined)
    return typeof value === 'string' ? value : value?.[0]
  }

  headers(): readonly string[] {
    return Object.entries(this.#headers).flatMap(([name, value]) =>
      name.startsWith(':') || value === undefined ? [] : [name, typeof value === 'string' ? value : value.join(', ')],
    )
  }

  onAbort(run: () => void): void {
    this.#abortListeners.push(run)
  }

  cancel(): void {
    this.#stream.close(process.getBuiltinModule('node:http2').constants.NGHTTP2_CANCEL)
  }

  /** Resumes reading the body if the listener's memory budget for request bodies allows. */
  onBudgetFreed(): void {
    this.#updateBackpressure()
  }

  begin(): void {
    const stream = this.#stream
    const bytesMax = this.#listener.bodyBytesMax(this.method, this.url)
    if (Number(this.header('content-length') ?? 0) > bytesMax) return this.#rejectBody()
    if (this.header('expect') === '100-continue') stream.additionalHeaders({ ':status': 100 })
    if (bytesMax === Number.POSITIVE_INFINITY) {
      const chunks = new BodyStream(() => this.#updateBackpressure())
      this.chunks = chunks
      stream.on('data', (chunk: Buffer) => {
        this.receivingSince = this.#listener.sweeps
        chunks.push(chunk)
        this.#updateBackpressure()
      })
      stream.once('end', () => {
        this.receivingSince = 0
        chunks.end()
      })
      return this.#dispatch()
    }
    const parts: Buffer[] = []
    let bytes = 0
    stream.on('data', (chunk: Buffer) => {
      if (this.#dispatched) return
      bytes += chunk.length
      if (bytes > bytesMax) return this.#rejectBody()
      parts.push(chunk)
      this.#listener.bodyBudget.hold(this, bytes)
      this.#updateBackpressure()
    })
    stream.once('end', () => {
      if (this.#dispatched) return
      this.receivingSince = 0
      this.body = parts.length === 1 ? parts[0]! : Buffer.concat(parts, bytes)
      this.#dispatch()
    })
  }

  #updateBackpressure(): void {
    if (this.chunks?.full || !this.#listener.bodyBudget.mayGrow(this)) this.#stream.pause()
    else this.#stream.resume()
  }

  #rejectBody(): void {
    this.tooLarge = true
    this.#listener.reportLimit(HTTP_LIMITS.bodySize, { client: this.remote.host })
    this.#listener.bodyBudget.release(this)
    this.#dispatch()
  }

  #dispatch(): void {
    this.#dispatched = true
    const failed = (): void => this.#reply({ status: 500, headers: [] })
    try {
      const result = this.#listener.handle(this)
      if (!(result instanceof Promise)) return this.#reply(result)
      this.#handlers.running += 1
      result
        .then((response) => this.#reply(response))
        .catch(failed)
        .finally(() => {
          this.#handlers.running -= 1
        })
    } catch {
      failed()
    }
  }

  #reply({ status, headers, body, close }: HttpResponse): void {
    const stream = this.#stream
    if (stream.destroyed || stream.closed || stream.headersSent) return
    const head: OutgoingHttpHeaders = { ':status': status }
    for (let i = 0; i < headers.length; i += 2) add(head, headers[i]!.toLowerCase(), headers[i + 1]!)
    const bodiless = status === 204 || status === 304
    if (typeof body === 'object' && !(body instanceof Uint8Array)) {
      stream.respond(head, { endStream: this.method === 'HEAD' })
      if (this.method !== 'HEAD') sendChunks(stream, body).catch(() => this.cancel())
    } else {
      const bytes = typeof body === 'string' ? Buffer.from(body) : (body ?? new Uint8Array(0))
      if (!bodiless) head['content-length'] = bytes.length
      const empty = bodiless || this.method === 'HEAD' || bytes.length === 0
      stream.respond(head, { endStream: empty })
      if (!empty) stream.end(bytes)
    }
    // Tell the client to stop sending the rejected body.
    if (this.tooLarge) stream.once('finish', () => stream.close())
    if (close) stream.session?.close()
  }

  #close(): void {
    this.#listener.bodyBudget.release(this)
    this.chunks?.fail(new Error('stream closed before the request body was complete'))
    for (const run of this.#abortListeners.splice(0)) run()
  }
}

function add(head: OutgoingHttpHeaders, name: string, value: string): void {
  if (HTTP1_ONLY_HEADERS.has(name)) return
  const before = head[name]
  head[name] = before === undefined ? value : [before, value].flat().map(String)
}

/** Writes the chunks with backpressure, one per event loop tick, then ends the stream. */
async function sendChunks(stream: ServerHttp2Stream, chunks: BodyChunks): Promise<void> {
  for await (const chunk of chunks) {
    if (stream.destroyed) return
    const writable = stream.write(chunk)
    if (!writable) {
      await new Promise<void>((done) => {
        const resume = () => {
          stream.off('drain', resume).off('close', resume)
          done()
        }
        stream.on('drain', resume).on('close', resume)
      })
    }
    await new Promise<void>((resolve) => setImmediate(resolve))
  }
  stream.end()
}
