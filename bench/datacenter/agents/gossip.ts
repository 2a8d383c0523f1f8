/**
 * The gossip of all agents of a generator process, as the real agents see it. Simulated agents send each other nothing:
 * they share a table, and take turns to send what a real agent would receive from the whole pool.
 */
import { isDeepStrictEqual } from 'node:util'
import { LAN } from '../../../src/core/gossip/config.ts'
import { originCoordinate } from '../../../src/core/gossip/coordinate.ts'
import type { Ack, PacketMessage, StreamMessage } from '../../../src/core/gossip/messages.ts'
import type { MemberEventKind, SerfMember } from '../../../src/core/gossip/roster.ts'
import { suspicionMinMs } from '../../../src/core/gossip/suspicion.ts'
import { encodeMessage } from '../../../src/wire/gossip/gossip.ts'
import { encodeSerf, gossipCodec } from '../../../src/wire/gossip/serf.ts'
import { type Member, type ShardSettings, STATE } from '../shard-messages.ts'
import { agentIndex, nodeName } from '../workload.ts'
import { BroadcastQueue } from './broadcast-queue.ts'
import { GossipEndpoint, type GossipHandler, type Peer } from './gossip-endpoint.ts'
import { claimOf, JOIN_TIME, MemberTable, memberOf, serfMemberOf, simulatedMember } from './member-table.ts'
import { jitter, logScale, repeat } from './timing.ts'

/** These join through a server. The others join through another client agent, so the servers hear of them by gossip. */
const DIRECT_JOINS = 12
/** Packets to each real agent per gossip interval, from all shards. Repetitions are fewer than in a real pool. */
const PACKETS_PER_INTERVAL = 12
const PUSH_PULL_SCALE_FROM = 32
const COORDINATE = gossipCodec.encodeCoordinate(originCoordinate())

const ackOf = (SeqNo: number): Ack => ({ type: 'ackResp', SeqNo, Payload: COORDINATE })

export interface GossipDeps {
  settings: ShardSettings
  /** Passes changed members to the other shards. */
  share(members: Member[]): void
  onServerEvent(event: MemberEventKind, server: SerfMember): void
}

export class Gossip implements GossipHandler {
  missedProbes = 0
  /** By name. */
  readonly #servers = new Map<string, SerfMember>()
  readonly #serversKnown = Promise.withResolvers<void>()
  readonly #deps: GossipDeps
  readonly #key: Uint8Array
  readonly #table = new MemberTable()
  readonly #queue = new BroadcastQueue()
  readonly #unshared: Member[] = []
  readonly #unacked = new Set<number>()
  #endpoints: GossipEndpoint[] = []
  #sequence = 0
  #isLost: (agent: number) => boolean = () => false

  constructor(deps: GossipDeps) {
    const { gossipKey, shard, size } = deps.settings
    this.#deps = deps
    this.#key = Buffer.from(gossipKey, 'base64')
    setInterval(() => this.#gossip(), LAN.gossipIntervalMs)
    if (shard !== 0) return
    // In a pool of any size, each member is on average the target of one probe and one push/pull per interval.
    setInterval(() => this.#probe(), LAN.probeIntervalMs)
    repeat(
      () => LAN.pushPullIntervalMs * logScale(size.agents, PUSH_PULL_SCALE_FROM),
      async () => {
        for (const member of this.#reachable()) await this.#pushPull(this.#anyEndpoint(), member)
      },
    )
  }

  /** Resolves once all servers are known. */
  get serversKnown(): Promise<void> {
    return this.#serversKnown.promise
  }

  servers(): SerfMember[] {
    return [...this.#servers.values()]
  }

  async join(agent: number): Promise<void> {
    const { gossipPort, servers } = this.#deps.settings
    const member = simulatedMember(agent, gossipPort)
    const endpoint = new GossipEndpoint(member.name, member, this.#key, this)
    await endpoint.listen()
    this.#endpoints.push(endpoint)
    this.#announce(member)
    const body = encodeSerf({ type: 'join', LTime: JOIN_TIME, Node: member.name })
    this.#queue.add(`join ${member.name}`, encodeMessage({ type: 'user', body }))
    if (agent >= DIRECT_JOINS) return
    await this.#pushPull(endpoint, { address: '127.0.0.1', port: servers[agent % servers.length]!.gossip }, member)
  }

  /**
   * Closes the agents' sockets. The others suspect each after a failed probe, and then declare it dead.
   * @param isLost also true for those of other shards
   */
  vanish(isLost: (agent: number) => boolean): void {
    this.#isLost = isLost
    const names = new Set(this.#endpoints.map(({ name }) => name).filter((name) => isLost(agentIndex(name)!)))
    for (const endpoint of this.#endpoints) if (names.has(endpoint.name)) endpoint.close()
    this.#endpoints = this.#endpoints.filter(({ name }) => !names.has(name))
    for (const name of names) setTimeout(() => this.#suspect(name), LAN.probeIntervalMs + jitter(LAN.probeIntervalMs))
  }

  /** Takes what another shard has announced. */
  adopt(members: Member[]): void {
    for (const member of members) this.#merge(member)
  }

  packet(to: GossipEndpoint, message: PacketMessage, from: Peer): void {
    if (message.type === 'ping') to.send([encodeMessage(ackOf(message.SeqNo))], from)
    else if (message.type === 'ackResp') this.#unacked.delete(message.SeqNo)
    else if (message.type === 'indirectPing') {
      const { SeqNo, Node } = message
      const isAlive = this.#table.get(Node)?.state === STATE.alive
      to.send([encodeMessage(isAlive ? ackOf(SeqNo) : { type: 'nackResp', SeqNo })], from)
    } else if (message.type === 'alive') this.#hear(memberOf({ ...message, Name: message.Node, State: STATE.alive }))
    else if (message.type === 'suspect' || message.type === 'dead') {
      const known = this.#table.get(message.Node)
      if (known !== undefined) this.#hear({ ...known, incarnation: message.Incarnation, state: STATE[message.type] })
    }
  }

  stream(request: StreamMessage): StreamMessage | undefined {
    if (request.type === 'ping') return ackOf(request.SeqNo)
    if (request.type !== 'pushPull') return undefined
    for (const node of request.nodes) this.#hear(memberOf(node))
    return this.#table.pushPull()
  }

  /** Handles a real agent's claim. A false one about a simulated agent is refuted on that agent's behalf. */
  #hear(claim: Member): void {
    const agent = agentIndex(claim.name)
    if (agent === undefined) return this.#announce(claim)
    // A real agent may pass on the suspicion before the shard that raised it has shared it.
    if (this.#isLost(agent)) return
    const known = this.#table.get(claim.name)
    if (claim.state === STATE.alive || known?.state !== STATE.alive) return
    if (claim.incarnation >= known.incarnation) this.#announce({ ...known, incarnation: claim.incarnation + 1 })
    else this.#broadcast(known)
  }

  #announce(member: Member): void {
    if (!this.#merge(member)) return
    this.#unshared.push(member)
    this.#broadcast(member)
    if (member.state !== STATE.suspect) return
    const timeoutMs = suspicionMinMs(LAN.suspicionMult, this.#table.size, LAN.probeIntervalMs)
    setTimeout(() => this.#announce({ ...member, state: STATE.dead }), timeoutMs)
  }

  #merge(member: Member): boolean {
    if (!this.#table.merge(member)) return false
    if (member.name.startsWith('server')) this.#onServer(serfMemberOf(member))
    return true
  }

  #onServer(server: SerfMember): void {
    const known = this.#servers.get(server.name)
    this.#servers.set(server.name, server)
    if (this.#servers.size === this.#deps.settings.servers.length) this.#serversKnown.resolve()
    if (known?.status !== server.status) this.#deps.onServerEvent(server.status === 'alive' ? 'join' : 'failed', server)
    else if (!isDeepStrictEqual(known.tags, server.tags)) this.#deps.onServerEvent('update', server)
  }

  #broadcast(member: Member): void {
    // Agent 0 never vanishes.
    this.#queue.add(member.name, encodeMessage(claimOf(member, this.#anyEndpoint()?.name ?? nodeName(0))))
  }

  #suspect(name: string): void {
    this.#announce({ ...this.#table.get(name)!, state: STATE.suspect })
  }

  #gossip(): void {
    if (this.#unshared.length > 0) this.#deps.share(this.#unshared.splice(0))
    if (this.#table.real.size === 0) return
    for (let packets = 0; packets < PACKETS_PER_INTERVAL / this.#deps.settings.shards; packets++) {
      const parts = this.#queue.take()
      if (parts.length === 0) return
      for (const member of this.#table.real.values()) this.#anyEndpoint()?.send(parts, member)
    }
  }

  #probe(): void {
    const endpoint = this.#anyEndpoint()
    if (endpoint === undefined) return
    const source = { SourceAddr: endpoint.own.address, SourcePort: endpoint.own.port, SourceNode: endpoint.name }
    for (const member of this.#reachable()) {
      const SeqNo = ++this.#sequence
      this.#unacked.add(SeqNo)
      endpoint.send([encodeMessage({ type: 'ping', SeqNo, Node: member.name, ...source })], member)
      const judge = () => {
        if (!this.#unacked.delete(SeqNo) || !this.#endpoints.includes(endpoint)) return
        this.missedProbes += 1
        this.#announce({ ...member, state: STATE.suspect })
      }
      // The immediate lets an ack be read that has waited for this process.
      setTimeout(() => setImmediate(judge), LAN.probeIntervalMs)
    }
  }

  async #pushPull(endpoint: GossipEndpoint | undefined, to: Peer, joining?: Member): Promise<void> {
    const reply = await endpoint?.exchange(this.#table.pushPull(joining), to)
    if (reply?.type === 'pushPull') for (const node of reply.nodes) this.#hear(memberOf(node))
  }

  #reachable(): Member[] {
    return [...this.#table.real.values()].filter(({ state }) => state < STATE.dead)
  }

  #anyEndpoint(): GossipEndpoint | undefined {
    return this.#endpoints[Math.floor(jitter(this.#endpoints.length))]
  }
}
