/**
 * Outbound TLS to anything but Consul servers: checks, identity providers, Vault and the API client. Chooses the trust anchors
 * and the context for a connection. The system's certificates are read once, when first needed.
 */
import type { Socket } from 'node:net'
import tls, { type SecureContext, type TLSSocket } from 'node:tls'
import type { Millis } from '../../base/units.ts'
import type { ProbePapers } from '../../model/check-run.ts'
import { dialTcp } from '../net/dial.ts'
import { makeTrustStore, type TrustStore, trustStoreOf } from '../x509/trust-store.ts'
import { outboundContext } from './contexts.ts'
import { connectTls } from './handshake.ts'
import { systemCertificates } from './system-certificates.ts'

export interface TlsWish {
  host: string
  /** The name that the certificate must carry; "" for the host. */
  serverName: string
  skipVerify: boolean
  /** Trust anchors in place of the system's: PEM. */
  ca?: string
  /** A client certificate, and trust anchors in place of `ca`. Each object is read once. */
  papers?: ProbePapers
  /** For ALPN: "h2", "http/1.1"; "" for none. */
  protocol: string
}

/** @throws the error of connecting, or as `connectTls` does */
export async function dialTls(
  target: TlsWish & { port: number },
  patience: Millis,
  signal: AbortSignal,
): Promise<TLSSocket> {
  return secured(await dialTcp(target, patience, signal), target, signal)
}

/** The same over an open connection, which is closed on failure. */
export async function secured(plain: Socket, wish: TlsWish, signal: AbortSignal): Promise<TLSSocket> {
  try {
    const trust = wish.skipVerify ? undefined : await trustOf(wish)
    const name = wish.serverName || wish.host
    return (await connectTls(plain, { context: contextOf(wish), trust, name, protocol: wish.protocol, signal })).socket
  } catch (error) {
    plain.destroy()
    throw error
  }
}

/** With the variables that say where its certificates are. */
let system: { source: string; store: Promise<TrustStore> } | undefined
/** By PEM text: each auth method may have its own CA. */
const stores = new Map<string, TrustStore>()
const STORES_MAX = 64

function trustOf({ ca, papers }: TlsWish): TrustStore | Promise<TrustStore> {
  if (papers !== undefined && papers.ca.length > 0) return trustStoreOf(papers.ca)
  if (papers === undefined && ca !== undefined) {
    if (!stores.has(ca)) stores.set(ca, makeTrustStore([ca]))
    if (stores.size > STORES_MAX) stores.delete(stores.keys().next().value!)
    return stores.get(ca)!
  }
  const source = `${process.env.SSL_CERT_FILE}\0${process.env.SSL_CERT_DIR}`
  if (system?.source !== source) {
    const store = systemCertificates().then((found) => makeTrustStore(found.length > 0 ? found : nodeCertificates()))
    system = { source, store }
    // Out of descriptors: the next connection reads them again.
    store.catch(() => {
      system = undefined
    })
  }
  return system.store
}

/** For a system without certificates. Node before 22.15 lacks the function, which includes NODE_EXTRA_CA_CERTS. */
function nodeCertificates(): readonly string[] {
  return tls.getCACertificates?.('default') ?? tls.rootCertificates
}

const ANONYMOUS: ProbePapers = { ca: [], cert: '', key: '' }
const contexts = {
  verifying: new WeakMap<ProbePapers, SecureContext>(),
  lax: new WeakMap<ProbePapers, SecureContext>(),
}

function contextOf({ papers = ANONYMOUS, skipVerify }: TlsWish): SecureContext {
  const known = skipVerify ? contexts.lax : contexts.verifying
  const context = known.get(papers) ?? outboundContext(papers, skipVerify)
  known.set(papers, context)
  return context
}
