/** HTTP/2 client for gRPC calls over an established connection. */

import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2'
import type { Conn, Host } from '../host.ts'
import { duplexOf } from '../net/conn-duplex.ts'
import { closeWithPeer } from './session.ts'

export interface ResponseHandler {
  /** The response headers; always the first event. */
  head?(headers: Readonly<Record<string, string | string[] | undefined>>): void
  /** The handler takes ownership of the chunk. */
  data(chunk: Uint8Array): void
  /** A bidirectional call may write again. */
  drain?(): void
  /** The final event, delivered once. @param trailers undefined if the call was aborted */
  close(trailers: Record<string, string> | undefined): void
}

export interface Http2ClientCall {
  /** Applies backpressure until `resume`. */
  pause(): void
  resume(): void
  /** Cancels the call. */
  cancel(): void
}

export interface Http2ClientStream extends Http2ClientCall {
  /** @returns false if the caller should wait for `drain` */
  write(bytes: Uint8Array): boolean
  /** Ends the request. */
  end(): void
}

/** Memory limit of a session in megabytes; new calls are refused beyond it. There is one call per watched service. */
const SESSION_MEGABYTES_MAX = 256
/** Flow control windows, large enough that big responses do not stall on every round trip. */
const STREAM_WINDOW_BYTES = 1 << 20
const SESSION_WINDOW_BYTES = 8 << 20
/**
 * Ping interval, to detect a dead server while calls are open. grpc-go closes a connection with "too_many_pings" if
 * pings come within 15 s of each other, or while no call is open; TCP keepalive covers an idle connection.
 */
const PING_MS = 30_000
const PONG_MS = 10_000
/** Node would send the time, which makes a simulation irreproducible. */
const PING_PAYLOAD = new Uint8Array(8)

export interface Http2Peer {
  /** True once the session accepts no new calls. */
  readonly closed: boolean
  /** True once the peer has sent its SETTINGS. A peer that closes earlier does not support gRPC on this port. */
  readonly handshakeDone: boolean
  /** The number of open calls. */
  readonly calls: number
  /** Sends a PING. Consul closes a connection that sends more than one in 15 s. */
  ping(): void
  /** @param body the entire request body */
  call(path: string, headers: Record<string, string>, body: Uint8Array, handler: ResponseHandler): Http2ClientCall
  destroy(): void
}

export interface StreamingHttp2Peer extends Http2Peer {
  /** A bidirectional call. It closes when the response ends. */
  stream(path: string, headers: Record<string, string>, handler: ResponseHandler): Http2ClientStream
}

/** @param prefix sent before the HTTP/2 preface, to select the protocol on a multiplexed port */
export function openHttp2(host: Pick<Host, 'now' | 'wake'>, conn: Conn, prefix?: Uint8Array): StreamingHttp2Peer {
  const after = (ms: number, run: () => void) => host.wake(host.now() + ms, run)
  const { duplex, handler } = duplexOf(conn)
  conn.open(handler)
  if (prefix !== undefined) conn.write(prefix)
  closeWithPeer(duplex, after)
  let handshakeDone = false
  let calls = 0
  const session: ClientHttp2Session = process.getBuiltinModule('node:http2').connect('http://server', {
    createConnection: () => duplex,
    maxSessionMemory: SESSION_MEGABYTES_MAX,
    settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
  })
  session.on('error', () => {})
  // The event also reaches a session that was destroyed right after it was opened.
  session.once('connect', () => session.destroyed || session.setLocalWindowSize(SESSION_WINDOW_BYTES))
  session.once('remoteSettings', () => {
    handshakeDone = true
  })
  let cancelPong = () => {}
  let cancelPing = after(PING_MS, function ping() {
    cancelPing = after(PING_MS, ping)
    if (calls === 0 || session.destroyed) return
    // Destroy the connection if the ping is not acknowledged. Destroying only the session would wait for its GOAWAY to
    // be written.
    cancelPong = after(PONG_MS, () => conn.destroy())
    session.ping(PING_PAYLOAD, () => cancelPong())
  })
  session.once('close', () => {
    cancelPing()
    cancelPong()
  })

  function request(path: string, headers: Record<string, string>, { head, data, close }: ResponseHandler) {
    const stream = session.request({ ':method': 'POST', ':path': path, ...headers })
    let trailers: Record<string, string> | undefined
    // A trailers-only response carries its status in the headers.
    const captureTrailers = (received: object) => {
      if ('grpc-status' in received) trailers = { ...received } as Record<string, string>
    }
    stream.on('response', (received) => {
      head?.(received)
      captureTrailers(received)
    })
    stream.on('trailers', captureTrailers)
    stream.on('error', () => {})
    stream.on('data', data)
    calls += 1
    stream.once('close', () => {
      calls -= 1
      close(trailers)
    })
    return stream
  }

  return {
    get closed() {
      return session.closed || session.destroyed
    },
    get handshakeDone() {
      return handshakeDone
    },
    get calls() {
      return calls
    },
    ping() {
      if (!session.destroyed) session.ping(PING_PAYLOAD, () => {})
    },
    call(path, headers, body, handler) {
      const stream = request(path, headers, handler)
      stream.end(body)
      return controlsOf(stream)
    },
    stream(path, headers, handler) {
      const stream = request(path, headers, handler)
      stream.on('drain', () => handler.drain?.())
      // Node would wait for the request to end too. The trailers may be emitted just after this event.
      stream.once('end', () => setImmediate(() => stream.destroy()))
      return {
        ...controlsOf(stream),
        write: (bytes) => stream.writable && stream.write(bytes),
        end: () => void stream.end(),
      }
    },
    destroy: () => session.destroy(),
  }
}

function controlsOf(stream: ClientHttp2Stream): Http2ClientCall {
  return {
    pause: () => void stream.pause(),
    resume: () => void stream.resume(),
    cancel: () => stream.close(process.getBuiltinModule('node:http2').constants.NGHTTP2_CANCEL),
  }
}
