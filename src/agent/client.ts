/**
 * Assembles a client agent: gossip, RPC to the servers of its datacenter, and the node's own services and checks. It
 * has no replicated state. Components stop in reverse start order.
 */

import { stop } from '../base/disposables.ts'
import { hasConsulServer } from '../core/gossip/older-server.ts'
import { isServer } from '../core/gossip/pools.ts'
import { serverInfo } from '../core/gossip/servers.ts'
import type { WatchChanges } from './acl/remote-resolver.ts'
import { clientResolver } from './acl/resolver.ts'
import { revocableReads } from './acl/revocable-reads.ts'
import { watchAclChanges } from './dispatch/acl-watcher.ts'
import { clientDispatch } from './dispatch/client.ts'
import { type FeatureGate, makeFeatureGate } from './dispatch/feature-gate.ts'
import { reloadableLimit } from './dispatch/rate-limit.ts'
import { runRouter } from './dispatch/router.ts'
import { openPools } from './gossip/pools.ts'
import { type NodeDeps, type RunningNode, runCommon, withPorts } from './node.ts'
import { withGrpcMethods } from './rpc/grpc-calls.ts'
import { CLIENT_POOL, makePool } from './rpc/pool.ts'
import { withSharedReads } from './rpc/shared-reads.ts'
import { streamedHealth } from './subscribe/streamed-health.ts'
import { watchMemory } from './telemetry/memory.ts'
import { peersHost } from './tls/dial.ts'
import { makeViews } from './views/views.ts'

export async function startClient(deps: NodeDeps): Promise<RunningNode> {
  const { tokens, tls, reloads, introduction: bootstrap, disposables } = deps
  const { datacenter } = deps.config
  const host = peersHost({ host: deps.host, tls, datacenter })
  const log = host.log.named('client')
  const pools = await openPools(deps)
  const agent = withPorts(deps, pools.ports)
  const { config } = agent
  const pool = disposables.adopt(withGrpcMethods(makePool(host, CLIENT_POOL), host), stop)
  const router = disposables.adopt(runRouter({ host, pools, area: 'lan', pool, log: log.named('manager') }), stop)
  const { onReload } = reloads
  disposables.adopt(watchMemory({ host, config, onReload, log }), stop)
  const limit = reloadableLimit(config, host, onReload)
  const features: FeatureGate = makeFeatureGate({ datacenter, pools, resolveToken: (secret) => resolveToken(secret) })
  const dispatch = disposables.adopt(
    clientDispatch({ config, host, pool: withSharedReads(pool, host), router, limit, features, onReload, log }),
    stop,
  )
  const acl = { host, log: log.named('acl') }
  /**
   * Called when the feed of ACL changes is reset, which servers do when they restore a snapshot. Set below to expire
   * the agent cache.
   */
  let onReset = () => {}
  const watchChanges: WatchChanges = (onChanges) =>
    disposables.defer(
      watchAclChanges({ ...acl, datacenter, area: 'lan', pool, pools, router }, (changes) => {
        onChanges(changes)
        if (changes.Reset) onReset()
      }),
    )
  const resolveToken = clientResolver({ ...acl, config, tokens, caller: dispatch.caller, watchChanges })
  /** Whether any server is not Proconsul. Cached; reset to undefined when a server's membership changes. */
  let foreign: boolean | undefined
  const needed = () => {
    foreign ??= config.acl.enabled && hasConsulServer(pools.lanMembers())
    return foreign
  }
  const revocableCaller = revocableReads({ caller: dispatch.caller, resolveToken, needed })
  const streams = config.streamingBackend
    ? disposables.adopt(
        streamedHealth({ host, config, caller: revocableCaller, router, log: log.named('streams') }),
        stop,
      )
    : undefined
  /** Cached like `foreign`. */
  let enforced: boolean | undefined
  const serversEnforceAcls = () => {
    enforced ??= pools.lanMembers().some(({ tags, status }) => status !== 'left' && isServer(tags) && tags.acls !== '0')
    return enforced
  }
  const views = disposables.adopt(
    makeViews({
      host,
      datacenter,
      pool,
      router,
      limit,
      streams,
      resolveToken,
      serversEnforceAcls,
      caller: streams?.caller ?? revocableCaller,
      snapshot: dispatch.snapshot,
      log: log.named('views'),
    }),
    stop,
  )
  const { caller, snapshot } = views
  const { backend, cache, leafCerts, local, leave, rejectRequests } = await runCommon(agent, {
    pools,
    caller,
    snapshot,
    resolveToken,
    features,
    roleInfo: () => ({ kind: 'client', servers: router.of(config.datacenter).length }),
  })
  onReset = cache.expire
  if (bootstrap?.certificate !== undefined) {
    const { startCertificateRenewal } = await import('./auto-config/renewal.ts')
    const servers = () => router.of(config.datacenter).map(({ address }) => address)
    const initial = bootstrap.certificate
    disposables.adopt(
      startCertificateRenewal({ config, host, leaves: leafCerts, cache, tokens, bootstrap, initial, servers }),
      stop,
    )
  }
  // A server that joins may unblock a failed anti-entropy sync.
  pools.onMember('lan', (event, member) => {
    const { tags } = member
    if (tags.role === 'consul') [foreign, enforced] = [undefined, undefined]
    if (event === 'join' && tags.role === 'consul') local.leaderChanged()
    const server = serverInfo(member)
    if (server !== undefined) streams?.onServerEvent(server, event !== 'join' && event !== 'update')
  })

  return {
    backend,
    opened: local.start,
    joinAtStart: pools.joinAtStart,
    leave,
    rejectRequests() {
      dispatch.stop()
      views.stop()
      streams?.stop()
      rejectRequests()
      pool.stop()
    },
  }
}
