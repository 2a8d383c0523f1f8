/**
 * Keeps a client agent in the right cluster. It takes that of its first server. Whenever it meets another, it gathers
 * the facts, and does what the table in cluster-rules.ts says. Source: docs/internals/cluster-identity.md.
 */

import type { Instant, Millis } from '../../base/text/units.ts'
import { DATA_TAG, idsDiffer, parseId } from '../../model/cluster/identity.ts'
import { FOLLOW_REMEDY, MOVE_REMEDY, STAYING, WAITING_FOR_OWN_SERVERS } from '../../model/cluster/join-remedy.ts'
import type { AddressWatch, ResolvedList } from './address-watch.ts'
import { clusterOf } from './boundary.ts'
import type { ClusterMemory } from './cluster-memory.ts'
import { type Change, decideChange, type Encounter, type Lead } from './cluster-rules.ts'
import { JoinList } from './join-list.ts'
import type { JoinOutcome } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import type { Refusal } from './memberlist-context.ts'
import { addressText, type GossipTarget, sameAddress } from './nodes.ts'
import type { NamedTarget } from './reconnector.ts'
import { isGone, type Roster, type SerfMember, targetOfMember } from './roster.ts'
import type { JoinOrigin } from './serf-messages.ts'
import type { ServerSearch } from './server-search.ts'
import type { Sightings } from './sightings.ts'

/** How often an agent without servers asks another cluster whether it is their successor. */
const INQUIRY_MS: Millis = 5_000
/** How long servers may take to boot after the first of them. */
const BOOT_MS: Millis = 300_000
/** The join addresses get this long to lead to a server before the remembered ones are tried too. */
const HEAD_START_MS: Millis = 500
const FORMER_SERVERS_MAX = 8

const MESSAGES: Record<Change, string> = {
  move: 'moving to the cluster that the join addresses name',
  follow: 'following a rebuilt cluster',
  return: 'returning to the former cluster, whose servers respond again',
}

export interface ChoiceOptions {
  list: Memberlist
  roster: Roster
  sightings: Sightings
  memory: ClusterMemory
  search: ServerSearch
  watch: AddressWatch
  /** How long a failed member is tried. */
  reconnectTimeoutMs: Millis
  /** @param isMove whether the present pool lives on without this agent */
  enter(clusterId: string, isMove: boolean): void
}

/** A refusal by another cluster, and how it came about. */
interface Meeting {
  other: Refusal
  lead: Lead
  restOfList?: Encounter['restOfList']
  /** The join addresses, if they are the lead. */
  listed?: ResolvedList
  /** Set if the member list is not to be trusted. */
  ownServers?: Encounter['ownServers']
}

/** After `changed` the join must be repeated. After `stayed` the agent is in its own pool, despite the refusal. */
export type JoinVerdict = 'changed' | 'stayed' | 'none'

export class ClusterChoice {
  readonly #options: ChoiceOptions
  readonly #joinList: JoinList
  /** Until then, an agent that has just started may still find its own servers. */
  readonly #searchEndsAt: Instant
  #hasSeenOwnServer = false
  /** Since when the agent has known another cluster, but no live server of its own. */
  #stranded: { since: Instant; hasExplained: boolean } | undefined
  /** The clusters that have had their turn in the present round of inquiries. A new one is asked at once. */
  #inquired: Set<string> | undefined

  constructor(options: ChoiceOptions) {
    const { list, roster, memory, search } = options
    this.#options = options
    this.#joinList = new JoinList({ ownAddress: list.options.address, roster, memory, search })
    this.#searchEndsAt = list.timers.now + list.options.config.tcpTimeoutMs
    this.#watchFormer()
  }

  /** Whether its own servers are gone, while it has heard of others. */
  get isStranded(): boolean {
    return !this.#options.search.hasLiveServer && this.#options.sightings.all().length > 0
  }

  onServer(server: SerfMember): void {
    if (server.foreign === 'left-behind') return
    const { memory, search, sightings, watch, enter } = this.#options
    const ClusterID = clusterOf(server)
    const isOwn = server.foreign === undefined && !isGone(server) && ClusterID !== ''
    if (isOwn && memory.record.ClusterID === '') enter(ClusterID, false)
    if (!isOwn && !search.hasLiveServer) return this.review()
    const DataID = (isOwn && parseId(server.tags[DATA_TAG])) || memory.record.DataID
    memory.onOwnServers({ ClusterID: isOwn ? ClusterID : memory.record.ClusterID, DataID }, this.#ownServers())
    this.#hasSeenOwnServer = true
    this.#stranded = undefined
    this.#joinList.onOwnServer(watch.listsOwnServer)
    if (isOwn) sightings.onOwnServer(server)
  }

  /** Call when a join of the configured addresses starts. They may all be silent, or lead to an empty server. */
  beforeJoin({ addresses }: ResolvedList): void {
    const { list, memory, search } = this.#options
    if (this.#hasSeenOwnServer || memory.assumesList || !memory.isKnownList(addresses)) return
    list.timers.after(HEAD_START_MS, () => this.#hasSeenOwnServer || search.run(() => {}))
  }

  /**
   * Call for each refusal during a join of the configured addresses. The agent moves without waiting for the silent
   * ones if none of them is in the old pool, since it would answer from its old cluster meanwhile.
   */
  onRefusal(listed: ResolvedList, from: GossipTarget, other: Refusal): void {
    const lead = this.#joinList.leadOf(listed.addresses, [other])
    if (lead === 'known-list' || this.#joinList.mayLeadHome(listed.addresses)) return
    if (this.#decide({ other, lead, listed, restOfList: 'silent' })) this.#options.list.join(from, () => {})
  }

  afterJoin(
    listed: ResolvedList,
    outcome: JoinOutcome,
    origin: JoinOrigin,
    done: (verdict: JoinVerdict) => void,
  ): void {
    const { refusals } = outcome
    const isEntered = () => refusals.some(({ clusterId }) => clusterId === this.#options.memory.record.ClusterID)
    const conclude = () => {
      if (isEntered()) done('changed')
      else if (origin === 'configuration') done(this.#afterListJoin(listed, outcome))
      else done(refusals.some((other) => this.#decide({ other, lead: origin })) ? 'changed' : 'none')
    }
    const lead = origin === 'configuration' ? this.#joinList.leadOf(listed.addresses, refusals) : origin
    if (lead === 'new-list' || lead === 'operator' || isEntered()) conclude()
    else this.#afterSearch(refusals, conclude)
  }

  /** Call before replying to the join of an agent of another cluster. The reply then tells it the result. */
  onIncomingJoin(other: Refusal, reply: () => void): void {
    const meeting: Meeting = { other, lead: 'incoming-join', ownServers: 'gone' }
    if (this.#changeFor(meeting) === undefined) return reply()
    this.#options.search.run((isFound) => {
      if (!isFound) this.#decide(meeting)
      reply()
    })
  }

  /** Call when the watch has found another cluster. */
  onWatched(other: Refusal, isListed: boolean): void {
    const { list, memory, watch } = this.#options
    if (memory.standingOf(other.clusterId) !== 'former') return
    const restOfList = watch.listsOwnServer ? 'own-pool' : 'silent'
    if (!this.#decide({ other, lead: isListed ? 'known-list' : 'memory', restOfList })) return
    for (const server of other.servers) list.join(server, () => {})
  }

  /** Looks for its own servers and for a successor, for as long as the agent is stranded. */
  review(): void {
    const { list, memory, search, sightings } = this.#options
    if (list.leaving || !this.isStranded) return
    this.#stranded ??= { since: list.timers.now, hasExplained: false }
    const isNewRound = this.#inquired === undefined
    const inquired = this.#inquired ?? this.#startRound()
    if (!this.#hasSeenOwnServer && list.timers.now < this.#searchEndsAt) return
    if (!this.#hasSeenOwnServer && isNewRound) search.run(() => {})
    for (const { agent, clusterId } of sightings.all()) {
      const mayBeSuccessor =
        !inquired.has(clusterId) && (memory.standingOf(clusterId) === 'new' || memory.knowsAny([agent]))
      inquired.add(clusterId)
      if (mayBeSuccessor) this.#inquire(agent)
    }
  }

  #startRound(): Set<string> {
    this.#inquired = new Set()
    this.#options.list.timers.after(INQUIRY_MS, () => {
      this.#inquired = undefined
      this.review()
    })
    return this.#inquired
  }

  /** Only a server's own reply counts, since other agents go on listing servers that have just died. */
  #inquire(agent: GossipTarget, isReferral = false): void {
    const { list } = this.#options
    list.join(agent, (_, other) => {
      if (other === undefined) return
      const meeting: Meeting = { other, lead: 'gossip' }
      const isServer = other.servers.some((server) => sameAddress(server, agent))
      if (isServer) this.#afterSearch([other], () => this.#decide(meeting) && list.join(agent, () => {}))
      else if (!isReferral && this.#changeFor(meeting) !== undefined)
        this.#inquire(other.servers[list.options.random.int(other.servers.length)]!, true)
    })
  }

  /** An agent that has just started must look for its own servers first, unless others have all their addresses. */
  #afterSearch(others: readonly Refusal[], proceed: () => void): void {
    const mayLive = others.some((other) => other.servers.length > 0 && !this.#hasAllAddresses(other))
    if (this.#hasSeenOwnServer || !mayLive) proceed()
    else this.#options.search.run(proceed)
  }

  #afterListJoin(listed: ResolvedList, outcome: JoinOutcome): JoinVerdict {
    // After a move, a stranger may have the old addresses, and so look like a rebuilt cluster.
    const refusals = outcome.refusals.toSorted((a, b) => Number(this.#hasSameData(b)) - Number(this.#hasSameData(a)))
    const lead = this.#joinList.leadOf(listed.addresses, refusals)
    const restOfList = this.#joinList.restOf(listed.addresses, outcome)
    if (refusals.some((other) => this.#decide({ other, lead, listed, restOfList }))) return 'changed'
    this.#joinList.onJoined(listed.addresses, outcome)
    const [other] = refusals
    if (other === undefined || !this.#options.search.hasLiveServer) return 'none'
    const fields = { other_cluster_id: other.clusterId, remedy: MOVE_REMEDY }
    if (restOfList !== 'own-pool') this.#options.list.log('warn', STAYING, fields)
    return 'stayed'
  }

  /** Includes the servers that have lost their ID in a rollback, but not the empty ones that have yet to get one. */
  #ownServers(): NamedTarget[] {
    const { roster, memory } = this.#options
    return roster.servers().flatMap((server) => {
      const target = targetOfMember(server)
      const isOwn = clusterOf(server) !== '' || memory.record.Servers.includes(addressText(target))
      return isOwn && server.status !== 'left' ? target : []
    })
  }

  #hasAllAddresses({ servers }: Refusal): boolean {
    const { Servers } = this.#options.memory.record
    const theirs = new Set(servers.map(addressText))
    return Servers.length > 0 && Servers.every((address) => theirs.has(address))
  }

  #hasSameData(other: Refusal): boolean {
    const { DataID } = this.#options.memory.record
    return DataID !== '' && dataIdOf(other) === DataID
  }

  #encounterOf({ other, lead, restOfList = 'none', ownServers }: Meeting): Encounter {
    const { list, memory, search } = this.#options
    const { now } = list.timers
    return {
      lead,
      standing: memory.standingOf(other.clusterId),
      ownServers: ownServers ?? (search.hasLiveServer ? 'alive' : 'gone'),
      restOfList,
      hasJoinAddresses: memory.hasJoinAddresses,
      hasSameData: this.#hasSameData(other),
      hasAllAddresses: this.#hasAllAddresses(other),
      isAtKnownAddress: lead === 'known-list' || lead === 'memory' || memory.knowsAny(other.servers),
      hasQuorum: other.servers.length >= memory.quorumFor(other.clusterId),
      hasWaited: now - (this.#stranded?.since ?? now) >= BOOT_MS,
      hasSeenOwnServer: this.#hasSeenOwnServer,
    }
  }

  #changeFor(meeting: Meeting): Change | undefined {
    const { list, memory } = this.#options
    const { servers, clusterId } = meeting.other
    const isOpen = servers.length > 0 && idsDiffer(clusterId, memory.record.ClusterID) && !list.leaving
    return isOpen ? decideChange(this.#encounterOf(meeting)) : undefined
  }

  /** @returns whether the agent has changed its cluster */
  #decide(meeting: Meeting): boolean {
    const change = this.#changeFor(meeting)
    if (change === undefined) this.#explainWait(meeting.other)
    else this.#change(change, meeting)
    return change !== undefined
  }

  #explainWait({ clusterId, servers }: Refusal): void {
    const { list, memory } = this.#options
    if (this.#stranded?.hasExplained !== false || servers.length === 0 || clusterId === memory.record.ClusterID) return
    this.#stranded.hasExplained = true
    const fields = { servers: memory.record.Servers.join(','), other_cluster_id: clusterId, remedy: FOLLOW_REMEDY }
    list.log('warn', WAITING_FOR_OWN_SERVERS, fields)
  }

  #change(change: Change, meeting: Meeting): void {
    const { list, memory, watch, enter } = this.#options
    const { other, listed } = meeting
    const encounter = this.#encounterOf(meeting)
    const mayLive = change === 'move' && !this.#hasSeenOwnServer && !encounter.isAtKnownAddress
    list.log('info', MESSAGES[change], { from: memory.record.ClusterID, to: other.clusterId })
    memory.onDeparture({
      to: { ClusterID: other.clusterId, DataID: dataIdOf(other) },
      returnsAt: this.#returnAddresses(change, meeting, encounter),
      forgetsAddresses: change === 'move',
    })
    this.#joinList.onChangedCluster(listed?.addresses)
    if (listed !== undefined) watch.replace(listed)
    this.#hasSeenOwnServer = false
    this.#stranded = undefined
    enter(other.clusterId, encounter.ownServers === 'alive' || mayLive)
    this.#watchFormer()
  }

  /** See `Departure.returnsAt`. */
  #returnAddresses(change: Change, { other, listed }: Meeting, encounter: Encounter): string[] | undefined {
    const { record, lastMembers } = this.#options.memory
    if (encounter.ownServers === 'alive' || change === 'return') return undefined
    if (change === 'move') return listed && this.#mayNameOwnPool(listed, encounter) ? [] : undefined
    // Only at its own addresses does the other cluster look like one server that has lost its disk.
    if (!encounter.isAtKnownAddress) return []
    const own = record.Servers.length > 0 ? record.Servers : lastMembers.map(addressText)
    const theirs = new Set(other.servers.map(addressText))
    return own.filter((address) => !theirs.has(address)).slice(0, FORMER_SERVERS_MAX)
  }

  /** A list that names both clusters must not turn an outage into a move for good. */
  #mayNameOwnPool({ addresses, unresolved = [] }: ResolvedList, { restOfList }: Encounter): boolean {
    return restOfList === 'silent' && (unresolved.length > 0 || this.#options.memory.knowsAny(addresses))
  }

  /** Like any failed member, the former servers are given up in the end. */
  #watchFormer(): void {
    const { list, memory, watch, reconnectTimeoutMs } = this.#options
    const former = memory.record.Former
    if (former === undefined) return
    watch.start()
    list.timers.after(reconnectTimeoutMs, () => memory.record.Former === former && memory.forgetFormerServers())
  }
}

function dataIdOf({ servers }: Refusal): string {
  return servers.map(({ tags }) => parseId(tags[DATA_TAG])).find(Boolean) ?? ''
}
