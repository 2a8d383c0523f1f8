/** Assembles a server's RPC dispatch: the method table, the environment of its writes, and the rate limits. */

import { type Disposables, stop } from '../../base/disposables.ts'
import type { Log } from '../../base/logging/log.ts'
import { uuid } from '../../base/random.ts'
import { olderServer } from '../../core/gossip/older-server.ts'
import { healthHistoryMethods } from '../../core/methods/catalog/health-history.ts'
import { peeringReads, type StreamLookup } from '../../core/methods/peering/peering.ts'
import type { Env } from '../../core/methods/table.ts'
import type { StatusChanges } from '../../core/store/catalog/status-changes.ts'
import type { Host } from '../../host/host.ts'
import { lazyModule } from '../../host/process/descriptors.ts'
import { validateKeyPair } from '../../host/tls/key-pair.ts'
import type { Validators } from '../acl/login/validators.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { ServerPort } from '../network/rpc/accept.ts'
import { withRenewalBatches } from '../network/rpc/renewal-batches.ts'
import type { RaftState } from '../raft/open.ts'
import type { DispatchDeps } from './dispatch.ts'
import { Dispatch } from './dispatch.ts'
import type { FeatureGate } from './feature-gate.ts'
import { callMeter } from './gate/call-meter.ts'
import { type Gate, makeGate } from './gate/gate.ts'
import { type Admit, requestLimiter } from './gate/request-limits.ts'
import { methodTable } from './method-table.ts'
import type { ServerAcls } from './server-acls.ts'
import { failoverExplainer } from './servers/anonymous-failover.ts'
import { Condition, type ConditionDeps } from './servers/condition.ts'
import type { Forwarding } from './servers/forwarding.ts'
import type { KvRestores } from './writes/kv-restore.ts'
import { makeKvRestores } from './writes/kv-restore.ts'

export interface OpenDispatchDeps {
  config: RuntimeConfig
  host: Host
  tls: Pick<ConditionDeps, 'rejection'>
  reloads: { onReload: OnReload }
  disposables: Disposables
}

interface DispatchingServer extends Pick<DispatchDeps, 'writeQueues'> {
  port: Pick<ServerPort, 'waitingHandshakes'>
  raft: RaftState
  pools: Pools
  forwarding: Forwarding
  acls: ServerAcls
  features: FeatureGate
  statusChanges: StatusChanges
  streams: { view: StreamLookup }
  keyExpiry: { env: Env['expiry'] }
  agentless: Required<Pick<Env, 'registering' | 'isProbed'>>
  validateExtension: Env['validateExtension'] & {}
}

export interface OpenDispatch {
  dispatch: Dispatch
  /** The way into `dispatch` for all calls but those of this server's own components. */
  gate: Gate
  admit: Admit
  condition: Condition
  env: Env
  validators: Validators
  kvRestores: KvRestores
}

/** The methods that need a handler (handlers.ts) are not served until `dispatch.register`. */
export function openDispatch(agent: OpenDispatchDeps, components: DispatchingServer): OpenDispatch {
  const { config, host, reloads, disposables } = agent
  const { raft, forwarding, acls, features, writeQueues, streams } = components
  const { store, replica, pendingWrites, logRoom } = raft
  const { resolveToken } = acls
  const log = host.log.named('server')
  const methods = {
    ...methodTable(config, host),
    ...peeringReads(streams.view),
    ...healthHistoryMethods(components.statusChanges),
  }
  const validators = lazyValidators(host, log.named('authmethod'))
  const env = environment(agent, components, validators)
  const kvRestores = makeKvRestores({ host, store, replica, authorize: acls.authorize })
  const hasFailed = (id: string) =>
    components.pools.lanServers().some(({ tags, status }) => tags.id === id && status === 'failed')
  const { monitor } = forwarding.router
  const { rejection } = agent.tls
  const { pool } = forwarding
  const { waitingHandshakes } = components.port
  const condition = new Condition({
    host,
    id: raft.id,
    replica,
    pool,
    monitor,
    hasFailed,
    rejection,
    waitingHandshakes,
    log,
  })
  disposables.adopt(condition, stop)
  const acceptsBatches = () => features.lacking('renewal-batches') === undefined
  const toLeader = withRenewalBatches(forwarding.calls, { host, acceptsBatches })
  const dispatch = new Dispatch({
    host,
    config,
    methods,
    store,
    replica,
    pendingWrites,
    logRoom,
    kvRestores,
    writeQueues,
    resolveToken,
    pool: { call: toLeader.call, evict: forwarding.pool.evict },
    condition,
    callRemote: forwarding.callRemote,
    explainFailover: failoverExplainer({
      datacenter: config.datacenter,
      host,
      localTokens: forwarding.localTokens,
      resolveToken,
      log,
    }),
    writes: forwarding.writes,
    exactlyOnce: raft.exactlyOnce,
    features,
    env,
    log,
  })
  disposables.adopt(dispatch, stop)
  const { onReload } = reloads
  const leads = () => replica.role().leading
  const limits = config.requestLimits
  const limiter = requestLimiter({ host, resolveToken, onReload, leads, limits, log: log.named('limits') })
  const meter = callMeter({ host, config, methods, onReload, leads })
  const gate = makeGate(dispatch, {
    host,
    resolveToken,
    server: { datacenter: config.datacenter, leads },
    limiter,
    meter,
  })
  return { dispatch, gate, admit: limiter.admit, condition, env, validators, kvRestores }
}

const loadValidators = lazyModule(() => import('../acl/login/validators.ts'))

/** Most clusters have no auth method, so their servers never load the code. */
function lazyValidators(host: Host, log: Log): Validators {
  let validators: Validators | undefined
  async function loaded(): Promise<Validators> {
    const { makeValidators } = await loadValidators()
    validators ??= makeValidators(host, log)
    return validators
  }
  return {
    check: async (method) => (await loaded()).check(method),
    get: async (method) => (await loaded()).get(method),
  }
}

/** Builds the environment of write methods: everything that they need besides the state. */
function environment(
  { config, host }: OpenDispatchDeps,
  { raft, pools, forwarding, features, keyExpiry, agentless, validateExtension }: DispatchingServer,
  validators: Validators,
): Env {
  return {
    get now() {
      return host.date()
    },
    uuid: () => uuid(host.random),
    lockDelayed: (key) => raft.lockDelays.isDelayed(host.now(), key),
    delayedHolders: (listKey) => raft.lockDelays.delayedHolders(host.now(), listKey),
    tryOut: (commands) => raft.store.tryOut(commands),
    expiry: keyExpiry.env,
    registering: agentless.registering,
    isProbed: agentless.isProbed,
    wiping: () => raft.copyGuard?.hasCopies() || raft.copies.beforeWipe(),
    datacenter: config.datacenter,
    node: config.nodeName,
    limits: config.repetitionLimits,
    datacenters: () => forwarding.router.datacenters(),
    keepsZeroWeights: config.keepsZeroWeights,
    sessionTtlMin: config.sessionTtlMin,
    get tokens() {
      return forwarding.writableTokens()
    },
    olderServer: () => olderServer(pools.lanServers()),
    featureRefusal: features.refusal,
    envoyOverridesUnrestricted: config.acl.envoyOverridesUnrestricted === true,
    validateKeyPair,
    validateAuthMethod: validators.check,
    validateExtension,
    warn: (text) => host.log.named('server').warn(text),
  }
}
