/**
 * RPC connection pool (docs/internals/rpc.md): one multiplexed connection per server, opened on first use and closed
 * when it is idle or goes silent (host/net/watchdog.ts). Each call in flight has its own stream, and idle streams are
 * reused. The pool never retries, because only the caller knows whether that is safe.
 */

import { InFlightSet } from '../../../base/data/in-flight.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Link } from '../../../core/servers/server-record.ts'
import type { DialAction } from '../../../core/servers/server-rules.ts'
import type { Address, Cancel, Conn, Host } from '../../../host/host.ts'
import { Abandoned } from '../../../host/net/abandoned.ts'
import { dialErrorMessage } from '../../../host/net/dial-error.ts'
import { PacedConn } from '../../../host/net/paced-conn.ts'
import { Paths, type PathTiming, PROBE_MS } from '../../../host/net/paths.ts'
import { IDLE_PROBE_MS, SilentConnection, Watchdog, type Watched } from '../../../host/net/watchdog.ts'
import { flushingTimers } from '../../../host/scheduler.ts'
import { isRepeatable } from '../../../model/method-traits.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import type { WatchAge } from '../../../model/watch-age.ts'
import type { WriteId } from '../../../model/write-id.ts'
import {
  type Call,
  CallStream,
  type Condition,
  ConnectionLost,
  type OwnCluster,
  type StreamOwner,
} from './call-stream.ts'
import { Mux } from './mux.ts'
import { dialServer, type ServerDialer } from './protocols.ts'
import { type MarkListener, WatchProbes } from './watch-probes.ts'

export { type Condition, ConnectionLost, responseError, UnknownMethod } from './call-stream.ts'

/** Idle timeout of a connection, and maximum number of idle streams on it. */
export interface PoolLimits {
  idleMs: Millis
  idleStreamsMax: number
}

/** Consul's values for servers and for client agents. */
export const SERVER_POOL: PoolLimits = { idleMs: 120_000, idleStreamsMax: 64 }
export const CLIENT_POOL: PoolLimits = { idleMs: 127_000, idleStreamsMax: 32 }

/** The call was ended so that it can be repeated on a better server. */
export class Evicted extends ConnectionLost {}

/** The cause of a `ConnectionLost` when the server has answered on a new connection instead. */
export class Replaced extends SilentConnection {}

export interface CallOptions {
  /** Aborts the call, which then rejects. */
  signal?: CancelSignal | undefined
  timeoutMs?: Millis | undefined
  /**
   * For the probe that every agent sends. A busy server is pinged less and less often for its sake, and its timeout counts
   * from the server's last notice that the handshake waits.
   */
  isPatient?: boolean
  condition?: Condition | undefined
  /** See `CallContext`. */
  age?: WatchAge | undefined
  writeId?: WriteId | undefined
}

/** Connections to servers, for the monitor that chooses among them. Addresses are `host:port`. */
export interface ServerConnections {
  /** When the server last sent anything, if a blocking query or stream waits for it; otherwise undefined. */
  watchedAt(address: string): Instant | undefined
  /**
   * Makes the server send something, if a stream has been silent for so long. Absent where the monitor's own calls do
   * that.
   */
  ping?(address: string, silentMs: Millis): void
  /** Fails the calls to the server that can be repeated. */
  evict(address: string): void
}

export interface PoolLink extends Link {
  heardAt: Instant
}

type SuspectListener = (address: string, stage: 'stalled' | 'suspect') => void

export interface Pool extends ServerConnections {
  /**
   * Rejects with `ConsulError` for an error response, and with `ConnectionLost` if there was no response.
   * @param address `host:port`
   */
  call<M extends Method>(address: string, method: M, args: Args<M>, options?: CallOptions): Promise<Reply<M>>
  /** Reports what each `Status.RaftStats` tells of a subscription on that server (watch-probes.ts). */
  watchStream(address: string, id: number, listener: MarkListener): Cancel
  /** Closes the connection to a failed server. Its calls in flight reject with `ConnectionLost`. */
  drop(address: string): void
  /**
   * Dials a suspect server again, once per silence. The new connection is used only if it opens while the old one is
   * silent.
   */
  redial(address: string): void
  /**
   * Call when a server has become reachable. A dial that began before is repeated, since TCP may wait several seconds
   * with its next attempt.
   */
  repeatDial(address: string): void
  /** The state of the connection to a server; undefined if there is none. */
  link(address: string): PoolLink | undefined
  /** Whether the server is suspect, or has not been heard since a connection to it timed out. */
  isSilent(address: string): boolean
  /**
   * Reports a server that has owed a response for so long that another should be tried: for urgent calls, and then for
   * all.
   */
  onSuspect(listener: SuspectListener): void
  /** Reports a server on which a blocking query waits whose caller needs a more recent age. */
  onOldWatch(listener: (address: string) => void): void
  /** Sets what a dial does at each notice that its handshake waits. By default it waits. */
  onQueued(decide: (address: string, hasCalls: boolean) => DialAction): void
  stop(): void
}

type PoolHost = Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler' | 'paths'> & ServerDialer

const RECEIVING = { method: 'replies of servers' }

/** Parses `host:port`, with an IPv6 host in brackets. @throws ConnectionLost */
export function parseHostPort(address: string): Address {
  const colon = address.lastIndexOf(':')
  const port = Number(address.slice(colon + 1))
  if (colon < 1 || !Number.isInteger(port)) throw new ConnectionLost(`address ${address}: missing port`, false)
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port }
}

export function makePool(
  host: PoolHost,
  { idleMs, idleStreamsMax }: PoolLimits = SERVER_POOL,
  cluster?: OwnCluster,
): Pool {
  const connections = new Map<string, Connection>()
  /** By address, while there are watches. */
  const probes = new Map<string, WatchProbes>()
  const paths = host.paths ?? new Paths()
  const suspectListeners: SuspectListener[] = []
  let onOldWatch: ((address: string) => void) | undefined
  let onQueued: Parameters<Pool['onQueued']>[0] = () => 'wait'
  let stopped = false
  let seq = 0
  let cancelReap: Cancel | undefined

  function add(address: string): Connection {
    const added: Connection = new Connection(host, address, paths.to(address, 'rpc'), idleStreamsMax, {
      cluster,
      onSilence(stage) {
        for (const listener of suspectListeners) listener(address, stage)
      },
      onClose() {
        if (connections.get(address) === added) connections.delete(address)
      },
    })
    connections.set(address, added)
    cancelReap ??= host.wake(host.now() + idleMs, reap)
    return added
  }

  /**
   * A dial goes on after its calls have given up: a server that thousands of agents connect to is slow and not silent.
   * It then serves whichever calls are waiting.
   */
  async function dial(connection: Connection): Promise<void> {
    const { address } = connection
    let to: Address = { host: address, port: 0 }
    const onNotice = (nextMs: Millis) => {
      const current = connections.get(address)
      if (stopped || current?.mux !== undefined) return false
      // Once admitted, it serves whichever calls are waiting. Before, it must not hold a second place in the queue.
      if (current !== connection) return nextMs === 0 && current !== undefined
      const action = nextMs === 0 && !connection.wasQueued ? 'wait' : onQueued(address, connection.hasUrgentCalls())
      connection.wasQueued ||= nextMs > 0
      if (action === 'wait' || nextMs === 0) connection.onNotice(nextMs)
      return action !== 'give-up'
    }
    try {
      to = parseHostPort(address)
      const conn = await dialServer(host, to, 'consul/rpc-multi', undefined, onNotice)
      const current = stopped ? undefined : (connections.get(address) ?? add(address))
      if (current === undefined || current.mux !== undefined) conn.destroy()
      else current.open(conn)
    } catch (error) {
      if (connection.mux === undefined) connection.close(error as Error, dialErrorMessage(error, to, '<nil>->'))
    }
  }

  async function redial(silent: Connection): Promise<void> {
    const { address } = silent
    const { heardAt } = silent.link()
    if (silent.mux === undefined || silent.redialedAfter === heardAt) return
    silent.redialedAfter = heardAt
    const conn = await dialServer(host, parseHostPort(address), 'consul/rpc-multi').catch(() => undefined)
    if (conn === undefined) return
    if (stopped || connections.get(address) !== silent || silent.link().heardAt !== heardAt) return conn.destroy()
    silent.close(new Replaced('i/o timeout: the server responds only on a new connection'))
    add(address).open(conn)
  }

  function reap(): void {
    cancelReap = undefined
    const before = host.now() - idleMs
    for (const each of connections.values())
      if (each.awaits() === undefined && each.usedAt <= before) each.close(new Error('session shutdown'))
    if (connections.size > 0) cancelReap = host.wake(host.now() + idleMs / 2, reap)
  }

  function send<M extends Method>(address: string, id: number, method: M, args: Args<M>, options: CallOptions) {
    let connection = connections.get(address)
    const isNew = connection === undefined
    connection ??= add(address)
    const reply = connection.call(id, method, args, options)
    if (isNew) void dial(connection)
    return reply as Promise<Reply<M>>
  }

  function call<M extends Method>(address: string, method: M, args: Args<M>, options: CallOptions = {}) {
    if (stopped) return Promise.reject(new ConnectionLost('rpc error getting client: shutdown', false))
    if (options.signal?.aborted) return Promise.reject(new ConnectionLost('request canceled', false))
    const id = ++seq
    const watches = method === 'Status.RaftStats' ? probes.get(address) : undefined
    if (watches !== undefined) {
      const stats = watches.probe(host.now(), (probe) => send(address, id, 'Status.RaftStats', probe, options))
      return stats as Promise<Reply<M>>
    }
    const reply = send(address, id, method, args, options)
    const { age } = options
    if (age !== undefined && (args as QueryOptions).MinQueryIndex) {
      const remove = addWatch(address, (watches) => watches.addCall(id, args as QueryOptions, age))
      reply.then(remove, remove)
    }
    return reply
  }

  function addWatch(address: string, addTo: (watches: WatchProbes) => Cancel): Cancel {
    const watches = probes.get(address) ?? new WatchProbes(() => onOldWatch?.(address))
    probes.set(address, watches)
    const remove = addTo(watches)
    return () => {
      remove()
      if (watches.isEmpty && probes.get(address) === watches) probes.delete(address)
    }
  }

  return {
    call,
    watchStream: (address, id, listener) => addWatch(address, (watches) => watches.addStream(id, listener)),
    drop: (address) => connections.get(address)?.close(new Abandoned('the server has failed')),
    redial(address) {
      const connection = connections.get(address)
      if (connection?.link().isSuspect) void redial(connection)
    },
    repeatDial(address) {
      const connection = connections.get(address)
      if (connection !== undefined && connection.mux === undefined && !connection.link().isQueued) void dial(connection)
    },
    watchedAt: (address) => connections.get(address)?.watchedAt(),
    evict: (address) => connections.get(address)?.evict(),
    link: (address) => connections.get(address)?.link(),
    isSilent: (address) => connections.get(address)?.link().isSuspect || paths.to(address, 'rpc').hasTimedOut,
    onSuspect: (listener) => void suspectListeners.push(listener),
    onOldWatch(listener) {
      onOldWatch = listener
    },
    onQueued(decide) {
      onQueued = decide
    },
    stop() {
      stopped = true
      cancelReap?.()
      for (const each of connections.values()) each.close(new Error('session shutdown'))
    },
  }
}

interface PendingCall extends Call {
  seq: number
  args: unknown
  /** Undefined until the call is sent. */
  stream: CallStream | undefined
}

/** A connection to one server, from the start of its dial. */
class Connection implements StreamOwner, Watched {
  readonly address: string
  readonly idleMax: number
  readonly cluster: OwnCluster | undefined
  mux: Mux | undefined
  idle: CallStream[] = []
  usedAt: Instant
  /** The start of the last silence in which the server was dialed again. */
  redialedAfter: Instant | undefined
  /** The server has said that the handshake must wait. */
  wasQueued = false
  readonly onStall: () => void
  readonly onSuspect: () => void
  readonly #host: PoolHost
  readonly #path: PathTiming
  readonly #watchdog: Watchdog
  readonly #onClose: () => void
  readonly #calls = new InFlightSet<PendingCall>()
  #blockingCalls = 0
  #cancelStall: Cancel | undefined
  #patientCalls = 0
  /** When the last of those was made. */
  #patientAt: Instant = 0
  /** When the server last said that the handshake waits, or may start. */
  #noticeAt: Instant = Number.NEGATIVE_INFINITY

  constructor(
    host: PoolHost,
    address: string,
    path: PathTiming,
    idleMax: number,
    owner: { cluster: OwnCluster | undefined; onSilence(stage: 'stalled' | 'suspect'): void; onClose(): void },
  ) {
    this.address = address
    this.idleMax = idleMax
    this.cluster = owner.cluster
    this.usedAt = host.now()
    this.onStall = () => owner.onSilence('stalled')
    this.onSuspect = () => owner.onSilence('suspect')
    this.#host = host
    this.#path = path
    this.#watchdog = new Watchdog(host, path, this)
    this.#onClose = owner.onClose
  }

  open(dialed: Conn): void {
    const host = this.#host
    const conn = new PacedConn(dialed, host.scheduler, RECEIVING, () => this.#watchdog.onHeard())
    this.mux = new Mux({
      host: flushingTimers(host),
      conn,
      role: 'client',
      from: this.address,
      closed: () => this.#end(),
    })
    conn.open(this.mux.handler)
    for (const call of this.#calls) this.#send(call)
  }

  call(
    seq: number,
    method: Method,
    args: unknown,
    { signal, timeoutMs, isPatient, condition, writeId }: CallOptions,
  ): Promise<unknown> {
    const host = this.#host
    const blocks = Boolean((args as QueryOptions).MinQueryIndex) || method === 'ACL.WatchChanges'
    return new Promise((resolve, reject) => {
      const abort = () => this.#fail(call, 'request canceled')
      const expire = () => {
        const at = this.#noticeAt + timeoutMs!
        if (isPatient && host.now() < at) cancel = host.wake(at, expire)
        else this.#fail(call, 'i/o timeout')
      }
      let cancel = timeoutMs === undefined ? undefined : host.wake(host.now() + timeoutMs, expire)
      const done = () => {
        const wasPending = this.#calls.delete(call)
        if (wasPending && blocks) this.#blockingCalls--
        if (wasPending && isPatient) this.#patientCalls--
        cancel?.()
        signal?.removeEventListener('abort', abort)
      }
      const call: PendingCall = {
        seq,
        method,
        args,
        condition,
        writeId,
        stream: undefined,
        resolve(reply) {
          done()
          resolve(reply)
        },
        reject(error) {
          done()
          reject(error)
        },
      }
      signal?.addEventListener('abort', abort)
      // While an earlier call waits, the silence counts from the last bytes and not from this call.
      const isOwed = this.awaits() === 'response' && this.patienceMs() === 0
      this.#calls.add(call)
      if (blocks) this.#blockingCalls++
      if (isPatient) this.#patientCalls++
      if (isPatient) this.#patientAt = host.now()
      if (!isOwed) this.#watchdog.onRequest()
      if (this.mux !== undefined) this.#send(call)
      else if (this.wasQueued) this.#reportStallSoon()
    })
  }

  awaits(): 'response' | 'event' | undefined {
    if (this.#calls.size === 0) return undefined
    return this.mux === undefined || this.#calls.size > this.#blockingCalls ? 'response' : 'event'
  }

  /** The time between two pings triples while the server answers them, and owes nothing but patient calls. */
  patienceMs(): Millis {
    if (this.hasUrgentCalls() || this.#patientCalls === 0) return 0
    const waitedMs = this.#watchdog.heardAt - this.#patientAt
    return waitedMs < PROBE_MS ? 0 : Math.min(2 * waitedMs, IDLE_PROBE_MS)
  }

  onNotice(nextMs: Millis): void {
    this.#noticeAt = this.#host.now()
    this.#watchdog.onNotice(nextMs)
    if (nextMs > 0) this.#reportStallSoon()
  }

  /** DNS must be answered within 2 s, so its reads turn to another server whatever this one has promised. */
  #reportStallSoon(): void {
    if (this.mux !== undefined || !this.hasUrgentCalls()) return
    this.#cancelStall ??= this.#host.wake(this.#host.now() + this.#path.stallMs, () => {
      this.#cancelStall = undefined
      if (this.mux === undefined) this.onStall()
    })
  }

  /** Whether a call waits that neither blocks nor is patient. */
  hasUrgentCalls(): boolean {
    return this.#calls.size > this.#blockingCalls + this.#patientCalls
  }

  probe(): void {
    this.mux?.ping()
  }

  onSilent(error: Error): void {
    this.close(error)
  }

  watchedAt(): Instant | undefined {
    return this.#blockingCalls > 0 ? this.#watchdog.heardAt : undefined
  }

  link(): PoolLink {
    const { heardAt, isSuspect } = this.#watchdog
    const isOpen = this.mux !== undefined
    const isQueued = this.wasQueued && !isOpen && !isSuspect
    return { heardAt, isOpen, isQueued, isSuspect, slowness: this.#path.slowness(this.#host.now()) }
  }

  evict(): void {
    for (const call of this.#calls)
      if (call.stream === undefined || call.writeId !== undefined || isRepeatable(call.method))
        this.#fail(call, 'the server is unhealthy', Evicted)
  }

  /** @param reason what the calls that wait for the dial report */
  close(error: Error, reason = error.message): void {
    this.#end()
    if (this.mux !== undefined) return this.mux.destroy(error)
    const message = `rpc error getting client: failed to get conn: ${reason}`
    for (const call of this.#calls) call.reject(new ConnectionLost(message, false, { cause: error }))
  }

  #end(): void {
    this.#watchdog.stop()
    this.#cancelStall?.()
    this.#onClose()
  }

  #send(call: PendingCall): void {
    const stream = this.idle.pop() ?? new CallStream(this.#host, this)
    if (stream.isOpen) {
      call.stream = stream
      return stream.call(call.seq, call.args, call)
    }
    // The calls in flight may still finish.
    this.#onClose()
    call.reject(new ConnectionLost('session shutdown', false))
  }

  #fail(call: PendingCall, reason: string, Failure = ConnectionLost): void {
    if (call.stream === undefined) call.reject(new Failure(reason, false))
    else call.stream.abort(new Failure(reason, true), call)
  }
}
