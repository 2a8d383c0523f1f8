/**
 * Judges a client agent's configured join addresses: whether they are still those that once led to its own pool, or
 * show that its operator wants it elsewhere. Source: docs/internals/cluster-identity.md.
 */
import type { ClusterMemory } from './cluster-memory.ts'
import type { Encounter } from './cluster-rules.ts'
import type { JoinOutcome } from './joiner.ts'
import type { Refusal } from './memberlist-context.ts'
import { addressText, type GossipAddress } from './nodes.ts'
import type { NamedTarget } from './reconnector.ts'
import { type Roster, targetOfMember } from './roster.ts'
import type { ServerSearch } from './server-search.ts'

export interface JoinListOptions {
  ownAddress: GossipAddress
  roster: Roster
  memory: ClusterMemory
  search: Pick<ServerSearch, 'hasLiveServer'>
}

type Addresses = readonly GossipAddress[]

export class JoinList {
  readonly #options: JoinListOptions
  /** The addresses that have accepted the agent, until it has a server. Their pool may yet turn out to be another's. */
  #accepted: Addresses | undefined

  constructor(options: JoinListOptions) {
    this.#options = options
  }

  leadOf(addresses: Addresses, refusals: readonly Refusal[]): 'known-list' | 'new-list' {
    const { memory, search } = this.#options
    // With no list to compare with, only a lone server is taken for one that has lost its disk.
    const leadsToSeveral = refusals.some(({ servers }) => servers.length > 1)
    if (memory.assumesList && leadsToSeveral && !memory.knowsAny(addresses)) return 'new-list'
    if (memory.isKnownList(addresses)) return 'known-list'
    // Each source of a list, such as a cloud's API, has a join of its own.
    const hasLedHome = memory.hasListLedHome && search.hasLiveServer
    const isRepointed = !hasLedHome && !refusals.some((other) => this.#isLostServer(other))
    return memory.hasSameList && !isRepointed ? 'known-list' : 'new-list'
  }

  restOf(addresses: Addresses, outcome: JoinOutcome): Encounter['restOfList'] {
    const listsOwnPool = this.#options.search.hasLiveServer && this.#listsMember(notRefusing(addresses, outcome))
    if (outcome.accepted > 0 || listsOwnPool) return 'own-pool'
    return outcome.unreachable > 0 ? 'silent' : 'none'
  }

  /** Whether any of the addresses is, or has been, one of the agent's pool. */
  mayLeadHome(addresses: Addresses): boolean {
    return this.#options.memory.knowsAny(addresses) || this.#listsMember(addresses)
  }

  /** Call after a join that has not changed the agent's cluster. */
  onJoined(addresses: Addresses, outcome: JoinOutcome): void {
    const { memory, search } = this.#options
    if (this.restOf(addresses, outcome) === 'own-pool') {
      this.#accepted = notRefusing(addresses, outcome)
      if (search.hasLiveServer) this.onOwnServer(false)
      return
    }
    const hasStayed = outcome.refusals.length > 0 && search.hasLiveServer
    const isFirstAfterUpgrade = memory.assumesList && addresses.length > 0
    // The next start must not take these addresses for repointed names.
    if ((hasStayed || isFirstAfterUpgrade) && this.leadOf(addresses, outcome.refusals) === 'known-list')
      memory.onListConfirmed(addresses)
  }

  /** @param isListed whether a live server of the agent's cluster has one of the join addresses */
  onOwnServer(isListed: boolean): void {
    if (isListed || this.#accepted !== undefined) this.#options.memory.onListConfirmed(this.#accepted ?? [])
    this.#accepted = undefined
  }

  /** @param addresses the join addresses, if they have led to the new cluster */
  onChangedCluster(addresses: Addresses | undefined): void {
    this.#accepted = undefined
    if (addresses !== undefined) this.#options.memory.onListConfirmed(addresses)
  }

  /** Whether a cluster is a minority of the agent's servers, by their names. A container returns at a new address. */
  #isLostServer({ clusterId, servers }: Refusal): boolean {
    const { roster, memory } = this.#options
    const isLost = ({ name }: NamedTarget) =>
      memory.record.ServerNames.includes(name) && roster.get(name)?.status !== 'alive'
    return servers.length > 0 && servers.length < memory.quorumFor(clusterId) && servers.every(isLost)
  }

  #listsMember(addresses: Addresses): boolean {
    const { ownAddress, roster } = this.#options
    const listed = new Set(addresses.map(addressText))
    listed.delete(addressText(ownAddress))
    return roster.all().some((member) => member.status !== 'left' && listed.has(addressText(targetOfMember(member))))
  }
}

function notRefusing(addresses: Addresses, { refusals }: JoinOutcome): Addresses {
  const refusing = new Set(refusals.map(({ from }) => addressText(from)))
  return addresses.filter((address) => !refusing.has(addressText(address)))
}
