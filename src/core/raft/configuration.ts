/**
 * Cluster membership: applies configuration changes and tracks the configurations in the log (thesis, chapter 4).
 *
 * Each change adds or removes at most one voter (`applyChange`), so any majority of one configuration shares a server
 * with any majority of the next. Servers may therefore switch at different times without electing two leaders in a term
 * or committing different entries, and no joint consensus is needed. That holds only between consecutive
 * configurations, so the leader makes one change at a time (`startChange` in leader-requests.ts).
 *
 * A configuration takes effect as soon as it is appended. If it took effect on commit, the leader could not tell when a
 * majority had adopted it, and so when the next change is safe. Earlier configurations are retained until it commits,
 * because a truncation of the log must bring the previous one back.
 */
import type { Index, ServerId } from '../../base/text/units.ts'
import type { Configuration, Server, ServerChange, Suffrage } from './messages.ts'

const EMPTY: Configuration = { servers: [] }

interface ConfigurationEntry {
  index: Index
  configuration: Configuration
}

/** The latest committed configuration and all later ones in the log. */
export class Configurations {
  /** Never empty; the first element is the committed configuration. */
  private entries: ConfigurationEntry[]
  /** Voters of the latest configuration. */
  voters: Server[] = []

  constructor(configuration: Configuration, index: Index) {
    this.entries = [{ index, configuration }]
    this.updateVoters()
  }

  get committed(): Configuration {
    return this.entries[0]!.configuration
  }

  get committedIndex(): Index {
    return this.entries[0]!.index
  }

  get latest(): Configuration {
    return this.entries[this.entries.length - 1]!.configuration
  }

  get latestIndex(): Index {
    return this.entries[this.entries.length - 1]!.index
  }

  append(index: Index, configuration: Configuration): void {
    this.entries.push({ index, configuration })
    this.updateVoters()
  }

  /** Call when the log is truncated from `index`. The committed configuration is never removed. */
  truncateFrom(index: Index): void {
    while (this.entries.length > 1 && this.latestIndex >= index) this.entries.pop()
    this.updateVoters()
  }

  commitTo(index: Index): void {
    let newest = 0
    while (newest + 1 < this.entries.length && this.entries[newest + 1]!.index <= index) newest++
    this.entries.splice(0, newest)
  }

  /** Call when a snapshot replaces the log up to `upTo`. Later configurations are retained. */
  reset(configuration: Configuration, index: Index, upTo: Index): void {
    this.entries = [{ index, configuration }, ...this.entries.filter((each) => each.index > upTo)]
    this.updateVoters()
  }

  find(id: ServerId): Server | undefined {
    return this.latest.servers.find((server) => server.id === id)
  }

  findAddress(address: string): Server | undefined {
    return this.latest.servers.find((server) => server.address === address)
  }

  isVoter(id: ServerId): boolean {
    return this.voters.some((server) => server.id === id)
  }

  /**
   * Voters may campaign. So may a voter whose removal is not yet known to be committed: it may be the only server with
   * that entry, in which case no other could win (thesis, section 4.2.2).
   */
  mayCampaign(id: ServerId): boolean {
    if (this.isVoter(id)) return true
    const before = this.entries[this.entries.length - 2]?.configuration.servers ?? []
    return before.some((server) => server.id === id && server.suffrage === 'voter')
  }

  private updateVoters(): void {
    this.voters = this.latest.servers.filter((server) => server.suffrage === 'voter')
  }
}

export function noConfiguration(): Configurations {
  return new Configurations(EMPTY, 0)
}

/** @returns an error message, or undefined if the configuration is valid */
export function validateConfiguration(configuration: Configuration): string | undefined {
  const ids = new Set<string>()
  const addresses = new Set<string>()
  let voters = 0
  for (const { id, address, suffrage } of configuration.servers) {
    if (id === '') return 'a server has no ID'
    if (address === '') return `server ${id} has no address`
    if (ids.has(id)) return `two servers have the ID ${id}`
    if (addresses.has(address)) return `two servers have the address ${address}`
    ids.add(id)
    addresses.add(address)
    if (suffrage === 'voter') voters++
  }
  if (voters > 0) return undefined
  const servers = configuration.servers.map(describeServer).join(' ')
  return `Need at least one voter in configuration: {[${servers}]}`
}

/**
 * Returns the configuration after `change`. Adding an existing server as a voter promotes it and updates its address;
 * adding it as a non-voter never demotes it.
 * @returns the same object if nothing changes
 */
export function applyChange(from: Configuration, change: ServerChange): Configuration {
  if (change.kind === 're-address') return withAddresses(from, change.servers)
  const existing = from.servers.find((server) => server.id === change.id)
  switch (change.kind) {
    case 'add-voter':
      return put(from, existing, { id: change.id, address: change.address, suffrage: 'voter' })
    case 'add-nonvoter':
      return put(from, existing, { id: change.id, address: change.address, suffrage: existing?.suffrage ?? 'nonvoter' })
    case 'demote':
      return existing === undefined ? from : put(from, existing, { ...existing, suffrage: 'nonvoter' })
    case 'remove':
      return existing === undefined ? from : { servers: from.servers.filter((server) => server !== existing) }
  }
}

function withAddresses(from: Configuration, to: readonly Pick<Server, 'id' | 'address'>[]): Configuration {
  const addresses = new Map(to.map(({ id, address }) => [id, address]))
  const servers = from.servers.map((server) => {
    const address = addresses.get(server.id) ?? server.address
    return address === server.address ? server : { ...server, address }
  })
  return servers.every((server, i) => server === from.servers[i]) ? from : { servers }
}

function put(from: Configuration, existing: Server | undefined, server: Server): Configuration {
  if (existing === undefined) return { servers: [...from.servers, server] }
  if (existing.address === server.address && existing.suffrage === server.suffrage) return from
  return { servers: from.servers.map((each) => (each === existing ? server : each)) }
}

const SUFFRAGE_NAMES: Record<Suffrage, string> = { voter: 'Voter', nonvoter: 'Nonvoter', staging: 'Staging' }

/** Formats a list of servers as in Consul's log. */
export function describeServers(servers: Server[]): string {
  const parts = servers.map(
    ({ suffrage, id, address }) => `{Suffrage:${SUFFRAGE_NAMES[suffrage]} ID:${id} Address:${address}}`,
  )
  return `[${parts.join(' ')}]`
}

/** Formats a server as in Consul's log. */
export function describeServer({ suffrage, id, address }: Server): string {
  return `{${SUFFRAGE_NAMES[suffrage]} ${id} ${address}}`
}
