/**
 * Pool of gRPC connections to servers: one per server, opened on first use, shared by all calls, and closed when it
 * goes silent (host/net/watchdog.ts).
 */

import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Cancel, Conn, Host } from '../../../host/host.ts'
import { type Http2Peer, openHttp2 } from '../../../host/http2/client.ts'
import { PacedConn } from '../../../host/net/paced-conn.ts'
import { Paths, type PathTiming, PROBE_MS } from '../../../host/net/paths.ts'
import { Watchdog, type Watched } from '../../../host/net/watchdog.ts'
import { frame, GRPC_HEADERS } from '../../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH } from '../../../wire/grpc/subscribe.ts'
import { ConnectionLost, parseHostPort, type ServerConnections } from './pool.ts'
import { dialServer, type ServerDialer } from './protocols.ts'

const RECEIVING = { method: 'events of subscriptions' }
/** Consul rejects a subscription without a topic at once. For an unknown method it would log a warning. */
const PROBE_REQUEST = frame(new Uint8Array())
/** A connection of unary calls stays open for so long after the last. Nothing probes it meanwhile. */
const IDLE_MS: Millis = 5_000

export interface PeersHost extends ServerDialer, Pick<Host, 'now' | 'wake' | 'scheduler' | 'paths'> {
  /** Replaces the client of node:http2, of which a process that simulates thousands of agents cannot afford so many. */
  openHttp2?(conn: Conn): Http2Peer
}

type Server = Pick<ServerInfo, 'address' | 'proconsul'>

/** All calls can be repeated, so `evict` closes the connection. */
export interface Peers extends ServerConnections {
  /** Rejects if the server is unreachable. */
  at(server: Server): Promise<Pick<Http2Peer, 'call' | 'handshakeDone'>>
  stop(): void
}

export interface GrpcPool extends Peers {
  /**
   * Lends the connection to one unary call. Unless `at` has asked for it too, it closes soon after the last of them.
   * Each proxy of an exported service has a blocking call, and servers limit the connections per client, so concurrent
   * calls must share it.
   * @param blocks the server may stay silent. Otherwise it owes a sign of life, since an idle connection could be dead
   * @throws ConnectionLost if the server is unreachable
   */
  use<T>(address: string, run: (peer: Pick<Http2Peer, 'call'>) => Promise<T>, blocks?: boolean): Promise<T>
}

export function makePeers(host: PeersHost): GrpcPool {
  const connections = new Map<string, Connection>()
  const paths = host.paths ?? new Paths()
  let stopped = false

  function connectionTo(server: Server): Connection {
    const { address } = server
    if (stopped) throw new ConnectionLost('shutting down', false)
    let connection = connections.get(address)
    if (connection === undefined || connection.isClosed) {
      connection = new Connection(host, server, paths.to(address, 'grpc'))
      connections.set(address, connection)
    }
    return connection
  }

  return {
    async at(server) {
      const connection = connectionTo(server)
      connection.isKept = true
      connection.cancelClose?.()
      return connection.opened.promise
    },
    async use(address, run, blocks = false) {
      const connection = connectionTo({ address })
      connection.cancelClose?.()
      connection.users++
      if (!connection.isKept && !blocks) connection.askedAt = host.now()
      let isLost = false
      try {
        return await connection.opened.promise.then(run, (cause: Error) => {
          throw new ConnectionLost(`rpc error getting client: ${cause.message}`, false, { cause })
        })
      } catch (error) {
        isLost = error instanceof ConnectionLost
        throw error
      } finally {
        if (--connection.users === 0 && !connection.isKept) {
          const close = () => {
            connection.onSilent(new Error('unused'))
            if (connections.get(address) === connection) connections.delete(address)
          }
          // A call that has given up on a silent server must not leave its connection to the next.
          if (isLost || connection.isClosed) close()
          else connection.cancelClose = host.wake(host.now() + IDLE_MS, close)
        }
      }
    },
    watchedAt(address) {
      const connection = connections.get(address)
      return connection?.awaits() && connection.watchdog.heardAt
    },
    ping(address, silentMs) {
      const connection = connections.get(address)
      if (connection?.awaits() === 'event' && host.now() - connection.watchdog.heardAt >= silentMs) connection.probe()
    },
    evict(address) {
      connections.get(address)?.onSilent(new Error('the server has failed'))
      connections.delete(address)
    },
    stop() {
      stopped = true
      for (const connection of connections.values()) connection.onSilent(new Error('shutting down'))
      connections.clear()
    },
  }
}

class Connection implements Watched {
  readonly opened = Promise.withResolvers<Connection>()
  readonly watchdog: Watchdog
  /** It serves subscriptions. */
  isKept = false
  /** The unary calls that need it. */
  users = 0
  /** When the last unary call began that does not block. */
  askedAt: Instant = Number.NEGATIVE_INFINITY
  cancelClose: Cancel | undefined
  readonly #server: Server
  #conn: Conn | undefined
  #peer: Http2Peer | undefined
  /** It was closed on this side, so it says nothing about the server's support of gRPC. */
  #isAbandoned = false

  constructor(host: PeersHost, server: Server, path: PathTiming) {
    this.#server = server
    this.watchdog = new Watchdog(host, path, this)
    this.watchdog.onRequest()
    // A busy server would otherwise still perform the handshake of a connection that has been given up.
    this.#dial(host, path.timeoutMs(host.now()) + PROBE_MS).catch((error: Error) => this.onSilent(error))
  }

  get isClosed(): boolean {
    return this.#isAbandoned || this.#peer?.closed === true
  }

  get handshakeDone(): boolean {
    return this.#isAbandoned || this.#peer!.handshakeDone
  }

  readonly call: Http2Peer['call'] = (...request) => {
    const call = this.#peer!.call(...request)
    this.watchdog.onRequest()
    return call
  }

  awaits(): 'response' | 'event' | undefined {
    if (this.isClosed) return undefined
    if (this.#peer?.handshakeDone !== true || this.watchdog.heardAt < this.askedAt) return 'response'
    // A probe of a Consul server is a subscription, about which one without streaming would log a warning.
    return this.isKept && this.#peer.calls > 0 ? 'event' : undefined
  }

  /** Consul closes a connection that sends more than one PING in 15 s. */
  probe(): void {
    if (this.isClosed || this.#peer === undefined) return
    if (this.#server.proconsul) this.#peer.ping()
    else this.#peer.call(SUBSCRIBE_PATH, { ...GRPC_HEADERS, te: 'trailers' }, PROBE_REQUEST, { data() {}, close() {} })
  }

  onSilent(error: Error): void {
    this.#isAbandoned = true
    this.cancelClose?.()
    this.watchdog.stop()
    this.opened.reject(error)
    this.#peer?.destroy()
    // The session would wait for its GOAWAY to be written.
    this.#conn?.destroy()
  }

  async #dial(host: PeersHost, timeoutMs: Millis): Promise<void> {
    const onNotice = (nextMs: Millis) => {
      if (!this.#isAbandoned) this.watchdog.onNotice(nextMs)
      return !this.#isAbandoned
    }
    const conn = await dialServer(host, parseHostPort(this.#server.address), 'consul/rpc-grpc', timeoutMs, onNotice)
    if (this.#isAbandoned) return conn.destroy()
    this.#conn = new PacedConn(conn, host.scheduler, RECEIVING, () => this.watchdog.onHeard())
    this.#peer = host.openHttp2?.(this.#conn) ?? openHttp2(host, this.#conn)
    this.opened.resolve(this)
  }
}
