/**
 * Parses the query options common to all reads: datacenter, token, consistency, index and wait, caching, and `near`.
 * They are parsed in Consul's order, so a request with several errors gets the same message (agent/http.go).
 */

import { parseGoDuration } from '../../../base/go/duration.ts'
import { parseGoBool } from '../../../base/go/flags.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { saturatedBigInt } from '../../../base/text/big-int.ts'
import { NANOS_PER_SECOND, type Nanos } from '../../../base/text/units.ts'
import type { HttpRequest } from '../../../host/host.ts'
import type { QueryOptions, QuerySource, ToDatacenter } from '../../../model/query.ts'
import { HttpError } from './errors.ts'
import type { RpcExchange } from './exchange.ts'
import { NO_PARAMS, type Params } from './params.ts'

const BEARER = /^bearer \s*(\S[^ ]*)/i

export { quoteGo }

export type ReadOptions = QueryOptions & ToDatacenter

/** Throws `HttpError` (400) for an invalid option. */
export function readOptions(exchange: RpcExchange): ReadOptions {
  const options: ReadOptions = { Datacenter: datacenter(exchange), Token: token(exchange) }
  if (exchange.params !== NO_PARAMS || exchange.context.discoveryMaxStale > 0) readConsistency(exchange, options)
  const cacheControl = exchange.request.header('cache-control')
  if (cacheControl !== undefined) readCacheControl(cacheControl, options)
  if (exchange.params !== NO_PARAMS) readWait(exchange, options)
  return options
}

export function datacenter({ params, backend }: Pick<RpcExchange, 'params' | 'backend'>): string {
  if (params === NO_PARAMS) return backend.self.datacenter
  return params.get('datacenter') || params.get('dc') || backend.self.datacenter
}

/** Returns the request's token, or else the agent's default token, which may be "". */
export function token(exchange: Pick<RpcExchange, 'params' | 'backend' | 'request'>): string {
  return requestToken(exchange) || (exchange.backend.tokens?.get('default') ?? '')
}

/** Returns the token from `?token`, else `X-Consul-Token`, else `Authorization: Bearer`; "" if there is none. */
export function requestToken({
  params,
  request,
}: Pick<RpcExchange, 'params'> & { request: Pick<HttpRequest, 'header'> }): string {
  return (params !== NO_PARAMS && params.get('token')) || headerToken(request)
}

export function headerToken(request: Pick<HttpRequest, 'header'>): string {
  const header = request.header('x-consul-token')
  if (header !== undefined && header !== '') return header
  const authorization = request.header('authorization')
  return authorization === undefined ? '' : (BEARER.exec(authorization)?.[1] ?? '')
}

export function readConsistency(exchange: RpcExchange, options: QueryOptions): void {
  const { params } = exchange
  if (params.has('stale')) options.AllowStale = true
  if (params.has('consistent')) options.RequireConsistent = true
  if (params.has('cached') && exchange.context.useCache) options.UseCache = true
  const maxStale = params.get('max_stale')
  if (maxStale !== '') {
    const nanos = parseGoDuration(maxStale)
    if (nanos === undefined) throw new HttpError(400, `Invalid max_stale value ${quoteGo(maxStale)}`)
    options.MaxStaleDuration = nanos
    if (nanos > 0) options.AllowStale = true
  }
  if (!options.AllowStale && !options.RequireConsistent && !options.UseCache) preferStale(exchange, options)
  if (options.AllowStale && options.RequireConsistent) {
    throw new HttpError(400, 'Cannot specify ?stale with ?consistent, conflicting semantics.')
  }
  if (options.UseCache && options.RequireConsistent) {
    throw new HttpError(400, 'Cannot specify ?cached with ?consistent, conflicting semantics.')
  }
}

/** Applies discovery_max_stale to catalog and health reads that specify no consistency mode. */
function preferStale({ context, params, path }: RpcExchange, options: QueryOptions): void {
  if (context.discoveryMaxStale <= 0 || params.has('leader')) return
  if (!path.startsWith('/v1/catalog') && !path.startsWith('/v1/health')) return
  options.AllowStale = true
  options.MaxStaleDuration = context.discoveryMaxStale
}

/** Reads three directives: must-revalidate, max-age and stale-if-error. Both values are integer seconds. */
export function readCacheControl(header: string, options: QueryOptions): void {
  // No directive that matters is shorter than `max-age=`, and a header may hold a million commas.
  for (const [part] of header.toLowerCase().matchAll(/[^,]{8,}/g)) {
    const directive = part.trim()
    if (directive === 'must-revalidate') options.MustRevalidate = true
    else if (directive.startsWith('max-age=')) {
      options.MaxAge = cacheSeconds(directive.slice('max-age='.length))
      if (options.MaxAge === 0) options.MustRevalidate = true
    } else if (directive.startsWith('stale-if-error=')) {
      options.StaleIfError = cacheSeconds(directive.slice('stale-if-error='.length))
    }
  }
}

const INT64_MIN = -(2n ** 63n)
const INT64_MAX = 2n ** 63n - 1n

/** Converts to nanoseconds, wrapping around on 64-bit overflow as Go does. */
function cacheSeconds(text: string): Nanos {
  const seconds = /^[+-]?\d+$/.test(text) ? saturatedBigInt(text) : undefined
  if (seconds === undefined || seconds < INT64_MIN || seconds > INT64_MAX) {
    throw new HttpError(400, 'Invalid Cache-Control header.')
  }
  return Number(BigInt.asIntN(64, seconds * BigInt(NANOS_PER_SECOND)))
}

export function readWait({ params, request }: RpcExchange, options: QueryOptions): void {
  const wait = params.get('wait')
  if (wait !== '') {
    const nanos = parseGoDuration(wait)
    if (nanos === undefined) throw new HttpError(400, 'Invalid wait time')
    options.MaxQueryTime = nanos
  }
  const index = params.get('index')
  if (index !== '') {
    if (parseUint64(index) === undefined) throw new HttpError(400, 'Invalid index')
    options.MinQueryIndex = Number(index)
    if (request.isOfEventStream) options.RereadAfterLoss = true
  }
}

/** Reads the source for distance sorting: `?near=` (`_agent` means this node) and the client's IP address. */
export function readSource(exchange: RpcExchange): QuerySource {
  const near = exchange.params.get('near')
  const source: QuerySource = { Datacenter: datacenter(exchange) }
  if (near === '') return source
  source.Node = near === '_agent' ? exchange.backend.self.nodeName : near
  source.Ip = clientIp(exchange)
  return source
}

/** Returns the client's IP address, from X-Forwarded-For if present. */
export function clientIp({ request }: RpcExchange): string {
  const forwarded = (request.header('x-forwarded-for') ?? '').split(',')[0]!.trim()
  return /^(\d{1,3}(\.\d{1,3}){3}|[0-9a-fA-F.]*:[0-9a-fA-F:.]*)$/.test(forwarded) ? forwarded : request.remote.host
}

/** Reads every `?node-meta=key:value`; null if there is none. */
export function readMetaFilter({ params }: RpcExchange): Record<string, string> | null {
  if (params === NO_PARAMS || !params.has('node-meta')) return null
  return Object.fromEntries(
    params.all('node-meta').map((pair) => {
      const colon = pair.indexOf(':')
      return colon < 0 ? [pair, ''] : [pair.slice(0, colon), pair.slice(colon + 1)]
    }),
  )
}

/** Reads `?filter=` for RPCs that support it. */
export function readFilter({ params }: RpcExchange): { Filter?: string } {
  const filter = params === NO_PARAMS ? '' : params.get('filter')
  return filter === '' ? {} : { Filter: filter }
}

/** Reads `?peer`, which selects the catalog that is imported from that peer. */
export function readPeer({ params }: RpcExchange): { PeerName: string } | undefined {
  const peer = params === NO_PARAMS ? '' : params.get('peer')
  return peer === '' ? undefined : { PeerName: peer }
}

/** Reads `?merge-central-config` for RPCs that support it. */
export function readMerging({ params }: RpcExchange): { MergeCentralConfig?: boolean } {
  return params !== NO_PARAMS && params.has('merge-central-config') ? { MergeCentralConfig: true } : {}
}

export function consistencyOf(options: QueryOptions): string {
  return options.RequireConsistent ? 'consistent' : options.AllowStale ? 'stale' : 'leader'
}

const UINT64_MAX = 2n ** 64n - 1n

/** @returns undefined unless `text` is decimal digits for an unsigned 64-bit number */
export function parseUint64(text: string): bigint | undefined {
  if (!/^\d+$/.test(text)) return undefined
  const value = saturatedBigInt(text)
  return value > UINT64_MAX ? undefined : value
}

/** Parses an integer as Go's Atoi does. Otherwise throws a 500 with Go's message, prefixed by `what`. */
export function requireInt(text: string, what: string): number {
  if (!/^[+-]?\d+$/.test(text)) {
    throw new HttpError(500, `${what}: strconv.Atoi: parsing ${quoteGo(text)}: invalid syntax`)
  }
  const value = Number(text)
  if (Number.isSafeInteger(value)) return value
  throw new HttpError(500, `${what}: strconv.Atoi: parsing ${quoteGo(text)}: value out of range`)
}

/** Parses an unsigned integer. Otherwise throws a 500 with the message of Go's strconv, as Consul does. */
export function requireUint64(text: string): bigint {
  const value = parseUint64(text)
  if (value !== undefined) return value
  const reason = /^\d+$/.test(text) ? 'value out of range' : 'invalid syntax'
  throw new HttpError(500, `strconv.ParseUint: parsing ${quoteGo(text)}: ${reason}`)
}

/** Parses `?passing` like Go's ParseBool. An empty value means true, and an invalid one gives undefined. */
export function wantsPassing(params: Params): boolean | undefined {
  if (params === NO_PARAMS || !params.has('passing')) return false
  return parseGoBool(params.get('passing') || 'true')
}

const ON = new Set(['', 'true', 't', '1', 'yes', 'y', 'on'])
const OFF = new Set(['false', 'f', '0', 'no', 'n', 'off'])

/**
 * Parses a switch that widens, redirects or skips a write. Consul looks only at its presence, even with `=false`.
 * @throws HttpError 400 for a value that is neither, such as the `undefined` or `None` of an unset variable
 */
export function isSwitchedOn(params: Params, name: string): boolean {
  if (!params.has(name)) return false
  const value = params.get(name).toLowerCase()
  if (!ON.has(value) && !OFF.has(value)) throw new HttpError(400, `Invalid ${name}: use true or false`)
  return ON.has(value)
}
