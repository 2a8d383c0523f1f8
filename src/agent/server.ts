/**
 * Assembles a server. Each component is built from `agent`, which is what agent.ts has opened, and from components
 * above it. They stop in reverse order.
 */

import { stop } from '../base/disposables.ts'
import { ignoreError } from '../base/ignore-error.ts'
import type { Millis } from '../base/text/units.ts'
import type { Server } from '../core/raft/messages.ts'
import { nodeHasProxy } from '../core/store/mesh/connect-reads.ts'
import { serverManagementToken } from './acl/resolver.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { makeFeatureGate } from './dispatch/feature-gate.ts'
import { reloadableLimit } from './dispatch/gate/rate-limit.ts'
import { serverHandlers } from './dispatch/handlers/handlers.ts'
import { Snapshots } from './dispatch/handlers/snapshots.ts'
import { unenrolledHandlers } from './dispatch/handlers/unenrolled.ts'
import { openDispatch } from './dispatch/open.ts'
import { trackRestores } from './dispatch/reads/blocking-queries.ts'
import { isCutOff, statusOf } from './dispatch/reads/freshness.ts'
import { openServerAcls } from './dispatch/server-acls.ts'
import { openForwarding } from './dispatch/servers/forwarding.ts'
import { supportedFeatures } from './dispatch/supported-features.ts'
import { makeWriteQueues } from './dispatch/writes/write-queue.ts'
import { grpcServices } from './mesh/grpc/open.ts'
import { openPeeringControl } from './mesh/peering/control.ts'
import { openPeeringStreams } from './mesh/peering/streams.ts'
import { clusterSize } from './mesh/xds/cluster-size.ts'
import { validateExtension } from './mesh/xds/methods.ts'
import type { Pools } from './network/gossip/pools.ts'
import { openPools } from './network/gossip/pools.ts'
import { announceIdentity, identityTags } from './network/gossip/server-identity.ts'
import { peersHost } from './network/tls/dial.ts'
import type { NodeDeps, RunningNode } from './node.ts'
import { runCommon, withPorts } from './node.ts'
import { federationHandler } from './operations/diagnostics/federation-handler.ts'
import { serverRestartRole } from './operations/restart/server-role.ts'
import { handOverBeforeStop, leaveRaft } from './raft/leave.ts'
import { openRaft } from './raft/open.ts'
import { ownInstances } from './reads/own-instances.ts'
import { ResultTable } from './reads/table/table.ts'
import { openAgentless } from './server/agentless/open.ts'
import { openChecker } from './server/agentless/open-checker.ts'
import { openServerBackups } from './server/backup/open.ts'
import { recordHistory, serveHistory } from './server/history/open.ts'
import { healthMetricsDuty } from './server/leader/health-metrics.ts'
import { keyExpiryDuty } from './server/leader/kv-expiry.ts'
import { openLeader } from './server/leader/open.ts'
import { openReplicas } from './server/replicas/open.ts'
import { openSites } from './server/sites.ts'
import { openUseRecord } from './server/use/open.ts'
import { openReadWorkers } from './server/workers/open.ts'
import { startMonitors } from './server-monitors.ts'
import { bindPort, servePort } from './server-port.ts'

export interface ServerDeps extends NodeDeps {
  /** Initial Raft configuration of a new cluster, identical on all its servers. By default a server starts alone. */
  cluster?: Server[]
}

export async function startServer(deps: ServerDeps): Promise<RunningNode> {
  const { host, tls, grpc, reloads, disposables } = deps
  const { datacenter, primaryDatacenter, bindAddr } = deps.config
  const secondary = datacenter === primaryDatacenter ? undefined : await import('./server/leader/secondary.ts')

  // Replicated state and membership.
  const port = await bindPort(deps)
  const bound = withPorts(deps, { server: port.address.port })
  const raft = await openRaft(bound, peersHost({ host, tls, datacenter, bindAddr }), deps.cluster)
  const { journal, statusChanges } = recordHistory(bound, raft)
  raft.start()
  const restoredAt = trackRestores(raft.store)
  const federation = bound.config.connect.gatewayFederation
    ? (await import('./mesh/wan-federation/open.ts')).openFederation(bound, raft.store)
    : undefined
  const pools = await openPools(bound, federation?.gossip, identityTags(raft))
  announceIdentity(raft, pools)
  raft.identity.onRefused = pools.reportOtherCluster
  pools.lanServers().forEach(raft.updatePeer)
  pools.onMember('lan', (_, member) => {
    if (member.tags.role !== 'consul') return
    // The end of a former name must not replace the server's address.
    if (member.status === 'alive' && member.foreign === undefined) raft.updatePeer(member)
    else pools.lanServers().forEach(raft.updatePeer)
  })
  const agent = withPorts(bound, pools.ports)

  // RPC dispatch, and the state outside the store that its methods need.
  const supported = supportedFeatures(datacenter, pools)
  const results = new ResultTable(host)
  const forwarding = openForwarding(agent, { raft, pools, results, features: supported, federation })
  const acls = openServerAcls(agent, { raft, pools, forwarding }, secondary?.secondaryResolvers)
  const { resolveToken, internalToken } = acls
  const hasProxy = (name: string) => raft.store.read((txn) => nodeHasProxy(txn, name))
  const features = makeFeatureGate({ datacenter, pools, supported, resolveToken, hasProxy })
  const writeQueues = makeWriteQueues(host)
  const streams = openPeeringStreams(agent, { raft, pools, features, serialize: writeQueues.peering })
  const keyExpiry = disposables.adopt(keyExpiryDuty(agent, raft), (duty) => duty.end())
  const agentless = await openAgentless(agent, { raft, pools, features, resolveToken })
  const rpc = openDispatch(agent, {
    port,
    raft,
    pools,
    forwarding,
    acls,
    features,
    statusChanges,
    writeQueues,
    streams,
    keyExpiry,
    agentless,
    validateExtension,
  })
  const { dispatch } = rpc
  const snapshots = new Snapshots(agent, { raft, pools, forwarding, acls })
  const peering = openPeeringControl(agent, { raft, acls, rpc, streams })
  if (federation !== undefined) disposables.adopt(federation.watchGateways(dispatch, internalToken), stop)
  const use = openUseRecord(agent, { raft, pools, forwarding, acls, dispatch })

  // What a client agent has too: local services and checks, caches, and the backend of the listeners.
  const node = await runCommon(agent, {
    pools,
    results,
    caller: rpc.gate.forOwnCalls(reloadableLimit(agent.config, host, reloads.onReload)),
    snapshot: snapshots.call,
    servers: forwarding.calls,
    useDestination: use.destination,
    resolveToken,
    features,
    writes: forwarding.writes,
    knowsLeader: () => raft.replica.role().leader !== null,
    roleInfo: () => ({
      kind: 'server',
      raft: raft.replica.status(),
      datacenters: forwarding.router.datacenters().length || 1,
    }),
    clusterSize: clusterSize({
      datacenter,
      caller: dispatch,
      token: internalToken,
      lanMembers: pools.lanMembers,
      balances: agent.config.xdsLoadBalancing,
    }),
    leaveCluster: (leaveGossip) =>
      leaveRaft({
        host,
        raft,
        leaveGossip,
        stopHoldingRequests: () => dispatch.stopHolding(),
        drainMs: drainTime(agent.config, pools),
        log: host.log.named('server'),
      }),
  })
  const { backend, local } = node
  const status = statusOf(raft.replica)
  const { nodeName } = agent.config
  backend.ownInstances = ownInstances({ datacenter, nodeName, own: local.own, isCutOff: () => isCutOff(host, status) })
  disposables.defer(raft.store.onReplace(node.cache.expire))

  // The leader's duties, and the RPC handlers, many of which call them.
  const backups = await openServerBackups(agent, { raft, pools, snapshots, local, internalToken })
  const replicas = openReplicas(agent, { raft, snapshots, pools, forwarding, acls, dispatch })
  const history = await serveHistory(agent, { raft, pools, authorize: acls.authorize, journal })
  const sites = openSites(agent, { raft, pools, dispatch, features, acls })
  const duties = [
    disposables.adopt(peering.duty, stop),
    keyExpiry,
    agentless.duty,
    backups,
    history.duty,
    replicas.duty,
    ...sites.duties,
    disposables.adopt(healthMetricsDuty(agent, raft.store), stop),
    { start: local.leaderChanged, stop() {} },
  ]
  // A server that is added to a running cluster hears of no election.
  raft.replica.onRole((role) => role.leader !== null && !role.leading && local.readmitted())
  const ownStats = () => rpc.condition.stats()
  const enrollment =
    agent.enrollment &&
    (await import('./enrollment/handlers.ts')).openServerEnrollment(agent, agent.enrollment, {
      raft,
      pools,
      acls,
      dispatch,
      forwarding,
      local,
    })
  if (enrollment !== undefined) duties.push(enrollment.duty)
  const leaderDeps = { raft, pools, forwarding, dispatch, ownStats, writeQueues, internalToken, duties, enrollment }
  const leader = openLeader(agent, leaderDeps, secondary)
  snapshots.afterRestore(() => {
    use.noteRestore()
    return leader.reassert()
  })
  agentless.attach(leader)
  const handlers = {
    ...serverHandlers(agent, { raft, snapshots, pools, forwarding, acls, rpc, leader, agentless, self: backend.self }),
    ...federationHandler(agent, { pools, acls, dispatch, leader }),
    ...peering.handlers,
    ...agentless.handlers,
    ...history.handlers,
    ...replicas.handlers,
    ...sites.handlers,
    ...use.handlers,
    ...(enrollment?.handlers ?? unenrolledHandlers(nodeName, acls.authorize)),
  }
  dispatch.register(handlers, agentless.immediateHandlers)
  startMonitors(agent, { raft, pools, leader })
  const restartRole = serverRestartRole(agent, { raft, pools, pool: forwarding.pool, rpc })
  await openChecker(agent, { caller: dispatch, token: () => serverManagementToken(raft.store) })
  await pools.resume()

  // Remote callers are let in last, so that at shutdown they are shut out before the components that serve them stop.
  const services = grpcServices(agent, { raft, pools, rpc, resolveToken })
  grpc.add(services.publicMethods)
  const subscriptions = servePort(agent, { port, raft, pools, forwarding, acls, features, rpc, snapshots, services })
  const workers = openReadWorkers(agent, { raft, backend, dispatch, restoredAt })
  disposables.defer(() => workers?.stop())
  agent.restarts.add(workers)
  // With a leader, the log is durable, so a crash cannot leave the server with neither a log nor a permit.
  if (agent.enrollment) raft.replica.onRole(({ leader }) => leader !== null && void agent.enrollment!.spendPermit())
  if (raft.replica.status().lastIndex === 0)
    (await import('./server/founding.ts')).startFounding(agent, { raft, pools, pool: forwarding.pool })
  // The call waits for this server's election, and so for its own ACL token, without which its first sync would fail.
  if (agent.enrollment?.isOnlyServer() && raft.replica.status().lastIndex > 0)
    await dispatch.call('Operator.EnrolledNodes', { Token: internalToken }).catch(ignoreError('only the wait matters'))

  return {
    backend,
    workers,
    restartRole,
    opened() {
      node.opened()
      workers?.start()
    },
    joinAtStart: pools.joinAtStart,
    leave: node.leave,
    reportLastUses: () => node.reporter.reportLast()?.then(use.pushLast) ?? use.pushLast(),
    handOver: () => handOverBeforeStop({ host, raft, drain: () => dispatch.drain(), log: host.log.named('server') }),
    rejectRequests() {
      dispatch.stop()
      void subscriptions.stop()
      void workers?.stop()
      node.rejectRequests()
    },
  }
}

/** How long a leaving server keeps serving the agents that have not yet learned of it. */
function drainTime({ nodeName, leaveDrainTime }: RuntimeConfig, pools: Pools): Millis {
  return pools.lanMembers().some(({ name, status }) => name !== nodeName && status === 'alive') ? leaveDrainTime : 0
}
