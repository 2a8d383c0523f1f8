/**
 * Lets a busy client agent send the calls that only the leader can serve straight to it, which spares a follower the
 * decoding and encoding of each. The route is only a hint: a server that no longer leads forwards the call as usual.
 * Other agents stay with their one server, so that a large datacenter does not connect to the leader as a whole,
 * except to list the whole catalog: forwarding that costs a follower more than the leader spends on it.
 *
 * This file says when the leader is looked up. The result goes into the servers' records (core/servers/health.ts).
 */

import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { ServerMonitor } from './server-monitor.ts'

/**
 * An agent is busy if it makes this many calls for the leader within one window. It then looks the leader up. At five
 * calls a second, forwarding them costs the servers more than a connection does.
 */
export const BUSY_CALLS = 50
export const WINDOW_MS: Millis = 10_000
const LOOKUP_INTERVAL_MS: Millis = 1_000
/** A route expires unless it is looked up again, or a busy agent uses it. */
export const ROUTE_MS: Millis = 3_000
const LOOKUP_TIMEOUT_MS: Millis = 1_000

export interface LeaderRouteDeps {
  host: Pick<Host, 'now'>
  datacenter: string
  pool: Pick<Pool, 'call'>
  monitor: Pick<ServerMonitor, 'responsive' | 'decide' | 'leads' | 'send'>
}

export class LeaderRoute {
  readonly #deps: LeaderRouteDeps
  #expiresAt: Instant = 0
  #windowEnd: Instant = 0
  #calls = 0
  /** When the agent last became or stayed busy. */
  #busyAt: Instant = Number.NEGATIVE_INFINITY
  #lookup: Promise<void> | undefined

  constructor(deps: LeaderRouteDeps) {
    this.#deps = deps
  }

  /** @returns the lookup for which the call should wait, if any */
  prepare(method: Method, args: QueryOptions & ToDatacenter): Promise<void> | undefined {
    if (traitsOf(method).direct !== 'always') return undefined
    const { host, monitor, datacenter } = this.#deps
    const servers = monitor.responsive(datacenter)
    return this.#mayRoute(method, args, servers) && host.now() >= this.#expiresAt
      ? this.#sharedLookup(servers)
      : undefined
  }

  /**
   * Counts the call.
   * @param servers in the router's order
   * @returns the leader, if the call should go there
   */
  serverFor(method: Method, args: QueryOptions & ToDatacenter, servers: readonly ServerInfo[]): ServerInfo | undefined {
    if (!this.#mayRoute(method, args, servers)) return undefined
    const now = this.#deps.host.now()
    if (now >= this.#windowEnd) this.#beginWindow(now)
    if (++this.#calls >= BUSY_CALLS && now >= this.#busyAt + LOOKUP_INTERVAL_MS) {
      this.#busyAt = now
      this.#beginWindow(now)
      void this.#sharedLookup(servers)
    }
    if (now >= this.#expiresAt) return undefined
    if (now < this.#busyAt + WINDOW_MS) this.#expiresAt = now + ROUTE_MS
    const { monitor } = this.#deps
    return servers.find((server) => monitor.leads(server.address) && monitor.decide('leaderCalls', server) === 'direct')
  }

  /** Whether this server led at the last lookup, or is the only one. */
  leads(address: string): boolean {
    const { monitor, datacenter } = this.#deps
    return monitor.responsive(datacenter).length === 1 || monitor.leads(address)
  }

  #beginWindow(now: Instant): void {
    this.#windowEnd = now + WINDOW_MS
    this.#calls = 0
  }

  #mayRoute(method: Method, args: QueryOptions & ToDatacenter, servers: readonly ServerInfo[]): boolean {
    return servers.length > 1 && args.Datacenter === this.#deps.datacenter && isForLeader(method, args)
  }

  #sharedLookup(servers: readonly ServerInfo[]): Promise<void> {
    this.#lookup ??= this.#lookUp(servers).then(() => {
      this.#lookup = undefined
    })
    return this.#lookup
  }

  /** The leader must confirm the address itself, which also shows that this agent can reach it. */
  async #lookUp(servers: readonly ServerInfo[]): Promise<void> {
    const { host, pool, monitor } = this.#deps
    const leaderOf = (address: string) => pool.call(address, 'Status.Leader', {}, { timeoutMs: LOOKUP_TIMEOUT_MS })
    try {
      const named = await leaderOf(servers[0]!.address)
      const isAsked = servers.some(
        (each) => each.address === named && monitor.decide('namedLeader', each) === 'confirm',
      )
      const isConfirmed = isAsked && (await leaderOf(named)) === named
      monitor.send({ kind: 'leader-found', address: isConfirmed ? named : undefined })
      this.#expiresAt = host.now() + ROUTE_MS
    } catch {
      monitor.send({ kind: 'leader-found', address: undefined })
    }
  }
}

/** Blocking queries stay with the agent's server, since they would keep a connection to the leader open. */
function isForLeader(method: Method, { AllowStale, MinQueryIndex }: QueryOptions): boolean {
  const { direct, server } = traitsOf(method)
  return direct !== 'never' && (server === 'leader' || (!AllowStale && !MinQueryIndex))
}
