/**
 * The client side of a TLS handshake, and verification of the peer on either side. Nothing is sent to an unverified
 * peer.
 */
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { connect, type SecureContext, type TLSSocket } from 'node:tls'
import { CertificateError, type TrustStore, type VerifiedPath, type VerifyOptions } from '../x509/trust-store.ts'
import { alertOf } from './alerts.ts'

export interface ConnectOptions {
  context: SecureContext
  /** Undefined skips verification. */
  trust: TrustStore | undefined
  /** The name that the server's certificate must be valid for, also sent as SNI. Undefined accepts any name. */
  name: string | undefined
  /** For ALPN. */
  protocol?: string | readonly string[]
  signal?: AbortSignal
  socketOptions?: { highWaterMark: number }
}

export interface Connected {
  socket: TLSSocket
  /** Undefined if verification was skipped. */
  path: VerifiedPath | undefined
  /** As from `peerChain`; empty if verification was skipped. */
  chain: readonly Buffer[]
}

/**
 * Never resumes a session, so the server always presents its whole chain. Closes `plain` on failure.
 * @throws CertificateError; the peer's alert; OpenSSL's or the socket's error; the signal's reason
 */
export function connectTls(plain: Duplex, options: ConnectOptions): Promise<Connected> {
  const { context, trust, name, protocol, signal } = options
  return new Promise((resolve, reject) => {
    if (plain.destroyed) throw plain.errored ?? new Error('EOF')
    const socket = connect({
      ...options.socketOptions,
      socket: plain,
      secureContext: context,
      ...(protocol && { ALPNProtocols: [protocol].flat() }),
      // RFC 6066 forbids a trailing dot, which Node would send.
      ...(name !== undefined && isIP(name) === 0 && { servername: name.replace(/\.$/, '') }),
      // Verified below, instead of by OpenSSL and Node.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    })
    const settle = () => {
      signal?.removeEventListener('abort', aborted)
      plain.off('error', broken).on('error', ignore)
      socket.off('close', closed).off('error', broken).on('error', ignore)
    }
    const fail = (error: unknown) => {
      settle()
      socket.destroy()
      plain.destroy()
      reject(error)
    }
    const aborted = () => fail(signal?.reason)
    const closed = () => fail(new Error('EOF'))
    const broken = (error: Error) => fail(alertOf(error) ?? error)
    plain.on('error', broken)
    socket.on('error', broken).on('close', closed)
    signal?.addEventListener('abort', aborted)
    if (signal?.aborted) aborted()
    socket.once('secureConnect', () => {
      try {
        const chain = trust ? peerChain(socket) : []
        const path = trust && verifyPeer(trust, chain, { usage: 'server', name })
        settle()
        resolve({ socket, path, chain })
      } catch (error) {
        fail(error)
      }
    })
  })
}

/** An 'error' event without a listener would crash the process. */
export function ignore(): void {}

/**
 * The certificates that the peer sent, in its order, as DER; only the leaf in a resumed session. Call it once per
 * socket: reading the chain may consume it.
 */
export function peerChain(socket: TLSSocket): Buffer[] {
  const chain: Buffer[] = []
  for (let each = socket.getPeerX509Certificate(); each !== undefined; each = each.issuerCertificate)
    chain.push(each.raw)
  return chain
}

/** @throws CertificateError, worded as Go's crypto/tls does */
export function verifyPeer(trust: TrustStore, chain: readonly Buffer[], options: VerifyOptions): VerifiedPath {
  try {
    return trust.verify(chain, options)
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error
    throw new CertificateError(`tls: failed to verify certificate: ${error.message}`, error.leaf)
  }
}
