/**
 * Serves a client agent's repeated stale reads, which include DNS lookups, synchronously from views that the servers
 * keep current. Whenever a view cannot be served (read-view.ts), the read is sent as an RPC.
 */

import { detached, sizeOf } from '../../../base/cache/heap-size.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Instrument } from '../../../base/metrics/metrics.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import { CONSISTENT, mayBeOlder } from '../../../core/live/query.ts'
import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import type { ResolvedToken, ResolveToken } from '../../acl/resolved-token.ts'
import { isEmpty, mayHaveView, type ReadArgs, type Result } from '../table/methods.ts'
import type { OwnWrites } from '../table/own-writes.ts'
import type { ResultTable } from '../table/table.ts'
import { Candidates } from './candidates.ts'
import { isStaleRead, keyOf, type Query, readWeight, type ViewMethod } from './queries.ts'
import { ReadView, type ReadViewDeps } from './read-view.ts'
import type { Sources } from './sources.ts'

/** Maximum estimated size of a view's query, which has arguments that are not part of its key. */
const QUERY_BYTES_MAX = 8 << 10
/**
 * How long a stale read waits for the leader to settle a doubt. A server goes on naming a leader that has just failed.
 */
const CONFIRM_MS: Millis = 1_000

export interface ViewsDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random' | 'metrics'>
  datacenter: string
  results: ResultTable
  writes: OwnWrites
  sources: Sources
  agentsPerServer(): number
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  resolveToken: ResolveToken
}

export class Views {
  /** Gets the result of each view now and then, and the last one of each source, with its age. */
  onResult: ((method: Method, args: ReadArgs, result: Result) => void) | undefined
  readonly #deps: ViewsDeps
  readonly #candidates: Candidates
  readonly #viewDeps: ReadViewDeps
  readonly #hits: Instrument
  readonly #misses: Instrument

  constructor(deps: ViewsDeps) {
    const { host, results } = deps
    this.#deps = deps
    this.#candidates = new Candidates(host.now(), deps.agentsPerServer)
    this.#viewDeps = { ...deps, candidates: this.#candidates, report: (view) => this.#report(view) }
    this.#hits = host.metrics.counter('client.views.hit')
    this.#misses = host.metrics.counter('client.views.miss')
    host.metrics.gauge('client.views.entries', () => results.size('view'))
    host.metrics.gauge('client.views.bytes', () => results.bytes('view'))
  }

  readonly peek = <M extends Method>(method: M, args: Args<M>): Reply<M> | undefined => {
    const query = args as ReadArgs
    const view = mayHaveView(method) && isStaleRead(query) ? this.#viewOf(method, query) : undefined
    return view && (this.#serve(view, query) as Reply<M> | undefined)
  }

  /** Reports the index that an RPC has returned for a read that was not stale. */
  observe(method: ViewMethod, args: ReadArgs, index: Index): void {
    this.#viewOf(method, args)?.observe(index)
  }

  /** Gives `onResult` the current result of each view. */
  readonly reportAll = (): void => {
    for (const view of this.#deps.results.all<ReadView>('view')) this.#report(view)
  }

  /** The newest result of a read's view, with its age, whether or not the view may be served. */
  readonly latest = (method: Method, args: ReadArgs): Result | undefined =>
    mayHaveView(method) ? this.#viewOf(method, args)?.latest() : undefined

  /** Serves a stale read from its view, or else sends it, and confirms or opens the view with the reply. */
  async read(query: Query, context: CallContext | undefined): Promise<Result> {
    const { host, direct, datacenter, results } = this.#deps
    const send = (args: ReadArgs, own = context): Promise<Result> => direct.call(query.method, args as never, own)
    const key = keyOf(query.method, query.args, datacenter)
    if (key === undefined) return send(query.args)
    const known = this.#get(key)
    const result = known && this.#serve(known, query.args)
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
        results.drop(view)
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
      if (current.Index < ticket.index) results.drop(view)
      reply = current
    }
    view.finish(ticket, reply)
    return reply
  }

  #get(key: string): ReadView | undefined {
    return this.#deps.results.get<ReadView>('view', key)
  }

  #viewOf(method: ViewMethod, args: ReadArgs): ReadView | undefined {
    const { results, datacenter } = this.#deps
    const key = results.size('view') > 0 ? keyOf(method, args, datacenter) : undefined
    return key === undefined ? undefined : results.get<ReadView>('view', key)
  }

  #serve(view: ReadView, args: ReadArgs): Result | undefined {
    const result = view.serve(args.MaxStaleDuration ?? 0)
    if (result !== undefined) this.#hits.add(1)
    return result
  }

  #report(view: ReadView): void {
    const result = this.onResult && view.latest()
    if (result !== undefined) this.onResult!(view.query.method, view.query.args, result)
  }

  #onReadWithoutView(key: string, query: Query, reply: Result): void {
    const added = this.#get(key)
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
      if (this.#get(key) === undefined) this.#candidates.release(key)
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
    const isWanted = !this.#deps.results.isClosed('view') && this.#get(key) === undefined
    if (!isWanted || sizeOf(query) > QUERY_BYTES_MAX) return undefined
    // Copied, because the strings may be slices that keep a whole HTTP request alive.
    const view = new ReadView(detached(key), structuredClone(query), token, this.#viewDeps)
    return view.put(0) ? view : void view.close('dropped')
  }
}
