/**
 * HTTP/2 server for gRPC over established connections: calls with headers, bidirectional data and trailers. Uses
 * `node:http2`, which is loaded with the first connection because most agents never need it.
 */

import type { Http2Server, Http2Stream, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import { IGNORE_LIMITS, type Limit, type ReportLimit } from '../../base/limits.ts'
import type { Conn, ConnHandler } from '../host.ts'
import { duplexOf } from '../net/conn-duplex.ts'
import { closeWithPeer } from './session.ts'

/** Maximum concurrent calls per connection. A client agent has one per watched service. */
const CALLS_MAX = 10_000
const STREAM_LIMIT: Limit = {
  name: 'grpc_max_streams',
  message: 'gRPC connection is at its stream limit: further calls wait or are refused; spread watches over more agents',
}
/**
 * Rate limit on stream resets per connection. The burst lets a client cancel all its calls several times over; the rate
 * is per second.
 */
const RESETS = { streamResetBurst: 10 * CALLS_MAX, streamResetRate: CALLS_MAX }
/** Timeout for the peer's first SETTINGS frame. */
const HANDSHAKE_MS = 10_000
/**
 * Memory limit of a session in megabytes; new calls are refused beyond it. Fits many copies of a large service's
 * instances.
 */
const SESSION_MEGABYTES_MAX = 256

/** The events of a call. */
export interface CallHandler {
  /** The handler takes ownership of the chunk. */
  data(chunk: Uint8Array): void
  /** The peer has finished sending. */
  end(): void
  /** The stream is writable again after `write` returned false. */
  drain(): void
  /** The final event, delivered exactly once. */
  close(): void
}

/** An incoming call. */
export interface Http2Call {
  readonly path: string
  /** The `:authority` of the request, needed to forward the call. */
  readonly authority: string
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  open(handler: CallHandler): void
  /**
   * @param extraHeaders additional response headers, sent with the first write
   * @returns false to signal backpressure; nothing is lost if the writer continues
   */
  write(bytes: Uint8Array, extraHeaders?: Record<string, string>): boolean
  /** Ends the call. */
  end(trailers: Record<string, string>): void
}

/** Grace period at shutdown for peers to receive the end of their calls. */
const CLOSE_GRACE_MS = 500

export interface Http2Listener {
  /** Takes over a connection. @returns the handler for the connection's events */
  accept(conn: Conn): ConnHandler
  /** Stops accepting calls. Resolves when the open ones have ended or the grace period has expired. */
  close(): Promise<void>
}

/** @param headers sent with every response */
export function serveHttp2(
  headers: Record<string, string>,
  onCall: (call: Http2Call) => void,
  reportLimit = IGNORE_LIMITS,
): Http2Listener {
  let server: Http2Server | undefined
  const sessions = new Set<ServerHttp2Session>()
  return {
    accept(conn) {
      server ??= makeServer(headers, onCall, sessions, reportLimit)
      const { duplex, handler } = duplexOf(conn)
      closeWithPeer(duplex)
      server.emit('connection', duplex)
      return handler
    },
    async close() {
      const closed = [...sessions].map((session) => new Promise<void>((done) => session.once('close', done)))
      for (const session of sessions) session.close()
      const timer = setTimeout(() => {
        for (const session of sessions) session.destroy()
      }, CLOSE_GRACE_MS)
      await Promise.all(closed)
      clearTimeout(timer)
    },
  }
}

function makeServer(
  headers: Record<string, string>,
  onCall: (call: Http2Call) => void,
  sessions: Set<ServerHttp2Session>,
  reportLimit: ReportLimit,
): Http2Server {
  const server = process.getBuiltinModule('node:http2').createServer({
    ...RESETS,
    maxSessionMemory: SESSION_MEGABYTES_MAX,
    settings: { maxConcurrentStreams: CALLS_MAX },
  })
  server.on('session', (session) => {
    const timer = setTimeout(() => session.destroy(), HANDSHAKE_MS)
    session.once('remoteSettings', () => clearTimeout(timer))
    sessions.add(session)
    let calls = 0
    session.on('stream', (stream) => {
      calls += 1
      if (calls >= CALLS_MAX) reportLimit(STREAM_LIMIT, { max: CALLS_MAX })
      stream.once('close', () => {
        calls -= 1
      })
    })
    session.once('close', () => {
      clearTimeout(timer)
      sessions.delete(session)
    })
  })
  // A disconnect or protocol error closes only that connection.
  server.on('sessionError', () => {})
  server.on('stream', (stream: ServerHttp2Stream, requestHeaders: IncomingHttpHeaders) =>
    onCall(callOf(stream, requestHeaders, headers)),
  )
  return server
}

function callOf(
  stream: ServerHttp2Stream,
  requestHeaders: IncomingHttpHeaders,
  headers: Record<string, string>,
): Http2Call {
  stream.on('error', () => {})
  let trailers: Record<string, string> = {}
  return {
    path: requestHeaders[':path'] ?? '',
    authority: requestHeaders[':authority'] ?? '',
    headers: requestHeaders,
    open: (handler) => listen(stream, handler),
    write(bytes, extraHeaders) {
      if (stream.destroyed) return false
      if (!stream.headersSent) {
        stream.respond({ ':status': 200, ...headers, ...extraHeaders }, { waitForTrailers: true })
        stream.once('wantTrailers', () => stream.sendTrailers(trailers))
      }
      return stream.writable && stream.write(bytes)
    },
    end(last) {
      if (stream.destroyed) return
      if (stream.headersSent) {
        trailers = last
        stream.end()
      } else stream.respond({ ':status': 200, ...headers, ...last }, { endStream: true })
    },
  }
}

function listen(stream: Http2Stream, handler: CallHandler): void {
  stream.on('data', (chunk: Buffer) => handler.data(chunk))
  stream.once('end', () => handler.end())
  stream.on('drain', () => handler.drain())
  stream.once('close', () => handler.close())
}
