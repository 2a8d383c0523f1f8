/** Assembles what ties a pool to one cluster: its boundary, its sightings of others, and a client agent's choice. */
import type { Millis } from '../../base/text/units.ts'
import { CLUSTER_TAG } from '../../model/cluster/identity.ts'
import { ClusterBoundary, clusterOf } from './boundary.ts'
import { ClusterChoice } from './cluster-choice.ts'
import type { Joiner, JoinOutcome } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import { isGone, type Roster, targetOfMember } from './roster.ts'
import type { JoinOrigin, SerfEffect, SerfOptions } from './serf-messages.ts'
import { Sightings } from './sightings.ts'

/** A few round trips. */
const FOLLOWING_MS: Millis = 1_000

export interface AffiliationOptions {
  serf: Pick<SerfOptions, 'tags' | 'client'>
  list: Memberlist
  roster: Roster
  joiner: Joiner
  /** Drops the events and intents that this agent would pass on. */
  discardNews(): void
  /** Overrides whatever intent the pool has about this node. */
  reassert(): void
  emit(effect: SerfEffect): void
}

export class Affiliation {
  readonly boundary: ClusterBoundary
  /** Absent on a server, whose cluster is that of its Raft log. */
  readonly choice: ClusterChoice | undefined
  readonly #options: AffiliationOptions

  constructor(options: AffiliationOptions) {
    const { serf, list, roster, joiner, emit } = options
    this.#options = options
    const sightings = new Sightings({
      list,
      roster,
      ownId: () => this.boundary.clusterId,
      report: (clusterId, agent) => emit({ kind: 'other-cluster', clusterId, agent }),
    })
    this.boundary = new ClusterBoundary({
      clusterId: serf.client?.identity.ClusterID ?? clusterOf(serf),
      isServer: serf.client === undefined,
      list,
      roster,
      onSighting: (clusterId, agent) => {
        sightings.add(clusterId, agent)
        this.choice?.review()
      },
    })
    this.choice =
      serf.client &&
      new ClusterChoice({
        ...serf.client,
        list,
        roster,
        sightings,
        remembered: () => joiner.remembered(),
        enter: (clusterId, isMove) => this.#enterAsClient(clusterId, isMove),
        save: (identity) => emit({ kind: 'identity', identity }),
      })
  }

  withClusterTag(tags: Record<string, string>): Record<string, string> {
    const { clusterId } = this.boundary
    return clusterId === '' ? tags : { ...tags, [CLUSTER_TAG]: clusterId }
  }

  /** @returns the pause after which a refused join is worth repeating, if it is */
  afterJoin(outcome: JoinOutcome, origin: JoinOrigin): Millis | undefined {
    if (this.choice?.afterJoin(outcome, origin)) return 0
    // A client agent that has lost its servers may follow this cluster, now that it has heard of it.
    const mayFollow = outcome.accepted === 0 && outcome.refusals.some(({ servers }) => servers.length === 0)
    return mayFollow ? FOLLOWING_MS : undefined
  }

  /** Call after announcing new tags, in which a server may have got its cluster ID. */
  onTags(tags: Record<string, string>): void {
    const { list, roster } = this.#options
    const isNew = this.boundary.clusterId === '' && clusterOf({ tags }) !== ''
    if (!isNew || !this.boundary.enter(clusterOf({ tags }))) return
    // The dropped members may have kept out those of this cluster that have their names.
    for (const server of roster.servers())
      if (server.name !== list.options.name && !isGone(server)) list.exchange(targetOfMember(server))
  }

  #enterAsClient(clusterId: string, isMove: boolean): void {
    const { list, joiner, discardNews, reassert, emit } = this.#options
    const isFirst = this.boundary.clusterId === ''
    if (isMove) {
      this.boundary.abandonPool(joiner.remembered())
      discardNews()
    }
    this.boundary.enter(clusterId)
    list.update()
    if (isFirst) return
    joiner.forgetPrevious()
    emit({ kind: 'changed-cluster' })
    reassert()
  }
}
