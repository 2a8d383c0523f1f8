/**
 * Chooses the HTTP version of a new connection. Most servers support both and prefer HTTP/2, which gains nothing for a
 * single request. So HTTP/2 is offered only to a server that has not accepted HTTP/1.1.
 */
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { BoundedCache } from '../../base/cache/bounded-cache.ts'

/** The hosts that did not select HTTP/1.1 last time. It saves their next request a handshake. */
const decliningHttp1 = new BoundedCache<true>({ entriesMax: 4096 })

/** False if a TLS server has selected none; undefined without TLS. */
export const selectedProtocol = (socket: Duplex) => (socket as Partial<TLSSocket>).alpnProtocol

/**
 * A server that speaks only HTTP/2 may send an alert, or select no protocol. So does one without ALPN, which speaks
 * HTTP/1.1 whatever was offered.
 * @param open opens a TLS connection that offers one protocol
 */
export async function negotiate<C extends { socket: Duplex }>(
  host: string,
  open: (protocol: string) => Promise<C>,
): Promise<C> {
  if (decliningHttp1.get(host) === undefined) {
    const http1 = await open('http/1.1').catch(ignoreAlert)
    if (http1 !== undefined && selectedProtocol(http1.socket) !== false) return http1
    http1?.socket.destroy()
    decliningHttp1.set(host, true, 0)
  }
  const connection = await open('h2').catch(ignoreAlert)
  if (connection !== undefined) return connection
  decliningHttp1.delete(host)
  return open('http/1.1')
}

function ignoreAlert(error: unknown): undefined {
  const isAlert = error instanceof Error && error.message === 'remote error: tls: no application protocol'
  if (!isAlert) throw error
}
