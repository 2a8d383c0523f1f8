/**
 * Drives core/servers/health.ts: passes it the evidence, sends its probes, and moves calls and streams away from the
 * servers that it rejects.
 */
import type { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { type HealthEffect, type HealthInput, ServerHealth, type Topology } from '../../../core/servers/health.ts'
import { type Evidence, evidenceFor, type WaitingRead } from '../../../core/servers/quorum-wait.ts'
import type { DialAction, Outcome, Question } from '../../../core/servers/server-rules.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import { SILENCE_MS_MAX } from '../../../host/net/paths.ts'
import { IDLE_PROBE_MS, SilentConnection } from '../../../host/net/watchdog.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { refusedStatus, type ServerStatus, serverStatus } from '../../../model/cluster/server-status.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { CallContext } from '../../../model/rpc.ts'
import { ConnectionLost, type Pool, type ServerConnections } from '../../network/rpc/pool.ts'
import type { QuorumGuard } from './call.ts'
import { callTargets } from './failover.ts'
import { QUORUM_LOSS_MS, quorumLost } from './hold.ts'

/** A reply that is older than this has its server reviewed before the next poll. */
const OLD_REPLY_MS: Millis = 2_000

export interface ServerMonitorDeps extends Pick<Topology, 'datacenter' | 'all' | 'of' | 'holdsCalls'> {
  host: Pick<Host, 'now' | 'wake' | 'soon'>
  pool: Pick<Pool, 'call' | 'link' | 'watchedAt' | 'evict'>
  /** Moves a server to the back of its list. */
  failed(server: ServerInfo): void
  /** The RPC hold timeout. */
  holdMs: Millis
  log: Log
}

/** Without a status if the server did not respond. With both if it responded with an error. */
export interface ProbeResult {
  status?: ServerStatus
  error?: unknown
}

export class ServerMonitor {
  readonly send: (input: HealthInput) => void
  readonly stop: () => void
  readonly #deps: ServerMonitorDeps
  readonly #core: ServerHealth
  readonly #connections: ServerConnections[]
  /** For those who wait for the probe in flight, by address. */
  readonly #results = new Map<string, PromiseWithResolvers<ProbeResult>>()

  constructor(deps: ServerMonitorDeps) {
    const { host, pool, datacenter, all, of, holdsCalls, holdMs } = deps
    const topology = { datacenter, all, of, holdsCalls, link: pool.link, isWatched: this.#isWatched.bind(this) }
    const times = { pollMs: IDLE_PROBE_MS, quorumLossMs: QUORUM_LOSS_MS, holdMs }
    this.#deps = deps
    this.#connections = [pool]
    this.#core = new ServerHealth(host.now(), topology, times)
    const driven = drive<HealthInput, HealthEffect>(this.#core, host, (effect) => this.#perform(effect))
    this.send = driven.sendNow
    this.stop = driven.stop
  }

  /** Adds connections other than those of the RPC pool. */
  watch(connections: ServerConnections): void {
    this.#connections.push(connections)
  }

  /** The last status that the server has reported. */
  statusOf({ address }: ServerInfo): ServerStatus | undefined {
    return this.#core.recordOf(address)?.status
  }

  /** Looks a server up in core/servers/server-rules.ts. */
  decide<Q extends Question>(question: Q, server: ServerInfo): Outcome<Q> {
    return this.#core.decide(this.#deps.host.now(), question, server)
  }

  responsive(datacenter: string): readonly ServerInfo[] {
    return this.#core.responsive(this.#deps.host.now(), datacenter)
  }

  actionForDial(address: string, hasCalls: boolean): DialAction {
    return this.#core.actionForDial(this.#deps.host.now(), address, hasCalls)
  }

  forgotten(datacenter: string): ServerInfo[] {
    return this.#core.forgotten(this.#deps.host.now(), datacenter)
  }

  /** Whether the server led at the last lookup, and has failed no call since. */
  leads(address: string): boolean {
    return this.#core.recordOf(address)?.leads === true
  }

  evidence(datacenter: string): Evidence {
    return this.#core.evidence(datacenter)
  }

  /** False if a server that has blocking queries or streams has reported that it knows no leader. */
  knowsLeader(datacenter: string): boolean {
    const lacksLeader = (server: ServerInfo) => this.statusOf(server)?.knownLeader === false
    return !this.#deps.of(datacenter).some((server) => lacksLeader(server) && this.#isWatched(server.address))
  }

  /** Resolves with the result of the probe in flight, or else of a new one. */
  probe(address: string): Promise<ProbeResult> {
    const result = this.#results.get(address) ?? Promise.withResolvers<ProbeResult>()
    this.#results.set(address, result)
    this.send({ kind: 'probe', address, toleratedMs: 0 })
    return result.promise
  }

  /**
   * Counts a read of a view, and sends a probe if the views need one and the limit allows it.
   * @returns see `ServerHealth.ageMs`
   */
  onViewRead({ address }: ServerInfo, weight: number, limit: Pick<TokenBucket, 'take'>): Millis {
    const now = this.#deps.host.now()
    if (this.#core.onViewRead(now, address, weight) && limit.take(now))
      this.send({ kind: 'probe', address, toleratedMs: 0 })
    return this.#core.ageMs(now, address)
  }

  /** Begins to watch the evidence of a leader for a blocking read. */
  guardRead(
    needs: Pick<WaitingRead, 'datacenter' | 'needsLeader' | 'isConsistent'>,
    context: CallContext,
  ): QuorumGuard {
    const signal = new Cancellation()
    const unfollow = signal.follow(context.signal)
    const read = { arrivedAt: this.#deps.host.now(), signal, ...needs }
    this.send({ kind: 'read-began', read })
    return {
      signal,
      explain: (error) => {
        const hasExpired = signal.aborted && !context.signal?.aborted
        return hasExpired ? quorumLost(read.arrivedAt, evidenceFor(read, this.evidence(read.datacenter)), error) : error
      },
      end: () => {
        unfollow()
        this.send({ kind: 'read-ended', read })
      },
    }
  }

  /** A stream is being opened. Resolves once the server's status is recent, and leaves it if that is bad. */
  async onSubscribe(server: ServerInfo): Promise<void> {
    const known = this.statusOf(server)
    const isRecent = known !== undefined && this.#deps.host.now() - known.sentAt <= IDLE_PROBE_MS
    const { status } = isRecent ? { status: known } : await this.probe(server.address)
    if (status !== undefined) this.send({ kind: 'new-stream', server })
  }

  onReply(server: ServerInfo, reply: Partial<QueryMeta> | null): void {
    if ((reply?.LastContact ?? 0) > OLD_REPLY_MS * NANOS_PER_MS) this.send({ kind: 'review', server })
  }

  /** The server has lost a call, or could not serve it. */
  onCallFailed(server: ServerInfo, error: unknown): void {
    const wasSilent = error instanceof Error && error.cause instanceof SilentConnection
    this.send({ kind: 'call-failed', server, wasSilent })
  }

  #isWatched(address: string): boolean {
    return this.#connections.some((each) => each.watchedAt(address) !== undefined)
  }

  #perform(effect: HealthEffect): void {
    switch (effect.kind) {
      case 'probe':
        return void this.#ask(effect.address).then((result) => this.#onProbed(effect.address, result))
      case 'demote':
        return this.#deps.failed(effect.server)
      case 'search':
        return void this.#search(effect)
      case 'quorum-lost':
        return effect.read.signal.abort()
    }
  }

  /** These methods need no token and are never forwarded, in Consul too. */
  async #ask(address: string): Promise<ProbeResult> {
    const { host, pool, log } = this.#deps
    const options = { timeoutMs: SILENCE_MS_MAX, isPatient: true }
    const sentAt = host.now()
    // An older server speaks only for its state, which holds for a stream only if its connection still delivers. Any
    // other idle connection is soon due for its watchdog's ping, and the server wakes up once for both if they arrive
    // together.
    const silentMs = this.#core.recordOf(address)?.status?.reportsWatches ? IDLE_PROBE_MS / 2 : 0
    for (const connections of this.#connections) connections.ping?.(address, silentMs)
    try {
      const stats = await pool.call(address, 'Status.RaftStats', {}, options)
      const status = serverStatus(stats, sentAt)
      // An older server reports only its last contact, which is also recent just after it has lost its leader.
      if (stats.Condition === undefined && status.knownLeader)
        status.knownLeader = (await pool.call(address, 'Status.Leader', {}, options).catch(() => '')) !== ''
      return { status }
    } catch (error) {
      log.debug('failed to get the status of a server', { server: address, error: messageOf(error) })
      return error instanceof ConnectionLost ? { error } : { error, status: refusedStatus(sentAt) }
    }
  }

  #onProbed(address: string, result: ProbeResult): void {
    this.#results.get(address)?.resolve(result)
    this.#results.delete(address)
    this.send({ kind: 'probed', address, status: result.status })
  }

  async #search({ server, reason, candidates }: Extract<HealthEffect, { kind: 'search' }>): Promise<void> {
    const { host, of, failed, log } = this.#deps
    const others = of(server.datacenter).filter((each) => each.address !== server.address)
    const isBetter = (candidate: ServerInfo) =>
      this.probe(candidate.address).then(
        () => this.#core.decide(host.now(), 'comparison', candidate, { leaving: reason }) === 'better',
      )
    const call = (target: number) => isBetter(candidates[target]!)
    const replies = await callTargets(host, { count: candidates.length, call, isFinal: Boolean })
    const better = candidates[replies.indexOf(true)]
    if (better !== undefined) {
      log.warn('switching to another server', {
        from: server.name,
        to: better.name,
        reason: reason === 'silence' ? 'slow' : reason,
      })
      for (const each of [...others.slice(0, others.indexOf(better)), server]) failed(each)
      for (const connections of this.#connections) connections.evict(server.address)
    }
    this.send({ kind: 'searched', address: server.address })
  }
}
