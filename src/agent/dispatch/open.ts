/**
 * Assembles a server's RPC dispatch: the method table, the handlers, token resolution, forwarding, rate limits and
 * snapshots.
 */
import { type Disposables, stop } from '../../base/disposables.ts'
import type { Log } from '../../base/log.ts'
import { uuid } from '../../base/random.ts'
import { olderServer, serverCrashingOnUnknown } from '../../core/gossip/older-server.ts'
import { makeLockDelays } from '../../core/leader/lock-delay.ts'
import { healthHistoryMethods } from '../../core/methods/catalog/health-history.ts'
import { peeringReads, type StreamLookup } from '../../core/methods/peering/peering.ts'
import type { Env } from '../../core/methods/table.ts'
import type { Disk, Host } from '../../host/host.ts'
import { validateKeyPair } from '../../host/tls/key-pair.ts'
import type { AclReplicationStatus } from '../../model/acl/methods.ts'
import type { OperatorHealthReply } from '../../model/cluster/operator.ts'
import type { SnapshotCaller } from '../../model/cluster/snapshot.ts'
import type { Caller } from '../../model/rpc.ts'
import { makeChangeFeed } from '../acl/change-feed.ts'
import { aclHandlers } from '../acl/handlers.ts'
import type { WatchChanges } from '../acl/remote-resolver.ts'
import { authorizeWith, type ResolveToken } from '../acl/resolved-token.ts'
import { serverResolver } from '../acl/resolver.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import { loginHandlers } from '../login/handlers.ts'
import { makeValidators, type Validators } from '../login/validators.ts'
import type { RaftState } from '../raft/open.ts'
import { withGrpcMethods } from '../rpc/grpc-calls.ts'
import { makePool, type Pool } from '../rpc/pool.ts'
import { withSharedReads } from '../rpc/shared-reads.ts'
import { withBootstrapCalls } from '../tls/bootstrap-call.ts'
import type { AgentTls } from '../tls/tls.ts'
import { watchAclChanges } from './acl-watcher.ts'
import { bootstrapHandlers } from './bootstrap-handlers.ts'
import type { LeaderCa } from './ca-handlers.ts'
import { type Dispatch, makeDispatch } from './dispatch.ts'
import { type FeatureGate, makeFeatureGate } from './feature-gate.ts'
import { type HandlersDeps, serverHandlers } from './handlers.ts'
import { recordStatusChanges } from './health-history.ts'
import { makeKvRestores } from './kv-restore.ts'
import { type LocalTokens, makeLocalTokens } from './local-tokens.ts'
import { measuredCaller } from './measured-calls.ts'
import { methodTable } from './method-table.ts'
import { operatorHandlers } from './operator.ts'
import type { PendingWrites } from './pending-writes.ts'
import { type Admit, limitedServer } from './request-limits.ts'
import { type Router, type RouterDeps, runRouter } from './router.ts'
import { makeSnapshots } from './snapshots.ts'

/** Services of the leader, called only while this server leads. */
export interface Leader extends Pick<HandlersDeps, 'renewSession' | 'queueCoordinate'> {
  health(): Promise<OperatorHealthReply>
  aclReplication(): AclReplicationStatus
  ca: LeaderCa
  expiry: Env['expiry']
  /** Reruns the leader's initialization after a snapshot restore has replaced the state. */
  reassert(): Promise<void>
}

export interface OpenDispatchDeps extends Required<Pick<Env, 'validateExtension'>> {
  config: RuntimeConfig
  host: Host
  disk: Disk
  /** The agent's own tokens. */
  tokens: AgentTokens
  tls: Pick<AgentTls, 'secureBootstrap' | 'clientSettings'>
  /** Dials plaintext connections, before any TLS upgrade. */
  plainHost: Pick<Host, 'now' | 'dial'>
  raft: RaftState
  /** Absent with ACLs disabled. */
  pendingWrites: PendingWrites | undefined
  pools: Pools
  gateways?: RouterDeps['gateways']
  onReload: OnReload
  /** A function because the leader is created after the dispatch. Only called while this server leads. */
  leader(): Leader
  peering: HandlersDeps['peering']
  peeringStatus: StreamLookup
  log: Log
  disposables: Disposables
}

export interface OpenDispatch {
  dispatch: Dispatch
  /** `dispatch` behind `limits.request_limits` and, if enabled, per-call metrics. */
  limited: Caller
  admit: Admit
  snapshot: SnapshotCaller
  /** Connections to other servers. */
  pool: Pool
  router: Router
  features: FeatureGate
  localTokens: LocalTokens
  /** Resolves the tokens of callers. */
  resolveToken: ResolveToken
  /** The secret that this server uses for its internal requests. */
  serverSecret: string
}

export function openDispatch(deps: OpenDispatchDeps): OpenDispatch {
  const { config, host, disk, tokens, tls, raft, pools, onReload, leader, gateways, log, disposables } = deps
  const { store, replica } = raft
  const { datacenter } = config
  const methods = {
    ...methodTable(config, host),
    ...peeringReads(deps.peeringStatus),
    ...healthHistoryMethods(recordStatusChanges({ host, store, replica, disposables })),
  }
  const pool = disposables.adopt(withGrpcMethods(makePool(host), host), stop)
  const router = disposables.adopt(
    runRouter({ host, pools, area: 'wan', pool, gateways, log: log.named('manager') }),
    stop,
  )
  const call: Dispatch['call'] = (method, args, context) => dispatch.call(method, args, context)
  const serverSecret = uuid(host.random)
  log.secrets.hide(serverSecret)
  const aclLog = log.named('acl')
  const feed = disposables.adopt(makeChangeFeed(host, store), stop)
  const primary = { datacenter: config.primaryDatacenter, area: 'wan', host, pool, pools, router, log: aclLog } as const
  const watchChanges: WatchChanges = (onChanges) =>
    disposables.defer(
      watchAclChanges(primary, (changes) => {
        onChanges(changes)
        // This datacenter's client agents cache the primary's tokens too.
        feed.relay(changes)
      }),
    )
  const resolveToken = serverResolver({
    serverSecret,
    config,
    host,
    tokens,
    caller: { call },
    store,
    watchChanges,
    log: aclLog,
  })
  const authorize = authorizeWith(resolveToken)
  const operator = operatorHandlers({
    datacenter: config.datacenter,
    store,
    replica,
    authorize,
    members: () => pools.lanMembers(),
    health: () => leader().health(),
    log: log.named('operator'),
  })
  const validators = makeValidators(host, log.named('authmethod'))
  const features = makeFeatureGate({ datacenter, pools, resolveToken })
  const env = environment(deps, validators, features)
  const enabled = () => config.acl.enabled && env.tokens !== 'none'
  const localTokens = makeLocalTokens({ datacenter, store, replica, pool, enabled })
  const kvRestores = makeKvRestores({ host, store, replica, authorize })
  const handlers = serverHandlers({
    restoreKeys: kvRestores.restore,
    config,
    host,
    replica,
    store,
    pools,
    operator,
    authorize,
    acl: aclHandlers({
      config,
      host,
      disk,
      store,
      replica,
      resolveToken,
      feed,
      replication: () => leader().aclReplication(),
      log: aclLog,
    }),
    login: loginHandlers({
      primaryDatacenter: config.primaryDatacenter,
      host,
      store,
      replica,
      validators,
      env,
      call,
      log: log.named('login'),
    }),
    bootstrap: bootstrapHandlers({
      config,
      store,
      replica,
      pools,
      validators,
      env,
      authorize,
      tlsSettings: tls.clientSettings,
      ca: () => leader().ca,
    }),
    ca: () => leader().ca,
    peering: deps.peering,
    renewSession: (session) => leader().renewSession(session),
    queueCoordinate: (coordinate) => leader().queueCoordinate(coordinate),
    datacenters: () => router.datacenters(),
    call,
  })
  const dispatch: Dispatch = disposables.adopt(
    makeDispatch({
      host,
      config,
      methods,
      handlers,
      store,
      replica,
      resolveToken,
      router,
      features,
      env,
      log,
      pendingWrites: deps.pendingWrites,
      kvRestores,
      localTokens,
      pool: withSharedReads(withBootstrapCalls(pool, { host: deps.plainHost, tls, datacenter }), host),
    }),
    stop,
  )
  const snapshot = makeSnapshots({
    ...raft,
    config,
    host,
    router,
    authorize,
    localTokens,
    incompatibleServer: () => serverCrashingOnUnknown(pools.lanMembers()),
    reassert: () => leader().reassert(),
    log: log.named('snapshot'),
  })
  const leads = () => replica.role().leading
  const measured = measuredCaller(dispatch, { host, config, methods, onReload, leads })
  const limited = limitedServer(measured, {
    host,
    methods,
    onReload,
    leads,
    limits: config.requestLimits,
    log: log.named('limits'),
  })
  const { admit } = limited
  return { dispatch, limited, admit, snapshot, pool, router, features, localTokens, resolveToken, serverSecret }
}

/** Builds the environment of write methods: everything that they need besides the state. */
function environment(
  { config, host, tokens, raft, pools, leader, log, disposables, validateExtension }: OpenDispatchDeps,
  { check: validateAuthMethod }: Validators,
  features: FeatureGate,
): Env {
  const lockDelays = makeLockDelays()
  raft.replica.onReplaced(() => lockDelays.step(host.now(), { kind: 'restored' }))
  disposables.defer(raft.store.onCommit(({ changes }) => lockDelays.step(host.now(), { kind: 'commit', changes })))
  return {
    get now() {
      return host.date()
    },
    uuid: () => uuid(host.random),
    lockDelayed: (key) => lockDelays.delayed(host.now(), key),
    get expiry() {
      return leader().expiry
    },
    datacenter: config.datacenter,
    node: config.nodeName,
    sessionTtlMin: config.sessionTtlMin,
    get tokens() {
      if (config.datacenter === config.primaryDatacenter) return 'all'
      return config.acl.tokenReplication && tokens.get('replication') !== '' ? 'local' : 'none'
    },
    olderServer: () => olderServer(pools.lanMembers()),
    featureRefusal: features.refusal,
    envoyOverridesUnrestricted: config.acl.envoyOverridesUnrestricted === true,
    validateKeyPair,
    validateAuthMethod,
    validateExtension,
    warn: (text) => log.warn(text),
  }
}
