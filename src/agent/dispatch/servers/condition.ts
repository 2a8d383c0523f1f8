/**
 * A server's view of its own fitness, which agents and autopilot read with `Status.RaftStats`. A follower that has lost
 * its leader asks the other servers whether they have too. If so it is an election, and agents gain nothing by moving.
 * Otherwise this server is cut off.
 */
import { formatGoDuration } from '../../../base/go/duration.ts'
import type { Log } from '../../../base/logging/log.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { rejectionDetail } from '../../../core/leader/server-problem.ts'
import type { Server } from '../../../core/raft/messages.ts'
import { majority } from '../../../core/raft/quorum.ts'
import type { RaftStatus } from '../../../core/raft/raft.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { SILENCE_MS } from '../../../host/net/paths.ts'
import { SilentConnection } from '../../../host/net/watchdog.ts'
import { everyAligned } from '../../../host/sleep.ts'
import type { Rejection, ServerCondition, ServerStats } from '../../../model/cluster/status.ts'
import { ConsulError } from '../../../model/errors.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import { ConnectionLost, type Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'
import { stateAge } from '../reads/freshness.ts'
import type { ServerMonitor } from './server-monitor.ts'

const POLL_MS: Millis = 500
/** After this long without the leader the other servers are asked, and after twice that their replies are judged. */
const LEADER_SILENCE_MS: Millis = 1_000
/** With this many clients waiting for a handshake, the replies get twice as long. */
const CROWD_MIN = 32
/** A server that reaches its leader lags if its state is older than this. */
const LAG_MS: Millis = 3_000
/** Leaves time to replace a silent connection to the leader, and then some. */
const UNREACHABLE_MS: Millis = 6_000
/** For this long, a connection to the leader that has gone silent counts against it. */
const BROKEN_CONNECTION_MS: Millis = 20_000
/** A server that has just started is expected to lack a leader, and to lag. */
const STARTUP_MS: Millis = 10_000
/** Enough for two rounds of an election at the default timing. */
const ELECTION_MS: Millis = 20_000
const NEVER = Number.NEGATIVE_INFINITY

const WARNINGS = {
  link: 'this server is cut off from the leader, and agents will prefer others; check its network and its certificate',
  lag: 'this server lags behind the leader, and agents will prefer others; check its disk, load and network',
  disk: "this server's disk is slow or hangs; check the disk of its data directory",
  cpu: 'this server gets too little CPU time; check its load and its CPU limit',
}

export interface ConditionDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** This server's Raft ID. */
  id: string
  replica: Pick<
    Replica,
    'role' | 'onRole' | 'status' | 'quorumAt' | 'freshUntil' | 'isCaughtUp' | 'stalled' | 'diskError'
  >
  pool: Pick<Pool, 'link'>
  monitor: Pick<ServerMonitor, 'probe'>
  /** Whether gossip has marked the server as failed. */
  hasFailed(id: string): boolean
  rejection(address: string): Rejection | undefined
  waitingHandshakes(): number
  log: Log
}

interface PeerReply {
  at: Instant
  leads: boolean
  quorumAt: Instant
}

/** A probe of the leader that has no response yet. */
interface OpenProbe {
  readonly sentAt: Instant
  readonly wasGoodPath: boolean
  /** The connection has been silent meanwhile, which a leader that is only busy is not. */
  hasStalled: boolean
}

export class Condition {
  /** Other servers have a leader that this one cannot reach, or it reaches no majority of them. */
  isCutOff = false
  /** See `ServerStats.Restarting`. */
  isRestarting = false
  readonly stop: Cancel
  readonly #deps: ConditionDeps
  readonly #startedAt: Instant
  /** By address. */
  readonly #replies = new Map<string, PeerReply>()
  readonly #cutOffListeners: (() => void)[] = []
  readonly #majorityListeners: (() => void)[] = []
  /** When this server last led, or heard from the leader's RPC port. */
  #reachedAt: Instant = NEVER
  /** When it learned of the present leader, or started. */
  #followsSince: Instant
  /** When a connection to the present leader last went silent on an otherwise good path. */
  #brokenAt: Instant = NEVER
  /** Since when a majority of the voters has been responding. */
  #majoritySince: Instant | undefined
  #openProbe: OpenProbe | undefined
  #warned: (keyof typeof WARNINGS)[] = []

  constructor(deps: ConditionDeps) {
    const { host, replica } = deps
    this.#deps = deps
    this.#startedAt = this.#followsSince = host.now()
    this.stop = everyAligned(host, POLL_MS, () => this.#poll())
    let led = false
    replica.onRole(({ leading, leader }) => {
      if (led) this.#reachedAt = replica.quorumAt() ?? NEVER
      led = leading
      this.#openProbe = undefined
      if (leader === null) return
      this.#followsSince = host.now()
      this.#brokenAt = NEVER
      this.#replies.clear()
      this.isCutOff = false
      if (!leading) void this.#ask(leader.address)
    })
  }

  onCutOff(listener: () => void): void {
    this.#cutOffListeners.push(listener)
  }

  /** Reports that a majority of the voters has begun to respond. */
  onMajority(listener: () => void): void {
    this.#majorityListeners.push(listener)
  }

  /** The last time at which this server knew a leader with a quorum, and could forward calls to it. */
  quorumAt(): Instant {
    return Math.min(this.#deps.replica.quorumAt() ?? NEVER, this.#leaderReachedAt())
  }

  /** Whether a majority of the voters has only recently begun to respond, as after a restart of all servers. */
  expectsLeader(): boolean {
    return this.#deps.host.now() < (this.#majoritySince ?? NEVER) + ELECTION_MS
  }

  /** @throws ConsulError if this server is stalled, so that Consul's autopilot finds it unhealthy too */
  stats(): ServerStats {
    const { host, replica } = this.#deps
    const stall = replica.stalled()
    if (stall !== undefined) throw new ConsulError('refused', `this server is stalled: ${stall.message}`)
    const status = replica.status()
    const { role, leader, lastContact, lastIndex: LastIndex, lastTerm: LastTerm } = status
    const contact = () =>
      lastContact === null ? 'never' : formatGoDuration(Math.round((host.now() - lastContact) * NANOS_PER_MS))
    const LastContact = role === 'leader' ? '0' : contact()
    const stats: ServerStats = {
      LastContact,
      LastIndex,
      LastTerm,
      DiskError: replica.diskError(),
      Condition: this.#condition(status),
    }
    if (this.isRestarting) stats.Restarting = true
    const waitingHandshakes = this.#deps.waitingHandshakes()
    if (waitingHandshakes > 0) stats.WaitingHandshakes = waitingHandshakes
    const isVoter = status.configuration.servers.some(
      ({ id, suffrage }) => id === this.#deps.id && suffrage === 'voter',
    )
    if (!isVoter) stats.NonVoter = true
    const rejection = leader && this.#deps.rejection(leader.address)
    return rejection ? { ...stats, CertificateError: rejectionDetail(rejection, 'follower') } : stats
  }

  #condition(status: RaftStatus): ServerCondition {
    const { host, replica } = this.#deps
    const now = host.now()
    const since = (at: Instant) => (at === NEVER ? null : Math.ceil(Math.max(0, now - at)))
    const { leading, leader } = replica.role()
    const { diskMs: DiskMs, cpuMs: CpuMs } = status.delays
    const age = stateAge(host, replica)
    const AgeMs = age === UNKNOWN_AGE ? null : Math.ceil(age / NANOS_PER_MS)
    const reachedAt = this.#leaderReachedAt()
    // After an election every state is old for a moment.
    const isFollowing = !leading && now - reachedAt < LEADER_SILENCE_MS && now - this.#followsSince >= LEADER_SILENCE_MS
    const lags = isFollowing && (AgeMs === null || AgeMs > LAG_MS)
    return {
      AgeMs,
      QuorumAgeMs: since(this.quorumAt()),
      KnownLeader: leader !== null,
      LeaderUnreachable: !leading && this.#isLeaderUnreachable(status),
      Degraded: this.isCutOff ? 'link' : lags ? 'lag' : '',
      DiskMs,
      CpuMs,
    }
  }

  /** The leader, if this server follows it and its Raft messages arrive. */
  #heardLeader({ role, leader, lastContact } = this.#deps.replica.status()): Server | null {
    const { host } = this.#deps
    return role === 'follower' && host.now() - (lastContact ?? NEVER) < LEADER_SILENCE_MS ? leader : null
  }

  /** If only large packets vanish, each new connection works until it carries one. */
  #isLeaderUnreachable(status: RaftStatus): boolean {
    const { host, hasFailed } = this.#deps
    const leader = this.#heardLeader(status)
    if (leader === null) return false
    const silentMs = host.now() - Math.max(this.#leaderReachedAt(), this.#followsSince)
    return silentMs >= UNREACHABLE_MS || host.now() - this.#brokenAt < BROKEN_CONNECTION_MS || hasFailed(leader.id)
  }

  /** Any bytes count, since a busy leader may be slow to serve the poll. */
  #leaderReachedAt(): Instant {
    const { host, replica, pool } = this.#deps
    const { leading, leader } = replica.role()
    if (leading) return host.now()
    if (leader !== null && this.#replies.get(leader.address)?.leads)
      this.#reachedAt = Math.max(this.#reachedAt, pool.link(leader.address)?.heardAt ?? NEVER)
    return this.#reachedAt
  }

  #poll(): void {
    const { host, id, replica, pool } = this.#deps
    const { leading, leader } = replica.role()
    const stalledAt = leader === null || leading ? Number.POSITIVE_INFINITY : this.#probeLeader(leader.address)
    const slowness = (leader && pool.link(leader.address)?.slowness) ?? 1
    const stepMs = LEADER_SILENCE_MS * slowness
    const lostAt = Math.max(this.#leaderReachedAt(), this.#followsSince)
    const status = replica.status()
    const voters = status.configuration.servers.filter(({ suffrage }) => suffrage === 'voter')
    const others = voters.filter((voter) => voter.id !== id)
    if (host.now() >= Math.min(lostAt + stepMs, stalledAt + LEADER_SILENCE_MS))
      for (const { address } of others) void this.#ask(address)
    // When a server dies, its agents dial the others, and the dial for a reply waits behind theirs.
    const isCrowded = this.#deps.waitingHandshakes() >= CROWD_MIN
    const since = host.now() - (isCrowded ? 4 : 2) * stepMs
    const replies = others.flatMap(({ address }) => this.#replies.get(address) ?? []).filter(({ at }) => at > since)
    const isInMinority = others.length > 0 && replies.length + voters.length - others.length < majority(voters.length)
    this.#noteMajority(!isInMinority)
    const wasCutOff = this.isCutOff
    const othersHaveLeader = replies.some(({ quorumAt }) => quorumAt > Math.max(since, lostAt + stepMs))
    const isStalledAlone =
      host.now() >= stalledAt + 2 * LEADER_SILENCE_MS &&
      replies.some(({ quorumAt }) => quorumAt > Math.max(since, stalledAt + LEADER_SILENCE_MS))
    this.isCutOff = isStalledAlone || (lostAt <= since && (isInMinority || othersHaveLeader))
    if (this.isCutOff && !wasCutOff) for (const listener of this.#cutOffListeners) listener()
    this.#logChanges(status)
  }

  #noteMajority(responds: boolean): void {
    const isNew = responds && this.#majoritySince === undefined
    if (!responds) this.#majoritySince = undefined
    if (!isNew) return
    this.#majoritySince = this.#deps.host.now()
    for (const listener of this.#majorityListeners) listener()
  }

  /**
   * Forwarded calls are stuck for as long as a probe is. Silence alone does not show that: the responses to earlier
   * calls still arrive on a connection that is blocked toward the leader, and a lossy path has longer timeouts.
   * @returns since when the connection is stalled; infinite if it is not
   */
  #probeLeader(address: string): Instant {
    const now = this.#deps.host.now()
    const link = this.#deps.pool.link(address)
    const probe = this.#openProbe ?? { sentAt: now, wasGoodPath: link?.slowness === 1, hasStalled: false }
    this.#openProbe = probe
    void this.#ask(address).then(() => {
      if (this.#openProbe === probe) this.#openProbe = undefined
    })
    probe.hasStalled ||= link?.isSuspect === true
    if (!probe.hasStalled) return Number.POSITIVE_INFINITY
    if (probe.wasGoodPath && now - probe.sentAt >= SILENCE_MS && this.#heardLeader() !== null) this.#brokenAt = now
    return probe.sentAt
  }

  async #ask(address: string): Promise<void> {
    const { host, pool, monitor } = this.#deps
    const isGoodPath = pool.link(address)?.slowness === 1
    const { status, error } = await monitor.probe(address)
    const at = host.now()
    if (status !== undefined) {
      // A stalled server responds with an error, and still votes. The others' ages count from the arrival of their
      // replies.
      const quorumAt = error === undefined ? at - (status.sentAt - status.quorumAt) : NEVER
      this.#replies.set(address, { at, leads: status.leads, quorumAt })
    }
    const isSilent = error instanceof ConnectionLost && error.cause instanceof SilentConnection
    if (isSilent && isGoodPath && this.#heardLeader()?.address === address) this.#brokenAt = at
  }

  #logChanges(status: RaftStatus): void {
    const { host, replica, log } = this.#deps
    if (host.now() < this.#startedAt + STARTUP_MS) return
    const { Degraded, DiskMs, CpuMs, AgeMs } = this.#condition(status)
    const problems: (keyof typeof WARNINGS)[] = Degraded === '' || replica.stalled() !== undefined ? [] : [Degraded]
    if (DiskMs > 0) problems.push('disk')
    if (CpuMs > 0) problems.push('cpu')
    const measured = { link: null, lag: AgeMs, disk: DiskMs, cpu: CpuMs }
    for (const problem of problems) {
      const ms = measured[problem]
      if (!this.#warned.includes(problem))
        log.warn(WARNINGS[problem], ms === null ? {} : { delay: formatGoDuration(ms * NANOS_PER_MS) })
    }
    if (problems.length === 0 && this.#warned.length > 0)
      log.info('this server has recovered', { from: this.#warned.join(',') })
    this.#warned = problems
  }
}
