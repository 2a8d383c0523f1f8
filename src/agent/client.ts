/**
 * Assembles a client agent: gossip, RPC to the servers of its datacenter, and the node's own services and checks. It
 * has no replicated state. Components stop in reverse start order.
 */
import { stop } from '../base/ends.ts'
import { hasForeignServer } from '../core/gossip/older-server.ts'
import { serverInfo } from '../core/gossip/servers.ts'
import { endingReads } from './acl/ending-reads.ts'
import { clientRights } from './acl/open.ts'
import type { WatchChanges } from './acl/remote-rights.ts'
import { watchAclChanges } from './dispatch/acl-watcher.ts'
import { clientDispatch } from './dispatch/client.ts'
import { reloadedLimit } from './dispatch/rate-limit.ts'
import { runRouter } from './dispatch/router.ts'
import { openPools } from './gossip/pools.ts'
import { type NodeParts, type RunningNode, runCommon } from './node.ts'
import { alsoByGrpc } from './rpc/grpc-calls.ts'
import { CLIENT_POOL, makePool } from './rpc/pool.ts'
import { streamedHealth } from './subscribe/streamed-health.ts'
import { watchMemory } from './telemetry/memory.ts'
import { peersHost } from './tls/dial.ts'

export async function startClient(deps: NodeParts): Promise<RunningNode> {
  const { tokens, tls, reloads, introduction, ends } = deps
  const { datacenter } = deps.config
  const host = peersHost({ host: deps.host, tls, datacenter, members: () => [] })
  const log = host.log.named('client')
  const pools = await openPools(deps)
  const config = { ...deps.config, ports: { ...deps.config.ports, ...pools.ports } }
  const pool = ends.adopt(alsoByGrpc(makePool(host, CLIENT_POOL), host), stop)
  const router = ends.adopt(runRouter({ host, pools, area: 'lan', pool, log: log.named('manager') }), stop)
  const { onReload } = reloads
  ends.adopt(watchMemory({ host, config, onReload, log }), stop)
  const limit = reloadedLimit(config, host, onReload)
  const dispatch = ends.adopt(clientDispatch({ config, host, pool, router, limit, onReload, log }), stop)
  const { snapshot } = dispatch
  const acl = { host, log: log.named('acl') }
  /** Servers reset their feed of ACL changes when they restore a snapshot. */
  let onReset = () => {}
  const watchChanges: WatchChanges = (onChanges) =>
    ends.defer(
      watchAclChanges({ ...acl, datacenter, area: 'lan', pool, pools, router }, (changes) => {
        onChanges(changes)
        if (changes.Reset) onReset()
      }),
    )
  const resolveToken = clientRights({ ...acl, config, tokens, caller: dispatch.caller, watchChanges })
  /** Whether any server is not Proconsul. Cached; reset to undefined when a server's membership changes. */
  let foreign: boolean | undefined
  const needed = () => {
    foreign ??= config.acl.enabled && hasForeignServer(pools.lanMembers())
    return foreign
  }
  const revocableCaller = endingReads({ caller: dispatch.caller, rights: resolveToken, needed })
  const streams = config.streamingBackend
    ? ends.adopt(streamedHealth({ host, config, caller: revocableCaller, router, log: log.named('streams') }), stop)
    : undefined
  const caller = streams?.caller ?? revocableCaller
  const { backend, cache, leaves, local, turnAway } = await runCommon({
    ...{ ...deps, config, pools, caller, snapshot, rights: resolveToken },
    facts: () => ({ kind: 'client', servers: router.of(config.datacenter).length }),
    leave,
  })
  onReset = cache.expire
  if (introduction?.certified !== undefined) {
    const { followCertificate } = await import('./automatic/follow.ts')
    const servers = () => router.of(config.datacenter).map(({ address }) => address)
    const first = introduction.certified
    ends.adopt(followCertificate({ config, host, leaves, cache, tokens, introduction, first, servers }), stop)
  }
  // A server that joins may unblock a failed anti-entropy sync.
  pools.onMember('lan', (event, member) => {
    const { tags } = member
    if (tags.role === 'consul') foreign = undefined
    if (event === 'join' && tags.role === 'consul') local.leaderChanged()
    const server = serverInfo(member)
    if (server !== undefined) streams?.heard(server, event !== 'join' && event !== 'update')
  })

  async function leave(): Promise<void> {
    log.info('client starting leave')
    local.leaving()
    await pools.leave()
    await local.flush()
  }

  return {
    backend,
    opened: local.start,
    joinAtStart: pools.joinAtStart,
    leave,
    turnAway() {
      dispatch.stop()
      streams?.stop()
      turnAway()
      pool.stop()
    },
  }
}
