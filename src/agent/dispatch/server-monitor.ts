/**
 * Polls the servers on which this agent waits. A blocking query or stream is silent both when nothing changes and when its
 * server is cut off or lags, and only the server can tell which (condition.ts). The monitor leaves such a server once
 * another has proved to be better.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { SILENCE_MS_MAX } from '../../host/net/paths.ts'
import { IDLE_PROBE_MS } from '../../host/net/watchdog.ts'
import { every } from '../../host/sleep.ts'
import { type ServerStatus, serverStatus } from '../../model/cluster/server-status.ts'
import type { QueryMeta } from '../../model/query.ts'
import { ConnectionLost, type Pool, type ServerConnections } from '../rpc/pool.ts'
import { callTargets } from './failover.ts'

/** A reply that is older than this has its server checked before the next poll, at most once in this time. */
const OLD_REPLY_MS: Millis = 2_000
const REVIEW_INTERVAL_MS: Millis = 1_000
/** A server that falls silent twice within this time is left. One pause moves no agent. */
const SUSPECT_AGAIN_MS: Millis = 15_000
/** A connection with many calls in flight is never silent, however slow its path. The polls show that. */
const SLOW_POLL_MS: Millis = 1_000
const NEVER = Number.NEGATIVE_INFINITY

export interface ServerMonitorDeps {
  host: Pick<Host, 'now' | 'wake'>
  pool: Pick<Pool, 'call' | 'link' | 'watchedAt' | 'evict'>
  all(): ServerInfo[]
  of(datacenter: string): readonly ServerInfo[]
  /** Moves a server to the back of its list. */
  failed(server: ServerInfo): void
  log: Log
}

/** The latest times for which any server of a datacenter has reported a leader with a quorum, and has responded. */
export interface Evidence {
  quorumAt: Instant
  respondedAt: Instant
}

interface Monitored {
  status?: ServerStatus | undefined
  check?: Promise<ServerStatus | undefined> | undefined
  /** Infinite during a review. */
  reviewAt: Instant
  suspectAt: Instant
  /** How many of the last checks in a row were slow. */
  slowChecks: number
}

export class ServerMonitor {
  readonly #deps: ServerMonitorDeps
  readonly #connections: ServerConnections[]
  /** By address. */
  readonly #servers = new Map<string, Monitored>()
  readonly #evidence = new Map<string, Evidence>()
  readonly stop: Cancel

  constructor(deps: ServerMonitorDeps) {
    this.#deps = deps
    this.#connections = [deps.pool]
    this.stop = every(deps.host, IDLE_PROBE_MS, () => this.#poll())
  }

  /** Adds connections other than those of the RPC pool. */
  watch(connections: ServerConnections): void {
    this.#connections.push(connections)
  }

  /** The last status that the server has reported. */
  statusOf({ address }: ServerInfo): ServerStatus | undefined {
    return this.#servers.get(address)?.status
  }

  evidence(datacenter: string): Evidence {
    return this.#evidence.get(datacenter) ?? { quorumAt: NEVER, respondedAt: NEVER }
  }

  /** False if a server that has blocking queries or streams has reported that it knows no leader. */
  knowsLeader(datacenter: string): boolean {
    return !this.#deps
      .of(datacenter)
      .some((server) => this.statusOf(server)?.knownLeader === false && this.#isWatched(server))
  }

  /** Asks a server for its status. @returns undefined if it does not respond */
  check(server: ServerInfo): Promise<ServerStatus | undefined> {
    const monitored = this.#monitored(server)
    monitored.check ??= this.#ask(server).then((status) => {
      monitored.check = undefined
      monitored.status = status ?? monitored.status
      const isSlow = status !== undefined && this.#deps.host.now() - status.sentAt >= SLOW_POLL_MS
      monitored.slowChecks = isSlow ? monitored.slowChecks + 1 : 0
      return status
    })
    return monitored.check
  }

  /** A stream is being opened. Resolves once the server's status is recent, and leaves it if that is bad. */
  async onSubscribe(server: ServerInfo): Promise<void> {
    const known = this.statusOf(server)
    const isRecent = known !== undefined && this.#deps.host.now() - known.sentAt <= IDLE_PROBE_MS
    if ((isRecent ? known : await this.check(server))?.degraded) void this.#review(server)
  }

  onSuspect(server: ServerInfo): void {
    if (this.#wasSuspect(server)) this.#deps.failed(server)
    this.#monitored(server).suspectAt = this.#deps.host.now()
  }

  onReply(server: ServerInfo, reply: Partial<QueryMeta> | null): void {
    if ((reply?.LastContact ?? 0) > OLD_REPLY_MS * NANOS_PER_MS) void this.#review(server)
  }

  #wasSuspect(server: ServerInfo): boolean {
    return this.#deps.host.now() - this.#monitored(server).suspectAt < SUSPECT_AGAIN_MS
  }

  #isWatched({ address }: ServerInfo): boolean {
    return this.#connections.some((each) => each.watchedAt(address) !== undefined)
  }

  #monitored({ address }: ServerInfo): Monitored {
    const monitored = this.#servers.get(address) ?? { reviewAt: NEVER, suspectAt: NEVER, slowChecks: 0 }
    this.#servers.set(address, monitored)
    return monitored
  }

  async #ask(server: ServerInfo): Promise<ServerStatus | undefined> {
    const { host, pool, failed, log } = this.#deps
    const sentAt = host.now()
    for (const connections of this.#connections) connections.ping?.(server.address)
    let status: ServerStatus
    try {
      const stats = await pool.call(server.address, 'Status.RaftStats', {}, { timeoutMs: SILENCE_MS_MAX })
      status = serverStatus(stats, sentAt)
    } catch (error) {
      log.debug('failed to get the status of a server', { server: server.name, error: messageOf(error) })
      if (error instanceof ConnectionLost) return void failed(server)
      // A stalled server refuses this call. It still forwards others, and ends them by its own deadline.
      status = { sentAt, freshAt: NEVER, quorumAt: sentAt, knownLeader: false, degraded: 'lag' }
    }
    const { quorumAt } = this.evidence(server.datacenter)
    this.#evidence.set(server.datacenter, { quorumAt: Math.max(quorumAt, status.quorumAt), respondedAt: sentAt })
    return status
  }

  #poll(): void {
    const servers = this.#deps.all()
    for (const address of this.#servers.keys())
      if (!servers.some((server) => server.address === address)) this.#servers.delete(address)
    for (const server of servers) if (this.#isWatched(server)) void this.#review(server)
  }

  async #review(server: ServerInfo): Promise<void> {
    const { host } = this.#deps
    const monitored = this.#monitored(server)
    if (host.now() < monitored.reviewAt) return
    monitored.reviewAt = Number.POSITIVE_INFINITY
    // A stream's connection may outlive the means to learn whether it is still current.
    const reason = (await this.check(server))?.degraded ?? 'no response'
    // A path that stalls loses packets, as all paths may. One that is only long does not.
    const isFar = monitored.slowChecks > 1 && this.#deps.pool.link(server.address)?.slowness === 1
    if (reason || isFar) await this.#leave(server, reason || 'slow')
    monitored.reviewAt = host.now() + REVIEW_INTERVAL_MS
  }

  async #leave(server: ServerInfo, reason: string): Promise<void> {
    const { host, of, failed, log } = this.#deps
    const others = of(server.datacenter).filter((each) => each.address !== server.address && !each.failed)
    const steady = others.filter((each) => !this.#wasSuspect(each))
    // A leader that keeps falling silent makes its followers lag, and is no better than they are.
    const targets = reason === 'lag' ? steady : [...steady, ...others.filter((each) => !steady.includes(each))]
    const isBetter = async (each: ServerInfo) =>
      (await this.check(each))?.degraded === '' && !(reason === 'slow' && this.#monitored(each).slowChecks > 0)
    const call = (target: number) => isBetter(targets[target]!)
    const better = targets[(await callTargets(host, { count: targets.length, call, isFinal: Boolean })).indexOf(true)]
    if (better === undefined) return
    log.warn('switching to another server', { from: server.name, to: better.name, reason })
    for (const each of [...others.slice(0, others.indexOf(better)), server]) failed(each)
    for (const connections of this.#connections) connections.evict(server.address)
  }
}
