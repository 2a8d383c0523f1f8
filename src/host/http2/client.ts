/** Calls of HTTP/2 over a connection that is open already: the other end of http2.ts. */

import type { ClientHttp2Session } from 'node:http2'
import type { Conn } from '../host.ts'
import { duplexOf } from '../net/conn-duplex.ts'
import { closeWithPeer } from './session.ts'

export interface AnswerHandler {
  /** The headers, before anything else. */
  head?(headers: Readonly<Record<string, string | string[] | undefined>>): void
  /** The chunk is the owner's from now on. */
  data(chunk: Uint8Array): void
  /** Last, and once. @param trailers undefined when the call broke off */
  close(trailers: Record<string, string> | undefined): void
}

export interface Http2Answer {
  /** Holds the peer back, until `resume`. */
  pause(): void
  resume(): void
  /** It is not wanted any more. */
  cancel(): void
}

/** What calls at one peer may hold together, in megabytes, before new ones are refused: one for each service followed. */
const SESSION_MEGABYTES_MAX = 256
/** So much may be on its way to us without our word: large answers then do not stop at each round trip. */
const STREAM_WINDOW_BYTES = 1 << 20
const SESSION_WINDOW_BYTES = 8 << 20
/**
 * Pings detect a dead server while calls are open. grpc-go closes a connection with "too_many_pings" if they come within
 * 15 s of each other, or while no call is open; TCP keepalive covers an idle connection.
 */
const PING_MS = 30_000
const PONG_MS = 10_000

export interface Http2Peer {
  /** Takes no calls any more. */
  readonly closed: boolean
  /** It has spoken HTTP/2. Whoever closes before that does not know what the connection is for. */
  readonly greeted: boolean
  /** @param body all that is said */
  call(path: string, headers: Record<string, string>, body: Uint8Array, handler: AnswerHandler): Http2Answer
  destroy(): void
}

/** @param first goes before all that HTTP/2 says, to tell the port what the connection is for */
export function openHttp2(conn: Conn, first: Uint8Array): Http2Peer {
  const { duplex, handler } = duplexOf(conn)
  conn.open(handler)
  conn.write(first)
  closeWithPeer(duplex)
  let greeted = false
  let calls = 0
  const session: ClientHttp2Session = process.getBuiltinModule('node:http2').connect('http://server', {
    createConnection: () => duplex,
    maxSessionMemory: SESSION_MEGABYTES_MAX,
    settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
  })
  session.on('error', () => {})
  session.once('connect', () => session.setLocalWindowSize(SESSION_WINDOW_BYTES))
  session.once('remoteSettings', () => {
    greeted = true
  })
  let silent: NodeJS.Timeout | undefined
  const pinging = setInterval(() => {
    if (calls === 0 || session.destroyed) return
    // Destroying only the session would wait for its GOAWAY to be written.
    silent = setTimeout(() => conn.destroy(), PONG_MS)
    session.ping(() => clearTimeout(silent))
  }, PING_MS)
  session.once('close', () => {
    clearInterval(pinging)
    clearTimeout(silent)
  })
  return {
    get closed() {
      return session.closed || session.destroyed
    },
    get greeted() {
      return greeted
    },
    call(path, headers, body, { head, data, close }) {
      const stream = session.request({ ':method': 'POST', ':path': path, ...headers })
      let trailers: Record<string, string> | undefined
      // An answer without a body has all it says in its headers.
      const told = (given: object) => {
        if ('grpc-status' in given) trailers = { ...given } as Record<string, string>
      }
      stream.on('response', (given) => {
        head?.(given)
        told(given)
      })
      stream.on('trailers', told)
      stream.on('error', () => {})
      stream.on('data', data)
      calls += 1
      stream.once('close', () => {
        calls -= 1
        close(trailers)
      })
      stream.end(body)
      return {
        pause: () => void stream.pause(),
        resume: () => void stream.resume(),
        cancel: () => stream.close(process.getBuiltinModule('node:http2').constants.NGHTTP2_CANCEL),
      }
    },
    destroy: () => session.destroy(),
  }
}
