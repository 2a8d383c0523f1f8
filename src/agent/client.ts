/**
 * Assembles a client agent: gossip, RPC to the servers of its datacenter, and the node's own services and checks. It
 * has no replicated state. Components stop in reverse start order.
 * docs/architecture.md has the steps of a read and a write.
 */

import { stop } from '../base/disposables.ts'
import { clientResolver } from './acl/client-resolver.ts'
import { makeFeatureGate } from './dispatch/feature-gate.ts'
import { makeGate } from './dispatch/gate/gate.ts'
import { reloadableLimit } from './dispatch/gate/rate-limit.ts'
import { type AclChangeListener, watchAclChanges } from './dispatch/servers/acl-watcher.ts'
import { clientDispatch } from './dispatch/servers/client.ts'
import { runRouter } from './dispatch/servers/router.ts'
import { supportedFeatures } from './dispatch/supported-features.ts'
import { toServers } from './dispatch/use/to-servers.ts'
import { IdentifiedWrites } from './dispatch/writes/identified-writes.ts'
import { openPools } from './network/gossip/pools.ts'
import { withGrpcMethods } from './network/rpc/grpc-calls.ts'
import { CLIENT_POOL, makePool } from './network/rpc/pool.ts'
import { withSharedCalls } from './network/rpc/shared-calls.ts'
import { peersHost } from './network/tls/dial.ts'
import { type NodeDeps, type RunningNode, runCommon, withPorts } from './node.ts'
import { clientRestartRole } from './operations/restart/client-role.ts'
import { openLastKnown } from './reads/last-known/open.ts'
import { ownInstances } from './reads/own-instances.ts'
import { makeReads } from './reads/reads.ts'
import { OwnWrites } from './reads/table/own-writes.ts'
import { ResultTable } from './reads/table/table.ts'
import { startSources } from './reads/views/start-sources.ts'
import { Views } from './reads/views/views.ts'
import { openChecker } from './server/agentless/open-checker.ts'
import { limitHeapGrowth } from './telemetry/heap-growth.ts'
import { watchMemory } from './telemetry/memory.ts'
import { releaseUnusedMemory } from './telemetry/unused-memory.ts'

export async function startClient(deps: NodeDeps): Promise<RunningNode> {
  const { tokens, tls, bootstrap, enrollment, disposables } = deps
  const { onReload } = deps.reloads
  const { datacenter, bindAddr } = deps.config
  const pools = await openPools(deps)
  const host = peersHost({ host: deps.host, tls, datacenter, bindAddr, ownServers: pools.lanServers })
  const log = host.log.named('client')
  const agent = withPorts(deps, pools.ports)
  const { config } = agent
  const pool = disposables.adopt(withGrpcMethods(makePool(host, CLIENT_POOL, pools.cluster), host), stop)
  const routerLog = host.log.named('router').named('manager')
  const routing = { host, pools, datacenter, holdMs: config.rpcHoldTimeout, pool, log: routerLog }
  const router = disposables.adopt(runRouter({ ...routing, area: 'lan' }), stop)
  disposables.adopt(watchMemory({ host, config, onReload, isServer: false, log }), stop)
  disposables.defer(limitHeapGrowth(host))
  disposables.defer(releaseUnusedMemory({ host }))
  const limit = reloadableLimit(config, host, onReload)
  const results = new ResultTable(host)
  const sharedReads = withSharedCalls(pool, { host, config, results })
  const dispatch = disposables.adopt(
    clientDispatch({ config, host, pool, sharedReads, router, limit, onReload, log, routerLog }),
    stop,
  )

  const aclLog = log.named('acl')
  const aclListeners: AclChangeListener[] = []
  const watchChanges = (listener: AclChangeListener) => void aclListeners.push(listener)
  const resolveToken = clientResolver({ ...agent, host, caller: dispatch.ungated, watchChanges, log: aclLog })
  if (config.acl.enabled) {
    disposables.defer(
      watchAclChanges({ host, datacenter, area: 'lan', pool, pools, router, log: aclLog }, (changes) => {
        for (const listener of aclListeners) listener(changes)
      }),
    )
  }
  const features = makeFeatureGate({ datacenter, pools, supported: supportedFeatures(datacenter, pools), resolveToken })
  const writes = new IdentifiedWrites(host, features)
  const direct = dispatch.gatedBy(features, writes)
  const reading = { host, datacenter, results, writes: new OwnWrites(config.nodeName), direct, resolveToken }
  const { sources, watched } = startSources(agent, { ...reading, pools, pool, router, limit })
  const agentsPerServer = () => pools.lan.serf.roster.upCount / Math.max(1, router.of(datacenter).length)
  const views = new Views({ ...reading, sources, agentsPerServer })
  const reads = makeReads({ ...reading, views, watched, snapshot: dispatch.snapshot })

  const boundsUnverified = config.acl.enabled && config.acl.defaultPolicy === 'deny'
  const { backend, cache, leafCerts, local, reporter, opened, leave, rejectRequests } = await runCommon(agent, {
    pools,
    results,
    caller: makeGate(reads, { host, resolveToken, boundsUnverified }),
    snapshot: reads.snapshot,
    servers: pool,
    useDestination: toServers(pool, pools, () => router.of(datacenter)),
    resolveToken,
    features,
    writes,
    knowsLeader: () => router.monitor.knowsLeader(datacenter),
    roleInfo: () => ({ kind: 'client', servers: router.of(datacenter).length }),
  })
  const own = ownInstances({ datacenter, nodeName: config.nodeName, own: local.own })
  const answering = { ...reading, pools, views, watchChanges, router, own }
  backend.ownInstances = own
  backend.lastKnown = await openLastKnown(agent, answering)
  await openChecker(agent, { caller: direct, token: tokens.forAgent })
  // Servers reset the feed of ACL changes when they restore a snapshot.
  watchChanges(({ Reset }) => Reset && cache.expire())
  // A server that joins may unblock a failed anti-entropy sync.
  pools.onMember('lan', (event, { tags }) => event === 'join' && tags.role === 'consul' && local.leaderChanged())
  if (enrollment !== undefined) {
    const isConnected = () => pools.lanServers().some(({ status }) => status === 'alive')
    enrollment.attach({ pools, isConnected, onRegistered: local.leaderChanged })
    watchChanges(({ Reset }) => Reset && enrollment.refreshAfterRestore())
  }
  if (bootstrap?.certificate !== undefined) {
    const { startCertificateRenewal } = await import('./enrollment/auto-config/renewal.ts')
    const servers = () => router.of(datacenter).map(({ address }) => address)
    const ping = () => direct.call('Status.Ping', {})
    const renewal = { config, host, leaves: leafCerts, cache, tokens, tls, bootstrap, servers, ping }
    disposables.adopt(
      startCertificateRenewal({ ...renewal, initial: bootstrap.certificate, onReconnect: local.leaderChanged }),
      stop,
    )
  }

  await pools.resume()

  return {
    backend,
    restartRole: clientRestartRole(agent, direct),
    opened,
    joinAtStart: pools.joinAtStart,
    leave,
    reportLastUses: () => reporter.reportLast(),
    rejectRequests() {
      dispatch.stop()
      rejectRequests()
      pool.stop()
    },
  }
}
