/** Names and configured join addresses as ways to the servers of a pool, for an agent that cannot gossip with them. */
import { joinHostPort, splitHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Address, Host } from '../../host/host.ts'
import type { ServerAddresses } from '../../model/cluster/enrollment.ts'
import { isDiscovery } from '../config/blocks/auto-join.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type DiscoverDeps, discover } from '../network/discover/discover.ts'
import { resolveJoin } from '../network/gossip/addresses.ts'
import type { PoolName } from '../network/gossip/pool.ts'

/** A node name need not be a host name, so a silent resolver must not hold up the next attempt for long. */
const NODE_LOOKUP_MS: Millis = 5_000

export interface JoinTargetsDeps {
  config: Pick<RuntimeConfig, 'gossip' | 'ports'>
  host: DiscoverDeps['host'] & Pick<Host, 'now' | 'lookup'>
}

export class JoinTargets {
  readonly #deps: JoinTargetsDeps
  readonly #pool: PoolName
  /** The results of the last lookups. A cloud's API is asked only once per `retry_interval`. */
  #found: string[] = []
  #lookUpAt = Number.NEGATIVE_INFINITY

  constructor(deps: JoinTargetsDeps, pool: PoolName) {
    this.#deps = deps
    this.#pool = pool
  }

  /** Yields every address of every name and lookup, as they arrive. */
  async *gossipAddresses(signal: AbortSignal): AsyncGenerator<Address> {
    const { config, host } = this.#deps
    const { atStart, retry, retryIntervalMs } = config.gossip[this.#pool].join
    const configured = [...atStart, ...retry]
    yield* this.#resolve(configured.filter((address) => !isDiscovery(address)))
    if (host.now() < this.#lookUpAt) return yield* this.#resolve(this.#found)
    this.#lookUpAt = host.now() + retryIntervalMs
    this.#found = []
    for await (const batch of discover(configured.filter(isDiscovery), { host, cluster: 'enrollment', signal })) {
      this.#found = [...this.#found, ...batch]
      yield* this.#resolve(batch)
    }
  }

  /** A gossip address does not name the RPC port. It is likely to be that of a known server, or this agent's own. */
  rpcAddressesAt({ host }: Address, known: readonly ServerAddresses[]): string[] {
    const ports = new Set([...known.map(({ RPC }) => splitHostPort(RPC).port), this.#deps.config.ports.server])
    return [...ports].map((port) => joinHostPort(host, port))
  }

  /**
   * Yields the RPC addresses behind the servers' node names, which by default are their host names. That finds a server
   * at a new address although no join address names it, as none does on the first server of a cluster.
   */
  async *byNodeName(servers: readonly ServerAddresses[]): AsyncGenerator<string> {
    const lookups = servers.map(({ Node, RPC }) => {
      // In the WAN pool, a name ends with the datacenter.
      const name = this.#pool === 'wan' ? Node.replace(/\.[^.]*$/, '') : Node
      return resolveJoin(this.#deps.host, name, splitHostPort(RPC).port, NODE_LOOKUP_MS)
    })
    for (const lookup of lookups) yield* (await lookup).at.map(({ host, port }) => joinHostPort(host, port))
  }

  /**
   * Yields those of the known servers, the likely ones of the targets, and those behind the servers' names.
   * @param isTarget whether the join addresses are meant to lead to these servers
   */
  async *rpcAddresses(known: readonly ServerAddresses[], isTarget: boolean, signal: AbortSignal) {
    const seen = new Set(known.map(({ RPC }) => RPC))
    const isNew = (address: string) => !seen.has(address) && seen.add(address)
    yield* seen
    for await (const target of isTarget ? this.gossipAddresses(signal) : [])
      yield* this.rpcAddressesAt(target, known).filter(isNew)
    for await (const address of this.byNodeName(known)) if (isNew(address)) yield address
  }

  async *#resolve(addresses: readonly string[]): AsyncGenerator<Address> {
    const { config, host } = this.#deps
    const port = this.#pool === 'lan' ? config.ports.serfLan : config.ports.serfWan
    // The lookups run together, so that their timeouts do not add up.
    const lookups = addresses.map((address) => resolveJoin(host, address, port))
    for (const lookup of lookups) yield* (await lookup).at
  }
}
