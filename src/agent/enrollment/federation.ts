/**
 * The leader's exchange with the other enrolled datacenters. It fetches their ledgers and any newer CAs and keys, as an
 * agent does from its own servers. That needs no certificate or gossip key, so it works after any absence.
 */
import { ignoreError } from '../../base/ignore-error.ts'
import { messageOf } from '../../base/message-of.ts'
import { shuffle } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { isCatchingUp, stepTowards } from '../../core/enrollment/catching-up.ts'
import { isAlive, isNewer } from '../../core/enrollment/versions.ts'
import type { Grant } from '../../model/cluster/enrollment.ts'
import type { Followers } from './followers.ts'
import { JoinTargets } from './join-targets.ts'
import { hashOf } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { callServer, wanServers } from './servers.ts'

const INTERVAL_MS: Millis = 60_000
const RETRY_MS: Millis = 10_000
/** While this datacenter catches up, agents that have not followed a step by then must do so by themselves. */
const STEP_MS: Millis = 60_000

const NOT_SEEN = 'none of its servers has joined the WAN'

interface Exchange {
  dueAt: Instant
  running?: Promise<void> | undefined
  /** Why the last one failed. */
  problem?: string | undefined
}

export class Federation {
  readonly #server: EnrolledServer
  readonly #followers: Followers
  readonly #targets: JoinTargets
  readonly #exchanges = new Map<string, Exchange>()
  #waitingSince: Instant | undefined

  constructor(server: EnrolledServer, followers: Followers) {
    this.#server = server
    this.#followers = followers
    this.#targets = new JoinTargets(server, 'wan')
  }

  /** Starts the exchanges that are due. */
  tick(): void {
    const { host, registry } = this.#server
    for (const datacenter of registry.otherDatacenters())
      if ((this.#exchanges.get(datacenter)?.dueAt ?? 0) <= host.now()) void this.exchangeWith(datacenter)
  }

  problemWith(datacenter: string): string | undefined {
    return this.#exchanges.get(datacenter)?.problem
  }

  /** Never rejects: see `problemWith`. */
  exchangeWith(datacenter: string): Promise<void> {
    const exchange: Exchange = this.#exchanges.get(datacenter) ?? { dueAt: 0 }
    this.#exchanges.set(datacenter, exchange)
    exchange.running ??= this.#run(datacenter, exchange)
    return exchange.running
  }

  async #run(datacenter: string, exchange: Exchange): Promise<void> {
    const { host, log } = this.#server
    try {
      const isCurrent = await this.#apply(datacenter, await this.#fetch(datacenter))
      Object.assign(exchange, { problem: undefined, dueAt: host.now() + (isCurrent ? INTERVAL_MS : 0) })
    } catch (error) {
      const problem = messageOf(error)
      const isNews = problem !== exchange.problem && problem !== NOT_SEEN
      if (isNews) log.warn('failed to compare CAs and keys with another datacenter', { datacenter, error: problem })
      Object.assign(exchange, { problem, dueAt: host.now() + RETRY_MS })
    }
    exchange.running = undefined
  }

  async #fetch(datacenter: string): Promise<Grant> {
    const { config, host, tls, pools, enrollment, signal } = this.#server
    const known = wanServers(pools, enrollment.own.current.WANServers).filter((each) => each.Datacenter === datacenter)
    const isPrimary = datacenter === config.primaryDatacenter
    const addresses = this.#targets.rpcAddresses(shuffle(known, host.random), isPrimary, signal)
    const calls = { host, tls, datacenter, bindAddr: config.bindAddr, signal }
    const request = await enrollment.own.request()
    const problems: string[] = []
    for await (const address of addresses) {
      if (signal.aborted) break
      try {
        const { Grant } = await callServer(calls, address, 'Enrollment.Refresh', request)
        if (Grant?.Ledger) return Grant
        problems.push(`${address}: this server has been removed there, or that one runs an outdated release`)
      } catch (error) {
        problems.push(`${address}: ${messageOf(error)}`)
      }
    }
    throw new Error(problems.sort().join('; ') || NOT_SEEN)
  }

  /** @returns whether this datacenter has caught up */
  async #apply(datacenter: string, grant: Grant): Promise<boolean> {
    const { config, pools, enrollment } = this.#server
    const { own } = enrollment
    await own.learn(grant.Ledger!)
    await own.update({
      WANServers: wanServers(pools, [
        ...(own.current.WANServers ?? []).filter((each) => each.Datacenter !== datacenter),
        ...grant.WANServers,
      ]),
    })
    // Within one version, a secondary's own steps of catching up must not spread.
    const isAhead =
      datacenter === config.primaryDatacenter
        ? isNewer(grant.Trust, own.current.Trust)
        : grant.Trust.Version > own.current.Trust.Version
    if (isAhead && !(await this.#approach(grant))) return false
    const isJoined = pools.wan?.serf.members().some((member) => member.tags.dc === datacenter && isAlive(member))
    const addresses = grant.WANServers.flatMap((each) => (each.Datacenter === datacenter ? each.Gossip : []))
    if (isJoined === false)
      await pools.join(addresses, 'wan', 'memory').catch(ignoreError('the join has logged its failure'))
    return true
  }

  /** Takes one step, once this datacenter has followed the last. @returns whether that has reached the grant */
  async #approach(grant: Grant): Promise<boolean> {
    const { host, pools, enrollment, isLeading, log } = this.#server
    const current = enrollment.own.withKeys(pools)
    const target = enrollment.own.completed(grant)
    const next = stepTowards(current, target, hashOf(grant.LANKeys[0]!))
    // Before an ordinary step, the primary has waited for this datacenter already.
    if (isCatchingUp(current.Trust)) {
      this.#waitingSince ??= host.now()
      if ((await this.#followers.lagging()).length > 0 && host.now() - this.#waitingSince < STEP_MS) return false
    }
    this.#waitingSince = undefined
    await enrollment.own.adopt(next, pools, ({ Trust }) => Trust === current.Trust && isLeading())
    enrollment.refreshSoon()
    log.info('fetched the current CAs and gossip keys from another datacenter', { step: next.Trust.Step })
    return next === target
  }
}
