/**
 * Warns when stored data uses a feature of later Consul versions (model/features.ts) that a server, or a client agent
 * with a proxy, lacks. New writes are refused (dispatch/feature-gate.ts), but an agent can join, or a snapshot be
 * restored, after the data was written.
 */

import type { Log } from '../../base/logging/log.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { lacksFeature, lacksProxyFeature, productOf, type TaggedMember } from '../../core/gossip/feature-support.ts'
import { isServer } from '../../core/gossip/pools.ts'
import { ROW_USES } from '../../core/methods/feature-uses.ts'
import type { TableName } from '../../core/store/engine/rows.ts'
import { nodeHasProxy } from '../../core/store/mesh/connect-reads.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { FEATURES, type Feature, type FeatureUse } from '../../model/features.ts'
import { DEV_RETENTION } from '../../model/kv/history.ts'
import type { TaggedPools } from '../dispatch/supported-features.ts'

/** The work of reading the services of a typical node. */
const NODE_UNITS = 16

export interface OlderServersDeps {
  datacenter: string
  pools: TaggedPools
  host: Pick<Host, 'now' | 'scheduler'>
  store: Pick<Store, 'read' | 'snapshot' | 'onReplace'>
  /** Subscribes to changes of the leader. */
  onLeader(run: () => void): void
  log: Log
}

/** @returns a function that stops watching */
export function watchOlderServers({ datacenter, pools, host, store, onLeader, log }: OlderServersDeps): () => void {
  /** Each server and feature is reported once while the server lacks it. */
  const warned = new Map<Feature, Set<string>>()
  let scan: Slices<void> | undefined
  let isStale = false
  let stopped = false

  function* scanAll(): Slices<void> {
    const remote: TaggedMember[] = (pools.wan?.serf.members() ?? []).filter(({ tags }) => tags.dc !== datacenter)
    const members = [...pools.lanMembers(), ...remote]
    const proxies = new Map<string, boolean>()
    function hasProxy(name: string): boolean {
      const found = proxies.get(name) ?? store.read((txn) => nodeHasProxy(txn, name))
      proxies.set(name, found)
      return found
    }
    for (const feature of Object.keys(FEATURES) as Feature[]) {
      yield
      const lacking = yield* lackingMembers(members, feature)
      const names = new Set(lacking.map(({ name }) => name).filter((name) => warned.get(feature)?.has(name)))
      warned.set(feature, names)
      if (names.size === lacking.length) continue
      const use = yield* widestUse(feature)
      // Reading the services of thousands of nodes takes seconds, and this runs while the servers recover from a failure.
      if (use === undefined) continue
      const slice = new SliceCounter()
      for (const member of lacking) {
        if (names.has(member.name) || (!use.federated && remote.includes(member))) continue
        if (slice.full(NODE_UNITS)) yield
        if (isServer(member.tags)) warn(feature, member)
        else if (hasProxy(member.name)) warnOfProxies(feature, member)
        else continue
        names.add(member.name)
      }
    }
  }

  function* lackingMembers(members: TaggedMember[], feature: Feature): Slices<TaggedMember[]> {
    const slice = new SliceCounter()
    const lacking: TaggedMember[] = []
    for (const member of members) {
      if (lacksFeature(member, feature) || lacksProxyFeature(member, feature)) lacking.push(member)
      if (slice.full()) yield
    }
    return lacking
  }

  /** Finds a stored use of the feature, and prefers a federated one. */
  function* widestUse(feature: Feature): Slices<FeatureUse | undefined> {
    const { rows } = store.snapshot()
    const slice = new SliceCounter()
    let found: FeatureUse | undefined
    try {
      // Dev mode's default was not requested by a user.
      const rules = feature === 'kv-history' ? (rows.history().retention?.rules ?? []) : []
      if (rules.some(({ limits }) => limits !== DEV_RETENTION)) return { feature }
      for (const [table, useOf] of Object.entries(ROW_USES[feature])) {
        for (const row of rows.prefix(table as TableName, '')) {
          const use = (useOf as (row: unknown) => FeatureUse | undefined)(row)
          if (use?.feature === feature) found = use
          if (found?.federated) return found
          if (slice.full()) yield
        }
      }
      return found
    } finally {
      rows.release()
    }
  }

  function warn(feature: Feature, server: TaggedMember): void {
    log.warn(
      `stored data uses ${FEATURES[feature].title}, which a server does not support. It ignores them, and may lose them when it leads or takes a snapshot. Upgrade or remove that server`,
      { server: server.name, version: productOf(server) },
    )
  }

  function warnOfProxies(feature: Feature, agent: TaggedMember): void {
    log.warn(
      `stored data uses ${FEATURES[feature].title}, which the proxies of a client agent ignore, even those for TLS and authorization. Upgrade that agent to this release of Proconsul`,
      { agent: agent.name },
    )
  }

  function step(): void {
    if (stopped) scan?.return()
    else if (scan?.next().done === false) return host.scheduler.defer('background', step)
    scan = undefined
    if (isStale) request()
  }

  function request(): void {
    isStale = scan !== undefined
    if (isStale || stopped) return
    scan = scanAll()
    host.scheduler.defer('background', step)
  }

  for (const pool of ['lan', 'wan'] as const) {
    pools.onMember(pool, (_, { tags }) => {
      if (tags.role === 'consul') request()
    })
  }
  onLeader(request)
  const cancel = store.onReplace(request)
  request()
  return () => {
    stopped = true
    cancel()
  }
}
