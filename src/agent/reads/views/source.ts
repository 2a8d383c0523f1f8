/**
 * A source is the stream or blocking query that keeps one result current on a client agent. It holds that result, its
 * index, its age and its server, for any number of holders, and closes when the last one releases it. What may be
 * served, and for how long a source is held, is for the holders to decide (read-view.ts, watched-reads.ts).
 */
import { sizeOf } from '../../../base/cache/heap-size.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Failure } from '../../../core/live/query.ts'
import { deepEqual } from '../../../core/store/catalog/same.ts'
import type { Host } from '../../../host/host.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import type { WatchAge } from '../../../model/watch-age.ts'
import { type FailedAttempt, failureOf, Watch, type Watcher } from '../../dispatch/live/watch.ts'
import { SharedResult } from '../table/shared-result.ts'
import { type HealthStream, type HealthStreams, StreamEnded, type StreamedInstances } from './health-streams.ts'
import type { View } from './stream-view.ts'

export type SourceHost = Pick<Host, 'now' | 'wake' | 'scheduler' | 'random'>

export interface Holder<R> {
  /**
   * Whether it keeps the source through failures, as watches do. Other holders rely on one uninterrupted stream from
   * one server, so the source lets go of them when that ends.
   */
  readonly failsOver: boolean
  /** The result is shared, and must not be modified. */
  onResult(result: R): void
  /** The source has let go of this holder. */
  onReleased(hasFailed: boolean): void
}

export abstract class Source<R extends { Index: Index }> extends SharedResult<R> {
  /** The estimated size of the result. */
  bytes = 0
  readonly #holders = new Set<Holder<R>>()
  #failingOver = 0

  get isHeld(): boolean {
    return this.#holders.size > 0
  }

  /**
   * Whether a holder keeps it through failures. It then costs the servers the same with or without its other holders.
   */
  get isWatched(): boolean {
    return this.#failingOver > 0
  }

  /** Whether the result follows a server, as opposed to being kept through a failure. */
  get isCurrent(): boolean {
    return !this.closed
  }

  /** The first holder starts it. */
  hold(holder: Holder<R>): void {
    this.#holders.add(holder)
    if (holder.failsOver) this.#failingOver += 1
    if (this.#holders.size === 1) this.watch.readNow()
  }

  letGo(holder: Holder<R>): void {
    if (!this.#holders.delete(holder)) return
    if (holder.failsOver) this.#failingOver -= 1
    if (this.#holders.size === 0) this.close()
  }

  /** Starts over from a snapshot, if any holder fails over. The others come back by themselves. */
  renew(): void {
    this.interrupt(false)
    this.watch.restart()
  }

  /** Holders come before the waiting requests, whose presence keeps the result from being evicted as it grows. */
  onReply(result: R, replaces: boolean): void {
    this.bytes = this.measure(result)
    for (const holder of this.#holders) holder.onResult(result)
    if (!this.closed) this.publish(result, result.Index, replaces)
  }

  onError(_error: unknown, _attempt: FailedAttempt): void {
    this.interrupt(true)
  }

  onEnd(): void {
    for (const holder of this.#holders) this.#dismiss(holder, false)
  }

  override close(): void {
    this.result = undefined
    super.close()
  }

  protected measure(result: R): number {
    return sizeOf(result)
  }

  /** Lets go of the holders that do not fail over. */
  protected interrupt(hasFailed: boolean): void {
    for (const holder of this.#holders) if (!holder.failsOver) this.#dismiss(holder, hasFailed)
  }

  #dismiss(holder: Holder<R>, hasFailed: boolean): void {
    holder.onReleased(hasFailed)
    this.letGo(holder)
  }
}

/** Blocking queries on one server, from the index of a reply until the first that does not raise it. */
export class QuerySource<R extends QueryMeta> extends Source<R> implements Watcher<R> {
  readonly watch: Watch
  readonly read: Watcher<R>['read']

  constructor(host: SourceHost, key: string, index: Index, waitMs: Millis, read: Watcher<R>['read']) {
    super(host, key)
    this.read = read
    this.watch = new Watch(host, { ...POLICIES.view, waitMs }, this, Math.max(1, index))
  }
}

export interface StreamSourceDeps {
  host: SourceHost
  streams: Pick<HealthStreams, 'preferred' | 'open' | 'knowsLeader'>
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  /** The sources that have a holder, by key. */
  held: Map<string, StreamSource>
}

/**
 * All instances of a service that a token may read. After a failure, it keeps its result until the next server has sent
 * a complete state. Source: Consul's agent/submatview (store.go).
 */
export class StreamSource extends Source<StreamedInstances> implements Watcher<StreamedInstances> {
  readonly watch: Watch
  readonly #deps: StreamSourceDeps
  readonly #subject: ServiceSpecificRequest
  #stream: HealthStream | undefined
  /** The view of the last stream, from which the next one resumes. */
  #resumed: View | undefined
  /** The leader gave the result, and nothing has failed since. */
  #isFromLeader = false
  /** The result is that of an earlier stream, or of the leader. */
  #isInterrupted = false

  /** @param index that of a result which this agent has already served */
  constructor(deps: StreamSourceDeps, key: string, subject: ServiceSpecificRequest, index?: Index) {
    super(deps.host, key)
    this.#deps = deps
    this.#subject = subject
    this.watch = new Watch(deps.host, POLICIES.stream, this, index)
  }

  /** Undefined between two streams. */
  get server(): ServerInfo | undefined {
    return this.#stream?.server
  }

  override get isCurrent(): boolean {
    return this.#stream?.isCurrent === true && this.#stream.ended === undefined
  }

  get knowsLeader(): boolean {
    return this.isCurrent ? this.#deps.streams.knowsLeader(this.server!) : this.#isFromLeader
  }

  override hold(holder: Holder<StreamedInstances>): void {
    this.#deps.held.set(this.key, this)
    super.hold(holder)
  }

  async read(
    options: QueryOptions,
    signal: CancelSignal,
    age: WatchAge,
  ): Promise<StreamedInstances & Partial<QueryMeta>> {
    const { streams, direct } = this.#deps
    if (options.RequireConsistent) {
      const hasFailover = (this.#stream?.view ?? this.result)?.hasFailover
      this.#stream?.close('behind')
      this.interrupt(false)
      const reply = await direct.call('Health.ServiceNodes', { ...this.#subject, ...options }, { signal })
      this.#isFromLeader = true
      return { Index: reply.Index, Nodes: reply.Nodes ?? [], LastContact: 0, ...(hasFailover && { hasFailover }) }
    }
    if (this.#stream !== undefined) return this.#stream.next(age)
    const server = streams.preferred()
    if (server === undefined) throw new StreamEnded('unserved')
    const stream = streams.open(server, this.#subject, this.#resumed)
    this.#stream = stream
    this.#resumed = undefined
    const first = await stream.next(age)
    await (this.result === undefined ? stream.whenAgeKnown() : stream.whenStatusKnown)
    return first
  }

  classify(error: unknown): Failure {
    // With nothing to serve meanwhile, its callers must not wait for an election.
    if (this.result === undefined && failureOf(error) === 'no-leader') return 'final'
    if (!(error instanceof StreamEnded)) return failureOf(error) === 'refused' ? 'final' : 'other'
    if (error.reason === 'denied' || this.#deps.streams.preferred() === undefined) return 'final'
    if (error.reason === 'unserved' || error.reason === 'unproven') return 'elsewhere'
    return error.reason === 'reset' ? 'revoked' : 'other'
  }

  /** The next server may have another history, in which the result differs although its index does not. */
  override onReply(result: StreamedInstances, replaces: boolean): void {
    const held = this.#isInterrupted ? this.result : undefined
    this.#isInterrupted = this.#stream === undefined
    super.onReply(result, replaces || (held !== undefined && !deepEqual(held.Nodes, result.Nodes)))
  }

  override onError(error: unknown, attempt: FailedAttempt): void {
    this.#isFromLeader = false
    this.#resumed = this.#stream?.view
    if (attempt.failure === 'revoked') this.result = undefined
    super.onError(error, attempt)
  }

  override close(): void {
    this.#deps.held.delete(this.key)
    this.#resumed = undefined
    super.close()
    this.#stream?.close()
  }

  protected override measure(result: StreamedInstances): number {
    return this.#stream?.view?.bytes ?? sizeOf(result)
  }

  protected override interrupt(hasFailed: boolean): void {
    this.#stream?.close()
    this.#stream = undefined
    this.#isInterrupted = true
    super.interrupt(hasFailed)
  }
}
