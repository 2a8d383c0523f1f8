/**
 * Accepts HTTPS connections: enforces the timeout until the first request, rejects plaintext HTTP, and continues with
 * HTTP/2 or HTTP/1.1 as negotiated by ALPN. Source: Consul's agent/agent.go (setupHTTPS); Go's net/http/server.go.
 */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { Admission, HANDSHAKES } from '../admission.ts'
import type { SecureHttp } from '../host.ts'
import { afterUnref } from '../net/timer.ts'
import { unmapPeer } from '../net/wildcard.ts'
import { NODE_LOOP, threadScheduler } from '../scheduler.ts'
import { HttpConnection } from './connection.ts'
import { Http2Connection } from './http2-connection.ts'
import { HTTP_LIMITS } from './limits.ts'
import type { ListenerState, ServerConnection } from './listener-state.ts'

/** The first byte of a TLS handshake record. */
const HANDSHAKE = 0x16
const PLAIN_HTTP = /^(?:GET \/|HEAD |POST |PUT \/|OPTIO)/
const PLAINTEXT_RESPONSE = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n'
/** Handshake timeout for a client over its connection limit, which only gets a 429. */
const REJECT_TIMEOUT_MS = 500
/** How long a restart waits for a handshake. */
const DRAIN_HANDSHAKE_MS = 2_000

/** Those of this thread. A connection waits until its handshake timeout at most. */
const handshakes = new Admission({ now: NODE_LOOP.now, wake, scheduler: threadScheduler }, HANDSHAKES)

function wake(at: number, run: () => void): () => void {
  return afterUnref(at - NODE_LOOP.now(), run)
}

/** @param rejection the response to send instead of serving the client */
export function serveHttps(
  listener: ListenerState,
  socket: Socket,
  secure: SecureHttp,
  rejection: string | undefined,
): void {
  // `close` follows every error.
  socket.on('error', () => {})
  const pending: ServerConnection = {
    // No request is in flight during the TLS handshake, so the connection counts as idle.
    isIdle: () => true,
    closeWhenIdle: () => void socket.destroy(),
    destroy: () => void socket.destroy(),
    expire() {},
    drain({ elapsedMs, keep }) {
      if (socket.bytesRead === 0) keep(socket, new Uint8Array(0))
      else if (elapsedMs > DRAIN_HANDSHAKE_MS) socket.destroy()
    },
    activeAt: listener.sweeps,
  }
  listener.connections.add(pending)
  const expire = () => {
    if (rejection === undefined) listener.reportLimit(HTTP_LIMITS.handshakeTimeout, { client: socket.remoteAddress })
    socket.destroy()
  }
  const handshakeMs = secure.handshakeMs > 0 ? secure.handshakeMs : Number.POSITIVE_INFINITY
  const timer = setTimeout(expire, rejection === undefined ? handshakeMs : REJECT_TIMEOUT_MS)
  const onFirstRequest = () => clearTimeout(timer)
  socket.once('close', () => {
    clearTimeout(timer)
    listener.connections.delete(pending)
  })

  const serve = (tlsSocket: TLSSocket): void => {
    unmapPeer(tlsSocket)
    listener.connections.delete(pending)
    if (rejection !== undefined) new HttpConnection(listener, tlsSocket).rejectWith(rejection)
    else if (tlsSocket.alpnProtocol === 'h2') new Http2Connection(listener, tlsSocket, onFirstRequest)
    else {
      new HttpConnection(listener, tlsSocket)
      tlsSocket.once('data', onFirstRequest)
    }
  }
  socket.once('data', (chunk: Buffer) => {
    socket.pause()
    if (chunk[0] !== HANDSHAKE && PLAIN_HTTP.test(chunk.toString('latin1', 0, 5))) {
      socket.end(PLAINTEXT_RESPONSE)
      return
    }
    socket.unshift(chunk)
    const shakeHands = () => {
      const accepted = secure.server().accept(socket)
      accepted.finally(leave).then(serve, () => socket.destroy())
    }
    const leave = handshakes.enter(shakeHands, { source: socket.remoteAddress })
    socket.once('close', leave)
  })
  socket.once('end', () => socket.destroy())
}
