/**
 * Every way in which an enrolled agent finds the servers of its datacenter, the cheapest first: gossip, its own state,
 * the join addresses, the servers' node names, and other agents. None of them is trusted, since each call verifies the
 * server's certificate.
 */
import { joinHostPort } from '../../base/net/host-port.ts'
import { shuffle } from '../../base/random.ts'
import { isAlive, isNewer, versionOf } from '../../core/enrollment/versions.ts'
import type { Address, Disk, Host } from '../../host/host.ts'
import type { ServerAddresses } from '../../model/cluster/enrollment.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { parseJoin } from '../network/gossip/addresses.ts'
import { storedLanKeys } from '../network/gossip/keyring.ts'
import { peekServers } from '../network/gossip/peek.ts'
import type { Pools } from '../network/gossip/pools.ts'
import { previousLanMembers } from '../network/gossip/serf-snapshot.ts'
import { JoinTargets } from './join-targets.ts'
import type { OwnState } from './own-state.ts'
import { addressesOf } from './servers.ts'

/** How many of the join addresses, and of the members in the snapshot, are asked per `retry_interval`. */
const PEERS_MAX = 5

export interface SearchDeps {
  config: RuntimeConfig
  host: Host
  disk: Pick<Disk, 'readFile'>
  own: Pick<OwnState, 'current' | 'gossipKey'>
}

export interface RunningGossip {
  pools: Pools
  /** Whether the agent gossips with enough servers to trust what gossip says about them. */
  isConnected(): boolean
}

export class ServerSearch {
  readonly #deps: SearchDeps
  readonly #targets: JoinTargets
  #gossip: RunningGossip | undefined
  #lastResponder: string | undefined
  #fromPeers: Promise<string[]> = Promise.resolve([])
  #askPeersAt = Number.NEGATIVE_INFINITY

  constructor(deps: SearchDeps) {
    this.#deps = deps
    this.#targets = new JoinTargets(deps, 'lan')
  }

  attach(gossip: RunningGossip): void {
    this.#gossip = gossip
  }

  /** While the agent is cut off, all searches try this server next, so only one waits for the silent addresses. */
  responded(address: string): void {
    if (address !== this.#ownAddress()) this.#lastResponder = address
  }

  /** Yields each RPC address once, and this agent's own last. It searches only as far as the caller reads. */
  async *addresses(signal: AbortSignal): AsyncGenerator<string> {
    const own = this.#ownAddress()
    const seen = new Set([own, undefined])
    for await (const candidate of this.#candidates(signal)) {
      if (signal.aborted) return
      const preferred = this.#gossip?.isConnected() ? undefined : this.#lastResponder
      for (const address of [preferred, candidate]) if (!seen.has(address) && seen.add(address)) yield address!
    }
    if (own !== undefined) yield own
  }

  async *#candidates(signal: AbortSignal): AsyncGenerator<string> {
    const known = this.#known()
    yield* known.map(({ RPC }) => RPC)
    if (this.#gossip?.isConnected()) return
    const targets: Address[] = []
    for await (const target of this.#targets.gossipAddresses(signal)) {
      if (this.#gossip?.isConnected()) return
      targets.push(target)
      yield* this.#targets.rpcAddressesAt(target, known)
    }
    const { config, host } = this.#deps
    for await (const address of this.#targets.byNodeName(known.filter(({ Node }) => Node !== config.nodeName))) {
      if (this.#gossip?.isConnected()) return
      yield address
    }
    // An agent that gossips with others already knows what they know.
    if (signal.aborted || (this.#gossip?.pools.lan.serf.roster.upCount ?? 0) > 1) return
    if (host.now() >= this.#askPeersAt) {
      this.#askPeersAt = host.now() + config.gossip.lan.join.retryIntervalMs
      // Gossip reports a keyring or a snapshot that cannot be read.
      this.#fromPeers = this.#askPeers(targets, known).catch(() => [])
    }
    yield* await this.#fromPeers
  }

  /** Those with a newer version first. */
  #known(): ServerAddresses[] {
    const { host, own } = this.#deps
    const members = this.#gossip?.pools.lanServers() ?? []
    const rankOf = ({ Node }: ServerAddresses) => {
      const member = members.find(({ name }) => name === Node)
      if (member === undefined || !isAlive(member)) return 2
      return isNewer(versionOf(member), own.current.Trust) ? 0 : 1
    }
    return shuffle([...this.#byName().values()], host.random).sort((a, b) => rankOf(a) - rankOf(b))
  }

  #byName(): Map<string, ServerAddresses> {
    const all = [...this.#deps.own.current.Servers, ...addressesOf(this.#gossip?.pools.lanServers() ?? [])]
    return new Map(all.map((server) => [server.Node, server]))
  }

  #ownAddress(): string | undefined {
    return this.#byName().get(this.#deps.config.nodeName)?.RPC
  }

  async #askPeers(targets: Address[], known: ServerAddresses[]): Promise<string[]> {
    const { config, host, disk, own } = this.#deps
    const keys = (await storedLanKeys(config, disk)) ?? [own.gossipKey ?? config.gossip.key!]
    const previous = await previousLanMembers(disk, config.gossip.rejoinAfterLeave)
    const sources = [targets.map((each) => joinHostPort(each.host, each.port)), previous.map(({ address }) => address)]
    const peers = new Set(sources.flatMap((each) => shuffle(each, host.random).slice(0, PEERS_MAX)))
    peers.delete(joinHostPort(config.advertiseAddr, config.ports.serfLan))
    const ask = async (peer: Address) => {
      const servers = await peekServers(host, peer, keys)
      // After a rotation of the gossip key, a peer is of use only if it is a server itself.
      return servers === 'unreadable' ? this.#targets.rpcAddressesAt(peer, known) : servers
    }
    return (await Promise.all([...peers].map((peer) => ask(parseJoin(peer, config.ports.serfLan))))).flat()
  }
}
