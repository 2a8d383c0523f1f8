/** On which terms an agent speaks TLS: types alone, for those who say them and those who keep them. */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

export type TlsVersion = 'TLSv1' | 'TLSv1.1' | 'TLSv1.2' | 'TLSv1.3'

export interface TlsTerms {
  /** Certificates of the authorities that count, in PEM; no others do. */
  ca: readonly string[]
  /** One's own certificate with those between it and its authority, and its key, in PEM; "" for none. */
  cert: string
  key: string
  minVersion: TlsVersion
  /** Up to TLS 1.2, by their IANA names, the most wanted first; empty for the usual ones. */
  ciphers: readonly string[]
}

export interface TlsServer {
  /** Rejects when the handshake fails, or the socket closes before its end; the socket is closed then. */
  accept(socket: Socket): Promise<TLSSocket>
}

/** @param peer its address; the host is "" on a Unix socket */
export type FailureHandler = (error: Error, peer: { host: string; port: number }) => void
