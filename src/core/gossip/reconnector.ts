/**
 * Finds the members with which this node has lost contact. Memberlist does not probe a dead node, and Serf's own
 * reconnect tries one every 30 s, while the catalog lists all of them as critical. So this node also pings those that
 * matter most, and joins any that shows a sign of life. Source: docs/internals/serf.md.
 */

import { setNewest } from '../../base/data/recent.ts'
import type { Level } from '../../base/logging/log.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type Random, shuffle } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { CLUSTER_TAG } from '../../model/cluster/identity.ts'
import type { SerfConfig } from './config.ts'
import type { Memberlist } from './memberlist.ts'
import { type GossipTarget, sameAddress } from './nodes.ts'
import { isGone, type Roster, type SerfMember, targetOfMember } from './roster.ts'
import type { GossipTimers, TimerCallback } from './timers.ts'

/** Per probe interval: the pings of one member to other lost ones, and those of all members to the failed servers. */
const PINGS_PER_ROUND = 4
/** A server pings a failed client agent for this long. By then, a live one has noticed that it is cut off. */
const RECENT_FAILURE_MS: Millis = 60_000
/** How many of the latest failures are remembered. Each join also brings the members that its peer knows. */
const FAILURES_MAX = 256
/** A server that has just started asks this many client agents, which know who has failed or left in its absence. */
const WITNESSES = 2
const CONCURRENT_JOINS_MAX = 2
/** The pause between two joins of a member that responds, but stays lost. */
const JOIN_PAUSE_MS: Millis = 5_000

export type NamedTarget = Required<GossipTarget>

export interface ReconnectorOptions {
  isServer: boolean
  timers: GossipTimers
  random: Random
  config: SerfConfig
  list: Memberlist
  roster: Roster
  /** Knows the members from before a restart. */
  joiner: { missing(): NamedTarget[]; previous(name: string): NamedTarget | undefined }
  /** Whether this node has not started to leave. */
  isAlive(): boolean
  log(level: Level, message: string): void
}

export class Reconnector {
  readonly #options: ReconnectorOptions
  /** By address, oldest first. */
  readonly #failures = new Map<string, { target: NamedTarget; at: Instant }>()
  /** By name: the members that wait for a join, and those with a join in flight or just ended. */
  readonly #waiting = new Map<string, NamedTarget>()
  readonly #contacted = new Set<string>()
  #joins = 0
  #witnesses = 0
  #pingedAllAt: Instant = Number.NEGATIVE_INFINITY
  #pingTimer: TimerCallback | undefined
  #reconnectTimer: TimerCallback | undefined

  constructor(options: ReconnectorOptions) {
    this.#options = options
  }

  onFailed(member: SerfMember): void {
    const failure = { target: targetOfMember(member), at: this.#options.timers.now }
    setNewest(this.#failures, addressOf(member), failure, FAILURES_MAX)
    this.schedulePings()
    this.#scheduleReconnect()
  }

  /** The return of one member may be the end of a partition, so a server then looks for all the others. */
  onJoined(member: SerfMember): void {
    const { isServer, timers, list } = this.#options
    if (isServer && member.tags.role === 'node' && this.#witnesses++ < WITNESSES) list.exchange(targetOfMember(member))
    const hasReturned = this.#failures.get(addressOf(member))?.target.name === member.name
    this.#failures.delete(addressOf(member))
    if (!isServer || !hasReturned || timers.now - this.#pingedAllAt < list.options.config.probeIntervalMs) return
    this.#pingedAllAt = timers.now
    for (const target of this.#failedSince(Number.NEGATIVE_INFINITY)) this.#ping(target)
  }

  onPing(source: GossipTarget): void {
    const { roster, joiner } = this.#options
    const member = roster.get(source.name ?? '')
    if (member !== undefined && !isGone(member)) return
    const lost = member === undefined ? joiner.previous(source.name ?? '') : targetOfMember(member)
    if (lost !== undefined && sameAddress(source, lost)) this.#join(lost)
  }

  /** A server that has lost this node joins it when the ping arrives. */
  pingServers(): void {
    const live = this.#otherServers().filter((server) => !isGone(server))
    for (const target of [...this.#failedServers(), ...live.map(targetOfMember)]) this.#ping(target)
  }

  /** Pings some lost members in each probe interval, while there are any. */
  schedulePings(): void {
    const { timers, list } = this.#options
    const { probeIntervalMs } = list.options.config
    if (this.#pingTimer !== undefined || probeIntervalMs <= 0) return
    this.#pingTimer = timers.after(probeIntervalMs, () => {
      this.#pingTimer = undefined
      this.#pingRound()
    })
  }

  #pingRound(): void {
    const { isServer, timers, random, list, roster } = this.#options
    const recent = this.#failedSince(timers.now - RECENT_FAILURE_MS)
    const missing = this.#options.joiner.missing()
    // In a large pool, a node that reaches nobody takes very long to see the servers fail. They have seen it fail, and
    // join it when its ping arrives.
    const reachesNobody = list.awareness.score >= list.options.config.awarenessMax - 1
    const servers = reachesNobody ? this.#otherServers().map(targetOfMember) : this.#failedServers()
    if (recent.length + missing.length + servers.length === 0) return
    this.schedulePings()
    if (servers.length > 0 && (reachesNobody || random.float() < PINGS_PER_ROUND / roster.upCount))
      this.#ping(servers[random.int(servers.length)]!)
    const others = isServer ? missing.concat(recent) : missing
    for (const target of shuffle(others, random).slice(0, PINGS_PER_ROUND)) this.#ping(target)
  }

  #failedSince(since: Instant): NamedTarget[] {
    const isFailed = ({ name }: NamedTarget) => this.#options.roster.get(name)?.status === 'failed'
    return [...this.#failures.values()].flatMap(({ target, at }) => (at >= since && isFailed(target) ? target : []))
  }

  #otherServers(): SerfMember[] {
    const { roster, list } = this.#options
    return roster.servers().filter(({ name, status }) => name !== list.options.name && status !== 'left')
  }

  /** Leaves out those whose address another server has taken. */
  #failedServers(): NamedTarget[] {
    const servers = this.#options.roster.servers()
    const taken = new Set(servers.filter((server) => !isGone(server)).map(addressOf))
    return servers.filter((server) => server.status === 'failed' && !taken.has(addressOf(server))).map(targetOfMember)
  }

  #ping(target: NamedTarget): void {
    const { list, isAlive } = this.#options
    if (isAlive()) list.ping(target, (isAcked) => isAcked && this.#join(target))
  }

  #join(target: NamedTarget): void {
    if (!this.#contacted.has(target.name)) this.#waiting.set(target.name, target)
    this.#startJoins()
  }

  #startJoins(): void {
    const { timers, roster, isAlive } = this.#options
    for (const [name, target] of this.#waiting) {
      if (this.#joins >= CONCURRENT_JOINS_MAX) return
      this.#waiting.delete(name)
      const member = roster.get(name)
      const isBack = member !== undefined && !isGone(member)
      if (isBack || !isAlive()) continue
      this.#joins += 1
      this.#contacted.add(name)
      this.#reconnect(target, () => {
        this.#joins -= 1
        timers.after(JOIN_PAUSE_MS, () => this.#contacted.delete(name))
        this.#startJoins()
      })
    }
  }

  /** Serf's reconnect, which needs no UDP and in time tries every failed member. */
  #scheduleReconnect(): void {
    const { timers, random, config, roster, isAlive } = this.#options
    if (this.#reconnectTimer !== undefined || !roster.anyGone) return
    this.#reconnectTimer = timers.after(config.reconnectIntervalMs, () => {
      this.#reconnectTimer = undefined
      const member = roster.pickFailed(random.float(), (bound) => random.int(bound))
      if (member !== undefined && isAlive()) this.#reconnectIfSame(targetOfMember(member))
      this.#scheduleReconnect()
    })
  }

  /**
   * The address may have passed to a new agent of another cluster, which would admit this one for lack of an ID. Only
   * an agent without servers joins any agent at that address, since that may be their successor.
   */
  #reconnectIfSame(target: NamedTarget): void {
    const { roster, list, isAlive } = this.#options
    const hasCluster = roster.servers().some((server) => !isGone(server) && CLUSTER_TAG in server.tags)
    if (!hasCluster) return this.#reconnect(target, () => {})
    list.pingOnStream(target, (isAcked) => {
      // An ack with another cluster's ID has reaped the member. A join would collect it while its servers are down.
      const isStillMember = roster.get(target.name) !== undefined
      if (isAcked && isStillMember && isAlive()) this.#reconnect(target, () => {})
    })
  }

  #reconnect(target: NamedTarget, done: () => void): void {
    this.#options.log('info', `serf: attempting reconnect to ${target.name} ${target.host}:${target.port}`)
    this.#options.list.join(target, done)
  }
}

function addressOf({ addr, port }: SerfMember): string {
  return joinHostPort(addr, port)
}
