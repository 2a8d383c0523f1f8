/**
 * Connections to an HTTP listener that must begin with a TLS handshake. Decides how long a client may take until its first
 * request, and what one is told that speaks plainly; then HTTP/2 or HTTP/1.1 goes on as the client wishes.
 * Source: Consul's agent/agent.go (setupHTTPS); Go's net/http/server.go.
 */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { SecureHttp } from '../host.ts'
import { type Client, HttpConnection, type Site } from './connection.ts'
import { Http2Connection } from './http2-requests.ts'
import { HTTP_LIMITS } from './limits.ts'

/** The first byte of a handshake. */
const HANDSHAKE = 0x16
const PLAIN_HTTP = /^(?:GET \/|HEAD |POST |PUT \/|OPTIO)/
const PLAIN_ANSWER = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n'
/** A client that has too many connections is told so, if it is quick. */
const TURN_AWAY_MS = 500

/** @param refusal what to tell the client instead of serving it */
export function serveSecurely(site: Site, socket: Socket, secure: SecureHttp, refusal: string | undefined): void {
  // What goes wrong is told by its close.
  socket.on('error', () => {})
  const pending: Client = {
    // Nothing has been asked yet.
    closeWhenIdle: () => void socket.destroy(),
    destroy: () => void socket.destroy(),
    expire() {},
  }
  site.connections.add(pending)
  const expire = () => {
    if (refusal === undefined) site.reportLimit(HTTP_LIMITS.handshakeTimeout, { client: socket.remoteAddress })
    socket.destroy()
  }
  const timer = setTimeout(expire, refusal === undefined ? secure.handshakeMs : TURN_AWAY_MS)
  const begun = () => clearTimeout(timer)
  socket.once('close', () => {
    clearTimeout(timer)
    site.connections.delete(pending)
  })

  const go = (secured: TLSSocket): void => {
    site.connections.delete(pending)
    if (refusal !== undefined) new HttpConnection(site, secured).turnAway(refusal)
    else if (secured.alpnProtocol === 'h2') new Http2Connection(site, secured, begun)
    else {
      new HttpConnection(site, secured)
      secured.once('data', begun)
    }
  }
  socket.once('data', (chunk: Buffer) => {
    socket.pause()
    if (chunk[0] !== HANDSHAKE && PLAIN_HTTP.test(chunk.toString('latin1', 0, 5))) {
      socket.end(PLAIN_ANSWER)
      return
    }
    socket.unshift(chunk)
    secure
      .server()
      .accept(socket)
      .then(go, () => socket.destroy())
  })
  socket.once('end', () => socket.destroy())
}
