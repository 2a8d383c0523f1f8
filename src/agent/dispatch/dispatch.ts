/**
 * The steps that all RPC methods share, written once around the method table: forwarding to another datacenter or to
 * the leader (leader-calls.ts), token resolution, consistency (freshness.ts), reading (local-reads.ts), and proposing to
 * Raft. The methods themselves are defined in core/methods.
 */

import { startActivity } from '../../base/activity.ts'
import type { Log } from '../../base/log.ts'
import type { Instant } from '../../base/units.ts'
import { requirePermission } from '../../core/acl/denied.ts'
import { requestUse } from '../../core/methods/feature-uses.ts'
import { PendingWork } from '../../core/methods/pending-work.ts'
import type { Env, MethodTable, Write } from '../../core/methods/table.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Replica } from '../raft/replica.ts'
import type { Pool } from '../rpc/pool.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import type { FeatureGate } from './feature-gate.ts'
import { finishWork } from './finish-work.ts'
import { acceptsUnknownAge, makeFreshness, statusOf } from './freshness.ts'
import type { KvRestores } from './kv-restore.ts'
import { makeLeaderCalls } from './leader-calls.ts'
import { makeLocalReads } from './local-reads.ts'
import type { LocalTokens } from './local-tokens.ts'
import type { PendingWrites } from './pending-writes.ts'
import { callDatacenter } from './remote.ts'
import type { Router } from './router.ts'
import {
  belongsToPrimary,
  datacenterOf,
  type HandlerMethod,
  type Handlers,
  LEADER_HANDLERS,
  LEADER_READS,
  type RoutingContext,
  routeArgs,
} from './routing.ts'
import { timed } from './timed.ts'
import { globalUsage, isGlobalUsage } from './usage.ts'

/** Maximum time that a stale read waits for a leader. DNS clients give up after five seconds. */
const STALE_HOLD_MS = 3_000
const CONTENDED = 'write timed out: concurrent writes keep replacing the same entries, try again'

export interface DispatchDeps {
  host: Host
  config: Pick<
    RuntimeConfig,
    'datacenter' | 'primaryDatacenter' | 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'
  > & { acl: Pick<RuntimeConfig['acl'], 'enabled'> }
  methods: MethodTable
  handlers: Handlers
  store: Store
  replica: Replica
  /** Absent with ACLs disabled. */
  pendingWrites?: Pick<PendingWrites, 'conflict'> | undefined
  kvRestores?: Pick<KvRestores, 'conflict'>
  resolveToken: ResolveToken
  /** Connections to other servers. */
  pool: Pick<Pool, 'call'>
  /** Selects servers in other datacenters. */
  router: Pick<Router, 'of' | 'failed'>
  /** Absent where there is no other datacenter. */
  localTokens?: Pick<LocalTokens, 'outgoingArgs'>
  /** Absent where all servers run this version. */
  features?: Pick<FeatureGate, 'check' | 'refusal'>
  env: Env
  log: Log
}

export interface Dispatch extends Caller {
  /** Set once this server is the leader and has applied all entries committed before its term. */
  setReady(ready: boolean): void
  isReady(): boolean
  /**
   * Called when this server leaves: calls that would wait for a leader fail at once, so that clients try another
   * server.
   */
  stopHolding(): void
  /** Runs in the queue of serialized writes, which are those whose command depends on the state that they read. */
  serialize<T>(run: () => Promise<T>): Promise<T>
  /** Releases all waiting calls. */
  stop(): void
}

export function makeDispatch(deps: DispatchDeps): Dispatch {
  const { host, config, methods, handlers, store, replica, resolveToken, pool, router, env, log } = deps
  const freshness = makeFreshness(host, statusOf(replica))
  replica.onRole(({ leader }) => {
    if (leader !== null) freshness.serveWithoutLeader(false)
  })
  const leader = makeLeaderCalls({ host, config, replica, pool })
  const meters = dispatchMeters(host.metrics)
  const datacenters = () => handlers['Catalog.ListDatacenters']({}) as string[]
  const reads = makeLocalReads({
    host,
    config,
    store,
    freshness,
    resolveToken,
    call,
    datacenters,
    meters,
    verifyLeader: () => replica.verify(),
    lockDelayed: env.lockDelayed,
  })

  /** The target datacenter of the call, or undefined if it is the local one. */
  function remoteDatacenter(args: unknown): string | undefined {
    const wanted = datacenterOf(args as ToDatacenter)
    return wanted === undefined || wanted === '' || wanted === config.datacenter ? undefined : wanted
  }

  const resolveRequestToken = (args: unknown) => resolveToken((args as QueryOptions).Token ?? '')

  /** Tail of the queue of serialized writes. */
  let writeQueue: Promise<unknown> = Promise.resolve()

  function serialize<T>(run: () => Promise<T>): Promise<T> {
    const result = writeQueue.then(run)
    writeQueue = result.catch(() => {})
    return result
  }

  function write<M extends Method>(definition: Write<M>, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    if (definition.before === undefined) return serializeWrite(definition, args, context)
    const found = async () => definition.before!(store, args, (await resolveRequestToken(args)).authorizer, env)
    return found().then(() => serializeWrite(definition, args, context))
  }

  function serializeWrite<M extends Method>(
    definition: Write<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    if (definition.serialized !== true) return writeNow(definition, args, context)
    return serialize(() => writeNow(definition, args, context))
  }

  async function writeNow<M extends Method>(
    definition: Write<M>,
    args: Args<M>,
    context: CallContext,
    waitingSince?: Instant,
    isChecked = false,
  ): Promise<Reply<M>> {
    const found = resolveRequestToken(args)
    const { authorizer } = found instanceof Promise ? await found : found
    // Leadership may have changed during a wait, and a new leader's state lags until it is ready.
    if (!leader.ready) throw new ConsulError('no-leader')
    startActivity(context.activity)
    const proposal = store.read((txn) => definition.propose(txn, args, authorizer, env))
    if ('response' in proposal) return proposal.response
    if (proposal.check !== undefined && !isChecked) {
      await finishWork(host, store.read(proposal.check))
      return writeNow(definition, args, context, waitingSince, true)
    }
    const conflict = deps.pendingWrites?.conflict(proposal.command) ?? deps.kvRestores?.conflict(proposal.command)
    if (conflict !== undefined) {
      const since = waitingSince ?? host.now()
      if (host.now() - since > config.rpcHoldTimeout) throw new ConsulError('refused', CONTENDED)
      await conflict
      return writeNow(definition, args, context, since, isChecked)
    }
    const outcome = replica.propose(proposal.command, authorizer.accessor)
    proposal.onProposed?.(outcome)
    const { index, result } = await outcome
    if (result.kind === 'failed') throw new ConsulError('refused', (definition.errorPrefix ?? '') + result.message)
    const reply = proposal.done ?? definition.reply(result, proposal.command, index, authorizer, store, args)
    return reply instanceof PendingWork ? finishWork(host, reply) : reply
  }

  /** Counts only known datacenters: the name comes from the caller and becomes a metric label. */
  function countCrossDatacenter(datacenter: string): void {
    if (router.of(datacenter).length > 0) meters.crossDatacenter(datacenter)
  }

  function routeRead<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    if (freshness.canServeStale(method, args as QueryOptions)) return runLocal()
    // Without a snapshot, a restarted server's state is empty, and would report every service and token as missing.
    return acceptsUnknownAge(method, args as QueryOptions) && replica.status().appliedIndex > 0
      ? forwardStaleRead(method, args, context, runLocal)
      : leader.call(method, args, context, runLocal)
  }

  /**
   * Handles a stale read on a server that has not caught up: forwards it to the leader if one is found soon, and serves
   * it locally otherwise.
   */
  async function forwardStaleRead<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    try {
      return await leader.call(method, args, context, runLocal, Math.min(config.rpcHoldTimeout, STALE_HOLD_MS))
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'no-leader')) throw error
      freshness.serveWithoutLeader(true)
      return runLocal()
    }
  }

  const isSecondary = config.primaryDatacenter !== config.datacenter
  const routing: RoutingContext = {
    aclEnabled: config.acl.enabled,
    datacenter: config.datacenter,
    primaryDatacenter: config.primaryDatacenter,
    get tokens() {
      return env.tokens
    },
  }

  async function callRemote<M extends Method>(
    datacenter: string,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    countCrossDatacenter(datacenter)
    const outgoing = (await deps.localTokens?.outgoingArgs(method, args)) ?? args
    return callDatacenter({ router, pool }, datacenter, method, outgoing, context)
  }

  /** @param runLocal handles the write unless it must be forwarded to the primary datacenter */
  function writeOnLeader<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    if (!isSecondary || !store.read((txn) => belongsToPrimary(txn, method, args))) return runLocal()
    return forwardToPrimary(method, args, context)
  }

  async function forwardToPrimary<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const { primaryDatacenter: Datacenter } = config
    requirePermission((await resolveRequestToken(args)).authorizer, 'acl', 'write', '')
    return callRemote(Datacenter, method, { ...args, Datacenter }, context)
  }

  async function call<M extends Method>(method: M, rawArgs: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const args = routeArgs(method, rawArgs, routing)
    const use = requestUse(method, args)
    const refusal = use && deps.features?.check(use, args as ToDatacenter)
    if (refusal !== undefined) return refusal
    if (method === 'Operator.Usage' && isGlobalUsage(args as Args<'Operator.Usage'>)) {
      const fetchUsage = (of: Args<'Operator.Usage'>) => call('Operator.Usage', of, context)
      const all = await globalUsage(args as Args<'Operator.Usage'>, config.datacenter, datacenters(), fetchUsage, log)
      return all as Reply<M>
    }
    const datacenter = remoteDatacenter(args)
    if (datacenter !== undefined) return callRemote(datacenter, method, args, context)
    const definition = methods[method]
    switch (definition.kind) {
      case 'read':
      case 'once':
        return routeRead(method, args, context, () => reads.call(method, definition, args, context))
      case 'write':
        // Awaiting takes two microtasks fewer than returning the promise.
        return await leader.call(method, args, context, () =>
          writeOnLeader(method, args, context, () =>
            timed(host, meters.writeTimer(method), () => write(definition, args, context)),
          ),
        )
      case 'handler': {
        const handler = handlers[method as HandlerMethod] as (
          args: unknown,
          context: CallContext,
        ) => Reply<M> | Promise<Reply<M>>
        const run = () => handler(args, context)
        const meter = meters.writeTimer(method)
        const runLocal = meter === undefined ? run : () => timed(host, meter, async () => run())
        const needsLeader =
          LEADER_HANDLERS.has(method) ||
          (LEADER_READS.has(method) && !freshness.canServeStale(method, args as QueryOptions))
        return needsLeader ? leader.call(method, args, context, runLocal) : runLocal()
      }
    }
  }

  return {
    call,

    peek(method, rawArgs) {
      const args = routeArgs(method, rawArgs, routing)
      const definition = methods[method]
      if (definition.kind !== 'read' && definition.kind !== 'once') return undefined
      const options = args as QueryOptions
      if (!(leader.ready || freshness.canServeStale(method, options)) || freshness.needsQuorum(options))
        return undefined
      if (remoteDatacenter(args) !== undefined) return undefined
      const use = requestUse(method, args)
      // `call` reports the refusal.
      if (use !== undefined && deps.features?.refusal(use) !== undefined) return undefined
      return reads.peek(method, definition, args)
    },

    setReady: leader.setReady,
    isReady: () => leader.ready,
    stopHolding: leader.stopHolding,
    serialize,

    stop() {
      leader.stop()
      reads.stop()
    },
  }
}
