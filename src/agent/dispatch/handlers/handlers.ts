/**
 * The table of RPC handlers: the methods that use the server's runtime state instead of only the state store. Those for
 * Raft status, datacenters, coordinates, events and session renewal are here.
 */

import type { RecentCallers } from '../../../base/metrics/callers.ts'
import { datacenterMaps, datacentersByDistance } from '../../../core/gossip/servers.ts'
import { coordinateUpdate } from '../../../core/methods/catalog/coordinate.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import { renewal } from '../../../core/methods/kv/session.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { AclReplicationStatus } from '../../../model/acl/methods.ts'
import type { NodeCoordinate } from '../../../model/catalog/coordinate.ts'
import type { OperatorHealthReply } from '../../../model/cluster/operator.ts'
import type { Session } from '../../../model/kv/session.ts'
import type { Self } from '../../../serve/backend.ts'
import { aclHandlers } from '../../acl/handlers.ts'
import { loginHandlers } from '../../acl/login/handlers.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { fireUserEvent } from '../../network/gossip/user-events.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import type { RaftState } from '../../raft/open.ts'
import type { OpenDispatch } from '../open.ts'
import type { Handlers } from '../routing.ts'
import type { ServerAcls } from '../server-acls.ts'
import type { Forwarding } from '../servers/forwarding.ts'
import { clusterTop } from '../top/cluster-top.ts'
import { confirmLeadership } from '../writes/confirm-leadership.ts'
import { bootstrapHandlers } from './bootstrap-handlers.ts'
import { caHandlers, type LeaderCa } from './ca-handlers.ts'
import { skipEntryHandlers } from './entry-steps.ts'
import { operatorHandlers } from './operator.ts'
import { type ReviveLease, renewalBatchHandler } from './renewal-batch.ts'
import type { Snapshots } from './snapshots.ts'

/** Services of the leader, called only while this server leads. */
export interface Leader {
  /** See `LeaderTimers.renew`. */
  renewSession(session: Session): Promise<unknown> | undefined
  /** Queues a coordinate for the next batch update. */
  queueCoordinate(coordinate: NodeCoordinate): void
  health(): Promise<OperatorHealthReply>
  /** @returns false if no missing server has that name or ID */
  dismissServer(name: string): Promise<boolean>
  aclReplication(): AclReplicationStatus
  ca: LeaderCa
}

export interface HandlersDeps {
  config: RuntimeConfig
  host: Host
  disk: Disk
  callers: RecentCallers
  tls: Pick<AgentTls, 'clientSettings'>
}

interface HandlingServer {
  raft: RaftState
  snapshots: Snapshots
  pools: Pools
  forwarding: Pick<Forwarding, 'router' | 'calls'>
  acls: ServerAcls
  rpc: OpenDispatch
  leader: Leader
  agentless: { reviveLease: ReviveLease | undefined }
  self: Pick<Self, 'diagnostics' | 'denials'>
}

/** The handlers that belong to no feature. */
export function serverHandlers({ config, host, disk, tls, callers }: HandlersDeps, components: HandlingServer) {
  const { raft, snapshots, pools, forwarding, acls, rpc, leader } = components
  const { datacenter, primaryDatacenter } = config
  const { store, replica } = raft
  const { resolveToken, authorize, feed } = acls
  const { env, validators } = rpc
  const { call } = rpc.dispatch
  const { ca, health, dismissServer, aclReplication: replication } = leader
  const log = host.log.named('server')
  const members = pools.lanServers
  const gossipPools = pools.wan === undefined ? [pools.lan.serf] : [pools.lan.serf, pools.wan.serf]
  const loadKeyring = lazyModule(() => import('./keyring-handlers.ts'))
  const loadDenials = lazyModule(() => import('../top/cluster-denials.ts'))
  const topDeps = {
    host,
    nodeName: config.nodeName,
    callers,
    resolveToken,
    pool: forwarding.calls,
    servers: pools.lanServers,
  }
  return {
    ...operatorHandlers({
      datacenter,
      store,
      replica,
      authorize,
      members,
      health,
      dismissServer,
      log: log.named('operator'),
    }),
    ...skipEntryHandlers({ datacenter, host, raft, snapshots, pool: forwarding.calls, members, authorize, log }),
    ...aclHandlers({ config, host, disk, store, replica, resolveToken, feed, replication, log: log.named('acl') }),
    ...loginHandlers({ primaryDatacenter, host, store, replica, validators, env, call, log: log.named('login') }),
    ...bootstrapHandlers({ config, store, replica, pools, validators, env, authorize, ca, tls }),
    ...caHandlers({ config, authorize, ca }),
    'Agentless.ExtendAll': renewalBatchHandler(rpc.gate, callers, components.agentless.reviveLease),
    'KVS.Restore': rpc.kvRestores.restore,
    'Operator.Diagnose': async (request) => ({
      Report: JSON.stringify(await components.self.diagnostics.report(request)),
    }),
    'Operator.Denials': async (args) =>
      (await loadDenials()).denialsOfServers({ ...topDeps, ownDenials: components.self.denials }, args),
    'Operator.Top': (args) => clusterTop(topDeps, args),
    'Status.Ping': () => ({}),
    'Status.Leader': () => replica.role().leader?.address ?? '',
    'Status.Peers': () => raft.seed.reportedPeers(),
    'Status.RaftStats': () => raft.seed.addTo(rpc.condition.stats()),
    async 'Internal.EventFire'({ Name, Payload, Token }) {
      requirePermission(await authorize(Token), 'event', 'write', Name)
      await fireUserEvent(pools, Name, Payload ?? new Uint8Array(0))
      return { Index: 0, LastContact: 0, KnownLeader: replica.role().leader !== null }
    },
    async 'Internal.KeyringOperation'(args) {
      const keyringDeps = { datacenter, pools, datacenters: () => forwarding.router.datacenters(), call }
      const { keyringOperation } = await loadKeyring()
      return keyringOperation(keyringDeps, args, await authorize(args.Token))
    },
    async 'Coordinate.Update'(args) {
      const authorizer = await authorize(args.Token)
      leader.queueCoordinate(store.read((txn) => coordinateUpdate(txn, args, pools.coordinate(), authorizer)))
      return {}
    },
    'Catalog.ListDatacenters': () => datacentersByDistance(datacenter, gossipPools),
    'Coordinate.ListDatacenters': () => datacenterMaps({ wan: pools.wan?.serf }, `${config.nodeName}.${datacenter}`),
    async 'Session.Renew'(args) {
      const authorizer = await authorize(args.Token)
      for (;;) {
        const found = store.read((txn) => renewal(txn, args, authorizer))
        const session = found.Sessions?.[0]
        const expiry = session && leader.renewSession(session)
        // Consul leaves the leader metadata empty in this response.
        if (expiry === undefined) return { ...found, LastContact: 0, KnownLeader: false }
        await expiry
        // If the leadership was lost meanwhile, the next leader may still commit the expiry.
        await confirmLeadership(replica)
      }
    },
  } satisfies Partial<Handlers>
}
