/** The other clusters of which an agent has heard, and the reports of those that really are in contact with it. */

import { setNewest } from '../../base/data/recent.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Memberlist } from './memberlist.ts'
import type { NamedTarget } from './reconnector.ts'
import { type Roster, type SerfMember, targetOfMember } from './roster.ts'

const CLUSTERS_MAX = 16
/** The time in which client agents follow a rebuilt cluster, which is not worth a warning. */
const REPORT_DELAY_MS: Millis = 5_000
const REPORT_INTERVAL_MS: Millis = 30_000

export interface Sighting {
  readonly clusterId: string
  /** The agent that was last heard of. */
  agent: NamedTarget
  quietUntil: Instant
}

export interface SightingsOptions {
  list: Memberlist
  roster: Roster
  ownId(): string
  report(clusterId: string, agent: NamedTarget): void
  /** One of this agent's own servers has responded since it heard of that cluster, which so has not replaced them. */
  onRival(clusterId: string): void
}

export class Sightings {
  readonly #options: SightingsOptions
  /** The least recently seen comes first. */
  readonly #byId = new Map<string, Sighting>()

  constructor(options: SightingsOptions) {
    this.#options = options
  }

  all(): Sighting[] {
    return [...this.#byId.values()].filter(({ clusterId }) => clusterId !== this.#options.ownId())
  }

  add(clusterId: string, agent: NamedTarget): void {
    const { list, roster } = this.#options
    const { timers } = list
    const sighting = this.#byId.get(clusterId) ?? { clusterId, agent, quietUntil: timers.now }
    // The ack of a ping to an address has no name.
    if (agent.name !== '' || sighting.agent.name === '') sighting.agent = agent
    setNewest(this.#byId, clusterId, sighting, CLUSTERS_MAX)
    if (timers.now < sighting.quietUntil) return
    sighting.quietUntil = timers.now + REPORT_INTERVAL_MS
    timers.after(REPORT_DELAY_MS, () => this.#confirm(sighting))
    // The acks also expel the servers that have been rebuilt under their names.
    for (const server of roster.servers().filter(({ status }) => status !== 'left')) this.#testRival(sighting, server)
  }

  /** An agent that has just started can hear of another cluster before it knows any of its own servers. */
  onOwnServer(server: SerfMember): void {
    for (const sighting of this.all()) this.#testRival(sighting, server)
  }

  #testRival(sighting: Sighting, server: SerfMember): void {
    const { list, ownId, onRival } = this.#options
    list.ping(targetOfMember(server), (_, theirs) => {
      if (theirs === ownId() && theirs !== sighting.clusterId) onRival(sighting.clusterId)
    })
  }

  #confirm({ clusterId, agent }: Sighting): void {
    const { list, ownId, report } = this.#options
    if (clusterId !== ownId()) list.ping(agent, (_, theirs) => theirs === clusterId && report(clusterId, agent))
  }
}
