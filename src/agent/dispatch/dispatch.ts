/**
 * Routes each RPC on a server: to another datacenter (forwarding.ts), to the leader (leader-calls.ts) unless this
 * server's state is fresh enough (freshness.ts), and then to local-reads.ts, local-writes.ts or a handler. The methods
 * themselves are defined in core/methods.
 */

import type { Log } from '../../base/logging/log.ts'
import { requireTokenAccess } from '../../core/methods/acl/token-reach.ts'
import { requestUse } from '../../core/methods/feature-uses.ts'
import type { IntentionSettings } from '../../core/methods/mesh/intention-policy.ts'
import type { MethodTable } from '../../core/methods/table.ts'
import { Admission, type AdmissionLimits } from '../../host/admission.ts'
import { ConsulError } from '../../model/errors.ts'
import { type HandlerMethod, traitsOf } from '../../model/method-traits.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pool } from '../network/rpc/pool.ts'
import type { DispatchMeters } from '../telemetry/meters.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import type { FeatureGate } from './feature-gate.ts'
import { type ClaimOf, claims, watchQueue } from './gate/overload.ts'
import type { Freshness } from './reads/freshness.ts'
import { makeFreshness, type ReplicaStatus, readRoute, statusOf } from './reads/freshness.ts'
import { selectionWatcher, type WatchSelection } from './reads/ignored-selection.ts'
import { LocalReads } from './reads/local-reads.ts'
import { globalUsage, isGlobalUsage } from './reads/usage.ts'
import {
  belongsToPrimary,
  type Handlers,
  type ImmediateHandlers,
  type RoutingContext,
  remoteDatacenter,
  routeArgs,
} from './routing.ts'
import type { ExplainFailover } from './servers/anonymous-failover.ts'
import type { Condition } from './servers/condition.ts'
import { failOver } from './servers/failover.ts'
import type { Forwarding } from './servers/forwarding.ts'
import type { LeaderCalls, RunLocal } from './servers/leader-calls.ts'
import { makeLeaderCalls } from './servers/leader-calls.ts'
import { timed } from './timed.ts'
import { confirmLeadership } from './writes/confirm-leadership.ts'
import { LocalWrites, type LocalWritesDeps } from './writes/local-writes.ts'
import { runOnce } from './writes/run-once.ts'

/** Maximum time that a stale read waits for a leader. DNS clients give up after five seconds. */
const STALE_HOLD_MS = 3_000
const LOGINS: AdmissionLimits = { slots: 128, leaseMs: 1_000 }

export interface DispatchDeps extends LocalWritesDeps {
  config: Pick<
    RuntimeConfig,
    'datacenter' | 'primaryDatacenter' | 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'
  > & { acl: IntentionSettings }
  methods: MethodTable
  /** Connections to the other servers of this datacenter. */
  pool: Pick<Pool, 'call' | 'evict'>
  /** Absent where servers do not call each other. */
  condition?: Pick<Condition, 'isCutOff' | 'quorumAt' | 'onCutOff' | 'onMajority' | 'expectsLeader'>
  callRemote: Forwarding['callRemote']
  explainFailover?: ExplainFailover
  writes?: Forwarding['writes']
  /** Absent where all servers run this version. */
  features?: Pick<FeatureGate, 'check' | 'refusal' | 'lacking'>
  log: Log
}

export class Dispatch implements Caller {
  readonly #deps: DispatchDeps
  readonly #status: ReplicaStatus
  readonly #freshness: Freshness
  readonly #leader: LeaderCalls
  readonly #meters: DispatchMeters
  readonly #reads: LocalReads
  readonly #writes: LocalWrites
  readonly #logins: Admission
  readonly #loginClaim: ClaimOf
  readonly #routing: RoutingContext
  readonly #watchSelection: WatchSelection
  #handlers: Handlers | undefined
  #immediate: ImmediateHandlers = {}
  /** See `ReplicaStatus`. */
  #hasWaitedInVain = false

  constructor(deps: DispatchDeps) {
    const { host, config, store, replica, resolveToken, pool, env } = deps
    this.#deps = deps
    this.#status = { ...statusOf(replica), hasWaitedInVain: () => this.#hasWaitedInVain }
    this.#freshness = makeFreshness(host, this.#status)
    replica.onRole(({ leader }) => {
      if (leader !== null) this.#hasWaitedInVain = false
    })
    deps.condition?.onMajority(() => {
      this.#hasWaitedInVain = false
    })
    this.#leader = makeLeaderCalls({ host, config, replica, pool, condition: deps.condition, writes: deps.writes })
    this.#meters = dispatchMeters(host.metrics)
    this.#reads = new LocalReads({
      host,
      config,
      store,
      freshness: this.#freshness,
      resolveToken,
      failOver: (failover, _method, _args, { signal }) => failOver(host, this, failover, signal, deps.explainFailover),
      datacenters: () => this.datacenters(),
      meters: this.#meters,
      verifyLeader: () => replica.verify(),
      lockDelayed: env.lockDelayed,
    })
    this.#writes = new LocalWrites(deps, this.#leader)
    this.#logins = watchQueue(host, 'logins', new Admission(host, LOGINS))
    this.#loginClaim = claims(deps, 'logins', () => true)
    this.#watchSelection = selectionWatcher(host, deps.features ?? { lacking: () => undefined }, deps.log)
    this.#routing = {
      aclEnabled: config.acl.enabled,
      datacenter: config.datacenter,
      primaryDatacenter: config.primaryDatacenter,
      get tokens() {
        return env.tokens
      },
    }
  }

  /** Handlers call the components that are built on the dispatch, so they come later. Call before the ports open. */
  register(handlers: Handlers, immediate: ImmediateHandlers = {}): void {
    this.#handlers = handlers
    this.#immediate = immediate
  }

  // `call` and `peek` are bound, like those of every `Caller`.
  readonly call = async <M extends Method>(
    method: M,
    rawArgs: Args<M>,
    context: CallContext = {},
  ): Promise<Reply<M>> => {
    const { host, config, methods, features, callRemote, log } = this.#deps
    const args = routeArgs(method, rawArgs, this.#routing)
    const use = requestUse(method, args)
    const refusal = use && features?.check(use, args as ToDatacenter)
    if (refusal !== undefined) return refusal
    if (method === 'Operator.Usage' && isGlobalUsage(args as Args<'Operator.Usage'>)) {
      const fetchUsage = (of: Args<'Operator.Usage'>) => this.call('Operator.Usage', of, context)
      const all = globalUsage(args as Args<'Operator.Usage'>, config.datacenter, this.datacenters(), fetchUsage, log)
      return all as Promise<Reply<M>>
    }
    const datacenter = remoteDatacenter(args, config.datacenter)
    if (datacenter !== undefined)
      return this.#watchSelection(method, args, callRemote(datacenter, method, args, context))
    const definition = methods[method]
    switch (definition.kind) {
      case 'read':
      case 'once':
        return this.#routeRead(method, args, context, (...attempt) => this.#reads.call(method, definition, ...attempt))
      case 'write':
        // Awaiting takes two microtasks fewer than returning the promise.
        return await this.#atConfirmedLeader(method, args, context, (own) =>
          this.#belongsToPrimary(method, args)
            ? this.#forwardToPrimary(method, args, own)
            : timed(host, this.#meters.writeTimer(method), () => this.#writes.call(method, definition, args, own)),
        )
      case 'handler':
        return this.#callHandler(method, args, context)
    }
  }

  readonly peek: Caller['peek'] = (method, rawArgs) => {
    const { config, methods, features } = this.#deps
    const args = routeArgs(method, rawArgs, this.#routing)
    const definition = methods[method]
    if (definition.kind === 'handler') return this.#peekHandler(method, args)
    if (definition.kind === 'write') return undefined
    const options = args as QueryOptions
    if (!this.#leader.ready && readRoute(method, options, this.#status) !== 'local') return undefined
    if (this.#freshness.needsQuorum(options) || remoteDatacenter(args, config.datacenter) !== undefined)
      return undefined
    const use = requestUse(method, args)
    // `call` reports the refusal.
    if (use !== undefined && features?.refusal(use) !== undefined) return undefined
    return this.#reads.peek(method, definition, args)
  }

  /** Set once this server is the leader and has applied all entries committed before its term. */
  setReady(ready: boolean): void {
    this.#leader.setReady(ready)
  }

  isReady(): boolean {
    return this.#leader.ready
  }

  /** When this server leaves, calls that would wait for a leader fail at once, so that clients try another server. */
  stopHolding(): void {
    this.#leader.stopHolding()
  }

  /** Sends the further calls of other agents away, before this server stops. */
  drain(): void {
    this.#leader.drain()
  }

  /** Releases all waiting calls. */
  stop(): void {
    this.#leader.stop()
    this.#reads.stop()
  }

  #routeRead<M extends Method>(method: M, args: Args<M>, context: CallContext, runLocal: RunLocal<M>) {
    const route = readRoute(method, args as QueryOptions, this.#status)
    if (route === 'local') return runLocal(args, context)
    const reply =
      route === 'leader-or-local'
        ? this.#forwardStaleRead(method, args, context, runLocal)
        : this.#leader.call(method, args, context, runLocal)
    return this.#leader.ready ? reply : this.#watchSelection(method, args, reply)
  }

  /**
   * On a server that has not caught up: forwards the read if a leader is found soon, and serves it locally if none is
   * expected.
   */
  async #forwardStaleRead<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: RunLocal<M>,
  ): Promise<Reply<M>> {
    const { config, replica, condition } = this.#deps
    // A bug is likely to stall every server, so that no leader will come.
    const stall = replica.stalled()
    const holdMs =
      stall !== undefined && !stall.isUnknown && !stall.isPause ? 0 : Math.min(config.rpcHoldTimeout, STALE_HOLD_MS)
    // A new leader of Consul serves other reads before it has applied its log, and this one would be among the first.
    const ifForwarded = replica.role().leader === null ? { AllowStale: false, RequireConsistent: true } : undefined
    try {
      return await this.#leader.call(method, args, { ...context, isRemote: false }, runLocal, { holdMs, ifForwarded })
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'no-leader')) throw error
      // Other servers may have gone on for hours, and an election takes only seconds.
      if (stall === undefined && condition?.expectsLeader()) throw error
      if (!replica.hasServedState()) throw error
      this.#hasWaitedInVain = true
      return runLocal(args, context)
    }
  }

  #callHandler<M extends Method>(method: M, args: Args<M>, context: CallContext): Reply<M> | Promise<Reply<M>> {
    type Handler = (args: unknown, context: CallContext) => Reply<M> | Promise<Reply<M>>
    const { server, isLogin } = traitsOf(method)
    const meter = this.#meters.writeTimer(method)
    const runLocal = (own: CallContext) => {
      const handle = () => (this.#handlers![method as HandlerMethod] as Handler)(args, own)
      const run = isLogin ? () => this.#logins.run(this.#loginClaim(method, args, own), handle) : handle
      return meter === undefined ? run() : timed(this.#deps.host, meter, async () => run())
    }
    const needsLeader =
      server === 'leader' ||
      (server === 'leader-unless-stale' && readRoute(method, args as QueryOptions, this.#status) !== 'local')
    return needsLeader ? this.#atConfirmedLeader(method, args, context, runLocal) : runLocal(context)
  }

  /** Any write or handler may decide its result from the state without a log entry, so all of them pass here. */
  #atConfirmedLeader<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    run: (context: CallContext) => Reply<M> | Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    const { replica } = this.#deps
    return this.#leader.call(method, args, context, (_, own) => {
      const once = () => runOnce(this.#deps, method, args, own, run)
      return replica.leaseHolds() ? once() : confirmLeadership(replica, own.signal).then(once)
    })
  }

  #peekHandler<M extends Method>(method: M, args: Args<M>): Reply<M> | undefined {
    const { config, features } = this.#deps
    const run = this.#immediate[method]
    if (run === undefined || !this.#leader.ready || remoteDatacenter(args, config.datacenter) !== undefined)
      return undefined
    const use = requestUse(method, args)
    return use !== undefined && features?.refusal(use) !== undefined ? undefined : run(args)
  }

  #belongsToPrimary(method: Method, args: unknown): boolean {
    const { config, store } = this.#deps
    return config.primaryDatacenter !== config.datacenter && store.read((txn) => belongsToPrimary(txn, method, args))
  }

  async #forwardToPrimary<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const { config, resolveToken, callRemote } = this.#deps
    const { primaryDatacenter: Datacenter } = config
    requireTokenAccess((await resolveToken((args as QueryOptions).Token ?? '')).authorizer, 'write')
    return callRemote(Datacenter, method, { ...args, Datacenter }, context)
  }

  /** All known ones, nearest first. */
  datacenters(): string[] {
    return this.#handlers!['Catalog.ListDatacenters']({}) as string[]
  }
}
