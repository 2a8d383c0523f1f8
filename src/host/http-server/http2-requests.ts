/**
 * One client's connection that speaks HTTP/2: each of its streams is a request, given to the listener's handler when it is
 * whole, and answered as the handler says, whichever is ready first. What goes for a connection of HTTP/1.1
 * (connection.ts) goes for a stream here. By Node's own `http2`, which is loaded with the first such connection.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import type { Address, BodyChunks, HttpRequest, HttpResponse } from '../host.ts'
import { closeWithPeer, NO_RESET_LIMIT } from '../http2/session.ts'
import { BodyStream } from './body-stream.ts'
import type { Client, Site } from './connection.ts'
import { HTTP_LIMITS } from './limits.ts'

/** Requests of one client at a time, as Go's server has it. */
const STREAMS_MAX = 250
/** Handlers still running for one connection. Only a client that resets streams faster than they finish gets here. */
const HANDLERS_MAX = 4 * STREAMS_MAX
/** What a stream may send before it is read: enough for any value of the key/value store in one go. */
const WINDOW_BYTES = 1 << 20

/** As much as large bodies may take together; Node refuses further streams beyond that. */
const SESSION_MEGABYTES_MAX = 64

/** They mean something only between two ends of HTTP/1.1 (RFC 9113 section 8.2.2). */
const UNFIT = new Set(['connection', 'keep-alive', 'transfer-encoding', 'upgrade'])

export class Http2Connection implements Client {
  readonly #site: Site
  readonly #session: ServerHttp2Session
  readonly #streams = new Set<Exchange>()
  readonly #handlers = { running: 0 }

  /** @param begun called once the client has spoken */
  constructor(site: Site, socket: TLSSocket, begun: () => void) {
    this.#site = site
    const remote: Address = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    const http2 = process.getBuiltinModule('node:http2')
    this.#session = http2.performServerHandshake(socket, {
      ...NO_RESET_LIMIT,
      settings: { maxConcurrentStreams: STREAMS_MAX, initialWindowSize: WINDOW_BYTES },
      maxHeaderListPairs: 1000,
      maxSessionMemory: SESSION_MEGABYTES_MAX,
    })
    closeWithPeer(socket)
    site.connections.add(this)
    // A client that breaks off, or speaks something else, is nobody else's concern.
    this.#session.on('error', () => {})
    this.#session.once('remoteSettings', begun)
    socket.once('close', () => site.connections.delete(this))
    this.#session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      stream.on('error', () => {})
      const overloaded = this.#handlers.running >= HANDLERS_MAX
      if (overloaded || this.#streams.size + 1 >= STREAMS_MAX) {
        site.reportLimit(HTTP_LIMITS.streams, { client: remote.host, max: STREAMS_MAX })
      }
      if (overloaded) return stream.close(http2.constants.NGHTTP2_REFUSED_STREAM)
      const exchange = new Exchange(site, stream, headers, remote, this.#handlers)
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

  expire(_head: number, whole: number): void {
    for (const exchange of this.#streams) {
      if (exchange.comingSince === 0 || this.#site.sweeps - exchange.comingSince <= whole) continue
      this.#site.reportLimit(HTTP_LIMITS.requestTimeout, { client: exchange.remote.host })
      exchange.cancel()
    }
  }
}

/** A request and its answer. */
class Exchange implements HttpRequest {
  readonly method: string
  readonly url: string
  readonly remote: Address
  body: Uint8Array = new Uint8Array(0)
  tooLarge = false
  chunks: BodyStream | undefined
  /** The sweep at which it began, while more of it is to come; else 0. */
  comingSince: number
  readonly #site: Site
  readonly #stream: ServerHttp2Stream
  readonly #headers: IncomingHttpHeaders
  readonly #handlers: { running: number }
  #gone: (() => void)[] = []
  #answered = false

  constructor(
    site: Site,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    remote: Address,
    handlers: { running: number },
  ) {
    this.#site = site
    this.#handlers = handlers
    this.#stream = stream
    this.#headers = headers
    this.remote = remote
    this.method = String(headers[':method'])
    this.url = String(headers[':path'] ?? '')
    this.comingSince = site.sweeps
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

  onGone(run: () => void): void {
    this.#gone.push(run)
  }

  cancel(): void {
    this.#stream.close(process.getBuiltinModule('node:http2').constants.NGHTTP2_CANCEL)
  }

  /** There may be room for more of the body. */
  roomier(): void {
    this.#flow()
  }

  begin(): void {
    const stream = this.#stream
    const bytesMax = this.#site.bodyBytesMax(this.method, this.url)
    if (Number(this.header('content-length') ?? 0) > bytesMax) return this.#refuseBody()
    if (this.header('expect') === '100-continue') stream.additionalHeaders({ ':status': 100 })
    if (bytesMax === Number.POSITIVE_INFINITY) {
      const chunks = new BodyStream(() => this.#flow())
      this.chunks = chunks
      stream.on('data', (chunk: Buffer) => {
        this.comingSince = this.#site.sweeps
        chunks.push(chunk)
        this.#flow()
      })
      stream.once('end', () => {
        this.comingSince = 0
        chunks.end()
      })
      return this.#answer()
    }
    const parts: Buffer[] = []
    let bytes = 0
    stream.on('data', (chunk: Buffer) => {
      if (this.#answered) return
      bytes += chunk.length
      if (bytes > bytesMax) return this.#refuseBody()
      parts.push(chunk)
      this.#site.held.hold(this, bytes)
      this.#flow()
    })
    stream.once('end', () => {
      if (this.#answered) return
      this.comingSince = 0
      this.body = parts.length === 1 ? parts[0]! : Buffer.concat(parts, bytes)
      this.#answer()
    })
  }

  #flow(): void {
    if (this.chunks?.full || !this.#site.held.mayGrow(this)) this.#stream.pause()
    else this.#stream.resume()
  }

  #refuseBody(): void {
    this.tooLarge = true
    this.#site.reportLimit(HTTP_LIMITS.bodySize, { client: this.remote.host })
    this.#site.held.release(this)
    this.#answer()
  }

  #answer(): void {
    this.#answered = true
    const failed = (): void => this.#reply({ status: 500, headers: [] })
    try {
      const result = this.#site.handle(this)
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
    // Of a body that nobody wants, no more needs to come.
    if (this.tooLarge) stream.once('finish', () => stream.close())
    if (close) stream.session?.close()
  }

  #close(): void {
    this.#site.held.release(this)
    this.chunks?.fail(new Error('the request was broken off within its body'))
    for (const run of this.#gone.splice(0)) run()
  }
}

function add(head: OutgoingHttpHeaders, name: string, value: string): void {
  if (UNFIT.has(name)) return
  const before = head[name]
  head[name] = before === undefined ? value : [before, value].flat().map(String)
}

/** As fast as the client takes it. */
async function sendChunks(stream: ServerHttp2Stream, chunks: BodyChunks): Promise<void> {
  for await (const chunk of chunks) {
    if (stream.destroyed) return
    const room = stream.write(chunk)
    if (!room) {
      await new Promise<void>((done) => {
        const resume = () => {
          stream.off('drain', resume).off('close', resume)
          done()
        }
        stream.on('drain', resume).on('close', resume)
      })
    }
    await new Promise<void>((turned) => setImmediate(turned))
  }
  stream.end()
}
