/**
 * Pings the join addresses at which the agent has no live server, and joins those that another cluster has taken. So
 * the mistake is reported for as long as it lasts, a server collects the stranded agents that it lists, and a client
 * agent notices that its former cluster is back.
 */

import { setNewest } from '../../base/data/recent.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import type { FormerCluster } from '../../model/cluster/client-record.ts'
import { idsDiffer } from '../../model/cluster/identity.ts'
import type { JoinRequest } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import type { ExchangeDone, Refusal } from './memberlist-context.ts'
import { addressText, type GossipAddress } from './nodes.ts'
import { isGone, type Roster, targetOfMember } from './roster.ts'

const ROUND_MS: Millis = 15_000
/** About this many client agents of a pool take part in a round. */
const CLIENTS_PER_ROUND = 8
const ADDRESSES_MAX = 4_096

export interface WatchOptions {
  isServer: boolean
  list: Memberlist
  roster: Roster
  ownId(): string
  former(): FormerCluster | undefined
  onRefusal(other: Refusal, isListed: boolean): void
}

export type ResolvedList = Pick<JoinRequest, 'addresses' | 'unresolved'>

export class AddressWatch {
  readonly #options: WatchOptions
  /** By their text. */
  readonly #listed = new Map<string, GossipAddress>()
  #hasUnresolved = false
  /** Since the last lookup, which may be outdated. */
  #leadsElsewhere = false
  #isRunning = false

  constructor(options: WatchOptions) {
    this.#options = options
  }

  /** Whether the watch depends on what the names among the join addresses resolve to now. */
  get needsLookups(): boolean {
    if (this.#leadsElsewhere) return true
    return this.#options.former() !== undefined && (this.#hasUnresolved || this.#withoutServer().length > 0)
  }

  /** Whether one of the join addresses is that of a live server. */
  get listsOwnServer(): boolean {
    return this.#withoutServer().length < this.#listed.size
  }

  /** Each source of addresses has a join of its own. */
  add({ addresses, unresolved = [] }: ResolvedList): void {
    for (const address of addresses) setNewest(this.#listed, addressText(address), address, ADDRESSES_MAX)
    this.#hasUnresolved ||= unresolved.length > 0 || addresses.length === 0
    this.start()
  }

  replace(list: ResolvedList): void {
    this.#listed.clear()
    this.#hasUnresolved = false
    this.#leadsElsewhere = false
    this.add(list)
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    const { timers, options } = this.#options.list
    const repeat = () => {
      timers.after(ROUND_MS, repeat)
      this.#round()
    }
    timers.after(ROUND_MS * (0.5 + options.random.float() / 2), repeat)
  }

  #round(): void {
    const { isServer, list, roster, ownId, former } = this.#options
    if (list.leaving || ownId() === '') return
    const formerId = former()?.ClusterID
    const listed = this.#withoutServer()
    const remembered = former()?.Servers.filter((address) => !this.#listed.has(address)) ?? []
    const hasTurn = isServer || list.options.random.float() < CLIENTS_PER_ROUND / roster.upCount
    if (!hasTurn && formerId === undefined) return
    for (const address of listed) this.#check(address, true, (id) => hasTurn || id === formerId)
    for (const address of remembered) this.#check(splitHostPort(address), false, (id) => id === formerId)
  }

  #check(address: GossipAddress, isListed: boolean, isOfInterest: (clusterId: string) => boolean): void {
    const { list, ownId, onRefusal } = this.#options
    list.ping(address, (_, theirs = '') => {
      if (!idsDiffer(theirs, ownId()) || !isOfInterest(theirs) || list.leaving) return
      this.#leadsElsewhere ||= isListed
      const done: ExchangeDone = (_, other) => other && onRefusal(other, isListed)
      // A join would collect a stranded agent, which only the configuration may ask for.
      if (isListed) list.join(address, done)
      else list.exchange(address, done)
    })
  }

  #withoutServer(): GossipAddress[] {
    const servers = this.#options.roster.servers().filter((server) => !isGone(server))
    const taken = new Set(servers.map(targetOfMember).map(addressText))
    return [...this.#listed].flatMap(([text, address]) => (taken.has(text) ? [] : address))
  }
}
