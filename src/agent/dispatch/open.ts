/**
 * Assembles a server's RPC dispatch: the method table, the handlers, token resolution, forwarding, rate limits and
 * snapshots.
 */
import { type Ends, stop } from '../../base/ends.ts'
import type { Log } from '../../base/log.ts'
import { uuid } from '../../base/random.ts'
import { endsAtUnknown, olderServer } from '../../core/gossip/older-server.ts'
import { makeLockDelays } from '../../core/leader/lock-delay.ts'
import { aclOff } from '../../core/methods/acl.ts'
import { answeringTokens } from '../../core/methods/acl-token.ts'
import { connectOff } from '../../core/methods/connect-ca.ts'
import { methods as allMethods } from '../../core/methods/index.ts'
import { listingAsks } from '../../core/methods/kv.ts'
import type { Env } from '../../core/methods/table.ts'
import type { Disk, Host } from '../../host/host.ts'
import { keyPairFault } from '../../host/tls/key-pair.ts'
import type { AclReplicationStatus } from '../../model/acl-methods.ts'
import type { OperatorHealthReply } from '../../model/operator.ts'
import type { Caller } from '../../model/rpc.ts'
import type { SnapshotCaller } from '../../model/snapshot.ts'
import { aclActs } from '../acl/acts.ts'
import { makeChangeFeed } from '../acl/change-feed.ts'
import { serverRights } from '../acl/open.ts'
import type { WatchChanges } from '../acl/remote-rights.ts'
import { authorizeBy, type FindRights } from '../acl/rights.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import { loginActs } from '../login/acts.ts'
import { makeVouchers, type Vouchers } from '../login/vouchers.ts'
import type { RaftState } from '../raft/open.ts'
import { alsoByGrpc } from '../rpc/grpc-calls.ts'
import { makePool, type Pool } from '../rpc/pool.ts'
import { withFirstCalls } from '../tls/first-call.ts'
import type { AgentTls } from '../tls/tls.ts'
import { watchAclChanges } from './acl-watcher.ts'
import { type ActsParts, serverActs } from './acts.ts'
import type { LeadersAuthority } from './authority-acts.ts'
import { type Dispatch, makeDispatch } from './dispatch.ts'
import { firstActs } from './first-acts.ts'
import { measuredCaller } from './measured-calls.ts'
import { operatorActs } from './operator.ts'
import type { PendingWrites } from './pending-writes.ts'
import { limitedServer } from './request-limits.ts'
import { type Router, runRouter } from './router.ts'
import { makeSnapshots } from './snapshots.ts'

/** Services of the leader, called only while this server leads. */
export interface Leader extends Pick<ActsParts, 'renew' | 'gather'> {
  health(): OperatorHealthReply
  aclReplication(): AclReplicationStatus
  authority: LeadersAuthority
  /** Reruns the leader's initialization after a snapshot restore has replaced the state. */
  reassert(): Promise<void>
}

export interface DispatchParts {
  config: RuntimeConfig
  host: Host
  disk: Disk
  /** The agent's own tokens. */
  tokens: AgentTokens
  tls: Pick<AgentTls, 'secureFirst' | 'told'>
  /** Dials plaintext connections, before any TLS upgrade. */
  plainHost: Pick<Host, 'now' | 'dial'>
  raft: RaftState
  /** Absent with ACLs disabled. */
  pendingWrites: PendingWrites | undefined
  pools: Pools
  onReload: OnReload
  /** A function because the leader is created after the dispatch. Only called while this server leads. */
  leader(): Leader
  log: Log
  ends: Ends
}

export interface OpenDispatch {
  dispatch: Dispatch
  /** `dispatch` behind `limits.request_limits` and, if enabled, per-call metrics. */
  limited: Caller
  snapshot: SnapshotCaller
  /** Connections to other servers. */
  pool: Pool
  router: Router
  /** Resolves the tokens of callers. */
  rights: FindRights
  /** The secret that this server uses for its internal requests. */
  own: string
}

export function openDispatch(deps: DispatchParts): OpenDispatch {
  const { config, host, disk, tokens, tls, raft, pools, onReload, leader, log, ends: disposables } = deps
  const { store, replica } = raft
  const { datacenter, nodeName } = config
  const methods = {
    ...allMethods,
    ...(!config.connect.enabled && connectOff),
    ...(config.acl.enabled ? answeringTokens({ ...config.acl, datacenter, nodeName, now: host.date }) : aclOff),
    ...(config.acl.keyListPolicy && listingAsks),
  }
  const pool = disposables.adopt(alsoByGrpc(makePool(host), host), stop)
  const router = disposables.adopt(runRouter({ host, pools, area: 'wan', pool, log: log.named('manager') }), stop)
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
  const resolveToken = serverRights({
    own: serverSecret,
    config,
    host,
    tokens,
    caller: { call },
    store,
    watchChanges,
    log: aclLog,
  })
  const authorize = authorizeBy(resolveToken)
  const operator = operatorActs({
    datacenter: config.datacenter,
    ...{ store, replica, authorize },
    members: () => pools.lanMembers(),
    health: () => leader().health(),
    log: log.named('operator'),
  })
  const validators = makeVouchers(host, log.named('authmethod'))
  const env = environment(deps, validators)
  const handlers = serverActs({
    ...{ config, host, replica, store, pools, operator, authorize },
    acl: aclActs({
      config,
      host,
      disk,
      store,
      replica,
      find: resolveToken,
      feed,
      replication: () => leader().aclReplication(),
      log: aclLog,
    }),
    login: loginActs({
      primaryDatacenter: config.primaryDatacenter,
      ...{ host, store, replica, vouchers: validators, env, call, log: log.named('login') },
    }),
    first: firstActs({
      ...{ config, store, replica, pools, vouchers: validators, env, authorize, told: tls.told },
      authority: () => leader().authority,
    }),
    authority: () => leader().authority,
    renew: (session) => leader().renew(session),
    gather: (coordinate) => leader().gather(coordinate),
    datacenters: () => router.datacenters(),
    call,
  })
  const dispatch: Dispatch = disposables.adopt(
    makeDispatch({
      ...{ host, config, methods, acts: handlers, store, replica, rights: resolveToken, router, env, log },
      pendingWrites: deps.pendingWrites,
      pool: withFirstCalls(pool, { host: deps.plainHost, tls, datacenter }),
    }),
    stop,
  )
  const snapshot = makeSnapshots({
    ...{ ...raft, config, host, router, authorize },
    endsAtUnknown: () => endsAtUnknown(pools.lanMembers()),
    reassert: () => leader().reassert(),
    log: log.named('snapshot'),
  })
  const leads = () => replica.role().leading
  const measured = measuredCaller(dispatch, { host, config, methods, onReload, leads })
  const limited = limitedServer(measured, {
    ...{ host, methods, onReload, leads, limits: config.requestLimits, log: log.named('limits') },
  })
  return { dispatch, limited, snapshot, pool, router, rights: resolveToken, own: serverSecret }
}

/** Builds the environment of write methods: everything that they need besides the state. */
function environment(
  { config, host, tokens, raft, pools, log, ends: disposables }: DispatchParts,
  { fault: authMethodFault }: Vouchers,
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
    datacenter: config.datacenter,
    node: config.nodeName,
    sessionTtlMin: config.sessionTtlMin,
    get tokens() {
      if (config.datacenter === config.primaryDatacenter) return 'all'
      return config.acl.tokenReplication && tokens.get('replication') !== '' ? 'local' : 'none'
    },
    olderServer: () => olderServer(pools.lanMembers()),
    envoyOverridesUnrestricted: config.acl.envoyOverridesUnrestricted === true,
    keyPairFault,
    authMethodFault,
    warn: (text) => log.warn(text),
  }
}
