/**
 * Runs read methods against this thread's state store, once routing has decided that it may serve them: confirms
 * leadership if necessary, resolves the token, blocks, and sets the query metadata.
 */

import { limitReporter, type ReportLimit } from '../../../base/limits/limits.ts'
import { startActivity } from '../../../base/metrics/activity.ts'
import { firstSlice } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { type IntentionSettings, withIntentionPolicy } from '../../../core/methods/mesh/intention-policy.ts'
import { PendingWork } from '../../../core/methods/pending-work.ts'
import type { Failover } from '../../../core/methods/table.ts'
import {
  type FoundOnce,
  isFailover,
  type NonBlockingRead,
  type QueryContext,
  type Read,
} from '../../../core/methods/table.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { refusal } from '../../../host/overloaded.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import type { QueryOptions } from '../../../model/query.ts'
import { waitMsOf } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import { type ResolvedToken, type ResolveToken, staticToken } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { withIndexForConsulCache } from '../../network/rpc/consul-cache.ts'
import type { DispatchMeters } from '../../telemetry/meters.ts'
import { finishWork } from '../finish-work.ts'
import { timed } from '../timed.ts'
import { BlockingQueries } from './blocking-queries.ts'
import type { Freshness } from './freshness.ts'
import type { Wait } from './waiting-read.ts'

/** Maximum jitter of a blocking query's wait time, as a fraction of it. Spreads out timeouts. */
const WAIT_JITTER_FRACTION = 1 / 16
/** The jitter is quantized to this many steps, because timers of equal duration are much cheaper. */
const WAIT_JITTER_STEPS = 64

export interface LocalReadsDeps extends Pick<QueryContext, 'lockDelayed' | 'datacenters'> {
  host: Host
  config: Pick<RuntimeConfig, 'datacenter' | 'defaultQueryTime' | 'maxQueryTime'> & {
    acl?: IntentionSettings
  }
  store: Store
  /** The index of the latest restore, if `store` is a copy and so cannot tell. */
  restoredAt?: () => Index | undefined
  freshness: Pick<Freshness, 'needsQuorum' | 'freshAt' | 'age' | 'withMeta' | 'withContact'>
  /** Resolves once a quorum has confirmed that this server leads. */
  verifyLeader(): Promise<void>
  resolveToken: ResolveToken
  meters: DispatchMeters
  /** Completes a prepared query that found nothing here. */
  failOver<M extends Method>(
    failover: Failover<M>,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<FoundOnce<M> | Reply<M>>
}

export type ReadDefinition<M extends Method> = Read<M> | NonBlockingRead<M>

export class LocalReads {
  readonly #deps: LocalReadsDeps
  readonly #reads: BlockingQueries
  readonly #queryContext: QueryContext
  readonly #scheduler: Scheduler
  readonly #reportLimit: ReportLimit

  constructor(deps: LocalReadsDeps) {
    const { host, config, store, resolveToken } = deps
    this.#deps = deps
    this.#scheduler = host.scheduler
    this.#reportLimit = limitReporter(host)
    this.#reads = new BlockingQueries(host, store, deps.restoredAt, deps.freshness.age)
    this.#queryContext = {
      datacenter: config.datacenter,
      random: host.random,
      lockDelayed: deps.lockDelayed,
      datacenters: deps.datacenters,
      authorize(token) {
        const found = resolveToken(token)
        if (found instanceof Promise) throw new UnresolvedToken(token, found)
        return found.authorizer
      },
    }
  }

  call<M extends Method>(
    method: M,
    definition: ReadDefinition<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    return timed(this.#deps.host, this.#deps.meters.readTimer(method), () =>
      definition.kind === 'read'
        ? this.#read(method, definition, this.#withPolicy(method, args), context)
        : this.#once(method, definition, args, context),
    )
  }

  #withPolicy<A>(method: Method, args: A): A {
    return withIntentionPolicy(method, args, this.#deps.config.acl)
  }

  /**
   * Reads synchronously. The caller has checked that no quorum is needed.
   * @returns undefined if the read has to wait
   */
  peek<M extends Method>(method: M, definition: ReadDefinition<M>, args: Args<M>): Reply<M> | undefined {
    const { host, freshness, meters } = this.#deps
    if (definition.kind === 'once') {
      const start = host.now()
      const started = this.#runOnceNow(definition, args)
      const found = started instanceof PendingWork ? started.peek() : started
      if (found === undefined || isFailover<M>(found)) return undefined
      meters.readTimer(method)?.add(host.now() - start)
      return freshness.withContact<M>(found, args as QueryOptions)
    }
    // Most blocking queries do block, and their group may know that without running them.
    if ((args as QueryOptions).MinQueryIndex) return undefined
    const requestToken = this.#resolveRequestToken(args, definition)
    if (requestToken instanceof Promise) return undefined
    const timer = meters.readTimer(method)
    const start = timer === undefined ? 0 : host.now()
    let found: ReturnType<Read<M>['run']> | undefined
    try {
      found = this.#reads.peek(definition, this.#withPolicy(method, args), requestToken.authorizer)
    } catch (error) {
      meters.query.add(1)
      throw error
    }
    // `call` counts it then.
    if (found === undefined) return undefined
    meters.query.add(1)
    meters.lookup(method)?.(args, found)
    timer?.add(host.now() - start)
    return freshness.withMeta<M>(found, args as QueryOptions)
  }

  /** Ends all blocking queries. */
  stop(): void {
    this.#reads.stop()
  }

  #resolveRequestToken(args: unknown, definition: { skipToken?: true }): ResolvedToken | Promise<ResolvedToken> {
    return definition.skipToken ? DENY_ALL : this.#deps.resolveToken((args as QueryOptions).Token ?? '')
  }

  #refusal(args: unknown, { activity }: CallContext): Error {
    return refusal(this.#reportLimit, 'large_reads', activity, !(args as QueryOptions).AllowStale)
  }

  async #verifyLeader(): Promise<void> {
    const start = this.#deps.host.now()
    this.#deps.meters.verified.add(1)
    try {
      await this.#deps.verifyLeader()
    } finally {
      this.#deps.meters.consistentRead.add(this.#deps.host.now() - start)
    }
  }

  async #read<M extends Method>(
    method: M,
    definition: Read<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    const { host, config, store, freshness, meters } = this.#deps
    const options = args as QueryOptions
    const countLookup = meters.lookup(method)
    meters.query.add(1)
    if (freshness.needsQuorum(options)) {
      await this.#verifyLeader()
      // One confirmation releases any number of reads.
      if (!this.#scheduler.hasTime()) await this.#scheduler.turn('requests')
    }
    const found = this.#resolveRequestToken(args, definition)
    let requestToken = found instanceof Promise ? await found : found
    if (!options.MinQueryIndex) {
      startActivity(context.activity)
      const refuse = () => this.#refusal(args, context)
      const age = freshness.age()
      const found = await this.#reads.read(definition, args, requestToken.authorizer, {
        signal: context.signal,
        refuse,
      })
      countLookup?.(args, found)
      return freshness.withMeta<M>(found, options, age)
    }
    const jitter = Math.floor(host.random.float() * WAIT_JITTER_STEPS) / WAIT_JITTER_STEPS
    const waitMs = Math.ceil(waitMsOf(options, config) * (1 + jitter * WAIT_JITTER_FRACTION))
    const wait: Wait = { minIndex: options.MinQueryIndex, until: host.now() + waitMs, signal: context.signal }
    context.age?.follow({ freshAt: () => (wait.read?.isCurrent ? freshness.freshAt() : Number.NEGATIVE_INFINITY) })
    const unblock = meters.startBlocking()
    const { lastRestore } = store
    try {
      for (;;) {
        startActivity(context.activity)
        const found = await this.#reads.blockingRead(definition, args, requestToken, wait)
        if (found !== undefined) {
          // The wait may have outlasted the lease, as it does when the process is paused.
          if (!options.AllowStale && freshness.needsQuorum({})) await this.#verifyLeader()
          countLookup?.(args, found)
          const result = withIndexForConsulCache(found, options, store)
          return freshness.withMeta<M>(result, options, wait.read?.resultAge)
        }
        // A restore or a changed policy ends the wait of all reads with the token at once.
        await this.#scheduler.turn('watches')
        // The token was changed or deleted, so resolve it again. If it was deleted, that throws.
        const before = requestToken
        requestToken = await this.#resolveRequestToken(args, definition)
        // The ACLs changed, or a restore revoked the token: return although the index has not advanced.
        if (requestToken.authorizer.rules !== before.authorizer.rules || store.lastRestore !== lastRestore)
          wait.minIndex = 0
      }
    } finally {
      unblock()
    }
  }

  /**
   * Runs a non-blocking query, which may resolve further tokens that it reads. If one needs an RPC, the query restarts
   * once that token is resolved.
   */
  async #runOnce<M extends Method>(
    definition: NonBlockingRead<M>,
    args: Args<M>,
    call: CallContext,
  ): Promise<ReturnType<NonBlockingRead<M>['run']>> {
    const { authorizer } = await this.#resolveRequestToken(args, definition)
    const resolved = new Map<string, Authorizer>()
    const authorize = (token: string) => resolved.get(token) ?? this.#queryContext.authorize(token)
    const context = { ...this.#queryContext, authorize }
    const { host, store } = this.#deps
    const { activity, signal } = call
    for (;;) {
      try {
        const found = this.#firstSlice(definition, args, authorizer, context)
        if (found !== undefined || definition.slices === undefined) return found!
        await host.scheduler.longWork.wait(activity, { signal, refuse: () => this.#refusal(args, call) })
        const { rows } = store.snapshot()
        const work = new PendingWork(definition.slices(rows, args, authorizer, context), () => rows.release())
        return await finishWork(host, work, signal)
      } catch (error) {
        if (!(error instanceof UnresolvedToken)) throw error
        resolved.set(error.token, (await error.pending).authorizer)
      }
    }
  }

  /** @returns undefined if the query needs more than one slice */
  #firstSlice<M extends Method>(
    { run, slices }: NonBlockingRead<M>,
    args: Args<M>,
    authorizer: Authorizer,
    context: QueryContext,
  ): ReturnType<NonBlockingRead<M>['run']> | undefined {
    return this.#deps.store.read((txn) =>
      slices === undefined ? run(txn, args, authorizer, context) : firstSlice(slices(txn, args, authorizer, context)),
    )
  }

  /** @returns undefined if a token must first be resolved by RPC, or the query needs more than one slice */
  #runOnceNow<M extends Method>(
    definition: NonBlockingRead<M>,
    args: Args<M>,
  ): ReturnType<NonBlockingRead<M>['run']> | undefined {
    const requestToken = this.#resolveRequestToken(args, definition)
    if (requestToken instanceof Promise) return undefined
    try {
      return this.#firstSlice(definition, args, requestToken.authorizer, this.#queryContext)
    } catch (error) {
      if (error instanceof UnresolvedToken) return undefined
      throw error
    }
  }

  /** Runs a non-blocking query and the calls to its failover targets. */
  async #once<M extends Method>(
    method: M,
    definition: NonBlockingRead<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    if (this.#deps.freshness.needsQuorum(args as QueryOptions)) await this.#verifyLeader()
    const started = await this.#runOnce(definition, args, context)
    const found = started instanceof PendingWork ? await finishWork(this.#deps.host, started, context.signal) : started
    if (!isFailover<M>(found)) return this.#deps.freshness.withContact<M>(found, args as QueryOptions)
    // A reply from another datacenter already has its own query metadata.
    const result = (await this.#deps.failOver(found, method, args, context)) as FoundOnce<M> & object
    return 'KnownLeader' in result
      ? (result as Reply<M>)
      : this.#deps.freshness.withContact<M>(result, args as QueryOptions)
  }
}

/** Deny-all token for methods that skip token resolution. */
const DENY_ALL = staticToken({ allowed: () => false, all: false })

/** Thrown to abort a query until a token is resolved by RPC. Not an `Error`, because it is only control flow. */
class UnresolvedToken {
  readonly token: string
  readonly pending: Promise<ResolvedToken>

  constructor(token: string, pending: Promise<ResolvedToken>) {
    this.token = token
    this.pending = pending
  }
}
