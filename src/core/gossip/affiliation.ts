/**
 * Assembles what ties a pool to one cluster: its boundary, its sightings of others, the watch of its join addresses,
 * and a client agent's choice. Every requested join passes through here, since it may meet another cluster.
 */
import { dropOldest } from '../../base/data/recent.ts'
import { CLUSTER_TAG } from '../../model/cluster/identity.ts'
import { AddressWatch } from './address-watch.ts'
import { ClusterBoundary, clusterOf } from './boundary.ts'
import { ClusterChoice, type JoinVerdict } from './cluster-choice.ts'
import { ClusterMemory } from './cluster-memory.ts'
import type { Joiner, JoinRequest } from './joiner.ts'
import type { Memberlist } from './memberlist.ts'
import { addressText } from './nodes.ts'
import { isGone, type Roster, targetOfMember } from './roster.ts'
import type { JoinOrigin, SerfEffect, SerfOptions } from './serf-messages.ts'
import { ServerSearch } from './server-search.ts'
import { Sightings } from './sightings.ts'

const ADDRESSED_MAX = 16_384

export interface AffiliationOptions {
  serf: Pick<SerfOptions, 'tags' | 'client' | 'serf'>
  list: Memberlist
  roster: Roster
  joiner: Joiner
  /** Drops the events and intents that this agent would pass on. */
  discardNews(): void
  /** Overrides whatever intent the pool has about this node. */
  reassert(): void
  emit(effect: SerfEffect): void
}

/** Receives the number of nodes joined and, if that is 0, the errors. */
type JoinDone = (joined: number, error: string) => void

export class Affiliation {
  readonly boundary: ClusterBoundary
  readonly watch: AddressWatch
  /** Absent on a server, whose cluster is that of its Raft log. */
  readonly choice: ClusterChoice | undefined
  readonly #options: AffiliationOptions
  /** The addresses that a server has joined before it had a cluster ID. */
  readonly #addressed = new Set<string>()

  constructor(options: AffiliationOptions) {
    const { serf, list, roster, joiner, emit } = options
    this.#options = options
    const isServer = serf.client === undefined
    const ownId = () => this.boundary.clusterId
    const memory =
      serf.client &&
      new ClusterMemory({ ...serf.client, timers: list.timers, save: (record) => emit({ kind: 'identity', record }) })
    const sightings = new Sightings({
      list,
      roster,
      ownId,
      report: (clusterId, agent) => emit({ kind: 'other-cluster', clusterId, agent }),
      onRival: (clusterId) => memory?.onRival(clusterId),
    })
    this.boundary = new ClusterBoundary({
      clusterId: memory?.record.ClusterID ?? clusterOf(serf),
      isServer,
      list,
      roster,
      onSighting: (clusterId, agent) => {
        sightings.add(clusterId, agent)
        this.choice?.review()
      },
      onIncomingJoin: (other, reply) => (this.choice ? this.choice.onIncomingJoin(other, reply) : reply()),
    })
    this.watch = new AddressWatch({
      isServer,
      list,
      roster,
      ownId,
      former: () => memory?.record.Former,
      onRefusal: (other, isListed) => this.choice?.onWatched(other, isListed),
    })
    this.choice =
      memory &&
      new ClusterChoice({
        list,
        roster,
        sightings,
        memory,
        search: new ServerSearch({ list, roster, joiner, memory }),
        watch: this.watch,
        reconnectTimeoutMs: serf.serf.reconnectTimeoutMs,
        enter: (clusterId, isMove) => this.#enterAsClient(clusterId, isMove),
      })
  }

  withClusterTag(tags: Record<string, string>): Record<string, string> {
    const { clusterId } = this.boundary
    return clusterId === '' ? tags : { ...tags, [CLUSTER_TAG]: clusterId }
  }

  /** Joins, and does so once more if this agent or the refusing one may have changed its cluster. */
  join(request: JoinRequest, origin: JoinOrigin, done: JoinDone): void {
    const { list, joiner } = this.#options
    const { choice } = this
    const isConfigured = origin === 'configuration'
    if (isConfigured) {
      this.watch.add(request)
      choice?.beforeJoin(request)
    }
    if (choice === undefined && this.boundary.clusterId === '') {
      for (const address of request.addresses) this.#addressed.add(addressText(address))
      dropOldest(this.#addressed, ADDRESSED_MAX)
    }
    const onRefusal: JoinRequest['onRefusal'] = (from, other) => isConfigured && choice?.onRefusal(request, from, other)
    joiner.join({ ...request, onRefusal }, (joined, error, outcome) => {
      const conclude = (verdict: JoinVerdict) => {
        if (verdict === 'changed') list.timers.after(0, () => joiner.join(request, done))
        else if (verdict === 'stayed') done(Math.max(joined, 1), '')
        else done(joined, error)
      }
      if (choice === undefined) conclude('none')
      else choice.afterJoin(request, outcome, origin, conclude)
    })
  }

  /** Call after announcing new tags, in which a server may have got its cluster ID. */
  onTags(tags: Record<string, string>): void {
    const { list, roster } = this.#options
    if (this.boundary.clusterId !== '' || clusterOf({ tags }) === '') return
    const dropped = this.boundary.enter(clusterOf({ tags })).map(targetOfMember)
    // They admitted this server for its lack of an ID. Only a join with the ID collects those that are stranded.
    for (const member of dropped) if (this.#addressed.has(addressText(member))) list.join(member, () => {})
    this.#addressed.clear()
    if (dropped.length === 0) return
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
