/**
 * What an agent has to show, and whom it trusts, in one place: it says how connections that come to a port are secured and
 * which of them are turned away, and secures those that go out. A reload gives it new papers, by which all new connections
 * go; those that are open stay as they are. Source: Consul's tlsutil/config.go.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Conn } from '../../host/host.ts'
import type { SecureConn } from '../../host/tls/secure-conn.ts'
import type { FailureHandler, TlsServer } from '../../host/tls/tls-terms.ts'
import type { ProbePapers } from '../../model/check-run.ts'
import { ConsulError } from '../../model/errors.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { TlsConfig } from '../config/tls.ts'
import type { PortTls } from '../rpc/accept.ts'
import type { HandshakeLog } from './handshake-log.ts'

/** First byte of a connection that goes on in TLS. */
const TLS = new Uint8Array([3])
/** And of one whose client has no certificate yet. */
const FIRST_TLS = new Uint8Array([7])

/** What ALPN may say a connection is for, where it begins with TLS at once, and the byte that says the same. */
const PURPOSES: Record<string, number> = {
  'consul/rpc-single': 0,
  'consul/raft': 1,
  'consul/rpc-multi': 4,
  'consul/rpc-snapshot': 5,
  'consul/rpc-grpc': 8,
}

type Configured = Pick<RuntimeConfig, 'tls' | 'ports' | 'datacenter' | 'dns' | 'automatic'>

/** What an agent has that stands in no file of its own. All in PEM. */
export interface GivenPapers {
  /** The mesh's: they sign for client agents that have their certificates from the servers. */
  roots: readonly string[]
  /** Of the servers' own certificates, as these have told a client agent. */
  authorities: readonly string[]
  /** What the servers have signed for a client agent, and its key; "" for none. */
  cert: string
  key: string
  verifyServerHostname: boolean
}

const NOTHING: GivenPapers = { roots: [], authorities: [], cert: '', key: '', verifyServerHostname: false }

export interface AgentTls {
  /** For the port of the servers. */
  readonly port: PortTls
  /** For HTTPS; asked anew for each connection. */
  https(): TlsServer
  /**
   * Goes on in TLS if the configuration wants what goes out to be secret.
   * @param datacenter of the server at the other end
   * @returns what the connection has become; rejects when the server is not one to trust, and closes it
   */
  secure(conn: Conn, datacenter: string): Promise<Conn>
  /** The same for an agent that shows no certificate: only what it needs to get one is answered there. */
  secureFirst(conn: Conn, datacenter: string): Promise<Conn>
  /** What the agent shows, and whom it trusts, where it is a client of others than servers. */
  papers(): ProbePapers
  /** What client agents are told that have their certificates from here. */
  told(): Pick<GivenPapers, 'authorities' | 'verifyServerHostname'>
  /** For new connections from now on. Rejects when nothing can be done with it, and goes on as before. */
  take(config: Configured): Promise<void>
  /** The same for what comes from the cluster. */
  adopt(given: Partial<GivenPapers>): Promise<void>
}

/** @param failed called for every failed handshake, inbound or outbound */
export async function openTls(initial: Configured, failed: HandshakeLog = () => {}): Promise<AgentTls> {
  let config = initial
  let given = NOTHING
  let now = await build(initial, given, failed)
  /** One after the other, so that none is built without what the one before it has brought. */
  let turn: Promise<unknown> = Promise.resolve()
  const { domain } = initial.dns
  const serverName = (datacenter: string) => `server.${datacenter}.${domain.replace(/\.$/, '')}`

  function unconfigured(direction: 'from' | 'to', conn: Conn): Promise<never> {
    const error = new Error('TLS is not configured on this agent: set ca_file, cert_file and key_file')
    failed('RPC', direction, conn.remote, error)
    return Promise.reject(error)
  }

  const port: PortTls = {
    get refusesPlain() {
      return now.rpc.verifyIncoming
    },
    get speaksAtOnce() {
      return now.made?.native !== undefined
    },
    accept: (conn, first) => now.made?.rpc.accept(conn, first) ?? unconfigured('from', conn),
    acceptFirst: (conn, first) => now.made?.first.accept(conn, first) ?? unconfigured('from', conn),
    async acceptAtOnce(conn, first) {
      const secured = await (now.made?.native?.accept(conn, first) ?? unconfigured('from', conn))
      return { conn: secured, purpose: PURPOSES[secured.protocol] }
    },
    mayBeServer(conn: SecureConn) {
      const { verifyIncoming, verifyServerHostname } = now.rpc
      if (!(verifyIncoming && verifyServerHostname)) return true
      // Only the configured CAs count: the mesh CA signs whatever names a client agent asks for.
      return conn.isCertified(config.tls.internalRpc.terms.ca, serverName(initial.datacenter))
    },
  }

  function change(to: () => { config: Configured; given: GivenPapers }): Promise<void> {
    const changed = turn.then(async () => {
      const next = to()
      now = await build(next.config, next.given, failed)
      config = next.config
      given = next.given
    })
    turn = changed.catch(() => {})
    return changed
  }

  return {
    port,
    https: () => now.made!.https,
    async secure(conn, datacenter) {
      const { verifyOutgoing, verifyServerHostname } = now.rpc
      if (!verifyOutgoing) return conn
      conn.write(TLS)
      return now.made!.dialer.connect(conn, verifyServerHostname ? serverName(datacenter) : undefined)
    },
    secureFirst(conn, datacenter) {
      conn.write(FIRST_TLS)
      const { verifyServerHostname } = now.rpc
      const dialer = now.made?.dialer
      return (
        dialer?.connect(conn, verifyServerHostname ? serverName(datacenter) : undefined) ?? unconfigured('to', conn)
      )
    },
    papers: () => now.papers,
    told() {
      const { terms, verifyServerHostname } = config.tls.internalRpc
      return { authorities: terms.ca, verifyServerHostname }
    },
    take: (fresh) => change(() => ({ config: fresh, given })),
    adopt: (more) => change(() => ({ config, given: { ...given, ...more } })),
  }
}

/** Without papers there is nothing to be made, and nothing to be loaded for it. */
async function build({ tls, ports, automatic }: Configured, given: GivenPapers, failed: HandshakeLog) {
  const { https } = tls
  const isClient = automatic.client !== undefined
  const rpc = withGiven(tls.internalRpc, given, isClient)
  const papers: ProbePapers = { ca: [...rpc.terms.ca, ...given.roots], cert: rpc.terms.cert, key: rpc.terms.key }
  if (rpc.terms.cert === '' && rpc.terms.ca.length === 0 && ports.https < 0 && !isClient) {
    return { rpc, papers, made: undefined }
  }
  const [{ secureDoor, secureDialer }, { makeTlsServer }] = await Promise.all([
    import('../../host/tls/secure-conn.ts'),
    import('../../host/tls/server.ts'),
  ])
  try {
    const { terms, verifyIncoming } = rpc
    const { roots, authorities, cert, key } = given
    const mutual = terms.cert !== '' && terms.ca.length > 0
    const fromAgents = { ...terms, ca: [...terms.ca, ...roots] }
    const forHttps = {
      ...https.terms,
      ca: [...https.terms.ca, ...authorities, ...roots],
      ...(https.terms.cert === '' && { cert, key }),
    }
    const inbound: FailureHandler = (error, peer) => failed('RPC', 'from', peer, error)
    const made = {
      rpc: secureDoor(fromAgents, { verify: verifyIncoming, protocols: [], failed: inbound }),
      first: secureDoor(terms, { verify: false, protocols: [], failed: inbound }),
      // It may be reached from anywhere, through gateways: so everybody has to show a certificate.
      native: mutual
        ? secureDoor(fromAgents, { verify: true, protocols: Object.keys(PURPOSES), failed: inbound })
        : undefined,
      dialer: secureDialer(terms, terms.ca.length > 0, (error, peer) => failed('RPC', 'to', peer, error)),
      https: makeTlsServer(forHttps, {
        verify: https.verifyIncoming,
        protocols: ['h2', 'http/1.1'],
        failed: (error, peer) => failed('HTTPS', 'from', peer, error),
      }),
    }
    return { rpc, papers, made }
  } catch (error) {
    const why = `the certificates that tls names cannot be used: ${messageOf(error)}`
    throw new ConsulError('refused', why, { cause: error })
  }
}

/**
 * A client agent believes those servers that its files or the servers' own word vouch for. The mesh's roots count only where
 * there is neither: they sign for any agent and service.
 */
function withGiven(rpc: TlsConfig['internalRpc'], given: GivenPapers, isClient: boolean): TlsConfig['internalRpc'] {
  if (!isClient) return rpc
  const { terms } = rpc
  const servers = [...terms.ca, ...given.authorities]
  return {
    ...rpc,
    verifyOutgoing: true,
    verifyServerHostname: rpc.verifyServerHostname || given.verifyServerHostname,
    terms: {
      ...terms,
      ca: servers.length === 0 ? given.roots : servers,
      ...(given.cert !== '' && { cert: given.cert, key: given.key }),
    },
  }
}
