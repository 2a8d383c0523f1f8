/**
 * Serves a client agent's blocking and cached `Health.ServiceNodes` queries from event streams, with one subscription
 * per service and token. The last result is served until the next server has sent a complete snapshot. Other reads go
 * to the servers as RPCs, and so do these if streaming is unavailable. Source: Consul's agent/rpcclient/health
 * (health.go), agent/submatview (store.go).
 */

import { detached, sizeOf } from '../../base/cache/heap-size.ts'
import { type Limit, limitReporter, type ReportLimit } from '../../base/limits/limits.ts'
import type { Log } from '../../base/logging/log.ts'
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { POLICIES, RETENTIONS } from '../../core/live/policies.ts'
import type { Failure } from '../../core/live/query.ts'
import { type Selection, selectionOf } from '../../core/methods/catalog/health.ts'
import { fold } from '../../core/store/engine/tables.ts'
import type { Host } from '../../host/host.ts'
import type { ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import type { CheckServiceNode, IndexedCheckServiceNodes } from '../../model/catalog/health-methods.ts'
import { metaAt, type QueryMeta, type QueryOptions } from '../../model/query.ts'
import type { Args, CallContext, Caller, CancelSignal, Method, Reply } from '../../model/rpc.ts'
import type { WatchAge } from '../../model/watch-age.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { LiveStore, SharedResult } from '../live/store.ts'
import { type FailedAttempt, failureOf, Watch, type Watcher } from '../live/watch.ts'
import { type HealthStream, type HealthStreams, StreamEnded, type StreamedInstances } from './health-streams.ts'
import type { View } from './view.ts'

/** An unused subscription is closed after this long. */
const IDLE_MS: Millis = 20 * 60_000
const SUBSCRIPTIONS: Limit = {
  name: 'max_subscriptions',
  message: 'too many subscriptions: falling back to blocking queries; spread watches over more agents',
}
/** Queries with a longer token and name are not streamed: a server would hold them long after the client has gone. */
const KEY_LENGTH_MAX = 1_024
/** Minimum time that a caller waits for the first snapshot before falling back to RPC. */
const FIRST_RESULT_MS: Millis = 1_000
/** Minimum time for which blocking queries are used after streaming has failed. */
const FALLBACK_MS: Millis = 5_000

export interface StreamedHealthDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random' | 'metrics'>
  config: Pick<RuntimeConfig, 'datacenter' | 'defaultQueryTime' | 'maxQueryTime'>
  /** Makes RPCs to servers. */
  caller: Pick<Caller, 'call'>
  streams: HealthStreams
  log: Log
}

export class StreamedHealth {
  readonly #deps: StreamedHealthDeps
  readonly #store: LiveStore<Subscription>
  readonly #reportLimit: ReportLimit

  constructor(deps: StreamedHealthDeps) {
    const { host, log } = deps
    this.#deps = deps
    this.#store = new LiveStore(host, RETENTIONS.streams)
    this.#reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  }

  async call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const query = args as ServiceSpecificRequest
    const found = method === 'Health.ServiceNodes' && isStreamable(query) && (await this.#health(query, context))
    if (!found) return this.#deps.caller.call(method, args, context)
    if (!query.MaxStaleDuration || found.LastContact <= query.MaxStaleDuration) return found as Reply<M>
    // The wait is over, but the age of a stream is known only to within seconds.
    const current = { ...args, MinQueryIndex: 0 }
    const reply = (await this.#deps.caller.call(method, current, context)) as IndexedCheckServiceNodes
    if (reply.LastContact <= query.MaxStaleDuration && reply.Index >= found.Index) return reply as Reply<M>
    return this.#deps.caller.call(method, { ...current, AllowStale: false, MaxStaleDuration: 0 }, context)
  }

  /** Tries streaming again for the queries that have fallen back, because a server has joined. */
  retry(): void {
    for (const subscription of this.#store.all()) if (subscription.closed) this.#store.drop(subscription)
  }

  stop(): void {
    this.#store.stop()
  }

  /** @returns undefined if the query must fall back to RPC */
  async #health(
    args: ServiceSpecificRequest,
    { signal, age }: CallContext,
  ): Promise<IndexedCheckServiceNodes | undefined> {
    const { host, config } = this.#deps
    const filter = filterOf(args)
    const subscription = filter && this.#subscriptionFor(args)
    if (filter === undefined || subscription === undefined) return undefined
    const { MinQueryIndex: after = 0, MaxQueryTime } = args
    const until = host.now() + Math.min(MaxQueryTime || config.defaultQueryTime, config.maxQueryTime) / NANOS_PER_MS
    if (after > 0) age?.follow({ freshAt: () => subscription.freshAtWith(after) })
    const first =
      subscription.result ?? (await subscription.wait(0, Math.max(until, host.now() + FIRST_RESULT_MS), signal))
    if (first !== 'replaced' && subscription.result !== undefined && subscription.index <= after)
      await subscription.wait(after, until, signal)
    const { result, index } = subscription
    if (result === undefined) return undefined
    const meta = subscription.meta()
    const Nodes = await host.scheduler.run(filter.select(result), signal)
    return { Index: index, ...meta, Nodes, streamed: true }
  }

  #subscriptionFor(args: ServiceSpecificRequest): Subscription | undefined {
    const { host, config } = this.#deps
    const { ServiceName, Token = '', Connect = false, PeerName = '' } = args
    const Datacenter = args.Datacenter || config.datacenter
    const key = [Connect, Datacenter, Token, fold(PeerName), fold(ServiceName)].join('\0')
    if (key.length > KEY_LENGTH_MAX || this.#store.stopped) return undefined
    const existing = this.#store.get(key)
    if (existing !== undefined && host.now() < existing.retryAt) {
      existing.usedAt = host.now()
      return existing
    }
    const subject = structuredClone({ ServiceName, Token, Datacenter, Connect, PeerName })
    const created = new Subscription(this.#deps, this.#store, detached(key), subject)
    if (!this.#store.set(created, 0)) {
      this.#reportLimit(SUBSCRIPTIONS, { max: RETENTIONS.streams.entriesMax })
      return undefined
    }
    created.watch.readNow()
    return created
  }
}

/** Once its watch has ended, it stays in the store without a result, which sends its queries to the servers. */
class Subscription extends SharedResult<readonly CheckServiceNode[]> implements Watcher<StreamedInstances> {
  readonly watch: Watch
  /** When another subscription may take its place. */
  retryAt: Instant = Number.POSITIVE_INFINITY
  readonly #deps: StreamedHealthDeps
  readonly #store: LiveStore<Subscription>
  readonly #subject: ServiceSpecificRequest
  #stream: HealthStream | undefined
  /** The view of the last stream, from which the next one resumes. */
  #resumed: View | undefined
  /** The leader gave the result, and nothing has failed since. */
  #isFromLeader = false

  constructor(deps: StreamedHealthDeps, store: LiveStore<Subscription>, key: string, subject: ServiceSpecificRequest) {
    super(deps.host, key)
    this.#deps = deps
    this.#store = store
    this.#subject = subject
    this.watch = new Watch(deps.host, POLICIES.stream, this)
  }

  isIdle(now: Instant): boolean {
    return now - this.usedAt >= IDLE_MS
  }

  /** Until when a caller that has the result with this index has missed nothing. */
  freshAtWith(index: Index): Instant {
    const isCurrent = this.result !== undefined && this.index <= index && !this.watch.isOutdated(index)
    return isCurrent ? this.watch.age.freshAt() : Number.NEGATIVE_INFINITY
  }

  meta(): Omit<QueryMeta, 'Index'> {
    const stream = this.#stream
    const isOpen = stream?.isCurrent === true && stream.ended === undefined
    const knownLeader = isOpen ? this.#deps.streams.knowsLeader(stream.server) : this.#isFromLeader
    return metaAt(this.host.now(), { freshAt: this.watch.age.freshAt(), knownLeader })
  }

  async read(
    options: QueryOptions,
    signal: CancelSignal,
    age: WatchAge,
  ): Promise<StreamedInstances & Partial<QueryMeta>> {
    const { streams, caller } = this.#deps
    if (options.RequireConsistent) {
      this.#stream?.close('behind')
      this.#stream = undefined
      const reply = await caller.call('Health.ServiceNodes', { ...this.#subject, ...options }, { signal })
      this.#isFromLeader = true
      return { Index: reply.Index, Nodes: reply.Nodes ?? [], LastContact: 0 }
    }
    if (this.#stream === undefined) {
      const server = streams.preferred()
      if (server === undefined) throw new StreamEnded('unserved')
      const stream = streams.open(server, this.#subject, this.#resumed)
      this.#stream = stream
      this.#resumed = undefined
      const first = await stream.next(age)
      await (this.result === undefined ? stream.whenAgeKnown() : stream.whenStatusKnown)
      return first
    }
    return this.#stream.next(age)
  }

  onReply({ Nodes, Index }: StreamedInstances, replaces: boolean): void {
    this.#store.set(this, this.#stream?.view?.bytes ?? sizeOf(Nodes))
    this.publish(Nodes, Index, replaces)
  }

  classify(error: unknown): Failure {
    if (!(error instanceof StreamEnded)) return failureOf(error) === 'refused' ? 'final' : 'other'
    if (error.reason === 'denied' || this.#deps.streams.preferred() === undefined) return 'final'
    if (error.reason === 'unserved') return 'elsewhere'
    return error.reason === 'reset' ? 'revoked' : 'other'
  }

  onError(_: unknown, { failure }: FailedAttempt): void {
    this.#isFromLeader = false
    this.#resumed = this.#stream?.view
    this.#stream = undefined
    if (failure === 'revoked') this.result = undefined
  }

  onEnd(): void {
    this.retryAt = this.host.now() + FALLBACK_MS
    this.#store.set(this, 0)
    this.close()
  }

  override close(): void {
    this.result = undefined
    this.#resumed = undefined
    super.close()
    this.#stream?.close()
  }
}

/**
 * Only blocking and cached queries are streamed, and none that need the server to sort, merge or confirm the result.
 */
function isStreamable(args: ServiceSpecificRequest): boolean {
  if (!args.UseCache && !args.MinQueryIndex) return false
  return !args.Ingress && !args.Source?.Node && !args.MergeCentralConfig && !args.RequireConsistent
}

/** @returns undefined for an invalid request, so that a server produces the error */
export function filterOf(args: ServiceSpecificRequest): Selection | undefined {
  if (args.ServiceName === '') return undefined
  try {
    return selectionOf(args)
  } catch {
    return undefined
  }
}
