/**
 * HTTP/2 over connections that are open already, as gRPC uses it: calls with headers, bytes both ways, and trailers at the
 * end. By Node's own `http2`, which is loaded with the first connection: most agents never have one.
 */

import type { Http2Server, Http2Stream, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import { IGNORE_LIMITS, type Limit, type ReportLimit } from '../../base/limits.ts'
import type { Conn, ConnHandler } from '../host.ts'
import { duplexOf } from '../net/conn-duplex.ts'
import { closeWithPeer } from './session.ts'

/** Calls of one peer at a time: a client agent has one for each service that it follows. */
const CALLS_MAX = 10_000
const CALLS: Limit = {
  name: 'grpc_max_streams',
  message: 'gRPC connection is at its stream limit: further calls wait or are refused; spread watches over more agents',
}
/** Cancelled calls per connection: every open one at once, several times over, and then a steady rate per second. */
const RESETS = { streamResetBurst: 10 * CALLS_MAX, streamResetRate: CALLS_MAX }
/** The peer must have spoken HTTP/2 by then. */
const HANDSHAKE_MS = 10_000
/** What a peer's calls may hold together, in megabytes, before new ones are refused: a large service's instances, many times. */
const SESSION_MEGABYTES_MAX = 256

/** What the owner of a call is told. */
export interface CallHandler {
  /** The chunk is the owner's from now on. */
  data(chunk: Uint8Array): void
  /** The peer will send no more. */
  end(): void
  /** There is room again, after a `write` that found none. */
  drain(): void
  /** Last, and once, however it came. */
  close(): void
}

/** A call that a peer makes. */
export interface Http2Call {
  readonly path: string
  /** Whom the peer means to ask, for whoever passes the call on. */
  readonly authority: string
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  open(handler: CallHandler): void
  /**
   * @param more headers, with the first bytes
   * @returns false when the peer takes no more for now; nothing is lost if the writer goes on
   */
  write(bytes: Uint8Array, more?: Record<string, string>): boolean
  /** Nothing may follow. */
  end(trailers: Record<string, string>): void
}

/** How long peers may take to hear the end of their calls when the server closes. */
const FAREWELL_MS = 500

export interface Http2Door {
  /** Takes over a connection. @returns what its events must be given to */
  accept(conn: Conn): ConnHandler
  /** Takes no more calls; resolves when those that are ending have ended, or were given up. */
  close(): Promise<void>
}

/** @param headers of every answer */
export function serveHttp2(
  headers: Record<string, string>,
  onCall: (call: Http2Call) => void,
  reportLimit = IGNORE_LIMITS,
): Http2Door {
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
      }, FAREWELL_MS)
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
      if (calls >= CALLS_MAX) reportLimit(CALLS, { max: CALLS_MAX })
      stream.once('close', () => {
        calls -= 1
      })
    })
    session.once('close', () => {
      clearTimeout(timer)
      sessions.delete(session)
    })
  })
  // A peer that breaks off, or speaks something else: its connection is closed, and nobody else is concerned.
  server.on('sessionError', () => {})
  server.on('stream', (stream: ServerHttp2Stream, asked: IncomingHttpHeaders) => onCall(callOf(stream, asked, headers)))
  return server
}

function callOf(stream: ServerHttp2Stream, asked: IncomingHttpHeaders, headers: Record<string, string>): Http2Call {
  stream.on('error', () => {})
  let trailers: Record<string, string> = {}
  return {
    path: asked[':path'] ?? '',
    authority: asked[':authority'] ?? '',
    headers: asked,
    open: (handler) => listen(stream, handler),
    write(bytes, more) {
      if (stream.destroyed) return false
      if (!stream.headersSent) {
        stream.respond({ ':status': 200, ...headers, ...more }, { waitForTrailers: true })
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
