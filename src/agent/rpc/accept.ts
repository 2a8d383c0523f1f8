/**
 * The servers' port (8300): the first byte of a connection says what it is for (docs/internals/rpc.md). Here it is
 * read, and the connection handed to whoever serves that; the rest are turned away with a line in the log.
 */

import { joinHostPort } from '../../base/host-port.ts'
import { type Limit, limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { codeOf } from '../../base/system-words.ts'
import type { Millis } from '../../base/units.ts'
import type { Address, Conn, ConnHandler, Host, Listener } from '../../host/host.ts'
import type { SecureConn } from '../../host/tls/secure-conn.ts'
import type { Caller } from '../../model/rpc.ts'
import type { SnapshotCaller } from '../../model/snapshot.ts'
import { portMeters } from '../telemetry/meters.ts'
import { serveCalls } from './calls.ts'
import { type Duplex, plainDuplex } from './duplex.ts'
import { makeMux } from './mux.ts'
import { serveSnapshot } from './snapshot-stream.ts'

const RPC = 0
const RAFT = 1
const TLS = 3
const MULTIPLEXED = 4
const SNAPSHOT = 5
/** TLS whose client has no certificate yet, and wants one. */
const FIRST_TLS = 7
const GRPC = 8
/** Consul's bytes end here; whoever speaks TLS at once begins with one above. */
const BYTE_MAX = 9

/** Who has no certificate asks for one, through an election perhaps, and goes. */
const FIRST_MS_MAX: Millis = 120_000

/** Bytes that Consul knows and this version does not serve. */
const NAMES: Record<number, string> = {
  2: 'the old multiplexer',
  3: 'TLS',
  6: 'gossip',
  7: 'TLS for agents without a certificate',
  9: 'the resource service',
}

const CONNECTIONS: Limit = {
  name: 'rpc_max_conns',
  message: 'rejected RPC connection: too many are open; check what connects to the server port',
}
const CLIENT_CONNECTIONS: Limit = {
  name: 'rpc_max_conns_per_client',
  message: 'rejected RPC connection: too many from this address; raise limits.rpc_max_conns_per_client',
}
const HANDSHAKE_TIMEOUT: Limit = {
  name: 'rpc_handshake_timeout',
  message: 'closed RPC connection: the client sent nothing in time; check it or raise limits.rpc_handshake_timeout',
}

export interface PortLimits {
  /** Connections from one address; 0: no limit. */
  /** May change at any time. */
  connsPerClientMax: number
  /** The first byte must have come by then; 0: it may take its time. */
  handshakeMs: Millis
}

/** How this port secures what comes, and what it turns away. May change at any time. */
export interface PortTls {
  /** Whoever does not speak TLS is turned away. */
  readonly refusesPlain: boolean
  /** Connections may begin with TLS at once, and say within it what they are for. */
  readonly speaksAtOnce: boolean
  /** @param first what has come behind the byte that asks for TLS. Rejects when nothing comes of it. */
  accept(conn: Conn, first: Uint8Array): Promise<SecureConn>
  /** The same, from whoever shows no certificate. */
  acceptFirst(conn: Conn, first: Uint8Array): Promise<SecureConn>
  /** @returns with it the byte that would say the same; undefined for a purpose that is not served */
  acceptAtOnce(conn: Conn, first: Uint8Array): Promise<{ conn: SecureConn; purpose: number | undefined }>
  /** Whether its certificate lets it speak as a server of this datacenter. */
  mayBeServer(conn: SecureConn): boolean
}

export interface AcceptParts {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'listen' | 'metrics'>
  bind: Address
  caller: Caller
  /** Answers agents that have no certificate yet; without it, they are turned away. */
  first?: Caller
  limits: PortLimits
  /** Without it, all connections are plain. */
  tls?: PortTls
  /** Takes over a connection of a peer's Raft. @returns what its events are given to */
  raft(conn: Conn): ConnHandler
  snapshot: SnapshotCaller
  /** Takes over a connection of HTTP/2, as `raft` does. */
  grpc(conn: Conn): ConnHandler | undefined
  log: Log
}

/** Of a connection that goes on in TLS, or has ended: what is left to hear of it is of no interest. */
const LEFT: ConnHandler = { data() {}, end() {}, close() {} }

/** Who serves what comes. */
type Serving = Pick<AcceptParts, 'caller' | 'first' | 'raft' | 'snapshot' | 'grpc'>

export interface ServerPort extends Listener {
  /** From here on connections are served; until then they wait. */
  open(parts: Serving): void
}

/** Binds at once, so that the port is known (0 takes any), and serves once it is told by whom. */
export async function bindServerPort(parts: Omit<AcceptParts, keyof Serving>): Promise<ServerPort> {
  const { host, bind, log, tls } = parts
  const { handshakeMs } = parts.limits
  const meters = portMeters(host.metrics)
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const perClient = new Map<string, number>()
  let serving: Serving | undefined
  const early: Conn[] = []

  function counted(conn: Conn): boolean {
    const { host: client } = conn.remote
    const open = perClient.get(client) ?? 0
    const { connsPerClientMax } = parts.limits
    if (connsPerClientMax > 0 && open >= connsPerClientMax) {
      reportLimit(CLIENT_CONNECTIONS, { client, max: connsPerClientMax })
      return false
    }
    perClient.set(client, open + 1)
    return true
  }

  function uncount({ remote }: Conn): void {
    const left = (perClient.get(remote.host) ?? 1) - 1
    if (left > 0) perClient.set(remote.host, left)
    else perClient.delete(remote.host)
  }

  /** @param secured it is within TLS */
  function take(conn: Conn, secured?: SecureConn): void {
    const from = joinHostPort(conn.remote.host, conn.remote.port)
    let inner: ConnHandler | undefined
    if (handshakeMs > 0) conn.deadline(host.now() + handshakeMs)
    conn.open({
      data(chunk) {
        if (inner === undefined) {
          conn.deadline(null)
          if (secured === undefined && secures(conn, chunk, from)) {
            inner = LEFT
            return
          }
          inner = handlerFor(chunk[0]!, conn, from, secured)
          if (inner === undefined) return
          if (chunk.length > 1) inner.data(chunk.subarray(1))
        } else inner.data(chunk)
      },
      end() {
        if (inner === undefined) conn.destroy()
        else inner.end()
      },
      drain: () => inner?.drain?.(),
      close(error) {
        if (secured === undefined) uncount(conn)
        if (inner === undefined && error !== undefined) {
          if (codeOf(error) === 'ETIMEDOUT') reportLimit(HANDSHAKE_TIMEOUT, { client: conn.remote.host })
          else log.debug('failed to read byte', { conn: `from=${from}`, error: error.message })
        }
        inner?.close(error)
      },
    })
  }

  /** @returns whether the connection goes on in TLS */
  function secures(conn: Conn, chunk: Uint8Array, from: string): boolean {
    const byte = chunk[0]!
    const atOnce = byte > BYTE_MAX && tls?.speaksAtOnce === true
    const { first } = serving!
    const isFirst = byte === FIRST_TLS && first !== undefined
    if (tls === undefined || (byte !== TLS && !isFirst && !atOnce)) return false
    if (handshakeMs > 0) conn.deadline(host.now() + handshakeMs)
    const handshake = atOnce
      ? tls.acceptAtOnce(conn, chunk).then(({ conn: secured, purpose }) => {
          if (purpose === undefined)
            secured.destroy(new Error(`nothing here is for ${secured.protocol || 'no purpose'}`))
          else secured.open(handlerFor(purpose, secured, from, secured) ?? LEFT)
        })
      : isFirst
        ? tls.acceptFirst(conn, chunk.subarray(1)).then((secured) => {
            const serve = (duplex: Duplex) => serveCalls(first, log, duplex, meters, 'first')
            secured.open(plainDuplex(secured, from, serve))
          })
        : tls.accept(conn, chunk.subarray(1)).then((secured) => take(secured, secured))
    handshake.then(
      () => conn.deadline(isFirst ? host.now() + FIRST_MS_MAX : null),
      // `tls` has logged the reason.
      () => conn.destroy(),
    )
    return true
  }

  function handlerFor(byte: number, conn: Conn, from: string, secured?: SecureConn): ConnHandler | undefined {
    const { caller, raft, snapshot, grpc } = serving!
    if (secured === undefined && tls?.refusesPlain) {
      log.warn('Non-TLS connection attempted with VerifyIncoming set', { conn: `from=${from}` })
      conn.destroy()
      return undefined
    }
    const serve = (duplex: Duplex) => serveCalls(caller, log, duplex, meters, 'all', reportLimit)
    meters.accepted.add(1)
    switch (byte) {
      case RPC:
        return plainDuplex(conn, from, serve)
      case RAFT:
        if (secured !== undefined && !tls!.mayBeServer(secured)) {
          log.warn('the certificate is none of a server of this datacenter: no Raft with it', { conn: `from=${from}` })
          conn.destroy()
          return undefined
        }
        meters.raft.add(1)
        return raft(conn)
      case MULTIPLEXED:
        return makeMux({
          host,
          conn,
          role: 'server',
          from,
          serve,
          reportLimit,
          closed(error) {
            if (error !== undefined)
              log.debug('multiplexed connection failed', { conn: `from=${from}`, error: error.message })
          },
        }).handler
      case SNAPSHOT:
        return serveSnapshot(host, conn, from, snapshot, log)
      case GRPC:
        return grpc(conn)
      default: {
        const what = NAMES[byte]
        log.error(what === undefined ? 'unrecognized RPC byte' : `${what} is not served on this port`, {
          byte,
          conn: `from=${from}`,
        })
        conn.destroy()
        return undefined
      }
    }
  }

  const accept = (conn: Conn) => {
    if (!counted(conn)) conn.destroy()
    else if (serving === undefined) early.push(conn)
    else take(conn)
  }
  const listener = await host.listen(bind, accept, { connectionsLimit: CONNECTIONS, reportLimit })
  return {
    address: listener.address,
    close: () => listener.close(),
    open(by) {
      serving = by
      for (const conn of early.splice(0)) take(conn)
    },
  }
}
