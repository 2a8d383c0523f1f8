/**
 * Outbound TLS to anything but Consul servers: checks, identity providers, Vault and the API client. Chooses the trust
 * anchors and the context for a connection. The system's certificates are read once, when first needed.
 */
import type { Duplex } from 'node:stream'
import type { SecureContext, TLSSocket } from 'node:tls'
import { dropOldest } from '../../base/data/recent.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ProbeCredentials } from '../../model/catalog/check-settings.ts'
import { dialTcp } from '../net/dial.ts'
import { makeTrustStore, type TrustStore, trustStoreOf } from '../x509/trust-store.ts'
import { outboundContext } from './contexts.ts'
import { connectTls } from './handshake.ts'
import { nodeCertificates, systemCertificates } from './system-certificates.ts'

export interface TlsClientOptions {
  host: string
  /** The name to verify the certificate against; "" for the host. */
  serverName: string
  skipVerify: boolean
  /** Trust anchors (PEM) to use instead of the system's. */
  ca?: string
  /** A client certificate, and trust anchors that take precedence over `ca`. Parsed once per object. */
  credentials?: ProbeCredentials
  /** For ALPN: "h2", "http/1.1", or a list of them; "" for none. */
  protocol: string | readonly string[]
}

/** @throws the dial error, or the errors of `connectTls` */
export async function dialTls(
  target: TlsClientOptions & { port: number },
  timeoutMs: Millis,
  signal: AbortSignal,
): Promise<TLSSocket> {
  return upgradeToTls(await dialTcp(target, timeoutMs, signal), target, signal)
}

/** Performs the handshake on an open connection, which is closed on failure. */
export async function upgradeToTls(plain: Duplex, options: TlsClientOptions, signal: AbortSignal): Promise<TLSSocket> {
  try {
    const trust = options.skipVerify ? undefined : await trustOf(options)
    const name = options.serverName || options.host
    return (await connectTls(plain, { context: contextOf(options), trust, name, protocol: options.protocol, signal }))
      .socket
  } catch (error) {
    plain.destroy()
    throw error
  }
}

/** The cached system trust store, keyed by the values of SSL_CERT_FILE and SSL_CERT_DIR. */
let system: { source: string; store: Promise<TrustStore> } | undefined
/** Trust stores by PEM text: each auth method can have its own CA. */
const stores = new Map<string, TrustStore>()
const STORES_MAX = 64

function trustOf({ ca, credentials }: TlsClientOptions): TrustStore | Promise<TrustStore> {
  if (credentials !== undefined && credentials.ca.length > 0) return trustStoreOf(credentials.ca)
  if (credentials === undefined && ca !== undefined) {
    if (!stores.has(ca)) stores.set(ca, makeTrustStore([ca]))
    dropOldest(stores, STORES_MAX)
    return stores.get(ca)!
  }
  const source = `${process.env.SSL_CERT_FILE}\0${process.env.SSL_CERT_DIR}`
  if (system?.source !== source) {
    const store = systemCertificates().then((found) => makeTrustStore(found.length > 0 ? found : nodeCertificates()))
    system = { source, store }
    // Out of file descriptors: the next connection retries.
    store.catch(() => {
      system = undefined
    })
  }
  return system.store
}

const ANONYMOUS: ProbeCredentials = { ca: [], cert: '', key: '' }
const contexts = {
  verifying: new WeakMap<ProbeCredentials, SecureContext>(),
  lax: new WeakMap<ProbeCredentials, SecureContext>(),
}

function contextOf({ credentials = ANONYMOUS, skipVerify }: TlsClientOptions): SecureContext {
  const cache = skipVerify ? contexts.lax : contexts.verifying
  const context = cache.get(credentials) ?? outboundContext(credentials, skipVerify)
  cache.set(credentials, context)
  return context
}
