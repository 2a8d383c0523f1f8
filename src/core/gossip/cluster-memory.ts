/** Keeps a client agent's record of its cluster current, and answers the questions that its choice depends on. */
import { type ClientRecord, RECORD_CLUSTERS_MAX, RECORD_ENTRIES_MAX } from '../../model/cluster/client-record.ts'
import type { ClusterIdentity } from '../../model/cluster/identity.ts'
import type { Standing } from './cluster-rules.ts'
import { addressText, type GossipAddress } from './nodes.ts'
import type { NamedTarget } from './reconnector.ts'
import type { GossipTimers } from './timers.ts'

/** The state of a client agent at its start. */
export interface ClientStart {
  record: ClientRecord
  /** A digest of the configured join addresses; "" if there are none. */
  joinList: string
  /** The other members when it last ran, even if it has left them. */
  lastMembers: readonly GossipAddress[]
  hasLeft: boolean
}

export interface MemoryOptions extends ClientStart {
  timers: GossipTimers
  save(record: ClientRecord): void
}

export interface Departure {
  to: ClusterIdentity
  /** Set if the agent returns when its servers respond: it looks for them at these and at the join addresses. */
  returnsAt: readonly string[] | undefined
  /** Whether the addresses of the old cluster are nothing to the new one. */
  forgetsAddresses: boolean
}

export class ClusterMemory {
  readonly #options: MemoryOptions
  #record: ClientRecord
  #saved: string
  #lastMembers: readonly GossipAddress[]
  #isSaving = false
  #hasListLedHome = false

  constructor(options: MemoryOptions) {
    const { record, joinList, hasLeft, lastMembers } = options
    this.#options = options
    this.#saved = JSON.stringify(record)
    this.#lastMembers = lastMembers
    const mayAssumeList = record.ClusterID !== '' && joinList !== ''
    this.#record = mayAssumeList ? record : { ...record, JoinList: record.JoinList ?? '' }
    const isRedirected = joinList !== '' && !this.hasSameList
    if (isRedirected) this.#record = { ...this.#record, Former: undefined }
    // Only its join addresses tie an agent to a cluster that it has left.
    if (!hasLeft || (joinList !== '' && !isRedirected)) return
    this.#record = { ...this.#record, Servers: [], Rivals: [], Former: undefined }
    this.#lastMembers = []
  }

  get record(): Readonly<ClientRecord> {
    return this.#record
  }

  /** Where the agent may find its pool, until it has. */
  get lastMembers(): readonly GossipAddress[] {
    return this.#lastMembers
  }

  get hasJoinAddresses(): boolean {
    return this.#options.joinList !== ''
  }

  /** Whether the agent has yet to store a list, after an upgrade. Its list then counts as unchanged. */
  get assumesList(): boolean {
    return this.#record.JoinList === undefined
  }

  /** Whether the text of the join addresses is that which last led to the agent's own pool. */
  get hasSameList(): boolean {
    return this.assumesList || this.#record.JoinList === this.#options.joinList
  }

  /** Whether they have done so since the agent started. */
  get hasListLedHome(): boolean {
    return this.#hasListLedHome
  }

  /**
   * Whether the join addresses are unchanged, and once led to the agent's own pool. Names that resolve only to unknown
   * addresses have been repointed.
   */
  isKnownList(resolved: readonly GossipAddress[]): boolean {
    if (this.assumesList) return true
    return this.hasSameList && (resolved.length === 0 || this.knowsAny(resolved))
  }

  knowsAny(addresses: readonly GossipAddress[]): boolean {
    const { KnownAddresses, Servers } = this.#record
    // Release 0.5.0 stored no addresses but those of the members.
    const members = Servers.length === 0 ? this.#lastMembers.map(addressText) : []
    const known = new Set([...KnownAddresses, ...members])
    return addresses.some((address) => known.has(addressText(address)))
  }

  standingOf(clusterId: string): Standing {
    const { Former, Superseded, Rivals } = this.#record
    if (clusterId === Former?.ClusterID) return 'former'
    if (Superseded.includes(clusterId)) return 'superseded'
    return Rivals.includes(clusterId) ? 'rival' : 'new'
  }

  /** The size of a majority of the former cluster's servers if that is meant, and otherwise of the agent's own. */
  quorumFor(clusterId: string): number {
    const { Former, Servers } = this.#record
    if (clusterId === Former?.ClusterID) return Former.Quorum
    // Release 0.5.0 did not store which members were servers. Two of them may have been a majority of three.
    const servers = Servers.length > 0 ? Servers.length : Math.min(this.#lastMembers.length, 3)
    return Math.floor(servers / 2) + 1
  }

  /** Call while a server of the agent's cluster is alive. */
  onOwnServers(identity: ClusterIdentity, servers: readonly NamedTarget[]): void {
    const { KnownAddresses, ServerNames, Former } = this.#record
    const addresses = servers.map(addressText)
    const names = servers.map(({ name }) => name)
    this.#lastMembers = []
    this.#update({
      ...identity,
      Servers: addresses.toSorted().slice(0, RECORD_ENTRIES_MAX),
      ServerNames: withNewest(ServerNames, names, RECORD_ENTRIES_MAX),
      KnownAddresses: withNewest(KnownAddresses, addresses, RECORD_ENTRIES_MAX),
    })
    // The usual recovery restores a backup only after the agents have followed the empty servers.
    if (Former !== undefined && isSameData(Former, identity)) this.#supersede(Former.ClusterID, undefined)
  }

  /** The join addresses have led to the agent's own pool, and these are the ones that have not led elsewhere. */
  onListConfirmed(resolved: readonly GossipAddress[]): void {
    const { KnownAddresses, Servers } = this.#record
    const listed = resolved.slice(0, RECORD_ENTRIES_MAX / 2).map(addressText)
    this.#hasListLedHome = true
    this.#update({
      JoinList: this.#options.joinList,
      KnownAddresses: withNewest(KnownAddresses, [...listed, ...Servers], RECORD_ENTRIES_MAX),
    })
  }

  onRival(clusterId: string): void {
    if (this.standingOf(clusterId) !== 'new') return
    this.#update({ Rivals: withNewest(this.#record.Rivals, [clusterId], RECORD_CLUSTERS_MAX) })
  }

  onDeparture({ to, returnsAt, forgetsAddresses }: Departure): void {
    const { ClusterID, DataID, Rivals, Superseded, Former } = this.#record
    const left = { ClusterID, DataID }
    const isRestore = isSameData(left, to)
    // While it still looks for an earlier cluster's servers, that is the one with its data.
    const keepsEarlier = returnsAt !== undefined && (isRestore || Boolean(Former?.Servers.length))
    const earlier = keepsEarlier && Former?.ClusterID !== to.ClusterID ? Former : undefined
    const former = returnsAt && { ...left, Servers: [...returnsAt], Quorum: this.quorumFor(ClusterID) }
    const others = (ids: string[]) => ids.filter((id) => id !== to.ClusterID)
    this.#lastMembers = []
    this.#update({
      ...to,
      Servers: [],
      ...(forgetsAddresses && { KnownAddresses: [], ServerNames: [] }),
      Rivals: withNewest(others(Rivals), [ClusterID], RECORD_CLUSTERS_MAX),
      Superseded: others(Superseded),
      Former: earlier ?? former,
    })
    if (isRestore) this.#supersede(ClusterID, earlier)
  }

  /** From now on, only the join addresses can lead the agent back. */
  forgetFormerServers(): void {
    const { Former } = this.#record
    if (Former !== undefined) this.#update({ Former: { ...Former, Servers: [] } })
  }

  #supersede(clusterId: string, Former: ClientRecord['Former']): void {
    this.#update({ Superseded: withNewest(this.#record.Superseded, [clusterId], RECORD_CLUSTERS_MAX), Former })
  }

  /** A join reports the servers one by one, so the record is saved after the step, if it has changed by then. */
  #update(changed: Partial<ClientRecord>): void {
    this.#record = { ...this.#record, ...changed }
    if (this.#isSaving || this.#record.ClusterID === '') return
    this.#isSaving = true
    this.#options.timers.after(0, () => {
      this.#isSaving = false
      const text = JSON.stringify(this.#record)
      if (text !== this.#saved) this.#options.save(this.#record)
      this.#saved = text
    })
  }
}

function isSameData(a: ClusterIdentity, b: ClusterIdentity): boolean {
  return a.DataID !== '' && a.DataID === b.DataID
}

/** Keeps the order if nothing is new, so that a restart writes no file. */
function withNewest(list: string[], added: readonly string[], lengthMax: number): string[] {
  if (added.every((each) => list.includes(each))) return list
  return [...new Set([...list.filter((each) => !added.includes(each)), ...added])].slice(-lengthMax)
}
