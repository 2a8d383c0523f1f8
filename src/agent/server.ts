/**
 * Assembles a server: the server RPC port, Raft and the state store, gossip, RPC dispatch, the node's own services and
 * checks, and the leader's duties. Components stop in reverse start order.
 */

import { close, stop } from '../base/disposables.ts'
import type { Log } from '../base/log.ts'
import type { SerfMember } from '../core/gossip/serf.ts'
import { serverOf } from '../core/leader/autopilot.ts'
import type { Server } from '../core/raft/messages.ts'
import { storedNesting } from '../core/store/catalog/stored-nesting.ts'
import { withListenError } from '../host/net/listen-error.ts'
import type { SecureConn } from '../host/tls/secure-conn.ts'
import type { RegisterRequest } from '../model/catalog/catalog.ts'
import { servingOlderAgents } from './acl/older-agents.ts'
import { openServerBackups } from './backup/open.ts'
import { bootstrapCaller } from './dispatch/bootstrap-handlers.ts'
import { openDispatch } from './dispatch/open.ts'
import { trackPendingWrites } from './dispatch/pending-writes.ts'
import { limitedCaller, reloadableLimit } from './dispatch/rate-limit.ts'
import { trackRestores } from './dispatch/reads.ts'
import { measureUsage } from './dispatch/usage-metrics.ts'
import { openPools } from './gossip/pools.ts'
import { watchLaterVersions } from './later-versions.ts'
import { openLeader } from './leader/open.ts'
import { type NodeDeps, type RunningNode, runCommon } from './node.ts'
import { watchOlderServers } from './older-servers.ts'
import { openPeeringControl } from './peering/control.ts'
import { peeringStreams } from './peering/streams.ts'
import { leaveRaft } from './raft/leave.ts'
import { openRaft } from './raft/open.ts'
import { bindServerPort, type ServerPort } from './rpc/accept.ts'
import { serverPeers } from './server-peers.ts'
import { serveSubscriptions } from './subscribe/serve.ts'
import { watchCaExpiry } from './telemetry/ca-expiry.ts'
import { peersHost } from './tls/dial.ts'
import { trustMesh } from './tls/mesh-roots.ts'
import { CONSUL_API_VERSION } from './version.ts'
import { openReadWorkers } from './workers/open.ts'
import { clusterSize } from './xds/cluster-size.ts'
import { validateExtension } from './xds/methods.ts'

export interface ServerDeps extends NodeDeps {
  /**
   * Initial Raft configuration of a new cluster, identical on all its servers. If omitted, a bootstrapping server
   * starts alone.
   */
  cluster?: Server[]
}

export async function startServer(deps: ServerDeps): Promise<RunningNode> {
  const { host, disk, tokens, tls, signer, reloads, disposables } = deps
  const log = host.log.named('server')
  const port = disposables.adopt(await bindPort(deps, log), close)
  const withPort = { ...deps.config, ports: { ...deps.config.ports, server: port.address.port } }
  /** A placeholder until the gossip pools are open: Raft dials its peers before then. */
  let wanMembers = (): SerfMember[] => []
  const direct = peersHost({ host, tls, datacenter: withPort.datacenter, members: () => wanMembers() })
  const opened = await openRaft({ ...deps, host: direct, config: withPort, log })
  const federation = withPort.connect.gatewayFederation
    ? (await import('./wan-federation/open.ts')).openFederation({ ...deps, store: opened.store, log })
    : undefined
  const peers = { ...direct, tunnel: federation?.tunnel }
  const restoredAt = trackRestores(opened.store)
  const pendingWrites = withPort.acl.enabled ? trackPendingWrites(opened.store, opened.replica) : undefined
  const raft = { ...opened, replica: { ...opened.replica, propose: (pendingWrites ?? opened.replica).propose } }
  const pools = await openPools({ ...deps, config: withPort, wanTunnel: federation?.gossip })
  // With federation through gateways, only this datacenter's servers are dialed directly.
  if (federation === undefined) wanMembers = () => pools.wan?.serf.members() ?? []
  const config = { ...withPort, ports: { ...withPort.ports, ...pools.ports } }
  pools.lanMembers().forEach(raft.updateAddress)
  pools.onMember('lan', (_, member) => raft.updateAddress(member))
  const common = { config, host, disk, tokens, signer, raft, pools, log, disposables }
  const { onReload } = reloads
  const calls = openDispatch({
    ...common,
    host: peers,
    plainHost: host,
    gateways: federation,
    validateExtension,
    tls,
    pendingWrites,
    onReload,
    leader: () => leader,
    peering: () => peeringControl.handlers,
    peeringStatus: (id) => streams.view(id),
  })
  const peeringControl = openPeeringControl({
    ...common,
    ...raft,
    ...calls,
    log: host.log.named('peering'),
    withoutStream: (id, write) => streams.withoutStream(id, write),
  })
  deps.grpc.add(peeringControl.methods)
  deps.grpc.acceptPeers(peeringControl.credentialsFor)
  const { dispatch, snapshot, pool, router, resolveToken, serverSecret: internalToken } = calls
  const streams = peeringStreams({
    config,
    host,
    ...raft,
    serialize: dispatch.serialize,
    log: host.log.named('peering'),
    keepsPorts: () => calls.features.refusal({ feature: 'service-ports' }) === undefined,
    isMixed: () => !calls.features.onlyProconsul('cluster-peering'),
    nameOf: (address) =>
      pools.lanMembers().find((each) => serverOf(each, config.datacenter)?.address === address)?.name ?? '',
  })
  deps.grpc.add(streams.methods)
  if (federation !== undefined) disposables.adopt(federation.watchGateways(dispatch, internalToken), stop)
  const { backend, cache, local, rejectRequests } = await runCommon({
    ...deps,
    config,
    pools,
    snapshot,
    resolveToken,
    features: calls.features,
    caller: limitedCaller(calls.limited, host, reloadableLimit(config, host, onReload)),
    roleInfo: () => ({ kind: 'server', raft: raft.replica.status(), datacenters: router.datacenters().length || 1 }),
    clusterSize: clusterSize({
      datacenter: config.datacenter,
      caller: dispatch,
      token: internalToken,
      lanMembers: pools.lanMembers,
    }),
    leave,
  })
  const { updateCheck } = local.self
  const backups = await openServerBackups({
    ...common,
    members: pools.lanMembers,
    snapshot,
    internalToken,
    updateCheck,
    onReload,
  })
  const leader = openLeader({
    ...common,
    dispatch,
    internalToken,
    pool,
    onReload,
    streams,
    backups,
    onLead: local.leaderChanged,
  })
  const { store } = raft
  disposables.defer(store.onReplace(cache.expire))
  const activeRoot = () => store.read((txn) => [...txn.prefix('ca-roots', '')].find(({ Active }) => Active))
  disposables.defer(watchCaExpiry(host, activeRoot, config.telemetry.certificate))
  const { datacenter } = config
  const members = pools.lanMembers
  disposables.defer(
    measureUsage({
      host,
      datacenter,
      version: CONSUL_API_VERSION,
      store,
      caller: dispatch,
      members,
      health: leader.healthSummary,
      token: internalToken,
    }),
  )
  // The RPC port opens last (below), so that at shutdown remote callers are shut out before the components that serve
  // them stop.
  disposables.defer(watchLaterVersions({ host, pools, replica: raft.replica, log }))
  disposables.defer(watchOlderServers({ datacenter, pools, host, store, onLeader: raft.replica.onRole, log }))
  const serviceDeps = { ...common, ...raft, ...calls, log: host.log.named('grpc-api') }
  deps.grpc.add(async () => (await import('./grpc/services.ts')).publicMethods(serviceDeps))
  const forwardedMethods = async () => (await import('./grpc/services.ts')).forwardedMethods(serviceDeps)
  const subscriptions = serveSubscriptions({
    ...common,
    host: peers,
    ...raft,
    ...calls,
    forwardedMethods,
  })
  if (config.connect.enabled && (config.autoConfig.signs || config.autoConfig.authorization !== undefined)) {
    disposables.adopt(trustMesh({ store, replica: raft.replica, tls, log }), stop)
  }
  const bootstrap = bootstrapCaller(calls.limited, config)
  // Accepted without federation through gateways too, so that it can be enabled one server at a time.
  const gossip = (conn: SecureConn) =>
    void import('./wan-federation/inbound.ts').then(
      ({ acceptGossip }) => acceptGossip({ host, tls, pool: pools.wan, log: log.named('rpc') }, conn),
      (error: Error) => conn.destroy(error),
    )
  const served = servingOlderAgents(calls.limited, () => calls.features.onlyProconsul('templated-policies'))
  const caller = {
    ...served,
    largeWrites: {
      authorize: async (token: string) => (await resolveToken(token)).authorizer,
      nextTick: () => new Promise<void>(host.soon),
      storedNesting: (request: RegisterRequest) => store.read((txn) => storedNesting(txn, request)),
    },
    valueBytesMax: Math.max(config.kvMaxValueSize, config.txnMaxReqLen),
  }
  const isServer = serverPeers(config, tls, () => [...(pools.wan?.serf.members() ?? []), ...members()])
  port.open({ caller, bootstrap, gossip, raft: raft.accept, snapshot, grpc: subscriptions.accept, isServer })
  disposables.adopt(port, close)
  disposables.adopt(subscriptions, stop)
  const workers = openReadWorkers({ ...deps, config, raft, backend, restoredAt, onReload, isReady: dispatch.isReady })
  disposables.defer(() => workers?.stop())

  async function leave(): Promise<void> {
    log.info('server starting leave')
    local.leaving()
    const leaveGossip = () => pools.leave().then(local.flush)
    const hasOtherMembers = members().some(({ name, status }) => name !== config.nodeName && status === 'alive')
    const { stopHolding: stopHoldingRequests } = dispatch
    await leaveRaft({
      host,
      raft,
      leaveGossip,
      stopHoldingRequests,
      drainMs: hasOtherMembers ? config.leaveDrainTime : 0,
      log,
    })
  }

  return {
    backend,
    workers,
    opened() {
      local.start()
      workers?.start()
    },
    joinAtStart: pools.joinAtStart,
    leave,
    rejectRequests() {
      dispatch.stop()
      void subscriptions.stop()
      void workers?.stop()
      rejectRequests()
    },
  }
}

function bindPort({ config, host, tls, reloads }: ServerDeps, log: Log): Promise<ServerPort> {
  const bind = { host: config.bindAddr, port: config.ports.server }
  const limits = { connsPerClientMax: config.rpcMaxConnsPerClient, handshakeMs: config.rpcHandshakeTimeout }
  reloads.onReload((fresh) => {
    limits.connsPerClientMax = fresh.rpcMaxConnsPerClient
  })
  return withListenError(
    'tcp',
    bind,
    bindServerPort({ host, bind, limits, tls: tls.port, log: log.named('rpc') }),
  ).catch((error: Error) => {
    throw new Error(`Failed to start Consul server: Failed to start RPC layer: ${error.message}`, { cause: error })
  })
}
