/**
 * Serves a client agent's repeated stale reads, which include DNS lookups, synchronously from views that the servers
 * keep current. It wraps the agent's `Caller`, so it also sees the replies and writes that a view must not fall behind.
 * Whenever a view cannot be served (read-view.ts), the read is sent as an RPC.
 */
import { sizeOf } from '../../base/heap-size.ts'
import { type Limit, limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { SnapshotCaller } from '../../model/cluster/snapshot.ts'
import type { KVSRequest } from '../../model/kv/kv.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import { CONSISTENT, mayBeOlder } from '../rpc/rollback.ts'
import { Admission, READS_MIN } from './admission.ts'
import { makeSourceOpener, type SourceOpenerDeps } from './open-source.ts'
import {
  isEmpty,
  isStaleRead,
  isViewMethod,
  keyOf,
  type Query,
  type Result,
  type ViewArgs,
  WRITE_SCOPES,
  type WriteScope,
  writesKey,
} from './queries.ts'
import { ReadView } from './read-view.ts'
import { Budget } from './size.ts'

/** Interval in which a query needs `READS_MIN` reads to get a view. */
export const SWEEP_MS: Millis = 10_000
/** A view is evicted if it has fewer than `READS_MIN` reads in this time. */
export const EVICTION_MS: Millis = 30_000
/** Maximum estimated size of the results of all views. */
export const BYTES_MAX = 64 << 20
/** Maximum estimated size of a view's query, which has arguments that are not part of its key. */
const QUERY_BYTES_MAX = 8 << 10
const BYTES: Limit = {
  name: 'max_view_bytes',
  message: 'views of stale reads are too large: sending further reads to the servers; spread them over more agents',
}

export interface ViewsDeps extends SourceOpenerDeps {
  host: Pick<Host, 'now' | 'wake' | 'metrics'>
  caller: Caller
  snapshot: SnapshotCaller
  resolveToken: ResolveToken
  log: Log
}

export interface Views {
  caller: Caller
  snapshot: SnapshotCaller
  stop(): void
}

interface Entry {
  view: ReadView
  /** Stale reads since `countedFrom`. */
  reads: number
  countedFrom: Instant
}

export function makeViews(deps: ViewsDeps): Views {
  const { host, datacenter, caller, resolveToken, log } = deps
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const entries = new Map<string, Entry>()
  const admission = new Admission(host.now(), reportLimit)
  const budget = new Budget(BYTES_MAX, () => reportLimit(BYTES, { max: BYTES_MAX }))
  const { open, isPreferred, clear } = makeSourceOpener(deps, budget)
  const viewDeps = { host, resolveToken, open, isPreferred }
  const hits = host.metrics.counter('client.views.hit')
  const misses = host.metrics.counter('client.views.miss')
  host.metrics.gauge('client.views.entries', () => entries.size)
  host.metrics.gauge('client.views.bytes', () => budget.bytes)
  let cancelSweep: Cancel | undefined
  let stopped = false

  function read(entry: Entry | undefined, args: ViewArgs): Result | undefined {
    const result = entry?.view.read(args.MaxStaleDuration ?? 0)
    if (result === undefined) return undefined
    entry!.reads += 1
    hits.add(1)
    return result
  }

  function peek<M extends Method>(method: M, args: Args<M>): Reply<M> | undefined {
    const options = args as ViewArgs
    const key = entries.size > 0 && isViewMethod(method) && isStaleRead(options) && keyOf(method, options, datacenter)
    return ((key ? read(entries.get(key), options) : undefined) as Reply<M> | undefined) ?? caller.peek(method, args)
  }

  function call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
    const scope = WRITE_SCOPES[method]
    if (scope !== undefined) {
      // Also before the write, since a service registration is acknowledged while its sync is in flight; and also
      // after a failure, since the write may still have been applied.
      onWrite(scope, args)
      return caller.call(method, args, context).finally(() => onWrite(scope, args))
    }
    if (!isViewMethod(method)) return caller.call(method, args, context)
    const query: Query = { method, args: args as ViewArgs }
    return (isStaleRead(query.args) ? staleRead(query, context) : otherRead(query, context)) as Promise<Reply<M>>
  }

  function send({ method, args }: Query, context: CallContext | undefined): Promise<Result> {
    return caller.call(method, args as never, context)
  }

  async function otherRead(query: Query, context: CallContext | undefined): Promise<Result> {
    const reply = await send(query, context)
    const key = entries.size > 0 && keyOf(query.method, query.args, datacenter)
    if (key) entries.get(key)?.view.observe(reply.Index)
    return reply
  }

  async function staleRead(query: Query, context: CallContext | undefined): Promise<Result> {
    const key = keyOf(query.method, query.args, datacenter)
    if (key === undefined) return send(query, context)
    const entry = entries.get(key)
    const result = read(entry, query.args)
    if (result !== undefined) return result
    misses.add(1)
    if (entry !== undefined) {
      entry.reads += 1
      return fallBack(entry.view, query, context)
    }
    const reply = await send(query, context)
    if (!stopped && !entries.has(key)) count(key, query, reply)
    entries.get(key)?.view.observe(reply.Index)
    return reply
  }

  async function fallBack(view: ReadView, query: Query, context: CallContext | undefined): Promise<Result> {
    const ticket = view.begin()
    let reply = await send(query, context)
    if (mayBeOlder(reply, ticket.latestIndex)) {
      // Either this server lags behind the one that fed the view, or a snapshot was restored. The leader knows which.
      const args = { ...query.args, ...CONSISTENT, MaxStaleDuration: 0 }
      const current = reply.KnownLeader ? await send({ ...query, args }, context).catch(() => undefined) : undefined
      if (current === undefined) return view.latestInsteadOf(reply)
      if (current.Index < ticket.servedIndex) view.rewind()
      reply = current
    }
    view.finish(ticket, reply)
    return reply
  }

  function count(key: string, query: Query, reply: Result): void {
    cancelSweep ??= host.wake(host.now() + SWEEP_MS, sweep)
    if (!admission.admit(key, isEmpty(reply), host.now())) return
    if (sizeOf(query) > QUERY_BYTES_MAX) return admission.release(key)
    // Copied, because the strings may be slices that keep a whole HTTP request alive.
    const view = new ReadView(structuredClone(query), viewDeps)
    entries.set(key, { view, reads: 0, countedFrom: host.now() })
  }

  function sweep(): void {
    const now = host.now()
    admission.forget()
    for (const [key, entry] of entries) {
      entry.view.trim()
      if (now - entry.countedFrom < EVICTION_MS) continue
      if (entry.reads < READS_MIN) {
        entry.view.stop()
        entries.delete(key)
        admission.release(key)
      }
      entry.reads = 0
      entry.countedFrom = now
    }
    if (entries.size === 0) clear()
    cancelSweep = entries.size > 0 ? host.wake(now + SWEEP_MS, sweep) : undefined
  }

  function onWrite(scope: WriteScope, args: unknown): void {
    for (const { view } of entries.values()) {
      if (scope === 'acl') view.distrust()
      else if (scope === 'data' || writesKey(args as KVSRequest, view.query)) view.invalidate()
    }
  }

  return {
    caller: { call, peek },
    snapshot: (request, archive) =>
      deps.snapshot(request, archive).finally(() => {
        if (request.Op === 'restore') for (const { view } of entries.values()) view.reset()
      }),
    stop() {
      stopped = true
      cancelSweep?.()
      for (const { view } of entries.values()) view.stop()
      entries.clear()
    },
  }
}
