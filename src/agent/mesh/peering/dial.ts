/**
 * Opens gRPC connections to a peer's servers, directly or through a mesh gateway, which routes by SNI. The peer is
 * verified against the roots of its mesh CA; the dialer has no certificate, and proves itself with a secret. Which
 * addresses to try is decided in core/peering/addresses.ts.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { parsePeerAddress } from '../../../core/peering/addresses.ts'
import type { Conn, Host } from '../../../host/host.ts'
import { type Http2Peer, openHttp2 } from '../../../host/http2/client.ts'
import { dialErrorMessage } from '../../../host/net/dial-error.ts'
import { secureDialer } from '../../../host/tls/secure-conn.ts'
import type { Peering } from '../../../model/peering/peering.ts'
import type { CancelSignal } from '../../../model/rpc.ts'

const DIAL_MS: Millis = 5_000

export type PeerIdentity = Pick<Peering, 'PeerCAPems' | 'PeerServerName'>

export interface PeerDialOptions {
  /** For the connection and the handshake together. */
  timeoutMs?: Millis
  signal?: CancelSignal | undefined
}

/**
 * @param host the plain host, not the one that adds this datacenter's TLS to connections
 * @throws Error with a message for the operator, such as `dial tcp 10.0.0.1:8503: connect: connection refused`
 */
export async function dialPeer(
  host: Pick<Host, 'dial' | 'now' | 'wake'>,
  peer: PeerIdentity,
  address: string,
  options: PeerDialOptions = {},
): Promise<Http2Peer> {
  return openHttp2(host, await connectToPeer(host, peer, address, options))
}

/** Like `dialPeer`, without the HTTP/2 session. Consul's port negotiates no ALPN protocol, so none is required. */
export async function connectToPeer(
  host: Pick<Host, 'dial' | 'now'>,
  { PeerCAPems, PeerServerName }: PeerIdentity,
  address: string,
  { timeoutMs = DIAL_MS, signal }: PeerDialOptions = {},
): Promise<Conn> {
  const to = parsePeerAddress(address)
  if (to === undefined) throw new Error(`${address} is not a valid peering server address`)
  // Consul falls back to plaintext here, which would expose the secret.
  if (!PeerCAPems?.length || PeerServerName === '') {
    throw new Error("the peer's CA certificates or server name are missing: establish the peering with a new token")
  }
  const deadline = host.now() + timeoutMs
  let conn: Conn | undefined
  const abort = () => conn?.destroy()
  signal?.addEventListener('abort', abort)
  try {
    conn = await host.dial(to, timeoutMs)
    if (signal?.aborted) throw new Error('context canceled')
    conn.deadline(deadline)
    const dialer = secureDialer({ ca: PeerCAPems, cert: '', key: '', minVersion: 'TLSv1.2', ciphers: [] })
    const secured = await dialer.connect(conn, PeerServerName, { protocol: 'h2' })
    conn.deadline(null)
    return secured
  } catch (cause) {
    conn?.destroy()
    if (conn === undefined) throw new Error(dialErrorMessage(cause, to), { cause })
    const reason = host.now() >= deadline ? 'i/o timeout' : messageOf(cause)
    throw new Error(`TLS handshake with ${address} failed: ${reason}`, { cause })
  } finally {
    signal?.removeEventListener('abort', abort)
  }
}
