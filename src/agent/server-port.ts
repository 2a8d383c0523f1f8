/** Binds a server's RPC port, and later connects each of its protocols to the component that serves it. */

import { close, stop } from '../base/disposables.ts'
import { storedNesting } from '../core/store/catalog/stored-nesting.ts'
import { withListenError } from '../host/net/listen-error.ts'
import { servingOlderAgents } from './acl/older-agents.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import type { FeatureGate } from './dispatch/feature-gate.ts'
import { bootstrapCaller } from './dispatch/handlers/bootstrap-handlers.ts'
import type { Snapshots } from './dispatch/handlers/snapshots.ts'
import type { OpenDispatch } from './dispatch/open.ts'
import type { ServerAcls } from './dispatch/server-acls.ts'
import type { Forwarding } from './dispatch/servers/forwarding.ts'
import { hasIdleServer } from './dispatch/servers/idle-server.ts'
import type { GrpcServices } from './mesh/grpc/open.ts'
import type { Pools } from './network/gossip/pools.ts'
import type { ServerPort } from './network/rpc/accept.ts'
import { bindServerPort, connsMaxOf } from './network/rpc/accept.ts'
import { serverPeers } from './network/server-peers.ts'
import { trustMesh } from './network/tls/mesh-roots.ts'
import type { NodeDeps } from './node.ts'
import type { RaftState } from './raft/open.ts'
import { namingOlderSyncs } from './server/older-syncs.ts'
import { otherClusterCheck } from './server/other-cluster.ts'
import type { Subscriptions } from './server/subscribe/serve.ts'
import { serveSubscriptions } from './server/subscribe/serve.ts'
import { memoryLimitBytes } from './telemetry/memory.ts'

/** Connections wait until `servePort`. */
export async function bindPort({ config, host, tls, reloads, disposables }: NodeDeps): Promise<ServerPort> {
  const bind = { host: config.bindAddr, port: config.ports.server }
  const connsOf = (settings: Pick<RuntimeConfig, 'rpcMaxConnsPerClient' | 'memoryLimitMb'>) => ({
    connsPerClientMax: settings.rpcMaxConnsPerClient,
    connsMax: connsMaxOf(memoryLimitBytes(host, settings.memoryLimitMb)),
  })
  const limits = { ...connsOf(config), handshakeMs: config.rpcHandshakeTimeout }
  reloads.onReload((fresh) => void Object.assign(limits, connsOf(fresh)))
  const binding = bindServerPort({ host, bind, limits, tls: tls.port, log: host.log.named('server').named('rpc') })
  const port = await withListenError('tcp', bind, binding).catch((error: Error) => {
    throw new Error(`Failed to start Consul server: Failed to start RPC layer: ${error.message}`, { cause: error })
  })
  return disposables.adopt(port, close)
}

interface Served {
  port: ServerPort
  raft: RaftState
  pools: Pools
  forwarding: Forwarding
  acls: ServerAcls
  features: FeatureGate
  rpc: OpenDispatch
  snapshots: Snapshots
  services: GrpcServices
}

export function servePort(
  { config, host, tls, carryOver, restarts, enrollment, disposables }: NodeDeps,
  served: Served,
): Subscriptions {
  const { port, raft, pools, forwarding, acls, features, rpc, snapshots, services } = served
  const { store, replica } = raft
  const wanMembers = () => pools.wan?.serf.members() ?? []
  const servers = () => wanMembers().concat(pools.lanServers())
  const log = host.log.named('server')
  const isOtherCluster = otherClusterCheck({ config, enrollment }, pools.cluster, replica)
  const subscriptions = serveSubscriptions({
    config,
    host: forwarding.dialer,
    store,
    replica,
    pool: forwarding.pool,
    router: forwarding.router,
    localTokens: forwarding.localTokens,
    resolveToken: acls.resolveToken,
    isOtherCluster,
    limited: rpc.gate,
    forwardedMethods: services.forwardedMethods,
    log,
  })
  if (config.connect.enabled && (config.autoConfig.signs || config.autoConfig.authorization !== undefined)) {
    disposables.adopt(trustMesh({ store, tls, carryOver, log }), stop)
  }
  const gate = namingOlderSyncs(rpc.gate, {
    named: (name) => pools.lan.serf.roster.named(name),
    members: () => wanMembers().concat(pools.lanMembers()),
  })
  const { call, peek } = servingOlderAgents(gate, () => features.onlyProconsul('templated-policies'))
  port.open({
    caller: {
      call,
      peek,
      largeWrites: {
        authorize: async (token) => acls.authorize(token),
        nextTick: () => host.scheduler.turn('requests'),
        storedNesting: (request) => store.read((txn) => storedNesting(txn, request)),
      },
      valueBytesMax: Math.max(config.kvMaxValueSize, config.txnMaxReqLen),
      markOf: subscriptions.markOf,
      isOtherCluster,
    },
    bootstrap: bootstrapCaller(rpc.gate, config),
    // Accepted without federation through gateways too, so that it can be enabled one server at a time.
    gossip: (conn) =>
      void import('./mesh/wan-federation/inbound.ts').then(
        ({ acceptGossip }) => acceptGossip({ host, tls, pool: pools.wan, log: log.named('rpc') }, conn),
        (error: Error) => conn.destroy(error),
      ),
    raft: raft.accept,
    snapshot: snapshots.call,
    grpc: subscriptions.accept,
    isServer: serverPeers(config, tls, servers),
    isServerAddress: (address) => servers().some(({ addr }) => addr === address),
    hasIdleServer: () =>
      hasIdleServer(
        forwarding.pool,
        pools.lanServers().filter(({ name }) => name !== config.nodeName),
        { knowsLeader: replica.role().leader !== null, waitingHandshakes: port.waitingHandshakes() },
      ),
  })
  for (const part of [port, subscriptions]) restarts.add(part)
  // Closed here as well as where it was bound, before the components above stop.
  disposables.adopt(port, close)
  return disposables.adopt(subscriptions, stop)
}
