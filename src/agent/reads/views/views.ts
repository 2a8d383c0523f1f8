/**
 * Serves a client agent's repeated stale reads, which include DNS lookups, synchronously from views that the servers
 * keep current. All of the agent's calls pass here, so it sees the replies and writes that a view must not fall behind.
 * Whenever a view cannot be served (read-view.ts), the read is sent as an RPC.
 */

import { detached, sizeOf } from '../../../base/cache/heap-size.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import { type Limit, limitReporter, type ReportLimit } from '../../../base/limits/limits.ts'
import type { Log } from '../../../base/logging/log.ts'
import type { Instrument } from '../../../base/metrics/metrics.ts'
import type { Millis } from '../../../base/text/units.ts'
import { RETENTIONS } from '../../../core/live/policies.ts'
import { CONSISTENT, mayBeOlder } from '../../../core/live/query.ts'
import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { SnapshotCaller } from '../../../model/cluster/snapshot.ts'
import type { KVSRequest } from '../../../model/kv/kv.ts'
import { type ChangeScope, traitsOf } from '../../../model/method-traits.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import type { TxnResponse } from '../../../model/txn.ts'
import type { ResolvedToken, ResolveToken } from '../../acl/resolved-token.ts'
import { Writes } from '../table/own-writes.ts'
import { LiveStore } from '../table/shared-result.ts'
import { Candidates } from './candidates.ts'
import {
  isEmpty,
  isStaleRead,
  isViewMethod,
  keyOf,
  type Query,
  type Result,
  readWeight,
  type ViewArgs,
} from './queries.ts'
import { ReadView, type ReadViewDeps } from './read-view.ts'
import type { Sources } from './sources.ts'

/** Maximum estimated size of a view's query, which has arguments that are not part of its key. */
const QUERY_BYTES_MAX = 8 << 10
/**
 * How long a stale read waits for the leader to settle a doubt. A server goes on naming a leader that has just failed.
 */
const CONFIRM_MS: Millis = 1_000
const BYTES: Limit = {
  name: 'max_view_bytes',
  message: 'views of stale reads are too large: sending further reads to the servers; spread them over more agents',
}

export interface ViewsDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random' | 'metrics' | 'wallSteps'>
  datacenter: string
  nodeName: string
  sources: Sources
  agentsPerServer(): number
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  /** Serves the reads that block, and those of the agent cache. */
  watched: Pick<Caller, 'call'>
  snapshot: SnapshotCaller
  resolveToken: ResolveToken
  log: Log
}

/** Learns what the views know and their callers may not. */
export interface ViewsListener {
  /** @param result the view's newest, with its age */
  onViewResult(method: Method, args: ViewArgs, result: Result): void
  /** A write through this agent has succeeded. */
  onWritten(method: Method, args: unknown): void
}

export class Views implements Caller {
  readonly #deps: ViewsDeps
  readonly #store: LiveStore<ReadView>
  readonly #candidates: Candidates
  readonly #viewDeps: ReadViewDeps
  readonly #writes: Writes
  /** The views of each KV key. */
  readonly #byKey = new Map<string, Set<ReadView>>()
  readonly #reportLimit: ReportLimit
  readonly #hits: Instrument
  readonly #misses: Instrument
  #listener: ViewsListener | undefined

  constructor(deps: ViewsDeps) {
    const { host, log } = deps
    this.#deps = deps
    this.#store = new LiveStore(host, RETENTIONS.views)
    this.#candidates = new Candidates(host.now(), deps.agentsPerServer)
    this.#writes = new Writes(deps.nodeName)
    this.#viewDeps = {
      host,
      sources: deps.sources,
      writes: this.#writes,
      candidates: this.#candidates,
      resize: (view, bytes) => this.#resize(view, bytes),
      drop: (view) => this.#store.drop(view),
      onClose: (view) => this.#onClose(view),
      report: (view) => this.#report(view),
    }
    this.#reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
    this.#hits = host.metrics.counter('client.views.hit')
    this.#misses = host.metrics.counter('client.views.miss')
    host.metrics.gauge('client.views.entries', () => this.#store.size)
    host.metrics.gauge('client.views.bytes', () => this.#store.bytes)
  }

  readonly peek = <M extends Method>(method: M, args: Args<M>): Reply<M> | undefined => {
    if (this.#store.size === 0 || !isViewMethod(method) || !isStaleRead(args as ViewArgs)) return undefined
    const key = keyOf(method, args as ViewArgs, this.#deps.datacenter)
    return key === undefined ? undefined : (this.#serve(this.#store.get(key), args as ViewArgs) as Reply<M> | undefined)
  }

  readonly call = <M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> => {
    const { direct, watched } = this.#deps
    const scope = traitsOf(method).changes
    if (scope !== undefined) {
      // Also before the write, since a service registration is acknowledged while its sync is in flight; and also
      // after a failure, since the write may still have been applied.
      this.#onWrite(method, scope, args)
      const written = direct.call(method, args, context).finally(() => this.#onWrite(method, scope, args))
      const mayDelete = method === 'Catalog.Deregister' || method === 'Txn.Apply'
      return mayDelete ? this.#reported(method, args, written) : written
    }
    if (method === 'PreparedQuery.Apply') return this.#reported(method, args, direct.call(method, args, context))
    const options = args as ViewArgs
    if (isViewMethod(method) && isStaleRead(options))
      return this.#staleRead({ method, args: options }, context) as Promise<Reply<M>>
    const reply = (options.MinQueryIndex || options.UseCache ? watched : direct).call(method, args, context)
    if (!isViewMethod(method)) return reply
    return reply.then((result) => {
      const key = this.#store.size > 0 && keyOf(method, options, this.#deps.datacenter)
      if (key) this.#store.get(key)?.observe((result as Result).Index)
      return result
    })
  }

  readonly snapshot: SnapshotCaller = (request, archive) =>
    this.#deps.snapshot(request, archive).finally(() => {
      if (request.Op === 'restore') this.#store.clear()
    })

  /** The listener gets the result of each view now and then, and the last one of each source. */
  listen(listener: ViewsListener): void {
    this.#listener = listener
  }

  /** Gives the listener the current result of each view. */
  readonly reportAll = (): void => {
    for (const view of this.#store.all()) this.#report(view)
  }

  /** The newest result of a read's view, with its age, whether or not the view may be served. */
  readonly latest = (method: Method, args: ViewArgs): Result | undefined => {
    const key = isViewMethod(method) ? keyOf(method, args, this.#deps.datacenter) : undefined
    return key === undefined ? undefined : this.#store.get(key)?.latest()
  }

  stop(): void {
    this.#store.stop()
  }

  #report(view: ReadView): void {
    const result = this.#listener && view.latest()
    if (result !== undefined) this.#listener!.onViewResult(view.query.method, view.query.args, result)
  }

  async #reported<R>(method: Method, args: unknown, written: Promise<R>): Promise<R> {
    const reply = await written
    if (!(reply as Partial<TxnResponse> | null)?.Errors?.length) this.#listener?.onWritten(method, args)
    return reply
  }

  #serve(view: ReadView | undefined, args: ViewArgs): Result | undefined {
    const result = view?.serve(args.MaxStaleDuration ?? 0)
    if (result !== undefined) this.#hits.add(1)
    return result
  }

  async #staleRead(query: Query, context: CallContext | undefined): Promise<Result> {
    const { host, direct, datacenter } = this.#deps
    const send = (args: ViewArgs, own = context): Promise<Result> => direct.call(query.method, args as never, own)
    const key = keyOf(query.method, query.args, datacenter)
    if (key === undefined) return send(query.args)
    const known = this.#store.get(key)
    const result = this.#serve(known, query.args)
    if (result !== undefined) return result
    this.#misses.add(1)
    if (known !== undefined) this.#candidates.onViewRead(host.now())
    let view = known ?? this.#addEarly(key, query)
    const ticket = view?.begin()
    let reply: Result | undefined
    try {
      reply = await send(query.args)
    } finally {
      // An early view stays only if its service exists.
      if (view !== undefined && view !== known && (reply === undefined || isEmpty(reply))) {
        this.#store.drop(view)
        view = undefined
      }
    }
    if (view === undefined || ticket === undefined) {
      this.#onReadWithoutView(key, query, reply)
      return reply
    }
    if (mayBeOlder(reply, ticket.index)) {
      const confirming = { ...query.args, ...CONSISTENT, MaxStaleDuration: 0 }
      const signal = new Cancellation()
      const cancel = host.wake(host.now() + CONFIRM_MS, () => signal.abort())
      const current = reply.KnownLeader
        ? await send(confirming, { ...context, signal }).catch(() => undefined)
        : undefined
      cancel()
      if (current === undefined) return view.latestInsteadOf(reply)
      if (current.Index < ticket.index) this.#store.drop(view)
      reply = current
    }
    view.finish(ticket, reply)
    return reply
  }

  #onReadWithoutView(key: string, query: Query, reply: Result): void {
    const added = this.#store.get(key)
    if (added !== undefined) return added.observe(reply.Index)
    const now = this.#deps.host.now()
    if (!this.#candidates.admit(key, isEmpty(reply), now, readWeight(reply))) return
    if (query.method === 'Health.ServiceNodes' && !isEmpty(reply))
      this.#candidates.onServiceAdmitted(query.args.Token ?? '', now)
    void this.#add(key, query, reply)
  }

  /** The view gets its result from a later RPC, since this one may have been authorized with older permissions. */
  async #add(key: string, query: Query, reply: Result): Promise<void> {
    try {
      this.#create(key, query, await this.#deps.resolveToken(query.args.Token ?? ''))?.observe(reply.Index)
    } catch {
      // The servers report the token's error to the caller.
    } finally {
      if (this.#store.get(key) === undefined) this.#candidates.release(key)
    }
  }

  /** During a surge, gives a service a view before its first RPC, unless the token would have to be fetched first. */
  #addEarly(key: string, query: Query): ReadView | undefined {
    const { host, resolveToken } = this.#deps
    const { Token = '' } = query.args
    if (query.method !== 'Health.ServiceNodes' || !this.#candidates.isSurging(Token, host.now())) return undefined
    let view: ReadView | undefined
    try {
      const token = resolveToken(Token)
      if (token instanceof Promise)
        token.catch(ignoreError('the read goes to a server instead, and gets the error there'))
      else if (this.#candidates.keepOccasional(key)) view = this.#create(key, query, token)
    } catch {
      // The servers report the token's error to the caller.
    }
    if (view === undefined) this.#candidates.release(key)
    else view.isEarly = true
    return view
  }

  #create(key: string, query: Query, token: ResolvedToken): ReadView | undefined {
    if (this.#store.stopped || this.#store.get(key) !== undefined || sizeOf(query) > QUERY_BYTES_MAX) return undefined
    // Copied, because the strings may be slices that keep a whole HTTP request alive.
    const view = new ReadView(detached(key), structuredClone(query), token, this.#viewDeps)
    if (!this.#resize(view, 0)) return void view.close()
    const { Key } = view.query.args
    if (Key !== undefined) this.#byKey.set(Key, (this.#byKey.get(Key) ?? new Set<ReadView>()).add(view))
    return view
  }

  #resize(view: ReadView, bytes: number): boolean {
    const fits = this.#store.set(view, sizeOf(view.query) + bytes)
    if (!fits) this.#reportLimit(BYTES, { max: RETENTIONS.views.bytesMax })
    return fits
  }

  #onClose(view: ReadView): void {
    const { Key = '' } = view.query.args
    const ofKey = this.#byKey.get(Key)
    if (ofKey?.delete(view) && ofKey.size === 0) this.#byKey.delete(Key)
    this.#candidates.release(view.key)
  }

  #onWrite(method: Method, scope: ChangeScope, args: unknown): void {
    const write = this.#writes.add(method, scope, args)
    if (scope !== 'kv' || this.#byKey.size === 0) return
    const { Op, DirEnt } = args as KVSRequest
    const keys =
      Op === 'delete-tree' ? [...this.#byKey.keys()].filter((key) => key.startsWith(DirEnt.Key)) : [DirEnt.Key]
    for (const key of keys) for (const view of this.#byKey.get(key) ?? []) view.written = write
  }
}
