/**
 * Assembles a client agent's sources of results, and the path of its blocking and cached reads: a stream, or else RPCs
 * that end with their token.
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import { type Disposables, stop } from '../../../base/disposables.ts'
import type { TokenBucket } from '../../../base/limits/token-bucket.ts'
import { hasConsulServer } from '../../../core/gossip/older-server.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { serverInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import { revocableReads } from '../../acl/revocable-reads.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Router } from '../../dispatch/servers/router.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { makePeers, type PeersHost } from '../../network/rpc/peers.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { ResultTable } from '../table/table.ts'
import { HealthStreams } from './health-streams.ts'
import { Sources } from './sources.ts'
import { WatchedReads } from './watched-reads.ts'

interface SourcesAgent {
  config: Pick<RuntimeConfig, 'datacenter' | 'streamingBackend' | 'acl' | 'defaultQueryTime' | 'maxQueryTime'>
  carryOver?: CarryOver
  disposables: Disposables
}

interface SourcesDeps {
  host: Host & PeersHost
  results: ResultTable
  pools: Pools
  pool: Pick<Pool, 'call' | 'watchStream'>
  router: Router
  limit: TokenBucket
  direct: Pick<Caller, 'call'>
  resolveToken: ResolveToken
}

export function startSources(
  { config, carryOver, disposables }: SourcesAgent,
  deps: SourcesDeps,
): { sources: Sources; watched: WatchedReads } {
  const { host, results, pools, pool, router, direct, resolveToken } = deps
  const { datacenter } = config
  const log = host.log.named('client').named('streams')
  const peers = config.streamingBackend ? disposables.adopt(makePeers(host), stop) : undefined
  if (peers !== undefined) router.monitor.watch(peers)
  const streams = peers && new HealthStreams({ host, datacenter, peers, pool, router, cluster: pools.cluster, log })
  const serversEnforceAcls = ofServers(pools, (members) =>
    members.some(({ tags, status }) => status !== 'left' && isServer(tags) && tags.acls !== '0'),
  )
  const sources = new Sources({ ...deps, datacenter, streams, serversEnforceAcls, carryOver })
  const needed = ofServers(pools, (members) => config.acl.enabled && hasConsulServer(members))
  const caller = revocableReads({ caller: direct, resolveToken, needed })
  const watched = new WatchedReads({ host, results, config, caller, sources })
  pools.onMember('lan', (event, member) => {
    const server = serverInfo(member)
    if (server === undefined) return
    const gone = event !== 'join' && event !== 'update'
    if (member.foreign !== undefined) streams?.onForeignServer()
    streams?.onServerEvent(server, gone)
    if (!gone) void router.contact.healed().then(() => watched.retry())
  })
  return { sources, watched }
}

/** Caches a fact about the servers until one's membership changes, since the LAN may have thousands of members. */
function ofServers(pools: Pools, compute: (members: readonly SerfMember[]) => boolean): () => boolean {
  let fact: boolean | undefined
  pools.onMember('lan', (_, { tags }) => {
    if (tags.role === 'consul') fact = undefined
  })
  return () => {
    fact ??= compute(pools.lanMembers())
    return fact
  }
}
