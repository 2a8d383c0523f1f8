/**
 * Runs autopilot while this server leads. It reconciles Raft peers with LAN members on each event and periodically,
 * checks health at once and every 2 s, and promotes and removes servers every 10 s. The decisions are in
 * core/leader/autopilot.ts; this file queries the servers and applies one change at a time.
 */

import type { Log } from '../../../base/logging/log.ts'
import { LogThrottle } from '../../../base/logging/throttle.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { hasFeatureLevel } from '../../../core/gossip/feature-support.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import {
  cleanup,
  contestedServers,
  lowestRaftVersion,
  type PeerChange,
  planJoin,
  planLeave,
  promotions,
  regainsVote,
  type ServerIdentity,
  serverOf,
} from '../../../core/leader/autopilot.ts'
import { assess, type ClusterHealth, type HealthSummary } from '../../../core/leader/health.ts'
import { canElectApart } from '../../../core/leader/identity.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { every } from '../../../host/sleep.ts'
import type { AutopilotConfig } from '../../../model/cluster/autopilot.ts'
import { CLUSTER_TAG, DATA_TAG, NO_ID } from '../../../model/cluster/identity.ts'
import type { OperatorHealthReply } from '../../../model/cluster/operator.ts'
import type { Rejection, ServerStats } from '../../../model/cluster/status.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { MemberEvent } from '../../network/gossip/pool.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { RaftIdentity } from '../../raft/identity.ts'
import type { Replica } from '../../raft/replica.ts'
import { handOverIfUnreachable, handOverOnDiskError } from './autopilot-handover.ts'
import type { Duty } from './leadership.ts'
import { MissingServers } from './missing-servers.ts'
import { ProblemReports } from './problem-reports.ts'
import { healthFromFollower, type StatsOf, sampleServers } from './server-health.ts'

/** Consul's intervals. */
const HEALTH_MS: Millis = 2_000
const PROMOTE_MS: Millis = 10_000
/** How often the leader checks its own disk. */
const DISK_MS: Millis = 1_000
/** Interval of the full reconciliation, which covers missed events. */
const RECONCILE_MS: Millis = 60_000
/** Servers with an older Raft protocol do not report their stats. */
const RAFT_VERSION_FOR_HEALTH = 3

export interface AutopilotDeps {
  config: Pick<RuntimeConfig, 'datacenter'>
  nodeId: string
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics' | 'log'>
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'status' | 'change' | 'role' | 'diskError' | 'transfer' | 'propose' | 'exceededLogBytes'>
  identity: Pick<RaftIdentity, 'clusterId' | 'isStranger' | 'onRefused'>
  pool: Pick<Pool, 'call'>
  /** This server's reply to `Status.RaftStats`. */
  ownStats(): ServerStats
  rejection(address: string): Rejection | undefined
  members(): SerfMember[]
  /** The failed members that `members` leaves out, because their servers were renamed. */
  formerNames(): string[]
  /** Whether a member answers a gossip ping, which no other process at its address does. */
  responds(member: SerfMember): Promise<boolean>
  forceLeave(name: string): Promise<void>
  log: Log
}

export class Autopilot implements Duty {
  readonly missing: MissingServers
  readonly #deps: AutopilotDeps
  readonly #log: Log
  readonly #problems: ProblemReports
  readonly #failedStats = new LogThrottle()
  #leading = false
  readonly #timers: Cancel[] = []
  #lastHealth: ClusterHealth | null = null
  #firstCheck: Promise<void> = Promise.resolve()
  /** Incremented by each stop, so that a check from an earlier leadership is discarded. */
  #generation = 0
  #handingOver = false
  /** Serializes changes, so that each is planned from the result of the previous one. */
  #queue: Promise<void> = Promise.resolve()

  constructor(deps: AutopilotDeps) {
    this.#deps = deps
    this.#log = deps.log.named('autopilot')
    this.#problems = new ProblemReports(deps.host.metrics, this.#log)
    this.missing = new MissingServers(deps, this.#log)
  }

  start(): void {
    const repeat = (ms: Millis, run: () => void) => this.#timers.push(every(this.#deps.host, ms, run))
    this.#leading = true
    this.#lastHealth = null
    this.missing.start()
    this.#reconcileAll()
    repeat(RECONCILE_MS, () => this.#reconcileAll())
    this.#firstCheck = this.#updateHealth()
    repeat(HEALTH_MS, () => void this.#updateHealth().then(() => this.#promoteIfNoWait()))
    repeat(DISK_MS, () => {
      if (this.#handingOver) return
      this.#handingOver = true
      const handover = { replica: this.#deps.replica, statsOf: this.#statsOf, log: this.#log }
      void handOverOnDiskError(handover, this.#settings()?.MaxTrailingLogs ?? 0).finally(() => {
        this.#handingOver = false
      })
    })
    repeat(PROMOTE_MS, () => this.#promoteAndPrune())
  }

  stop(): void {
    this.#leading = false
    this.#generation += 1
    this.#problems.clear()
    this.missing.stop()
    for (const cancel of this.#timers.splice(0)) cancel()
  }

  onMember(event: MemberEvent, member: SerfMember): void {
    if (!this.#leading) return
    this.#reconcile(member, event)
    // Its rival may have been passed over, for a lost ping.
    if (event === 'failed' && member.tags.role === 'consul') this.#reconcileAll()
  }

  /**
   * Returns the latest health check. A new leader waits for its first one, which takes up to 2 s if a server is silent.
   * @throws ConsulError if this server no longer leads, or a server's Raft protocol is too old
   */
  async health(): Promise<OperatorHealthReply> {
    const ownGeneration = this.#generation
    await this.#firstCheck
    if (this.#generation !== ownGeneration) throw new ConsulError('no-leader')
    if (lowestRaftVersion(this.#servers()) < RAFT_VERSION_FOR_HEALTH) {
      throw new ConsulError('refused', 'all servers must have raft_protocol set to 3 or higher to use this endpoint')
    }
    const reply = this.#lastHealth?.reply ?? { Healthy: false, FailureTolerance: 0, Servers: null }
    // The last check may predate a removal.
    const Missing = this.missing.list().filter(({ ID }) => !reply.Servers?.some((server) => server.ID === ID))
    return Missing.length === 0 ? reply : { ...reply, Missing }
  }

  /** The health for the gauges, on any server. Undefined while the cluster has no autopilot configuration. */
  async summary(): Promise<HealthSummary | undefined> {
    if (this.#leading) return this.#firstCheck.then(() => this.#lastHealth?.reply)
    const { host, replica } = this.#deps
    const config = this.#settings()
    if (config === undefined) return undefined
    return healthFromFollower({ ...this.#sampling(), leader: replica.role().leader?.address ?? '', config, host })
  }

  #enqueue(run: () => Promise<void>): void {
    this.#queue = this.#queue.then(async () => {
      if (!this.#leading) return
      try {
        await run()
        await this.missing.recheck()
      } catch (error) {
        this.#log.error('failed to change the Raft configuration', { error: messageOf(error) })
      }
    })
  }

  async #applyChanges(changes: readonly PeerChange[], message: string, name?: string): Promise<void> {
    for (const change of changes) {
      if (change.kind === 're-address') {
        for (const moved of change.servers) this.#log.info('server has a new address', moved)
      } else {
        const address = 'address' in change ? { address: change.address } : {}
        const text = change.kind === 'remove' ? 'removing server by ID' : message
        const server = name ?? this.#servers().find(({ id }) => id === change.id)?.name
        this.#log.info(text, { id: change.id, ...(server !== undefined && { server }), ...address })
      }
      await this.#deps.replica.change(change)
    }
  }

  /** Reconciles a member's Raft ID. It goes by the members at its turn, of which another may have that ID by then. */
  #reconcile(changed: SerfMember, event?: MemberEvent): void {
    const { config, members } = this.#deps
    const identity = serverOf(changed, config.datacenter)
    if (identity === undefined) return
    this.#enqueue(async () => {
      const holders = members().filter((each) => serverOf(each, config.datacenter)?.id === identity.id)
      const member = holders.find(({ name }) => name === changed.name) ?? holders[0]
      const server = (member && serverOf(member, config.datacenter)) ?? identity
      if (member === undefined || member.status === 'left') {
        // A server whose name another has taken counts as dead, and is left to the cleanup.
        if (member === undefined && event !== 'reap' && changed.status !== 'left') return
        // Gossip also reaps a failed server that was never cleaned up.
        if (member === undefined && changed.status === 'failed') await this.#recordFailures([server.id])
        await this.#applyChanges(planLeave(server, this.#peers(), this.#deps.nodeId), '', server.name)
      } else if (member.status === 'alive') {
        const silent = await this.#silentRivals()
        if (silent.has(server.name) || !this.#leading) return
        const servers = this.#servers().filter(({ name }) => !silent.has(name))
        const { changes, error } = planJoin(server, servers, this.#peers(), this.#deps.nodeId)
        if (error !== undefined) this.#log.error(error)
        if (changes.length > 0 && (await this.#followsStranger(member, server))) return
        for (const change of changes)
          await this.#applyChanges([await this.#withFormerVote(change)], 'adding server to the cluster', server.name)
        // The new server may replace a dead one.
        if (changes.length > 0) await this.#prune()
      }
    })
  }

  /** Turns the addition of a missing server into that of a voter, if `regainsVote` allows it. */
  async #withFormerVote(change: PeerChange): Promise<PeerChange> {
    if (change.kind !== 'add-nonvoter' || !this.missing.list().some(({ ID }) => ID === change.id)) return change
    const stats = await this.#statsOf(change.id, change.address)
    const regains = regainsVote(this.#peers(), stats instanceof Error ? undefined : stats)
    return regains ? { ...change, kind: 'add-voter' } : change
  }

  /**
   * Whether a server without a cluster ID has the leader of another cluster, or is about to elect one. The next
   * reconciliation asks again.
   */
  async #followsStranger(member: SerfMember, { name, address }: ServerIdentity): Promise<boolean> {
    const { identity, pool, config } = this.#deps
    const mayHaveLog = !hasFeatureLevel(member) || DATA_TAG in member.tags
    if (identity.clusterId === '' || CLUSTER_TAG in member.tags || !mayHaveLog) return false
    const request = { Datacenter: config.datacenter }
    const [leader, theirPeers] = await Promise.all([
      pool.call(address, 'Status.Leader', request, { timeoutMs: HEALTH_MS }).catch(() => ''),
      pool.call(address, 'Status.Peers', request, { timeoutMs: HEALTH_MS }).catch(() => []),
    ])
    const isApart =
      leader === '' ? canElectApart(theirPeers ?? [], this.#peers(), this.#servers()) : identity.isStranger(leader)
    if (!isApart) return false
    identity.onRefused(NO_ID, `${name} (${address})`)
    return true
  }

  /** The names of the contested servers that do not respond. */
  async #silentRivals(): Promise<Set<string>> {
    const silent = new Set(contestedServers(this.#servers()).map(({ name }) => name))
    const rivals = this.#deps.members().filter(({ name }) => silent.has(name))
    await Promise.all(rivals.map(async (member) => (await this.#deps.responds(member)) && silent.delete(member.name)))
    return silent
  }

  #reconcileAll(): void {
    for (const member of this.#deps.members()) this.#reconcile(member)
  }

  readonly #statsOf: StatsOf = async (id, address) => {
    const { nodeId, ownStats, pool } = this.#deps
    try {
      return id === nodeId ? ownStats() : await pool.call(address, 'Status.RaftStats', {}, { timeoutMs: HEALTH_MS })
    } catch (error) {
      this.#logFailedStats(id, error)
      return error instanceof ConsulError ? error : undefined
    }
  }

  #logFailedStats(id: string, error: unknown): void {
    const { host } = this.#deps
    const isStopping = error instanceof ConsulError && error.code === 'shutting-down'
    if (isStopping || !this.#failedStats.allows(host.now(), id)) return
    const server = this.#servers().find((each) => each.id === id)?.name ?? id
    host.log.warn('error getting server health from server', { server, error: messageOf(error) })
  }

  #sampling() {
    const { config, members } = this.#deps
    return { datacenter: config.datacenter, peers: this.#peers(), members: members(), statsOf: this.#statsOf }
  }

  async #checkHealth(): Promise<void> {
    const autopilotConfig = this.#settings()
    if (autopilotConfig === undefined || lowestRaftVersion(this.#servers()) < RAFT_VERSION_FOR_HEALTH) return
    const ownGeneration = this.#generation
    const { lastIndex, lastTerm } = this.#deps.replica.status()
    const samples = await sampleServers(this.#sampling())
    if (this.#generation !== ownGeneration) return
    this.#lastHealth = assess({
      servers: samples.map((sample) => ({
        ...sample,
        rejection: this.#deps.rejection(sample.peer.address),
        exceededLogBytes: this.#deps.replica.exceededLogBytes(sample.peer.id),
      })),
      leader: this.#deps.replica.role().leader?.address ?? '',
      criteria: { lastIndex, lastTerm, config: autopilotConfig },
      before: this.#lastHealth,
      now: this.#deps.host.now(),
      date: this.#deps.host.date(),
    })
    this.#problems.update(this.#deps.host.now(), this.#lastHealth.reply.Servers ?? [])
    void handOverIfUnreachable({ replica: this.#deps.replica, log: this.#log }, samples)
  }

  #updateHealth(): Promise<void> {
    return this.#checkHealth().catch((error: unknown) =>
      this.#log.error('failed to check server health', { error: messageOf(error) }),
    )
  }

  #promoteAndPrune(): void {
    const autopilotConfig = this.#settings()
    if (autopilotConfig === undefined) return
    this.#enqueue(async () => {
      await this.#promote(autopilotConfig)
      await this.#prune()
    })
  }

  /** With a stabilization time of zero, a new server does not wait for `PROMOTE_MS` either. */
  #promoteIfNoWait(): void {
    if (!this.#leading) return
    const autopilotConfig = this.#settings()
    if (autopilotConfig?.ServerStabilizationTime === 0) this.#enqueue(() => this.#promote(autopilotConfig))
  }

  #promote(autopilotConfig: AutopilotConfig): Promise<void> {
    const health = this.#lastHealth?.health ?? new Map()
    const changes = promotions(this.#peers(), health, this.#deps.host.now(), autopilotConfig)
    return this.#applyChanges(changes, 'promoting server to voter')
  }

  /** Removes dead servers, as far as that is safe for the quorum. */
  async #prune(): Promise<void> {
    const autopilotConfig = this.#settings()
    if (autopilotConfig === undefined) return
    const { nodeId, members } = this.#deps
    const failed = new Set(members().flatMap(({ name, status }) => (status === 'failed' ? name : [])))
    const { forceLeave, changes, error } = cleanup(this.#servers(), failed, this.#peers(), nodeId, autopilotConfig)
    if (error !== undefined) this.#log.debug('failed to remove dead servers', { error })
    const dead = this.#servers().filter(({ name }) => forceLeave.includes(name))
    await this.#recordFailures([...dead, ...changes].flatMap((each) => ('id' in each ? each.id : [])))
    if (!this.#leading) return
    const formerNames = autopilotConfig.CleanupDeadServers ? this.#deps.formerNames() : []
    for (const name of forceLeave.concat(formerNames)) {
      this.#log.info('Attempting removal of failed server node', { name })
      await this.#deps.forceLeave(name)
    }
    await this.#applyChanges(changes, '')
  }

  #recordFailures(ids: string[]): Promise<void> {
    return this.missing.recordFailures(ids, this.#lastHealth?.reply.Servers ?? [])
  }

  #servers(): ServerIdentity[] {
    return this.#deps.members().flatMap((member) => serverOf(member, this.#deps.config.datacenter) ?? [])
  }

  #peers() {
    return this.#deps.replica.status().configuration.servers
  }

  #settings(): AutopilotConfig | undefined {
    return this.#deps.store.read((txn) => txn.get('autopilot', 'config'))
  }
}
