/** Upgrades a `Conn` to TLS, as server or as client. */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Conn } from '../host.ts'
import { makeConn, takeSocket } from '../net/stream.ts'
import { CertificateError, trustStoreOf } from '../x509/trust-store.ts'
import { alertOf, SERVER_CLOSED } from './alerts.ts'
import { agentContext } from './contexts.ts'
import { connectTls } from './handshake.ts'
import type { FailureHandler, TlsOptions } from './options.ts'
import { clientChainOf, makeTlsServer, type ServerOptions } from './server.ts'
import { useSmallWrites } from './small-writes.ts'

/** The other end of a TLS connection. */
export interface Peer {
  /** The certificates that it presented, as DER. */
  chain(): readonly Buffer[]
  onClose(run: () => void): void
}

export interface SecureConn extends Conn {
  readonly peer: Peer
  /** As negotiated by ALPN; "" for none. */
  readonly protocol: string
  /**
   * Whether the client's certificate is valid for `name` and chains to one of these CAs (PEM), which may be a subset of
   * those the listener trusts.
   */
  isCertified(cas: readonly string[], name: string): boolean
  /** The DNS names of the client's certificate if it chains to one of these CAs; otherwise none. */
  certifiedNames(cas: readonly string[]): readonly string[]
  /** Saves memory on a connection that is mostly idle, at the price of more writes (small-writes.ts). */
  useSmallWrites(): void
}

export interface SecureAcceptor {
  /**
   * @param first bytes of the handshake that were already read
   * @returns the connection after the handshake. On failure it closes the connection and rejects.
   */
  accept(conn: Conn, first: Uint8Array): Promise<SecureConn>
}

export interface SecureDialer {
  /** The client side of the handshake. The server's certificate must be valid for `name`, unless that is undefined. */
  connect(conn: Conn, name: string | undefined, alpn?: AlpnOptions): Promise<Conn & { peer: Peer }>
}

export interface AlpnOptions {
  protocol: string
  /** The server never responds, so its silence does not suggest that it rejected the client. */
  oneWay?: boolean
}

export function secureAcceptor(tlsOptions: TlsOptions, options: ServerOptions): SecureAcceptor {
  const server = makeTlsServer(tlsOptions, options)
  return { accept: (conn, first) => server.accept(takeSocket(conn, first)).then(secureConn) }
}

/** @param verify false accepts any server */
export function secureDialer(tlsOptions: TlsOptions, verify = true, onFailure?: FailureHandler): SecureDialer {
  const context = agentContext(tlsOptions)
  return {
    async connect(conn, name, alpn) {
      const report = (error: Error) => onFailure?.(error, conn.remote)
      try {
        const trust = verify ? trustStoreOf(tlsOptions.ca) : undefined
        const plain = takeSocket(conn)
        const { socket, chain } = await connectTls(plain, { context, trust, name, ...alpn })
        endWithoutAlert(socket, plain)
        if (!alpn?.oneWay) watchForRejection(socket, report)
        const secured = makeConn(socket, plain)
        socket.prependListener('error', (error) => secured.destroy(alertOf(error) ?? error))
        return Object.assign(secured, { peer: peerOf(socket, () => chain) })
      } catch (error) {
        report(error as Error)
        throw error
      }
    },
  }
}

/**
 * Half-closes with TCP's FIN alone, without close_notify. A Consul server that needs no more input leaves that alert
 * unread, so its close resets the connection, and the part of the response that is still in transit is lost. The
 * protocols on these connections detect truncation themselves.
 */
function endWithoutAlert(socket: TLSSocket, plain: Socket): void {
  // In the tick in which the handshake completes, its last message has not been written yet.
  socket._final = (done) => void setImmediate(() => plain.end(done))
}

/**
 * A client's handshake completes before the server has verified it: a rejection arrives in place of the first response.
 */
function watchForRejection(socket: TLSSocket, report: (error: Error) => void): void {
  const closed = (error?: NodeJS.ErrnoException) => {
    socket.off('end', closed).off('error', closed)
    if (socket.bytesRead > 0 || socket.writableEnded) return
    const isHangUp = error === undefined || error.code === 'ECONNRESET' || error.code === 'EPIPE'
    const reason = isHangUp ? new Error(SERVER_CLOSED) : alertOf(error)
    if (reason !== undefined) report(reason)
  }
  socket.on('end', closed).on('error', closed)
}

function peerOf(socket: TLSSocket, chain: Peer['chain']): Peer {
  return { chain, onClose: (run) => (socket.destroyed ? run() : void socket.once('close', run)) }
}

function secureConn(socket: TLSSocket): SecureConn {
  function verifiedLeaf(cas: readonly string[], name?: string) {
    try {
      return trustStoreOf(cas).verify(clientChainOf(socket), { usage: 'client', name })[0]
    } catch (error) {
      if (error instanceof CertificateError) return undefined
      throw error
    }
  }
  return Object.assign(makeConn(socket), {
    peer: peerOf(socket, () => clientChainOf(socket)),
    protocol: socket.alpnProtocol || '',
    isCertified: (cas: readonly string[], name: string) => verifiedLeaf(cas, name) !== undefined,
    certifiedNames: (cas: readonly string[]) => verifiedLeaf(cas)?.names?.dns ?? [],
    useSmallWrites: () => useSmallWrites(socket),
  })
}
