/**
 * Asks a client agent's own servers directly whether they are there. The member list cannot tell: it is empty after a
 * start, and lists a lost server as alive for some seconds.
 */
import { splitHostPort } from '../../base/net/host-port.ts'
import { shuffle } from '../../base/random.ts'
import type { Millis } from '../../base/text/units.ts'
import { clusterOf } from './boundary.ts'
import type { ClusterMemory } from './cluster-memory.ts'
import type { Joiner } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import { type GossipAddress, sameAddress } from './nodes.ts'
import { isGone, type Roster, targetOfMember } from './roster.ts'

/** Covers one retransmission of a SYN, and is well below the timeout of a join that waits for the result. */
const SEARCH_MS: Millis = 2_000
/** How many of the last members are asked too, since the servers may have moved in the agent's absence. */
const MEMBERS_MAX = 8

export interface SearchOptions {
  list: Memberlist
  roster: Roster
  joiner: Pick<Joiner, 'join'>
  memory: ClusterMemory
}

type SearchDone = (isFound: boolean) => void

export class ServerSearch {
  readonly #options: SearchOptions
  #waiting: SearchDone[] = []

  constructor(options: SearchOptions) {
    this.#options = options
  }

  /** Whether the member list has a live server of the agent's cluster. */
  get hasLiveServer(): boolean {
    const { roster, memory } = this.#options
    return roster.servers().some((server) => !isGone(server) && clusterOf(server) === memory.record.ClusterID)
  }

  /** Pings the remembered addresses, and rejoins the pool if it is there. Concurrent callers share one search. */
  run(done: SearchDone): void {
    if (this.#waiting.push(done) > 1) return
    this.#ping((server, member) => {
      const through = this.hasLiveServer ? undefined : (server ?? member)
      const finish = () => this.#finish(server !== undefined || (through !== undefined && this.hasLiveServer))
      if (through === undefined) finish()
      else this.#options.joiner.join({ addresses: [through], ignoreOldEvents: true }, finish)
    })
  }

  #finish(isFound: boolean): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const done of waiting) done(isFound)
  }

  /** Ends at the first ack of a server, and otherwise when all have responded or the time is up. */
  #ping(done: (server?: GossipAddress, member?: GossipAddress) => void): void {
    const { list, memory } = this.#options
    const servers = memory.record.Servers.map(splitHostPort)
    const members = shuffle([...memory.lastMembers], list.options.random).slice(0, MEMBERS_MAX)
    const silent = new Set<GossipAddress>([...servers, ...members])
    if (silent.size === 0) return done()
    let member: GossipAddress | undefined
    const end = (server?: GossipAddress) => {
      silent.clear()
      list.timers.cancel(deadline)
      done(server, member)
    }
    const deadline = list.timers.after(SEARCH_MS, () => end())
    for (const address of [...silent]) {
      const onAck = (isAcked: boolean, clusterId?: string) => {
        if (!isAcked || !silent.delete(address)) return
        const isOwn = clusterId === undefined ? this.#isOlderServer(address) : clusterId === memory.record.ClusterID
        if (isOwn && servers.includes(address)) return end(address)
        if (isOwn) member ??= address
        if (silent.size === 0) end()
      }
      list.ping(address, onAck)
      list.pingOnStream(address, onAck)
    }
  }

  /** A server that was rolled back to Consul has no cluster ID. */
  #isOlderServer(address: GossipAddress): boolean {
    const unidentified = this.#options.roster.servers().filter((server) => !isGone(server) && clusterOf(server) === '')
    return unidentified.some((server) => sameAddress(targetOfMember(server), address))
  }
}
