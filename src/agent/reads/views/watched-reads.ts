/**
 * Serves a client agent's blocking and cached `Health.ServiceNodes` queries from the source of their service and token,
 * and holds that source for 20 minutes after its last use. Other reads go to the servers as RPCs, and so do these if
 * streaming is unavailable. Source: Consul's agent/rpcclient/health (health.go).
 */

import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { Entry } from '../../../core/live/results.ts'
import type { Selection } from '../../../core/methods/catalog/health.ts'
import type { Host } from '../../../host/host.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { IndexedCheckServiceNodes } from '../../../model/catalog/health-methods.ts'
import { type QueryOptions, waitMsOf } from '../../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { afterLoss, withRemainingWait } from '../../dispatch/servers/hold.ts'
import { type ResultTable, withAge } from '../table/table.ts'
import { filterOf, mayFailOver } from './queries.ts'
import type { Holder, StreamSource } from './source.ts'
import type { Sources } from './sources.ts'

/** An unused subscription is closed after this long. */
const IDLE_MS: Millis = 20 * 60_000
/** Minimum time that a caller waits for the first snapshot before falling back to RPC. */
const FIRST_RESULT_MS: Millis = 1_000
/** Minimum time for which blocking queries are used after streaming has failed. */
const FALLBACK_MS: Millis = 5_000

export interface WatchedReadsDeps {
  host: Pick<Host, 'now' | 'scheduler'>
  results: ResultTable
  config: Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime'>
  /** Makes RPCs to servers. */
  caller: Pick<Caller, 'call'>
  sources: Pick<Sources, 'streamOf'>
}

export class WatchedReads {
  readonly #deps: WatchedReadsDeps

  constructor(deps: WatchedReadsDeps) {
    this.#deps = deps
  }

  call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const query = args as ServiceSpecificRequest
    const mayStream = method === 'Health.ServiceNodes' && isStreamable(query) && !this.#deps.results.isClosed('watch')
    const shared = mayStream ? this.#deps.sources.streamOf(query) : undefined
    const filter = shared && filterOf(query)
    const source = filter && this.#subscribe(shared)
    if (filter === undefined || source === undefined) return this.#deps.caller.call(method, args, context)
    return this.#read(source, filter, query, context) as Promise<Reply<M>>
  }

  /** Tries streaming again for the queries that have fallen back, because a server has joined. */
  retry(): void {
    const { results } = this.#deps
    for (const entry of results.all<Subscription>('watch')) if (entry.source.closed) results.drop(entry)
  }

  async #read(
    source: StreamSource,
    filter: Selection,
    args: ServiceSpecificRequest,
    context: CallContext,
  ): Promise<IndexedCheckServiceNodes> {
    const { host, config, caller, results } = this.#deps
    const { signal, age } = context
    const send = (own: QueryOptions) => caller.call('Health.ServiceNodes', { ...args, ...own }, context)
    const { MinQueryIndex: after = 0, MaxStaleDuration } = args
    const arrivedAt = host.now()
    const until = arrivedAt + waitMsOf(args, config)
    if (after > 0) age?.follow({ freshAt: () => freshAtWith(source, after) })
    const isFallback = source.closed
    // A source that starts from nothing cannot tell whether the caller's index is of the same history.
    const isReread = args.RereadAfterLoss === true && source.result === undefined
    const first = source.result ?? (await source.wait(0, Math.max(until, host.now() + FIRST_RESULT_MS), signal))
    let outcome = first === 'replaced' || isReread ? 'replaced' : 'changed'
    while (outcome === 'changed' && source.result && source.index <= after && !mayFailOver(source.result, args)) {
      // The caller's index may be that of a failover which the stream has yet to show.
      const mayBeAhead = source.result.hasFailover && args.Failover
      const waited = await source.wait(mayBeAhead ? source.index : after, until, signal)
      outcome = waited === 'replaced' || (mayBeAhead && waited === 'changed') ? waited : 'ended'
    }
    const { result } = source
    if (result === undefined)
      return send(withRemainingWait(isFallback ? args : afterLoss(args), host.now() - arrivedAt, config))
    if (mayFailOver(result, args))
      return send(
        outcome === 'replaced' ? { MinQueryIndex: 0 } : withRemainingWait(args, host.now() - arrivedAt, config),
      )
    const meta = withAge({ Index: result.Index }, results.ageMs(source.watch.age.freshAt()), source.knowsLeader)
    if (!MaxStaleDuration || meta.LastContact <= MaxStaleDuration) {
      const Nodes = await host.scheduler.run(filter.select(result.Nodes), signal)
      return { ...meta, Nodes, streamed: true }
    }
    // The wait is over, but the age of a stream is known only to within seconds.
    const reply = await send({ MinQueryIndex: 0 })
    if (reply.LastContact <= MaxStaleDuration && reply.Index >= result.Index) return reply
    return send({ MinQueryIndex: 0, AllowStale: false, MaxStaleDuration: 0 })
  }

  /** @returns the source, or the closed one before it while its queries fall back; undefined at the limit */
  #subscribe(source: StreamSource): StreamSource | undefined {
    const { host, results } = this.#deps
    const existing = results.get<Subscription>('watch', source.key)
    if (existing !== undefined && host.now() < existing.retryAt) {
      existing.source.usedAt = host.now()
      return existing.source
    }
    const created = new Subscription(this.#deps, source)
    source.usedAt = host.now()
    source.hold(created)
    if (results.put(created, source.bytes)) return source
    created.close()
    return undefined
  }
}

/**
 * Holds a source. Once that has given up, it stays in the table without a result, which sends its queries to the
 * servers.
 */
class Subscription implements Entry, Holder<unknown> {
  readonly policy = 'watch'
  readonly failsOver = true
  readonly key: string
  readonly source: StreamSource
  /** When another subscription may take its place. */
  retryAt: Instant = Number.POSITIVE_INFINITY
  readonly #deps: WatchedReadsDeps

  constructor(deps: WatchedReadsDeps, source: StreamSource) {
    this.key = source.key
    this.source = source
    this.#deps = deps
  }

  get inUse(): boolean {
    return this.source.inUse
  }

  sweep(now: Instant): 'keep' | 'drop' {
    return now - this.source.usedAt >= IDLE_MS ? 'drop' : 'keep'
  }

  onResult(): void {
    this.#deps.results.put(this, this.source.bytes)
  }

  onReleased(): void {
    this.retryAt = this.#deps.host.now() + FALLBACK_MS
    this.#deps.results.put(this, 0)
  }

  close(): void {
    this.source.letGo(this)
  }
}

/** Until when a caller that has the source's result with this index has missed nothing. */
function freshAtWith({ result, watch }: StreamSource, index: Index): Instant {
  const isCurrent = result !== undefined && result.Index <= index && !watch.isOutdated(index)
  return isCurrent ? watch.age.freshAt() : Number.NEGATIVE_INFINITY
}

/**
 * Only blocking and cached queries are streamed, and none that need the server to sort, merge or confirm the result.
 */
function isStreamable(args: ServiceSpecificRequest): boolean {
  if (!args.UseCache && !args.MinQueryIndex) return false
  return !args.Ingress && !args.Source?.Node && !args.MergeCentralConfig && !args.RequireConsistent
}
