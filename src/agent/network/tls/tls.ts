/**
 * The agent's TLS configurator: its certificates and trusted CAs, how inbound connections are secured or rejected, and
 * how outbound ones are secured. After a reload, new connections use the new certificates; open ones are unaffected.
 * Source: Consul's tlsutil/config.go.
 */

import { ignoreError } from '../../../base/ignore-error.ts'
import { messageOf } from '../../../base/message-of.ts'
import { isServerName, serverSni } from '../../../core/mesh/server-names.ts'
import type { Conn } from '../../../host/host.ts'
import type { FailureHandler, TlsOptions, TlsServer } from '../../../host/tls/options.ts'
import type { SecureAcceptor, SecureConn } from '../../../host/tls/secure-conn.ts'
import type { ServerOptions } from '../../../host/tls/server.ts'
import { certificatesIn } from '../../../host/x509/der.ts'
import { trustStoreOf } from '../../../host/x509/trust-store.ts'
import type { ProbeCredentials } from '../../../model/catalog/check-settings.ts'
import type { Rejection } from '../../../model/cluster/status.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { TlsConfig } from '../../config/blocks/tls.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { PortTls } from '../rpc/accept.ts'
import { ALPN_RPC_TYPES, GOSSIP_PACKETS, GOSSIP_STREAM } from '../rpc/protocols.ts'
import type { HandshakeLog } from './handshake-log.ts'
import { Rejections } from './rejections.ts'
import { ServerLinks } from './server-links.ts'

/** The first byte of a connection that upgrades to TLS. */
const TLS = new Uint8Array([3])
/** The first byte of a bootstrap connection, whose client has no certificate yet. */
const BOOTSTRAP_TLS = new Uint8Array([7])

type TlsAgentConfig = Pick<RuntimeConfig, 'tls' | 'ports' | 'datacenter' | 'dns' | 'autoConfig'> &
  Partial<Pick<RuntimeConfig, 'server' | 'enrollment'>>

/** TLS material that comes from the cluster instead of from files. All PEM. */
export interface AutoTlsMaterial {
  /** The mesh CA's roots, which sign the server-issued certificates of client agents. */
  roots: readonly string[]
  /** The CAs of the servers' certificates, as the servers reported them to this client agent. */
  caPems: readonly string[]
  /** The certificate that the servers issued to this client agent, and its key; "" for none. */
  cert: string
  key: string
  verifyServerHostname: boolean
}

const NO_AUTO_TLS: AutoTlsMaterial = { roots: [], caPems: [], cert: '', key: '', verifyServerHostname: false }

/** What another thread needs to build the same TLS server for HTTPS. */
export interface HttpsSettings {
  options: TlsOptions
  server: Omit<ServerOptions, 'failed'>
}

/** The certificate with which a server accepts peers, and its key, as PEM. */
export type PeerCredentials = Pick<TlsOptions, 'cert' | 'key'>

export interface AgentTls {
  /** TLS handling of inbound connections on the server RPC port. */
  readonly port: PortTls
  /** Returns the current TLS server for HTTPS. Call it for each connection, since a reload replaces it. */
  https(): TlsServer
  /** A new object after each change. */
  httpsSettings(): HttpsSettings
  /** Performs the handshake on the port `grpc_tls`, and rejects if it fails. @param first bytes already received */
  acceptGrpc(conn: Conn, first: Uint8Array): Promise<Conn>
  /**
   * Like `acceptGrpc` for a peer, which has no client certificate, whatever `verify_incoming` says.
   * @param credentials the same object for as long as they are current
   */
  acceptPeer(conn: Conn, first: Uint8Array, credentials: PeerCredentials): Promise<Conn>
  /**
   * Upgrades the connection to TLS if `verify_outgoing` is set.
   * @param datacenter the datacenter of the server
   * @param admitted called only if there is a handshake, which then waits for it
   * @returns the connection to use. If verification fails, it closes the connection and rejects.
   */
  secure(conn: Conn, datacenter: string, admitted?: () => Promise<void>): Promise<Conn>
  /** Like `secure`, for an agent without a certificate. The server accepts only bootstrap RPCs on such a connection. */
  secureBootstrap(conn: Conn, datacenter: string): Promise<Conn>
  /**
   * Starts native TLS, which mesh gateways route by SNI. Both sides are verified whatever the `verify_*` settings,
   * because gateways are reachable from other networks.
   */
  secureNative(conn: Conn, serverName: string, protocol: string): Promise<Conn>
  /** Whether the client of a TLS connection has a server certificate of any datacenter. */
  isServer(conn: SecureConn): boolean
  /** On an enrolled server, closes the connections of servers whose certificates the current CAs have not signed. */
  closeUntrustedLinks(): void
  /** Why this server's connections to another one in its datacenter have just failed, if a certificate is the cause. */
  rejection(address: string): Rejection | undefined
  /** Sets the listener for connections that a server has closed, perhaps because of this agent's certificate. */
  onRejected(listener: () => void): void
  /** The agent's certificate and trusted CAs, for connections to anything but Consul servers. */
  credentials(): ProbeCredentials
  /** The settings sent to client agents that get their certificates from this server. */
  clientSettings(): Pick<AutoTlsMaterial, 'caPems' | 'verifyServerHostname'>
  /** Applies a new configuration to future connections. If it is unusable, rejects and keeps the old one. */
  reload(config: TlsAgentConfig): Promise<void>
  /** Like `reload`, for TLS material from the cluster. */
  updateAutoTls(autoTls: Partial<AutoTlsMaterial>): Promise<void>
}

/** Why a server with the same CAs and settings would reject this one as a Raft peer. */
function ownError({ options, verifyServerHostname }: TlsConfig['internalRpc'], serverName: string): string | undefined {
  const name = verifyServerHostname ? serverName : undefined
  try {
    trustStoreOf(options.ca).verify(certificatesIn(options.cert), { usage: 'client', name })
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/** @param log called for every failed handshake, inbound or outbound */
export async function openTls(
  initial: TlsAgentConfig,
  log: HandshakeLog = () => {},
  now = Date.now,
): Promise<AgentTls> {
  const rejections = new Rejections(now)
  const failed: HandshakeLog = (protocol, direction, peer, error) => {
    if (direction === 'to') rejections.record(peer, error)
    log(protocol, direction, peer, error)
  }
  let config = initial
  let autoTls = NO_AUTO_TLS
  let current = await build(initial, autoTls, failed)
  /** Serializes updates, so that each builds on the previous one. */
  let queue: Promise<unknown> = Promise.resolve()
  let forPeers: { credentials: PeerCredentials; options: TlsOptions; acceptor: SecureAcceptor } | undefined
  const { domain } = initial.dns
  const serverName = (datacenter: string) => serverSni(datacenter, domain)

  const links = initial.server && initial.enrollment !== undefined ? new ServerLinks() : undefined
  function tracked(conn: SecureConn): SecureConn {
    if (links !== undefined && conn.certifiedNames(current.rpc.options.ca).length > 0) links.add(conn, 'client')
    return conn
  }

  function unconfigured(direction: 'from' | 'to', conn: Conn): Promise<never> {
    const error = new Error('TLS is not configured on this agent: set ca_file, cert_file and key_file')
    failed('RPC', direction, conn.remote, error)
    return Promise.reject(error)
  }

  const port: PortTls = {
    get rejectsPlaintext() {
      return current.rpc.verifyIncoming
    },
    get nativeTls() {
      return current.contexts?.native !== undefined
    },
    accept: (conn, first) => current.contexts?.rpc.accept(conn, first).then(tracked) ?? unconfigured('from', conn),
    acceptBootstrap: (conn, first) => current.contexts?.bootstrap.accept(conn, first) ?? unconfigured('from', conn),
    async acceptNative(conn, first) {
      const secured = await (current.contexts?.native?.accept(conn, first) ?? unconfigured('from', conn))
      return { conn: tracked(secured), purpose: ALPN_RPC_TYPES.get(secured.protocol) }
    },
    mayBeServer(conn: SecureConn) {
      const { verifyIncoming, verifyServerHostname } = current.rpc
      if (!(verifyIncoming && verifyServerHostname)) return true
      // Only the configured CAs count: the mesh CA signs whatever names a client agent requests.
      return conn.isCertified(config.tls.internalRpc.options.ca, serverName(initial.datacenter))
    },
  }

  function change(to: () => { config: TlsAgentConfig; given: AutoTlsMaterial }): Promise<void> {
    const changed = queue.then(async () => {
      const next = to()
      current = await build(next.config, next.given, failed)
      config = next.config
      autoTls = next.given
    })
    queue = changed.catch(ignoreError('a failed step must not stop those behind it, and its caller gets the error'))
    return changed
  }

  return {
    port,
    https: () => current.contexts!.https,
    httpsSettings: () => current.contexts!.httpsSettings,
    acceptGrpc(conn, first) {
      const acceptor = current.contexts?.grpc
      if (acceptor !== undefined) return acceptor.accept(conn, first)
      const error = new Error('no certificate is configured for gRPC: set tls.grpc.cert_file and key_file')
      failed('gRPC', 'from', conn.remote, error)
      return Promise.reject(error)
    },
    async acceptPeer(conn, first, credentials) {
      const { secureAcceptor } = await import('../../../host/tls/secure-conn.ts')
      const { options } = config.tls.grpc
      if (forPeers?.credentials !== credentials || forPeers.options !== options) {
        const acceptor = secureAcceptor(
          { ...options, ca: [], cert: credentials.cert, key: credentials.key },
          { verify: false, protocols: ['h2'], failed: (error, peer) => failed('gRPC', 'from', peer, error) },
        )
        forPeers = { credentials, options, acceptor }
      }
      return forPeers.acceptor.accept(conn, first)
    },
    async secure(conn, datacenter, admitted) {
      if (!current.rpc.verifyOutgoing) return conn
      if (admitted !== undefined) await admitted()
      const { verifyServerHostname } = current.rpc
      conn.write(TLS)
      const secured = await current.contexts!.dialer.connect(
        conn,
        verifyServerHostname ? serverName(datacenter) : undefined,
      )
      links?.add(secured, 'server')
      return secured
    },
    secureBootstrap(conn, datacenter) {
      conn.write(BOOTSTRAP_TLS)
      const { verifyServerHostname } = current.rpc
      const dialer = current.contexts?.dialer
      return (
        dialer?.connect(conn, verifyServerHostname ? serverName(datacenter) : undefined) ?? unconfigured('to', conn)
      )
    },
    secureNative(conn, name, protocol) {
      if (current.contexts?.native === undefined) return unconfigured('to', conn)
      return current.contexts.dialer.connect(conn, name, { protocol, oneWay: protocol === GOSSIP_PACKETS })
    },
    isServer(conn) {
      // As in `mayBeServer`, the mesh CA does not count.
      return conn.certifiedNames(config.tls.internalRpc.options.ca).some((name) => isServerName(name, domain))
    },
    closeUntrustedLinks: () => links?.closeUntrusted(current.rpc.options.ca),
    rejection: (address) => rejections.at(address, () => ownError(current.rpc, serverName(initial.datacenter))),
    onRejected: (listener) => rejections.listen(listener),
    credentials: () => current.credentials,
    clientSettings() {
      const { options, verifyServerHostname } = config.tls.internalRpc
      return { caPems: options.ca, verifyServerHostname }
    },
    reload: (next) => change(() => ({ config: next, given: autoTls })),
    updateAutoTls: (update) => change(() => ({ config, given: { ...autoTls, ...update } })),
  }
}

/** Builds the TLS contexts. Without certificates it creates none and does not load the TLS modules. */
async function build({ tls, ports, autoConfig }: TlsAgentConfig, autoTls: AutoTlsMaterial, failed: HandshakeLog) {
  const { https, grpc } = tls
  const isClient = autoConfig.client !== undefined
  const rpc = withAutoTls(tls.internalRpc, autoTls, isClient)
  const credentials: ProbeCredentials = {
    ca: [...rpc.options.ca, ...autoTls.roots],
    cert: rpc.options.cert,
    key: rpc.options.key,
  }
  const servesGrpc = ports.grpcTls >= 0 && (grpc.options.cert !== '' || autoTls.cert !== '')
  if (rpc.options.cert === '' && rpc.options.ca.length === 0 && ports.https < 0 && !isClient && !servesGrpc) {
    return { rpc, credentials, contexts: undefined }
  }
  const [{ secureAcceptor, secureDialer }, { makeTlsServer }] = await Promise.all([
    import('../../../host/tls/secure-conn.ts'),
    import('../../../host/tls/server.ts'),
  ])
  try {
    const { options, verifyIncoming } = rpc
    const { roots, caPems, cert, key } = autoTls
    const mutual = options.cert !== '' && options.ca.length > 0
    const fromAgents = { ...options, ca: [...options.ca, ...roots] }
    const forClients = (own: TlsOptions) => ({
      ...own,
      ca: [...own.ca, ...caPems, ...roots],
      ...(own.cert === '' && { cert, key }),
    })
    const forHttps = forClients(https.options)
    const server = { verify: https.verifyIncoming, protocols: ['h2', 'http/1.1'] }
    const inbound: FailureHandler = (error, peer) => failed('RPC', 'from', peer, error)
    const contexts = {
      rpc: secureAcceptor(fromAgents, { verify: verifyIncoming, protocols: [], resumable: false, failed: inbound }),
      bootstrap: secureAcceptor(options, { verify: false, protocols: [], failed: inbound }),
      // Native TLS can be reached from anywhere through gateways, so it always requires a client certificate.
      native: mutual
        ? secureAcceptor(fromAgents, {
            verify: true,
            protocols: [...ALPN_RPC_TYPES.keys(), GOSSIP_PACKETS, GOSSIP_STREAM],
            failed: inbound,
          })
        : undefined,
      dialer: secureDialer(options, options.ca.length > 0, (error, peer) => failed('RPC', 'to', peer, error)),
      grpc: servesGrpc
        ? secureAcceptor(forClients(grpc.options), {
            verify: grpc.verifyIncoming,
            protocols: ['h2'],
            failed: (error, peer) => failed('gRPC', 'from', peer, error),
          })
        : undefined,
      httpsSettings: { options: forHttps, server },
      https: makeTlsServer(forHttps, {
        ...server,
        failed: (error, peer) => failed('HTTPS', 'from', peer, error),
      }),
    }
    return { rpc, credentials, contexts }
  } catch (error) {
    const message = `failed to load the TLS certificates: ${messageOf(error)}`
    throw new ConsulError('refused', message, { cause: error })
  }
}

/**
 * A client agent verifies servers against its configured CAs and those reported by the servers. The mesh roots are used
 * only if there are neither, because they sign for any agent and service.
 */
function withAutoTls(
  rpc: TlsConfig['internalRpc'],
  autoTls: AutoTlsMaterial,
  isClient: boolean,
): TlsConfig['internalRpc'] {
  if (!isClient) return rpc
  const { options } = rpc
  const servers = [...options.ca, ...autoTls.caPems]
  return {
    ...rpc,
    verifyOutgoing: true,
    verifyServerHostname: rpc.verifyServerHostname || autoTls.verifyServerHostname,
    options: {
      ...options,
      ca: servers.length === 0 ? autoTls.roots : servers,
      ...(autoTls.cert !== '' && { cert: autoTls.cert, key: autoTls.key }),
    },
  }
}
