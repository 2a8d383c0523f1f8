/**
 * Makes RPCs on behalf of a request: synchronously if local state can serve them, otherwise with a call that is
 * canceled when the client disconnects.
 */

import { startActivity } from '../../../base/metrics/activity.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import type { HttpResponse } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type QueryMeta, type QueryOptions, UNKNOWN_AGE } from '../../../model/query.ts'
import type { Args, CallContext, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import type { CachedMethod } from '../../backend.ts'
import type { ReplySource } from '../../own-instances.ts'
import { recordReply } from './denials.ts'
import { contextOf, type RpcExchange } from './exchange.ts'
import { wantsPassing } from './options.ts'
import { recordWatch } from './uses.ts'

/** Methods whose replies carry an index. */
export type IndexedMethod = { [M in Method]: Reply<M> extends QueryMeta ? M : never }[Method]

/**
 * Honors `?max_stale`: a reply that is too stale is retried on the leader.
 * @param finish builds the response, or throws to fail the request
 */
export function callRpc<M extends Method>(
  exchange: RpcExchange,
  method: M,
  args: Args<M>,
  finish: (exchange: RpcExchange, reply: Reply<M>) => HttpResponse | Promise<HttpResponse>,
): HttpResponse | Promise<HttpResponse> {
  const isBounded = (args as QueryOptions).MaxStaleDuration !== undefined
  const reply = exchange.backend.peek(method, args)
  if (reply !== undefined && !(isBounded && isTooStale(args, reply)))
    return finish(exchange, recordReply(exchange, method, args, reply))
  recordWatch(exchange, method, args)
  return exchange.call(method, args).then((asyncReply) => {
    startActivity(exchange.activity)
    if (isBounded && isTooStale(args, asyncReply)) return callRpc(exchange, method, { ...args, ...FROM_LEADER }, finish)
    return finish(exchange, recordReply(exchange, method, args, asyncReply))
  })
}

const FROM_LEADER: QueryOptions = { AllowStale: false, MaxStaleDuration: 0 }

function isTooStale(args: unknown, reply: unknown): boolean {
  const { AllowStale, MaxStaleDuration = 0 } = args as QueryOptions
  if (AllowStale !== true || MaxStaleDuration <= 0 || MaxStaleDuration >= UNKNOWN_AGE) return false
  return ((reply as Partial<QueryMeta> | null)?.LastContact ?? 0) > MaxStaleDuration
}

/** Like `callRpc`, for catalog reads. A stale one may get its last known answer. Errors also carry index headers. */
export function callCatalog<M extends IndexedMethod>(
  exchange: RpcExchange,
  method: M,
  args: Args<M> & QueryOptions,
  respond: (exchange: RpcExchange, reply: Reply<M>, options: QueryOptions) => HttpResponse,
): HttpResponse | Promise<HttpResponse> {
  exchange.metaOnFailure = true
  const { backend } = exchange
  const isBounded = args.AllowStale === true && args.MaxStaleDuration! > 0
  const isCovered = backend.lastKnown?.covers('http', method, args) === true
  if (!isBounded && !isCovered) {
    return callRpc(exchange, method, args, (_, reply) =>
      respond(exchange, corrected(exchange, method, args, reply, 'call'), args),
    )
  }
  const finish: typeof respond = (_, reply, options) =>
    respond(exchange, corrected(exchange, method, args, recordReply(exchange, method, args, reply), 'call'), options)
  const local = backend.peek(method, args)
  if (local !== undefined && !isTooStale(args, local)) return finish(exchange, local, args)
  recordWatch(exchange, method, args)
  const context = contextOf(exchange)
  const read = () =>
    isCovered ? callOrLastKnown(exchange, method, args, context) : backend.call(method, args, context)
  return Promise.resolve(local ?? read()).then(async (reply) => {
    startActivity(exchange.activity)
    if (!isTooStale(args, reply)) return finish(exchange, reply, args)
    const leaderArgs = { ...args, ...FROM_LEADER }
    return finish(exchange, await backend.call(method, leaderArgs, context), leaderArgs)
  })
}

async function callOrLastKnown<M extends IndexedMethod>(
  { backend, params }: RpcExchange,
  method: M,
  args: Args<M> & QueryOptions,
  context: CallContext,
): Promise<Reply<M>> {
  const maxAgeMs = args.MaxStaleDuration! > 0 ? args.MaxStaleDuration! / NANOS_PER_MS : Number.POSITIVE_INFINITY
  const options = { maxAgeMs, onlyPassing: wantsPassing(params) === true, signal: context.signal }
  const fetch = async (signal: CancelSignal) => ({ reply: await backend.call(method, args, { ...context, signal }) })
  return (await backend.lastKnown!.read(method, args, options, fetch)).reply
}

function corrected<M extends Method>(
  { backend, params }: RpcExchange,
  method: M,
  args: Args<M>,
  reply: Reply<M>,
  from: ReplySource,
): Reply<M> {
  return backend.ownInstances?.correct(method, args, reply, from, wantsPassing(params) === true) ?? reply
}

/** Methods whose error responses do not report a cache miss. */
const SILENT_MISSES: ReadonlySet<CachedMethod> = new Set(['Catalog.ListDatacenters', 'Catalog.ListServices'])

/**
 * Like `callRpc`, for cacheable methods: uses the agent cache, and adds its headers, if the request has `?cached` and
 * http_config.use_cache allows it.
 */
export function callCached<M extends CachedMethod>(
  exchange: RpcExchange,
  method: M,
  args: Args<M> & QueryOptions,
  uncached: () => HttpResponse | Promise<HttpResponse>,
  finish: (exchange: RpcExchange, reply: Reply<M>) => HttpResponse,
): HttpResponse | Promise<HttpResponse> {
  return args.UseCache && exchange.context.useCache ? fromCache(exchange, method, args, finish) : uncached()
}

/** Like `callRpc`, but always uses the agent cache. */
export function fromCache<M extends CachedMethod>(
  exchange: RpcExchange,
  method: M,
  args: Args<M> & QueryOptions,
  finish: (exchange: RpcExchange, reply: Reply<M>) => HttpResponse,
): Promise<HttpResponse> {
  exchange.metaOnFailure = 'Datacenter' in args
  recordWatch(exchange, method, args)
  return exchange.backend.cached(method, args, contextOf(exchange)).then(
    ({ reply, hit, ageMs }) => {
      startActivity(exchange.activity)
      recordReply(exchange, method, args, reply)
      const response = finish(exchange, corrected(exchange, method, args, reply, 'cache'))
      if (hit) response.headers.unshift('Age', (ageMs / 1000).toFixed(0))
      response.headers.push('X-Cache', hit ? 'HIT' : 'MISS')
      return response
    },
    (error: unknown) => {
      exchange.missOnFailure =
        error instanceof ConsulError && error.code === 'nothing-cached' && !SILENT_MISSES.has(method)
      throw error
    },
  )
}
