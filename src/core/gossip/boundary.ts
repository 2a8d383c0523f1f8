/**
 * Keeps the members of other clusters out of a pool, so that nothing above gossip has to tell clusters apart. A member
 * without a cluster ID is never foreign, and an agent without one admits everybody.
 * Source: docs/internals/cluster-identity.md.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Millis } from '../../base/text/units.ts'
import { CLUSTER_TAG, idsDiffer, parseId } from '../../model/cluster/identity.ts'
import { OTHER_CLUSTER, WITHOUT_SERVER } from '../../model/cluster/join-remedy.ts'
import type { Memberlist } from './memberlist.ts'
import type { Boundary, Refusal } from './memberlist-context.ts'
import { type Alive, NODE_ALIVE, NODE_LEFT, NODE_SUSPECT, type NodeState } from './messages.ts'
import { addressText, type GossipAddress, type GossipTarget, isUp, sameAddress, sameBytes, wireState } from './nodes.ts'
import type { NamedTarget } from './reconnector.ts'
import { isGone, type Roster, type SerfMember, targetOfMember } from './roster.ts'

/** How long a pool that has lost a member may go on gossiping about it, or to it. */
const AFTERMATH_MS: Millis = 300_000
const NODES_PER_SLICE = 512

type Tagged = NamedTarget & Pick<SerfMember, 'tags'>

export interface BoundaryOptions {
  clusterId: string
  isServer: boolean
  list: Memberlist
  roster: Roster
  /** Called for news of an agent of another cluster, which may be outdated. */
  onSighting(clusterId: string, agent: NamedTarget): void
  onIncomingJoin: Boundary['onIncomingJoin']
}

export function clusterOf({ tags }: Pick<SerfMember, 'tags'>): string {
  return parseId(tags[CLUSTER_TAG])
}

export class ClusterBoundary implements Boundary {
  clusterId: string
  readonly #options: BoundaryOptions
  /** By name: the last incarnation of the members that have moved away. */
  readonly #moved = new Map<string, number>()
  /** The addresses of the pool from which this agent has just moved. */
  #shunned = new Set<string>()
  readonly #verifying = new Set<string>()

  constructor(options: BoundaryOptions) {
    this.#options = options
    this.clusterId = options.clusterId
  }

  /** Takes this ID, and drops the members that have another. @returns those members */
  enter(clusterId: string): SerfMember[] {
    this.clusterId = clusterId
    this.#moved.clear()
    const foreign = this.#others().filter((member) => idsDiffer(clusterOf(member), clusterId))
    for (const { name } of foreign) this.#drop(name, 'left-behind')
    return foreign
  }

  /** Drops all members, and falls silent towards them, so that those who know no cluster IDs see this agent fail. */
  abandonPool(remembered: readonly GossipAddress[]): void {
    const members = this.#others()
    const shunned = new Set([...remembered, ...members.map(targetOfMember)].map(addressText))
    this.#shunned = shunned
    this.#options.list.timers.after(AFTERMATH_MS, () => shunned.clear())
    for (const { name } of members) this.#drop(name, 'left-behind')
  }

  shuns(sender: GossipAddress): boolean {
    return this.#shunned.size > 0 && this.#shunned.has(addressText(sender))
  }

  admits({ Node: name, Addr: host, Port: port, Meta, Incarnation }: Alive): boolean {
    if (this.clusterId === '') return true
    if (this.#moved.get(name) === Incarnation) return false
    const agent = { name, host, port }
    const theirs = clusterOf({ tags: this.#tagsOf(name, Meta) })
    if (!idsDiffer(theirs, this.clusterId)) {
      if (this.#shunned.size > 0) this.#shunned.delete(addressText(agent))
      return true
    }
    this.#verify(agent)
    this.#options.onSighting(theirs, agent)
    return false
  }

  onResponse({ name = '', host, port }: GossipTarget, clusterId: string): void {
    if (!idsDiffer(clusterId, this.clusterId) || parseId(clusterId) === '') return
    const agent = { name, host, port }
    const member = this.#memberAt(agent)
    if (member !== undefined) this.#expel(member)
    this.#options.onSighting(clusterId, agent)
  }

  *refusal(nodes: readonly NodeState[], peer?: GossipTarget): Slices<Refusal | undefined> {
    if (this.clusterId === '') return undefined
    const identified: Tagged[] = []
    const slice = new SliceCounter(NODES_PER_SLICE)
    for (const { Name: name, Addr: host, Port: port, Meta, State, Incarnation } of nodes) {
      if (slice.full()) yield
      // See `replyToForeign`.
      const isLive = State === NODE_ALIVE || State === NODE_SUSPECT || Incarnation === 0
      // A peer that knows this name as left returns this node's own entry as a suspicion, whatever its cluster is.
      const isEcho = State === NODE_SUSPECT && name === this.#options.list.options.name
      if (!isLive || isEcho) continue
      const tags = this.#tagsOf(name, Meta)
      if (tags.role === 'consul' && tags[CLUSTER_TAG] === this.clusterId) return undefined
      if (clusterOf({ tags }) !== '') identified.push({ name, host, port, tags })
    }
    const servers = identified.filter(({ tags }) => tags.role === 'consul')
    const witnesses = servers.length > 0 ? servers : identified
    if (witnesses.length === 0 || witnesses.some((each) => clusterOf(each) === this.clusterId)) return undefined
    const sender = peer && identified.find((each) => sameAddress(each, peer))
    if (sender !== undefined) this.onResponse(sender, clusterOf(sender))
    const clusterId = clusterOf(witnesses[0]!)
    this.#options.onSighting(clusterId, witnesses[0]!)
    const ids = `its cluster ID is ${clusterId}, and this agent's is ${this.clusterId}`
    const isStranded = servers.length === 0 && this.#options.roster.servers().some((server) => !isGone(server))
    return {
      clusterId,
      servers: servers.filter((each) => clusterOf(each) === clusterId),
      message: `the peer ${OTHER_CLUSTER}: ${ids}${isStranded ? `; ${WITHOUT_SERVER}` : ''}`,
    }
  }

  onIncomingJoin(other: Refusal, reply: () => void): void {
    this.#options.onIncomingJoin(other, reply)
  }

  /**
   * Consul would merge a client agent's members into its own pool. It ignores departures at incarnation 0, from which
   * Proconsul still learns the cluster. A server replies in full, so that Consul's agents can follow a rebuilt cluster.
   */
  get replyToForeign(): NodeState[] | undefined {
    const { isServer, list, roster } = this.#options
    if (isServer) return undefined
    const servers = roster.servers().filter((server) => !isGone(server))
    return [list.options, ...servers]
      .flatMap(({ name }) => list.nodes.get(name) ?? [])
      .map((node) => ({ ...wireState(node), State: NODE_LEFT, Incarnation: 0 }))
  }

  /** Pings a member's address without a name, so that an agent of another cluster responds whatever its own is. */
  recheck(name: string): void {
    const { list, roster } = this.#options
    const member = roster.get(name)
    if (member === undefined || this.#verifying.has(name)) return
    const agent = targetOfMember(member)
    this.#verifying.add(name)
    list.ping({ host: agent.host, port: agent.port }, (_, theirs = '') => {
      this.#verifying.delete(name)
      this.onResponse(agent, theirs)
    })
  }

  /** Hearsay removes no member, since it may describe an earlier process at that address. The ack decides. */
  #verify(agent: NamedTarget): void {
    if (this.#memberAt(agent) === undefined || this.#verifying.has(agent.name)) return
    this.#verifying.add(agent.name)
    this.#options.list.ping(agent, () => this.#verifying.delete(agent.name))
  }

  #expel({ name, tags }: SerfMember): void {
    const { list } = this.#options
    const node = list.nodes.get(name)
    this.#drop(name, 'moved')
    if (node === undefined) return
    this.#moved.set(name, node.incarnation)
    list.timers.after(AFTERMATH_MS, () => this.#moved.delete(name))
    // In a large pool, client agents would call that server for a long time before they probe it.
    if (tags.role === 'consul')
      list.broadcast({ type: 'dead', Incarnation: node.incarnation, Node: name, From: list.options.name })
  }

  #drop(name: string, cause: SerfMember['foreign'] & {}): void {
    this.#options.list.forget(name)
    this.#options.roster.dropForeign(name, cause)
  }

  #memberAt(agent: NamedTarget): SerfMember | undefined {
    const member = agent.name === this.#options.list.options.name ? undefined : this.#options.roster.get(agent.name)
    return member !== undefined && sameAddress(targetOfMember(member), agent) ? member : undefined
  }

  #others(): SerfMember[] {
    return this.#options.roster.all().filter(({ name }) => name !== this.#options.list.options.name)
  }

  #tagsOf(name: string, meta: Uint8Array | null): Record<string, string> {
    const { list, roster } = this.#options
    const node = list.nodes.get(name)
    const isKnown = node !== undefined && isUp(node) && sameBytes(node.meta, meta)
    return (isKnown && roster.get(name)?.tags) || list.options.codec.decodeTags(meta)
  }
}
