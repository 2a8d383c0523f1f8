/**
 * An `Exchange` holds one request with its path, its parameters and the server's context. The helpers build responses
 * with Consul's headers: names in Go's canonical spelling, in Go's (alphabetical) order.
 */

import type { Activity } from '../../../base/metrics/activity.ts'
import type { Nanos } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { maySucceed } from '../../../core/acl/required-permissions.ts'
import type { Host, HttpRequest, HttpResponse } from '../../../host/host.ts'
import { DOWN_ACCESSOR, isAuthenticated } from '../../../model/acl/acl.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { InstanceSelection } from '../../../model/catalog/selection.ts'
import { ConsulError } from '../../../model/errors.ts'
import { isWrite, traitsOf } from '../../../model/method-traits.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply, WriteClient } from '../../../model/rpc.ts'
import { COMPACT, type Depth, indentJson } from '../../../wire/json/json.ts'
import type { Backend, RpcBackend } from '../../backend.ts'
import type { DnsSettings } from '../../dns-reads.ts'
import type { MetricsProxyConfig } from '../endpoints/ui/metrics-target.ts'
import { badRequest } from './errors.ts'
import { NO_PARAMS, type Params } from './params.ts'
import type { Slicer } from './slicer.ts'

/** Dependencies and settings shared by all requests. */
export interface HttpContext<B extends RpcBackend = Backend> {
  backend: B
  /** Handles an internal subrequest of the same client as if it were a separate request. */
  subrequest(request: HttpRequest): HttpResponse | Promise<HttpResponse>
  /** Decodes bodies that are too large to decode in one event loop tick. */
  slicer: Slicer
  /** Pretty-print every JSON response (dev mode). */
  pretty: boolean
  kvValueBytesMax: number
  /** Maximum size of a transaction's request body. */
  txnBytesMax: number
  bodyBytesMax?: number | undefined
  /** The opposite of disable_kv_key_validation. */
  validateKeys?: boolean | undefined
  /** Script checks may be registered over HTTP (enable_script_checks). */
  scriptsAllowed: boolean
  /** The catalog node on which the agent API acts instead of this server (proconsul.agentless.agent_api). */
  sharedNode?: string | undefined
  /** Responses about other datacenters use their WAN addresses (translate_wan_addrs). */
  translateWanAddrs: boolean
  /** Sent with prepared queries (proconsul.instance_selection). */
  selection?: InstanceSelection | undefined
  dns?: DnsSettings | undefined
  /** `?cached` is honored (http_config.use_cache). */
  useCache: boolean
  /**
   * Whether eligible responses report the streaming backend even if not served from a stream, because the agent has the
   * data locally, as a server does (use_streaming_backend).
   */
  streams: boolean
  /** Default maximum staleness of catalog and health reads; 0 reads from the leader (discovery_max_stale). */
  discoveryMaxStale: Nanos
  /** Metrics are retained for Prometheus (telemetry.prometheus_retention_time above 0). */
  prometheus: boolean
  /** Network coordinates are enabled (the opposite of disable_coordinates). */
  coordinates: boolean
  /** ACL settings. The default policy applies where a token has no matching rule. */
  acl: { enabled: boolean; defaultPolicy: string; envoyOverridesUnrestricted?: boolean }
  /** The profiling endpoints are available even without ACLs (enable_debug). */
  debug: boolean
  /** Whether the web UI is served. `metrics` and `relay` are the configuration and HTTP client of its metrics proxy. */
  hasUi: boolean
  metrics: MetricsProxyConfig | undefined
  relay: Host['relay']
  /** Configured headers (http_config.response_headers), as alternating canonical names and values. */
  headers: readonly string[]
}

export type Handler<B extends RpcBackend = Backend> = (exchange: Exchange<B>) => HttpResponse | Promise<HttpResponse>

/** The exchange of a handler that uses no local state of the agent, and so can run in a read worker. */
export type RpcExchange = Exchange<RpcBackend>

export class Exchange<B extends RpcBackend = Backend> {
  readonly context: HttpContext<B>
  readonly request: HttpRequest
  readonly method: string
  readonly path: string
  readonly params: Params
  /** The rest of the path after the route's pattern; "" for exact-match routes. */
  readonly rest: string
  /** Initial JSON indentation: `COMPACT`, or depth 0 when pretty-printing. */
  readonly depth: Depth
  /** Describes the request in the log of stalls. Work in a later callback starts it again. */
  readonly activity: Activity | undefined
  /** Set by endpoints whose error responses also carry the index headers, all zero. */
  metaOnFailure = false
  /** Set by endpoints whose error responses report a cache miss. */
  missOnFailure = false
  /** Set when the client is known to have disconnected, so the response is never delivered. */
  disconnected = false
  /** Set while a write that has not made its call yet has a place among the writes (reserved-writes.ts). */
  reserved: { context: CallContext; release(): void } | undefined

  constructor(
    context: HttpContext<B>,
    request: HttpRequest,
    path: string,
    params: Params,
    rest: string,
    activity?: Activity,
  ) {
    this.activity = activity
    this.context = context
    this.request = request
    this.method = request.method
    this.path = path
    this.params = params
    this.rest = rest
    this.depth = context.pretty || params.has('pretty') ? 0 : COMPACT
  }

  get backend(): B {
    return this.context.backend
  }

  /** Makes an RPC on behalf of this request. Except for a write, it is canceled when the client disconnects. */
  call<M extends Method>(method: M, args: Args<M>): Promise<Reply<M>> {
    const { reserved } = this
    this.reserved = undefined
    if (reserved !== undefined && isWrite(method)) return this.backend.call(method, args, reserved.context)
    reserved?.release()
    // If the client has left already, its next write may have overtaken this one.
    const outlasts = this.request.isAborted ? traitsOf(method).revokes(args) : isWrite(method)
    if (!outlasts) return this.backend.call(method, args, contextOf(this))
    const mayOutlast = (authorizer: Authorizer) => maySucceed(method, authorizer)
    return this.backend.call(method, args, lastingContextOf(this, (args as QueryOptions).Token ?? '', mayOutlast))
  }
}

export function contextOf(exchange: RpcExchange): CallContext {
  const signal = new Cancellation()
  exchange.request.onAbort(() => {
    exchange.disconnected = true
    signal.abort()
  })
  return { signal, activity: exchange.activity }
}

/**
 * The context of work that continues when the client disconnects, unless its token turns out to have no right to it.
 * Otherwise any caller could leave behind more work than its connections can hold.
 */
export function lastingContextOf(
  exchange: RpcExchange,
  secret: string,
  mayOutlast: (authorizer: Authorizer) => boolean,
): CallContext {
  const client = new LastingClient(exchange, secret, mayOutlast)
  exchange.request.onAbort(async () => (await client.isFutile()) && client.giveUp())
  return { signal: client.signal, activity: exchange.activity, client }
}

class LastingClient implements WriteClient {
  readonly signal = new Cancellation()
  readonly #exchange: RpcExchange
  readonly #secret: string
  readonly #mayOutlast: (authorizer: Authorizer) => boolean

  constructor(exchange: RpcExchange, secret: string, mayOutlast: (authorizer: Authorizer) => boolean) {
    this.#exchange = exchange
    this.#secret = secret
    this.#mayOutlast = mayOutlast
  }

  get bodyBytes(): number {
    return this.#exchange.request.body.length
  }

  onLeft(run: () => void): void {
    this.#exchange.request.onAbort(run)
    this.#exchange.request.onHalfClose?.(run)
  }

  async isFutile(): Promise<boolean> {
    try {
      const authorizer = await this.#exchange.backend.authorize(this.#secret)
      return authorizer.accessor !== DOWN_ACCESSOR && !this.#mayOutlast(authorizer)
    } catch (error) {
      return error instanceof ConsulError && error.code === 'acl-not-found'
    }
  }

  giveUp(): void {
    this.#exchange.disconnected = true
    this.signal.abort()
  }
}

/** @param body JSON formatted for `exchange.depth` */
export function json(exchange: RpcExchange, body: string, status = 200): HttpResponse {
  return {
    status,
    headers: ['Content-Type', 'application/json', 'Vary', 'Accept-Encoding'],
    body: exchange.depth < 0 ? body : `${body}\n`,
  }
}

/** @param body compact JSON */
export function jsonCompact(exchange: RpcExchange, body: string, status = 200): HttpResponse {
  return json(exchange, exchange.depth < 0 ? body : indentJson(body), status)
}

/** Builds the JSON response of a read, with the query metadata headers. */
export function jsonWithMeta(exchange: RpcExchange, meta: QueryMeta, body: string, consistency = ''): HttpResponse {
  return bodyWithMeta(meta, exchange.depth < 0 ? body : `${body}\n`, consistency)
}

/** @param body the complete JSON body, including any trailing newline */
export function bodyWithMeta(meta: QueryMeta, body: HttpResponse['body'] & {}, consistency = ''): HttpResponse {
  const headers = ['Content-Type', 'application/json', 'Vary', 'Accept-Encoding']
  pushMeta(headers, meta, consistency)
  return { status: 200, headers, body }
}

export function pushMeta(headers: string[], meta: QueryMeta, consistency = ''): void {
  if (consistency !== '') headers.push('X-Consul-Effective-Consistency', consistency)
  headers.push(
    'X-Consul-Index',
    // A query with index 0 does not block, so index 0 is never returned.
    meta.Index === 0 ? '1' : String(meta.Index),
    'X-Consul-Knownleader',
    meta.KnownLeader ? 'true' : 'false',
    'X-Consul-Lastcontact',
    meta.LastContact <= 0 ? '0' : String(Math.floor(meta.LastContact / 1e6)),
    'X-Consul-Query-Backend',
    'blocking-query',
  )
  if (meta.ResultsFilteredByACLs === true) headers.push(...FILTERED)
}

const FILTERED = ['X-Consul-Results-Filtered-By-Acls', 'true']

export function isFiltered({ headers }: HttpResponse): boolean {
  return headers.includes(FILTERED[0]!)
}

/** For agent-local reads: adds the header that reports ACL filtering, if the request has a token. */
export function markFiltered(response: HttpResponse, isFiltered: boolean, token: string): HttpResponse {
  if (isFiltered && isAuthenticated(token)) response.headers.push(...FILTERED)
  return response
}

/** Encodes query metadata as JSON fields without braces, for responses whose Consul struct embeds it. */
export function metaFields(meta: QueryMeta, consistency: string): string {
  const { Index, LastContact, KnownLeader, ResultsFilteredByACLs = false } = meta
  const fields = `"Index":${Math.max(Index, 1)},"LastContact":${LastContact},"KnownLeader":${KnownLeader}`
  return `${fields},"ConsistencyLevel":"${consistency}","NotModified":false,"Backend":0,"ResultsFilteredByACLs":${ResultsFilteredByACLs}`
}

export const NO_META: QueryMeta = { Index: 0, LastContact: 0, KnownLeader: false }

/** Builds a plain text response. An empty one has no content type. */
export function plain(status: number, text: string): HttpResponse {
  if (text === '') return { status, headers: ['Vary', 'Accept-Encoding'] }
  return { status, headers: ['Content-Type', 'text/plain; charset=utf-8', 'Vary', 'Accept-Encoding'], body: text }
}

/**
 * Builds the 404 of a read that found nothing, with the index on which to wait for the object. For most objects Consul
 * sends those headers only to clients that accept gzip, whose status line it delays; py-consul depends on them.
 */
export function notFoundWithMeta(meta: QueryMeta, text = ''): HttpResponse {
  const response = plain(404, text)
  pushMeta(response.headers, meta)
  return response
}

/** Builds the empty 200 response of a write. */
export function done(): HttpResponse {
  return plain(200, '')
}

/** Namespaces and partitions are Consul Enterprise features: a request for one is rejected, never ignored. */
export function refuseNamespace(exchange: RpcExchange): void {
  refuse(exchange, NAMESPACES)
  refuse(exchange, PARTITIONS)
}

/** Rejects a partition only, for objects without a namespace, such as nodes. */
export function refusePartition(exchange: RpcExchange): void {
  refuse(exchange, PARTITIONS)
}

/** Like `refuseNamespace`, but accepts the "default" namespace. */
export function refuseOtherNamespace(exchange: RpcExchange): void {
  refuse(exchange, NAMESPACES, 'default')
  refuse(exchange, PARTITIONS)
}

const NAMESPACES = ['X-Consul-Namespace', 'x-consul-namespace', 'ns', 'Namespaces'] as const
const PARTITIONS = ['X-Consul-Partition', 'x-consul-partition', 'partition', 'Partitions'] as const

function refuse(
  { request, params }: RpcExchange,
  [header, name, parameter, what]: typeof NAMESPACES | typeof PARTITIONS,
  allowed = '',
): void {
  const sent = request.header(name) ?? ''
  if (sent !== '' && sent !== allowed) {
    throw badRequest(`Invalid header: "${header}" - ${what} are a Consul Enterprise feature`)
  }
  const requested = params === NO_PARAMS ? '' : params.get(parameter)
  if (requested !== '' && requested !== allowed) {
    throw badRequest(`Invalid query parameter: "${parameter}" - ${what} are a Consul Enterprise feature`)
  }
}
