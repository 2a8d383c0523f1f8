/**
 * Decides which cluster a client agent belongs to. It takes that of its first server, moves where its configuration
 * sends it, and follows a cluster that has replaced its own. docs/internals/cluster-identity.md has the rules.
 */

import { dropOldest } from '../../base/data/recent.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { type ClusterIdentity, DATA_TAG, parseId } from '../../model/cluster/identity.ts'
import { clusterOf } from './boundary.ts'
import type { JoinOutcome } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import type { Refusal } from './memberlist-context.ts'
import { addressText, type GossipAddress, type GossipTarget, sameAddress } from './nodes.ts'
import { isGone, type Roster, type SerfMember, targetOfMember } from './roster.ts'
import type { JoinOrigin } from './serf-messages.ts'
import type { Sightings } from './sightings.ts'

/** How often an agent without servers asks another cluster whether it is their successor. */
const INQUIRY_MS: Millis = 5_000
const SERVER_ADDRESSES_MAX = 64

export interface ChoiceOptions {
  /** As saved before a restart. */
  identity: ClusterIdentity
  hasJoinAddresses: boolean
  list: Memberlist
  roster: Roster
  sightings: Sightings
  /** The members known before a restart. */
  remembered(): readonly GossipAddress[]
  /** @param isMove whether the present pool lives on without this agent */
  enter(clusterId: string, isMove: boolean): void
  save(identity: ClusterIdentity): void
}

export class ClusterChoice {
  readonly #options: ChoiceOptions
  #identity: ClusterIdentity
  /** Where this cluster has had servers since the agent started, oldest first. */
  readonly #serverAddresses = new Set<string>()
  /** Until then, an agent that has just started may still find its own servers. */
  readonly #searchEndsAt: Instant
  #hasJoinedAsConfigured = false
  #isInquiring = false
  #formerId = ''

  constructor(options: ChoiceOptions) {
    this.#options = options
    this.#identity = options.identity
    this.#searchEndsAt = options.list.timers.now + options.list.options.config.tcpTimeoutMs
  }

  /** Whether its own servers are gone, while it has heard of others. */
  get isStranded(): boolean {
    return !this.#hasOwnServer() && this.#options.sightings.all().length > 0
  }

  onServer(server: SerfMember): void {
    const ClusterID = clusterOf(server)
    if (server.foreign === 'left-behind') return
    if (server.foreign === 'moved' || isGone(server) || ClusterID === '') return this.review()
    if (this.#identity.ClusterID === '') this.#options.enter(ClusterID, false)
    this.#save({ ClusterID, DataID: parseId(server.tags[DATA_TAG]) || this.#identity.DataID })
    const addresses = this.#serverAddresses.add(addressText(targetOfMember(server)))
    dropOldest(addresses, SERVER_ADDRESSES_MAX)
    this.#options.sightings.onOwnServer(server)
  }

  /**
   * Call after joining a list of addresses.
   * @returns whether the agent is now in the cluster that refused it, so that the join must be repeated
   */
  afterJoin({ accepted, unreachable, refusals }: JoinOutcome, origin: JoinOrigin): boolean {
    const isConfigured = origin === 'configuration'
    const isFirst = isConfigured && !this.#hasJoinedAsConfigured
    if (isConfigured && accepted > 0) this.#hasJoinedAsConfigured = true
    if (refusals.some(({ clusterId }) => clusterId === this.#identity.ClusterID)) return true
    const other = refusals.find(({ servers }) => servers.length > 0)
    if (other === undefined) return false
    const hasOwnServer = this.#hasOwnServer()
    if (hasOwnServer && !(isFirst && accepted === 0)) return false
    // A list that names both clusters must not turn an outage into a move.
    const isDeliberate = origin === 'operator' || isFirst || (isConfigured && unreachable === 0)
    if (!isDeliberate && this.#isRival(other.clusterId)) return false
    if (isConfigured) this.#hasJoinedAsConfigured = true
    this.#change(other, hasOwnServer || (isFirst && !this.#hasOwnAddress(other)))
    return true
  }

  /**
   * Moves without waiting for the silent ones among the configured addresses, if none of them is in the old pool. The
   * agent would answer from its old cluster meanwhile.
   */
  onRefusal(configured: readonly GossipAddress[], from: GossipTarget, other: Refusal): void {
    const { list, roster, remembered } = this.#options
    if (this.#hasJoinedAsConfigured || other.servers.length === 0) return
    const oldPool = new Set([...remembered(), ...roster.all().map(targetOfMember)].map(addressText))
    oldPool.delete(addressText(list.options.address))
    if (oldPool.size === 0 || configured.some((address) => oldPool.has(addressText(address)))) return
    this.#hasJoinedAsConfigured = true
    this.#change(other, true)
    list.join(from, () => {})
  }

  /** Looks for a successor for as long as the agent is stranded. */
  review(): void {
    const { list, sightings } = this.#options
    if (this.#isInquiring || list.leaving || !this.isStranded) return
    this.#isInquiring = true
    list.timers.after(INQUIRY_MS, () => {
      this.#isInquiring = false
      this.review()
    })
    const isSearching = this.#serverAddresses.size === 0 && list.timers.now < this.#searchEndsAt
    if (isSearching) return
    for (const { agent, clusterId } of sightings.all())
      if (!this.#isRival(clusterId) || this.#serverAddresses.has(addressText(agent))) this.#inquire(agent)
  }

  /** Only a server's own reply counts, since other agents go on listing servers that have just died. */
  #inquire(agent: GossipTarget, isReferral = false): void {
    const { list } = this.#options
    list.join(agent, (_, other) => {
      if (other === undefined || other.servers.length === 0 || this.#hasOwnServer() || !this.#isSuccessor(other)) return
      if (other.servers.some((server) => sameAddress(server, agent))) {
        this.#change(other, false)
        list.join(agent, () => {})
      } else if (!isReferral) this.#inquire(other.servers[list.options.random.int(other.servers.length)]!, true)
    })
  }

  #isSuccessor(other: Refusal): boolean {
    if (!this.#isRival(other.clusterId))
      return !this.#options.hasJoinAddresses || this.#hasSameData(other) || this.#hasOwnAddress(other)
    const theirs = new Set(other.servers.map(addressText))
    return this.#serverAddresses.size > 0 && [...this.#serverAddresses].every((address) => theirs.has(address))
  }

  /** The servers from before a recovery may return, with the same data ID. */
  #isRival(clusterId: string): boolean {
    return clusterId === this.#formerId || this.#options.sightings.isRival(clusterId)
  }

  #hasSameData({ servers }: Refusal): boolean {
    return servers.some(({ tags }) => tags[DATA_TAG] === this.#identity.DataID)
  }

  #hasOwnAddress({ servers }: Refusal): boolean {
    const own =
      this.#serverAddresses.size > 0 ? this.#serverAddresses : new Set(this.#options.remembered().map(addressText))
    return servers.some((server) => own.has(addressText(server)))
  }

  #hasOwnServer(): boolean {
    const { ClusterID } = this.#identity
    return this.#options.roster.servers().some((server) => !isGone(server) && clusterOf(server) === ClusterID)
  }

  #change({ clusterId }: Refusal, isMove: boolean): void {
    const { list, enter } = this.#options
    const message = isMove ? 'moving to the cluster that the join addresses name' : 'following a rebuilt cluster'
    list.log('info', message, { from: this.#identity.ClusterID, to: clusterId })
    this.#serverAddresses.clear()
    this.#formerId = this.#identity.ClusterID
    enter(clusterId, isMove)
    this.#save({ ClusterID: clusterId, DataID: '' })
  }

  #save(identity: ClusterIdentity): void {
    if (identity.ClusterID === this.#identity.ClusterID && identity.DataID === this.#identity.DataID) return
    this.#identity = identity
    this.#options.save(identity)
  }
}
