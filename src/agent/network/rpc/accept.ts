/**
 * The server port (8300). The first byte of a connection selects its protocol (docs/internals/rpc.md). This module
 * reads it and hands the connection to that protocol's handler; other connections are logged and closed.
 */

import { containment, type OnException } from '../../../base/containment.ts'
import { InFlightMap } from '../../../base/data/in-flight.ts'
import { codeOf } from '../../../base/errno.ts'
import { type Limit, limitReporter, type ReportLimit } from '../../../base/limits/limits.ts'
import type { TransferLimits } from '../../../base/limits/transfer-budget.ts'
import { afterOn, makeTransfers, type Transfers } from '../../../base/limits/transfers.ts'
import type { Log } from '../../../base/logging/log.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Leave } from '../../../host/admission.ts'
import { guardedHandler, guardedTimers } from '../../../host/guards.ts'
import type { Address, Conn, ConnHandler, Host, Listener } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import type { SecureConn } from '../../../host/tls/secure-conn.ts'
import type { SnapshotCaller } from '../../../model/cluster/snapshot.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { WatchAge } from '../../../model/watch-age.ts'
import { portMeters } from '../../telemetry/meters.ts'
import { CallServer, type CallsDeps, type PortCaller } from './calls.ts'
import { type Duplex, plainDuplex } from './duplex.ts'
import { admitNow, HandshakeQueue } from './handshake-queue.ts'
import { Mux } from './mux.ts'
import { isGossip, RPC_TYPES } from './protocols.ts'
import { PREAMBLE, PREAMBLE_BYTES, STAYS } from './queued-dial.ts'
import { ReplyEncoder } from './reply-encoder.ts'
import { serveSnapshot } from './snapshot-stream.ts'
import { Validators } from './validators.ts'

const TLS = 3
/** TLS without a client certificate, for auto-encrypt and auto-config. */
const BOOTSTRAP_TLS = 7
/** Highest protocol byte of Consul. A native TLS handshake starts with a higher one. */
const BYTE_MAX = 9

const CONNS_MIN = 8_192
/** About what a connection with TLS takes once it has sent a large reply; half of that before. */
const MEMORY_PER_CONN = 128 << 10

/** Timeout of a bootstrap connection; long enough to outlast an election. */
const BOOTSTRAP_TIMEOUT_MS: Millis = 120_000

/** Protocol bytes that Consul defines and this port may not serve. */
const NAMES: Record<number, string> = {
  2: 'the old multiplexer',
  3: 'TLS',
  6: 'gossip',
  7: 'TLS for agents without a certificate',
  9: 'the resource service',
}

const CONNECTIONS: Limit = {
  name: 'rpc_max_conns',
  message: 'rejected RPC connection: too many are open; check what connects to the server port, or add memory',
}
const CLIENT_CONNECTIONS: Limit = {
  name: 'rpc_max_conns_per_client',
  message: 'rejected RPC connection: too many from this address; raise limits.rpc_max_conns_per_client',
}
/** A connection that waits for its handshake is read up to about here, which is several times a client's hello. */
const HELLO_BYTES_MAX = 8 << 10

const HANDSHAKE_TIMEOUT: Limit = {
  name: 'rpc_handshake_timeout',
  message:
    "closed RPC connection: the client sent nothing in time; check it and the network's MTU, or raise limits.rpc_handshake_timeout",
}

export function connsMaxOf(memoryLimitBytes: number): number {
  return Math.max(CONNS_MIN, Math.floor(memoryLimitBytes / MEMORY_PER_CONN))
}

export interface PortLimits {
  /** Maximum connections per client address; 0 for no limit. May change at runtime. */
  connsPerClientMax: number
  /** Maximum connections of all but other servers. May change at runtime. */
  connsMax?: number
  /** Timeout for the first byte; 0 for none. */
  handshakeMs: Millis
  /** The budgets for requests and for unread responses. By default they follow the memory limit. */
  transfers?: TransferLimits
}

/** TLS settings and handshakes of the port. They may change at runtime. */
export interface PortTls {
  /** Plaintext connections are rejected. */
  readonly rejectsPlaintext: boolean
  /** Connections may start with a TLS handshake directly and select their protocol by ALPN. */
  readonly nativeTls: boolean
  /** Performs the handshake, and rejects if it fails. @param first bytes already received after the protocol byte */
  accept(conn: Conn, first: Uint8Array): Promise<SecureConn>
  /** Like `accept`, for bootstrap connections without a client certificate. */
  acceptBootstrap(conn: Conn, first: Uint8Array): Promise<SecureConn>
  /** @returns the connection and the protocol byte that matches its ALPN protocol; undefined for an unsupported one */
  acceptNative(conn: Conn, first: Uint8Array): Promise<{ conn: SecureConn; purpose: number | undefined }>
  /** Whether the peer has a server certificate of this datacenter. */
  mayBeServer(conn: SecureConn): boolean
}

export interface ServerPortDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler' | 'listen' | 'metrics' | 'callers' | 'denials' | 'uses'>
  bind: Address
  caller: PortCaller
  /** Serves agents that have no certificate yet. If absent, they are rejected. */
  bootstrap?: Caller
  limits: PortLimits
  /** If absent, all connections are plaintext. */
  tls?: PortTls
  /** Takes over a Raft connection. @returns the handler for its events */
  raft(conn: Conn): ConnHandler
  snapshot: SnapshotCaller
  /** Takes over an HTTP/2 connection. */
  grpc(conn: Conn, isFromServer: boolean): ConnHandler | undefined
  /**
   * Whether the peer is another server. Its calls are exempt from the budgets, which have counted them where they
   * entered.
   */
  isServer?(conn: Conn, secured: SecureConn | undefined): boolean
  /** Whether a server has this IP address. Raft must get through while client agents fill the port. */
  isServerAddress?(address: string): boolean
  /** See `HandshakeQueueDeps`. If absent, no client is sent away. */
  hasIdleServer?(): Promise<boolean>
  /** Takes over a connection, not yet opened, that carries WAN gossip through mesh gateways. */
  gossip?(conn: SecureConn): void
  log: Log
}

/** Ignores the remaining events of a connection that was upgraded to TLS or closed. */
const IGNORE: ConnHandler = { data() {}, end() {}, close() {} }

const requestsOf = ({ requests }: Transfers, { remote }: Conn) => ({ budget: requests, client: remote.host })

/** The protocol handlers. */
type ProtocolHandlers = Pick<
  ServerPortDeps,
  'caller' | 'bootstrap' | 'raft' | 'snapshot' | 'grpc' | 'gossip' | 'isServer' | 'isServerAddress' | 'hasIdleServer'
>

export interface ServerPort extends Listener {
  /** Starts serving. Connections accepted earlier wait until then. */
  open(deps: ProtocolHandlers): void
  /** The number of clients that wait for their TLS handshake. */
  waitingHandshakes(): number
}

/** Binds the port immediately, so that its number is known (0 picks a free one). Serving starts with `open`. */
export async function bindServerPort(deps: Omit<ServerPortDeps, keyof ProtocolHandlers>): Promise<ServerPort> {
  const { host, bind, log } = deps
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const perClient = new Map<string, number>()
  const early: Conn[] = []
  let protocols: ProtocolSwitch | undefined
  let isServerAddress: ProtocolHandlers['isServerAddress']
  let hasIdleServer: ProtocolHandlers['hasIdleServer']
  const handshakes = new HandshakeQueue({ host, reportLimit, hasIdleServer: async () => hasIdleServer?.() ?? false })

  function accept(conn: Conn): void {
    const { host: client } = conn.remote
    const open = perClient.get(client) ?? 0
    const { connsPerClientMax } = deps.limits
    if (connsPerClientMax > 0 && open >= connsPerClientMax) {
      reportLimit(CLIENT_CONNECTIONS, { client, max: connsPerClientMax })
      return conn.destroy()
    }
    perClient.set(client, open + 1)
    if (protocols === undefined) early.push(conn)
    else protocols.serve(conn)
  }

  function release({ remote }: Conn): void {
    const left = (perClient.get(remote.host) ?? 1) - 1
    if (left > 0) perClient.set(remote.host, left)
    else perClient.delete(remote.host)
  }

  const listener = await host.listen(bind, accept, {
    get connectionsMax() {
      return deps.limits.connsMax ?? CONNS_MIN
    },
    connectionsLimit: CONNECTIONS,
    isServer: (address) => isServerAddress?.(address) === true,
    onBacklog: (exists) => handshakes.onAcceptBacklog(exists),
    reportLimit,
  })
  return {
    address: listener.address,
    close: () => listener.close(),
    prepare: () => (protocols?.snapshots.size ? 'a snapshot is being saved or restored' : undefined),
    waitingHandshakes: () => handshakes.waiting,
    open(handlers) {
      isServerAddress = handlers.isServerAddress
      hasIdleServer = handlers.hasIdleServer
      protocols = new ProtocolSwitch({ ...deps, ...handlers, handshakes, reportLimit, release })
      for (const conn of early.splice(0)) protocols.serve(conn)
    },
  }
}

interface SwitchDeps extends ServerPortDeps {
  handshakes: HandshakeQueue
  reportLimit: ReportLimit
  /** Called when a TCP connection has closed. */
  release(conn: Conn): void
}

/** Hands each admitted connection to the handler of its protocol. */
class ProtocolSwitch {
  /** The connections that carry a snapshot. */
  readonly snapshots = new Set<Conn>()
  readonly #deps: SwitchDeps
  /** What the calls of all connections share. */
  readonly #calls: Pick<CallsDeps, 'log' | 'meters' | 'contain' | 'encoder' | 'callers' | 'denials' | 'uses' | 'host'>
  readonly #validators = new Validators()
  readonly #transfers: Transfers
  readonly #scheduler: Scheduler

  constructor(deps: SwitchDeps) {
    const { host, log, limits, reportLimit } = deps
    this.#deps = deps
    this.#scheduler = host.scheduler
    const encoder = new ReplyEncoder(host)
    this.#calls = {
      log,
      meters: portMeters(host.metrics),
      contain: containment(host, log),
      encoder,
      host,
      callers: host.callers,
      denials: host.denials,
      uses: host.uses,
    }
    this.#transfers = makeTransfers('RPC', reportLimit, afterOn(host), limits.transfers)
  }

  /** @param secured set if the connection is inside TLS */
  serve(conn: Conn, secured?: SecureConn): void {
    const { host, limits, log, reportLimit, release } = this.#deps
    const from = joinHostPort(conn.remote.host, conn.remote.port)
    let inner: ConnHandler | undefined
    let tlsByte: Uint8Array | undefined
    let isClosed = false
    const end = () => {
      if (inner === undefined) conn.destroy()
      else if (!isClosed) inner.end()
    }
    // Its handler holds the first bytes, and with them a whole block of Node's buffer pool.
    const forgetHandshake = () => {
      inner = IGNORE
      tlsByte = undefined
    }
    if (limits.handshakeMs > 0) conn.deadline(host.now() + limits.handshakeMs)
    conn.open({
      data: (received) => {
        if (inner !== undefined) return inner.data(received)
        const chunk = tlsByte === undefined ? received : Buffer.concat([tlsByte, received])
        if (secured === undefined && this.#isTls(chunk[0]!)) {
          // Node.js sizes a TLS socket's lasting input buffer by the bytes that it starts with, or else takes 64 KiB.
          if (chunk.length < (chunk[0] === PREAMBLE ? PREAMBLE_BYTES : 2)) tlsByte = chunk
          else if (chunk[0] === PREAMBLE) inner = this.#upgradeWhenAdmitted(conn, chunk, from, forgetHandshake)
          else inner = this.#upgradeToTls(conn, chunk, from, forgetHandshake)
          return
        }
        conn.deadline(null)
        inner = this.#handlerFor(chunk[0]!, conn, from, secured)
        if (chunk.length > 1) inner?.data(chunk.subarray(1))
      },
      // Thousands of agents can go at once, and closing a connection with its streams takes 0.2 ms.
      end: () => (this.#scheduler.hasTime() ? end() : this.#scheduler.defer('admission', end)),
      drain: () => inner?.drain?.(),
      close(error) {
        isClosed = true
        if (secured === undefined) release(conn)
        if (inner === undefined && error !== undefined) {
          if (codeOf(error) === 'ETIMEDOUT') reportLimit(HANDSHAKE_TIMEOUT, { client: conn.remote.host })
          else log.debug('failed to read byte', { conn: `from=${from}`, error: error.message })
        }
        inner?.close(error)
      },
    })
  }

  #isTls(byte: number): boolean {
    const { tls, bootstrap } = this.#deps
    if (tls === undefined) return false
    if (byte === TLS || byte === PREAMBLE) return true
    return (byte === BOOTSTRAP_TLS && bootstrap !== undefined) || (byte > BYTE_MAX && tls.nativeTls)
  }

  /** @returns the handler for the remaining events of the plain connection */
  #upgradeToTls(conn: Conn, chunk: Uint8Array, from: string, onSettled: () => void): ConnHandler {
    const { tls, isServerAddress, handshakes } = this.#deps
    let hello = chunk
    const secure = () => this.#secure(tls!, conn, hello, from).catch(this.#closing(conn, from)).finally(onSettled)
    conn.deadline(null)
    if (isServerAddress?.(conn.remote.host)) {
      void secure()
      return IGNORE
    }
    const leave: Leave = handshakes.add(conn, () => void secure().finally(leave))
    // The connection is read while it waits, so that a client that gives up costs no handshake.
    return {
      data(rest) {
        hello = Buffer.concat([hello, rest])
        if (hello.length >= HELLO_BYTES_MAX) conn.pause()
      },
      end: () => conn.destroy(),
      close: leave,
    }
  }

  /** Like `#upgradeToTls`, for a client that sends the byte of TLS and its hello only once it is admitted. */
  #upgradeWhenAdmitted(conn: Conn, preamble: Uint8Array, from: string, onSettled: () => void): ConnHandler {
    const { host, limits, tls, handshakes, isServerAddress, reportLimit } = this.#deps
    /** Undefined until it is admitted. */
    let hello: Uint8Array | undefined
    const start = () => {
      hello = new Uint8Array()
      conn.deadline(limits.handshakeMs > 0 ? host.now() + limits.handshakeMs : null)
    }
    conn.deadline(null)
    const purpose = preamble[1] === RPC_TYPES['consul/rpc-grpc'] ? 'streams' : 'calls'
    let leave: Leave = () => {}
    if (isServerAddress?.(conn.remote.host)) admitNow(conn, start)
    else leave = handshakes.addWithNotices(conn, start, purpose, (preamble[2]! & STAYS) !== 0)
    if (preamble.length > PREAMBLE_BYTES) conn.destroy()
    return {
      data: (received) => {
        hello &&= Buffer.concat([hello, received])
        if (hello?.[0] !== TLS) conn.destroy()
        else if (hello.length > 1)
          void this.#secure(tls!, conn, hello, from).catch(this.#closing(conn, from)).finally(onSettled).finally(leave)
      },
      end: () => conn.destroy(),
      close(error) {
        const hasTimedOut = error !== undefined && codeOf(error) === 'ETIMEDOUT'
        if (hasTimedOut && hello?.length === 0) reportLimit(HANDSHAKE_TIMEOUT, { client: conn.remote.host })
        leave()
      },
    }
  }

  /** Performs the handshake that `chunk` begins, and serves the connection. */
  async #secure(tls: PortTls, conn: Conn, chunk: Uint8Array, from: string): Promise<void> {
    const { host, limits, gossip } = this.#deps
    const isNativeTls = chunk[0]! > BYTE_MAX
    const bootstrap = chunk[0] === BOOTSTRAP_TLS ? this.#deps.bootstrap : undefined
    if (limits.handshakeMs > 0) conn.deadline(host.now() + limits.handshakeMs)
    const handshake = isNativeTls
      ? tls.acceptNative(conn, chunk).then(({ conn: secured, purpose }) => {
          if (gossip !== undefined && isGossip(secured.protocol)) gossip(secured)
          else if (purpose === undefined)
            secured.destroy(new Error(`unsupported ALPN protocol: ${secured.protocol || 'none'}`))
          else secured.open(this.#handlerFor(purpose, secured, from, secured) ?? IGNORE)
        })
      : bootstrap !== undefined
        ? tls.acceptBootstrap(conn, chunk.subarray(1)).then((secured) => {
            const requests = requestsOf(this.#transfers, conn)
            const serve = (duplex: Duplex) =>
              new CallServer(duplex, { ...this.#calls, caller: bootstrap, methods: 'bootstrap', requests })
            secured.open(guardedHandler(plainDuplex(secured, from, serve), this.#closing(secured, from)))
          })
        : tls.accept(conn, chunk.subarray(1)).then((secured) => this.serve(secured, secured))
    await handshake.then(
      () => conn.deadline(bootstrap === undefined ? null : host.now() + BOOTSTRAP_TIMEOUT_MS),
      // `tls` has logged the reason.
      () => conn.destroy(),
    )
  }

  #closing(conn: Conn, from: string): OnException {
    return (error) => {
      this.#calls.contain('connection', error, { conn: `from=${from}` })
      conn.destroy()
    }
  }

  #rpcHandler(isMultiplexed: boolean, conn: Conn, from: string, budgets: Transfers | undefined): ConnHandler {
    const { log, host, caller, reportLimit } = this.#deps
    const requests = budgets && requestsOf(budgets, conn)
    const responses = budgets?.responses
    const calls = {
      ...this.#calls,
      caller,
      methods: 'all',
      defer: this.#scheduler.deferInTurns('rpc'),
      reportLimit,
      validators: this.#validators,
      requests,
      watches: new Set<CallServer>(),
      ages: new InFlightMap<number, WatchAge>(),
    } as const
    const serve = (duplex: Duplex) => new CallServer(duplex, calls)
    if (!isMultiplexed) return plainDuplex(conn, from, serve, responses && { responses, now: () => host.now() })
    const closed = (error: Error | undefined) => {
      if (error !== undefined)
        log.debug('multiplexed connection failed', { conn: `from=${from}`, error: error.message })
    }
    const timers = guardedTimers(host, this.#closing(conn, from))
    return new Mux({ host: timers, conn, role: 'server', from, serve, reportLimit, responses, closed }).handler
  }

  #handlerFor(byte: number, conn: Conn, from: string, secured?: SecureConn): ConnHandler | undefined {
    const { tls, log, host, raft, snapshot, grpc, isServer = () => false } = this.#deps
    if (secured === undefined && tls?.rejectsPlaintext) {
      log.warn('Non-TLS connection attempted with VerifyIncoming set', { conn: `from=${from}` })
      conn.destroy()
      return undefined
    }
    const fail = this.#closing(conn, from)
    this.#calls.meters.accepted.add(1)
    switch (byte) {
      case RPC_TYPES['consul/rpc-single']:
      case RPC_TYPES['consul/rpc-multi']: {
        const budgets = isServer(conn, secured) ? undefined : this.#transfers
        const isMultiplexed = byte === RPC_TYPES['consul/rpc-multi']
        return guardedHandler(this.#rpcHandler(isMultiplexed, conn, from, budgets), fail)
      }
      case RPC_TYPES['consul/raft']:
        if (secured !== undefined && !tls!.mayBeServer(secured)) {
          log.warn('rejected Raft connection: not a server certificate of this datacenter', { conn: `from=${from}` })
          conn.destroy()
          return undefined
        }
        this.#calls.meters.raft.add(1)
        return raft(conn)
      case RPC_TYPES['consul/rpc-snapshot']:
        return guardedHandler(serveSnapshot(host, conn, from, snapshot, log, this.snapshots), fail)
      case RPC_TYPES['consul/rpc-grpc']:
        secured?.useSmallWrites()
        return grpc(conn, isServer(conn, secured))
      default: {
        const what = NAMES[byte]
        const message = what === undefined ? 'unrecognized RPC byte' : `${what} is not served on this port`
        log.error(message, { byte, conn: `from=${from}` })
        conn.destroy()
        return undefined
      }
    }
  }
}
