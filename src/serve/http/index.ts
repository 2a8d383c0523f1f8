/**
 * The HTTP API handler: wraps a `Backend` as the handler for `Host.http`. It does what is common to all endpoints:
 * routing, method checks, redirects, error responses, compression, metrics and request logging. See Consul's
 * agent/http.go for the rules, and host/http-server/http.ts for the listener.
 */

import { assert } from '../../base/assert.ts'
import type { OnException } from '../../base/containment.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { canonicalHeaderName } from '../../base/go/header.ts'
import { limitReporter, type ReportLimit } from '../../base/limits/limits.ts'
import { PARAMETERS_MAX } from '../../base/limits/table.ts'
import type { Log } from '../../base/logging/log.ts'
import { startActivity } from '../../base/metrics/activity.ts'
import { CallerActivity } from '../../base/metrics/callers.ts'
import type { Instrument } from '../../base/metrics/metrics.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type Instant, NANOS_PER_MS, type Nanos } from '../../base/text/units.ts'
import type { Host, HttpHandler, HttpRequest, HttpResponse } from '../../host/host.ts'
import { refusal } from '../../host/overloaded.ts'
import { DOCTOR_REQUEST_ERROR } from '../../model/acl/denials.ts'
import type { InstanceSelection } from '../../model/catalog/selection.ts'
import { isShuttingDown, kindOf } from '../../model/errors.ts'
import { acceptsGzip } from '../../wire/archive/gzip.ts'
import type { Backend, RpcBackend } from '../backend.ts'
import type { DnsSettings } from '../dns-reads.ts'
import type { MetricsProxyConfig } from './endpoints/ui/metrics-target.ts'
import type { WebUi } from './endpoints/ui/web-ui.ts'
import { bodyLimit, bodyTooLarge, type ConfiguredLimits } from './framework/body-limits.ts'
import { compressedBody, compressedChunks } from './framework/cached-body.ts'
import { chargeResponse, isBlocking } from './framework/charging.ts'
import { recordFailure } from './framework/denials.ts'
import type { Route } from './framework/endpoint.ts'
import { failureOf, HttpError } from './framework/errors.ts'
import { exceptionReporter, reportingChunks } from './framework/exceptions.ts'
import {
  contextOf,
  Exchange,
  type HttpContext,
  NO_META,
  plain,
  pushMeta,
  type RpcExchange,
} from './framework/exchange.ts'
import { ForeignPages, requireOwnToken } from './framework/foreign-pages.ts'
import { LocalRequests } from './framework/local-requests.ts'
import { makeOperations, type Operation } from './framework/operations.ts'
import { requestToken } from './framework/options.ts'
import type { OwnHosts } from './framework/own-hosts.ts'
import {
  cleanPath,
  decodePath,
  escapePath,
  hasTooManyParameters,
  NO_PARAMS,
  parseQuery,
  pathOf,
} from './framework/params.ts'
import { flowOf, needsReservation, withReservation } from './framework/reserved-writes.ts'
import { makeRouter, READ_METHODS, routeOfWrite } from './framework/router.ts'
import { Slicer } from './framework/slicer.ts'
import { eventStream, wantsEvents } from './framework/sse.ts'
import { isDoctor } from './framework/user-agent.ts'
import { ROUTES } from './routes.ts'

const UNPRINTABLE =
  'The path contains an unprintable character; set disable_http_unprintable_char_filter to allow such keys'
const ESCAPES_ENDPOINT = 'Invalid path: ".." leads out of this endpoint'
/** Shorter bodies fit in one packet and are never compressed, as in Consul. */
const GZIP_BYTES_MIN = 1400

export interface HttpOptions {
  /** Maximum size of a KV value in bytes (limits.kv_max_value_size). */
  kvMaxValueSize?: number
  /** Maximum size of a transaction body in bytes (limits.txn_max_req_len). Never less than `kvMaxValueSize`. */
  txnMaxReqLen?: number
  bodyBytesMax?: number
  validateKeys?: boolean
  /** Headers added to every API response (http_config.response_headers). */
  responseHeaders?: Record<string, string>
  /** Further names under which a browser may reach the API on loopback. */
  ownHosts?: OwnHosts
  /** Whether script checks may be registered over HTTP (enable_script_checks). */
  enableScriptChecks?: boolean
  /** The catalog node on which the agent API acts instead of this server (proconsul.agentless.agent_api). */
  sharedNode?: string | undefined
  /** Path prefixes that are rejected (http_config.block_endpoints). */
  blockEndpoints?: readonly string[]
  /**
   * Whether a client at this IP address may make write requests (http_config.allow_write_http_from). By default all
   * may.
   */
  mayWrite?(address: string): boolean
  /** False accepts paths with unprintable characters (disable_http_unprintable_char_filter). */
  printableOnly?: boolean
  /** Whether responses about other datacenters use WAN addresses (translate_wan_addrs). */
  translateWanAddrs?: boolean
  /** Sent with prepared queries (proconsul.instance_selection). Read per request, so that a reload can replace it. */
  selection?: InstanceSelection | undefined
  /** Read per request, so that a reload can replace it. */
  dns?: DnsSettings | undefined
  /** False disables network coordinates (disable_coordinates). */
  coordinates?: boolean
  /** Whether `?cached` is honoured (http_config.use_cache). */
  useCache?: boolean
  /** Whether eligible responses report the streaming backend, as a Consul server's do (use_streaming_backend). */
  streams?: boolean
  /**
   * Default maximum staleness of catalog and health reads (discovery_max_stale). If unset, they do not default to stale
   * mode.
   */
  discoveryMaxStale?: Nanos
  /** Whether the Prometheus metrics format is enabled (telemetry.prometheus_retention_time). */
  prometheus?: boolean
  /** Whether the debug endpoints are enabled (enable_debug). Defaults to true in dev mode. */
  enableDebug?: boolean
  /** ACLs are disabled by default. */
  acl?: HttpContext['acl']
  /** No UI is served by default. */
  ui?: WebUi
  /** Settings of the UI's metrics proxy. */
  metrics?: MetricsProxyConfig
  relay?: Host['relay']
  /**
   * Handler for the internal requests that an endpoint makes on behalf of its caller. Pass this API handler wrapped in
   * its middleware, such as the audit log.
   */
  subRequests?: HttpHandler
}

const KV_VALUE_BYTES_MAX = 512 << 10

function configuredLimits(options: HttpOptions): ConfiguredLimits {
  const { kvMaxValueSize = KV_VALUE_BYTES_MAX, txnMaxReqLen = KV_VALUE_BYTES_MAX, bodyBytesMax } = options
  // The largest value must also fit into a transaction.
  return { kvValueBytesMax: kvMaxValueSize, txnBytesMax: Math.max(kvMaxValueSize, txnMaxReqLen), bodyBytesMax }
}

/**
 * Returns a function that gives the maximum body size for a request: the limit of its route, or 0 if no route matches.
 */
export function bodyBytesMax(options: HttpOptions = {}): (method: string, url: string) => number {
  const router = makeRouter(ROUTES)
  const configured = configuredLimits(options)
  return (method, target) => {
    const queryStart = target.indexOf('?')
    const decoded = decodePath(pathOf(queryStart < 0 ? target : target.slice(0, queryStart)), false)
    if (!('path' in decoded)) return 0
    const route = routeOfWrite(router, method, decoded.path)?.route ?? router.find(decoded.path)
    return route === undefined ? 0 : bodyLimit(method, route.endpoint, configured)
  }
}

/** Returns the function for `HttpLimits.refusesBody`. */
export function refusesBody(backend: RpcBackend): (request: HttpRequest) => boolean {
  const router = makeRouter(ROUTES)
  return (request) => {
    const { url } = request
    const queryStart = url.indexOf('?')
    const route = router.find(queryStart < 0 ? url : url.slice(0, queryStart))
    const params = queryStart < 0 ? NO_PARAMS : parseQuery(url.slice(queryStart + 1))
    const flow = route && params && flowOf({ request, params, backend }, route)
    return flow !== undefined && backend.largeWrites?.refuses(flow) === true
  }
}

/** A path below `kv/` outside the API. */
const KEY_PAGE = /^(?!\/v1\/).*\/kv\//

export function makeHttpHandler(backend: Backend, options: HttpOptions = {}): HttpHandler {
  return new HttpApi(backend, options, (exchange, route) =>
    wantsEvents(exchange, route) ? eventStream(exchange, route.endpoint.handler) : route.endpoint.handler(exchange),
  ).handle
}

/** The handler of a read worker, for the endpoints that declare `readWorkers`. It serves no event streams. */
export function makeWorkerHttpHandler(backend: RpcBackend, options: HttpOptions): HttpHandler {
  return new HttpApi(backend, options, (exchange, { endpoint }) => {
    assert(endpoint.readWorkers, 'the endpoint is not served by read workers')
    return endpoint.handler(exchange)
  }).handle
}

function httpContext<B extends RpcBackend>(
  backend: B,
  options: HttpOptions,
  subrequest: HttpHandler,
  report: ReportLimit,
): HttpContext<B> {
  return {
    backend,
    subrequest,
    slicer: new Slicer(backend, report),
    pretty: backend.self.dev,
    ...configuredLimits(options),
    scriptsAllowed: options.enableScriptChecks ?? false,
    validateKeys: options.validateKeys,
    sharedNode: options.sharedNode,
    useCache: options.useCache ?? true,
    streams: options.streams ?? true,
    discoveryMaxStale: options.discoveryMaxStale ?? 0,
    coordinates: options.coordinates ?? true,
    translateWanAddrs: options.translateWanAddrs ?? false,
    prometheus: options.prometheus ?? false,
    acl: options.acl ?? { enabled: false, defaultPolicy: 'allow' },
    // A getter, because a reload may change it.
    get debug() {
      return options.enableDebug ?? backend.self.dev
    },
    get selection() {
      return options.selection
    },
    get dns() {
      return options.dns
    },
    hasUi: options.ui !== undefined,
    get metrics() {
      return options.metrics
    },
    relay: options.relay,
    headers: [
      ...Object.entries(options.responseHeaders ?? {}).flatMap(([name, value]) => [canonicalHeaderName(name), value]),
      ...(options.translateWanAddrs ? ['X-Consul-Translate-Addresses', 'true'] : []),
    ],
  }
}

type Responding = HttpResponse | Promise<HttpResponse>
type Invoke<B extends RpcBackend> = (exchange: Exchange<B>, route: Route) => Responding

/** A request that has found its route. */
interface Served {
  start: Instant
  timer: Instrument
  activity: CallerActivity
}

class HttpApi<B extends RpcBackend> {
  readonly #backend: B
  readonly #invoke: Invoke<B>
  readonly #options: HttpOptions
  readonly #log: Log
  readonly #reportException: OnException
  readonly #reportLimit: ReportLimit
  readonly #router = makeRouter(ROUTES)
  readonly #operation: (route: Route, method: string) => Operation
  readonly #context: HttpContext<B>
  readonly #localRequests: LocalRequests
  readonly #foreignPages: ForeignPages

  constructor(backend: B, options: HttpOptions, invoke: Invoke<B>) {
    this.#backend = backend
    this.#invoke = invoke
    this.#options = options
    this.#log = backend.log.named('http')
    this.#reportException = exceptionReporter(backend)
    this.#reportLimit = limitReporter({ now: () => backend.now(), metrics: backend.registry, log: this.#log })
    this.#operation = makeOperations(backend.registry)
    this.#localRequests = new LocalRequests(backend, this.#reportLimit)
    this.#foreignPages = new ForeignPages(options.responseHeaders, options.ownHosts)
    this.#context = httpContext(backend, options, options.subRequests ?? this.handle, this.#reportLimit)
  }

  readonly handle = (request: HttpRequest): Responding => {
    try {
      return this.#routeRequest(request)
    } catch (error) {
      return this.#internalError(error)
    }
  }

  /** For an exception outside an endpoint's handler. */
  #internalError(error: unknown): HttpResponse {
    this.#reportException(error)
    return plain(500, failureOf(error).text)
  }

  #routeRequest(request: HttpRequest): Responding {
    const { url } = request
    const queryStart = url.indexOf('?')
    const { printableOnly = true } = this.#options
    const decoded = decodePath(pathOf(queryStart < 0 ? url : url.slice(0, queryStart)), printableOnly)
    if ('error' in decoded) {
      if (url === '*' && request.method === 'OPTIONS') return { status: 200, headers: [] }
      return decoded.error === 'malformed' ? malformed() : plain(400, UNPRINTABLE)
    }
    const { path } = decoded
    const query = queryStart < 0 ? '' : url.slice(queryStart + 1)
    // Fast check, so that clean paths are not split into segments.
    if (path.includes('//') || path.includes('/.')) {
      const clean = cleanPath(path)
      // The UI's page of the key `a//b` is not that of `a/b`.
      const page = clean !== path && KEY_PAGE.test(path) && !this.#router.find(clean) && this.#uiResponse(request, path)
      if (page) return page
      if (clean !== path) return this.#handleUncleanPath(request, path, clean, query)
    }
    const route = this.#router.find(path)
    if (route !== undefined) return this.#respond(request, route, path, query)
    if (this.#router.wantsSlash(path)) return redirect(request, `${path}/`, query)
    return this.#uiResponse(request, path) ?? this.#withHeaders(withoutRoute(path, this.#options.ui !== undefined))
  }

  #uiResponse(request: HttpRequest, path: string): Responding | undefined {
    const found = this.#options.ui?.(request, path)
    return found instanceof Promise
      ? found.then((response) => this.#withHeaders(response))
      : found && this.#withHeaders(found)
  }

  /** Adds the configured headers to a response from outside the API. */
  #withHeaders(response: HttpResponse): HttpResponse {
    response.headers = mergeHeaders(this.#context.headers, response.headers)
    return response
  }

  /**
   * Handles a path with empty, `.` or `..` segments. Go's server redirects to the normalized path, and clients follow
   * with a GET, which silently loses a write. So a write is not redirected: the part of its path after the route prefix
   * is taken literally. A read tries the literal path too, and is redirected as in Consul if it finds nothing.
   */
  #handleUncleanPath(request: HttpRequest, path: string, clean: string, query: string): Responding {
    const literalRoute = this.#router.find(path)
    // Prevent path traversal: `..` in a user-supplied name must not send an application's request, with its token, to
    // another endpoint.
    const escapes = literalRoute !== undefined && !`${clean}/`.startsWith(literalRoute.pattern)
    const redirectOrReject = () =>
      escapes
        ? plain(400, ESCAPES_ENDPOINT)
        : redirect(request, this.#router.wantsSlash(clean) ? `${clean}/` : clean, query)
    if (READ_METHODS.has(request.method)) {
      if (request.method !== 'GET' || literalRoute === undefined || !literalRoute.endpoint.literalPath)
        return redirectOrReject()
      const orRedirect = (response: HttpResponse) => (response.status === 404 ? redirectOrReject() : response)
      const found = this.#respond(request, literalRoute, path, query)
      return found instanceof Promise ? found.then(orRedirect) : orRedirect(found)
    }
    const write = routeOfWrite(this.#router, request.method, path)
    if (write === undefined || (escapes && write.route !== literalRoute)) return redirectOrReject()
    return this.#respond(request, write.route, write.path, query)
  }

  #respond(request: HttpRequest, route: Route, path: string, query: string): Responding {
    const start = this.#backend.now()
    const { name, timer } = this.#operation(route, request.method)
    const { remote } = request
    const activity = new CallerActivity(this.#backend.callers, name, remote.host, remote.port)
    const served = { start, timer, activity }
    startActivity(activity)
    const params = query === '' ? NO_PARAMS : parseQuery(query)
    const token = requestToken({ request, params: params ?? NO_PARAMS })
    activity.identify(token || (this.#backend.tokens?.get('default') ?? ''))
    activity.addReceived(request.body.length)
    if (params === undefined) return this.#complete(request, served, this.#refuseQuery(request, query))
    const { pattern } = route
    const rest = pattern.endsWith('/') ? path.slice(pattern.length) : ''
    const exchange = new Exchange(this.#context, request, path, params, rest, activity)
    let result: Responding
    try {
      const response = this.#perform(exchange, route)
      if (response instanceof Promise) result = response.then((found) => this.#inTurn(exchange, found))
      else result = this.#inTurn(exchange, response)
    } catch (error) {
      result = this.#fail(exchange, error)
    }
    if (!(result instanceof Promise)) return this.#complete(request, served, result)
    const isWatch = isBlocking(params)
    if (isWatch) activity.beginWatch()
    const settle = (response: HttpResponse) => {
      if (isWatch) activity.endWatch()
      startActivity(activity)
      return this.#complete(request, served, response)
    }
    return result.then(settle, (error: unknown) => settle(this.#fail(exchange, error)))
  }

  /**
   * A list that is encoded as it is sent waits while others are. A watch is not refused: only a change has caused it.
   */
  #inTurn(exchange: Exchange<B>, response: HttpResponse): Responding {
    const { longWork } = this.#backend.scheduler
    if (!isEncodedList(response) || exchange.method !== 'GET' || longWork.tryStart()) return response
    const { activity, signal } = contextOf(exchange)
    const isWatch = isBlocking(exchange.params)
    const refuse = isWatch ? undefined : () => refusal(this.#reportLimit, 'large_reads', activity)
    return longWork.wait(activity, { isContinued: !isWatch, signal, refuse }).then(() => response)
  }

  #refuseQuery(request: HttpRequest, query: string): HttpResponse {
    if (hasTooManyParameters(query))
      return plain(414, `Request URL too long: more than ${PARAMETERS_MAX} query parameters`)
    this.#log.error('Failed to decode query', { from: addressOf(request) })
    return plain(500, '')
  }

  #perform(exchange: Exchange<B>, route: Route): Responding {
    const { blockEndpoints: blocked, mayWrite } = this.#options
    const { methods } = route
    const { method } = exchange
    if (blocked !== undefined && blocked.length > 0 && isBlocked(blocked, exchange, route)) {
      throw new HttpError(403, 'Endpoint is blocked by agent configuration')
    }
    if (methods.length > 0 && !methods.includes(method)) {
      const allow = ['OPTIONS', ...methods].join(',')
      const response = method === 'OPTIONS' ? plain(200, '') : plain(405, `method ${method} not allowed`)
      if (method !== 'OPTIONS') this.#logRequestError(exchange, response.body as string)
      response.headers.unshift('Allow', allow)
      return response
    }
    if (mayWrite !== undefined && !READ_METHODS.has(method) && !mayWrite(exchange.request.remote.host)) {
      throw new HttpError(403, 'Access is restricted')
    }
    const objection = this.#foreignPages.objection(exchange)
    if (objection === undefined) return this.#receive(exchange, route)
    return requireOwnToken(exchange, objection).then(() => this.#receive(exchange, route))
  }

  #receive(exchange: Exchange<B>, route: Route): Responding {
    if (exchange.request.isBodyRefused) throw refusal(this.#reportLimit, 'large_writes', exchange.activity, true)
    if (exchange.request.tooLarge) this.#refuseOversizedBody(exchange.request, route)
    if (needsReservation(exchange, route)) return withReservation(exchange, route, () => this.#admit(exchange, route))
    return this.#admit(exchange, route)
  }

  #admit(exchange: Exchange<B>, route: Route): Responding {
    if (!this.#localRequests.mustWait(exchange, route)) return this.#invoke(exchange, route)
    return this.#localRequests.wait(exchange).then(() => this.#invoke(exchange, route))
  }

  /** Rejects a request whose body the listener dropped as too large, so that no endpoint takes it for an empty one. */
  #refuseOversizedBody(request: HttpRequest, { endpoint }: Route): void {
    const bytesMax = bodyLimit(request.method, endpoint, this.#context)
    if (bytesMax === 0) return
    // A string names a configurable limit. Handlers enforce those themselves, with Consul's messages and after Consul's
    // other checks.
    if (typeof endpoint.bodyLimit !== 'string') throw bodyTooLarge(request, bytesMax)
  }

  #fail(exchange: RpcExchange, error: unknown): HttpResponse {
    const { status, text, unexpected } = failureOf(error)
    // A client disconnect or an agent shutdown is not an error, and refusals are logged as a limit.
    const isExpected = exchange.disconnected || isShuttingDown(error) || kindOf(error) === 'overloaded'
    if ((status >= 500 || status === 403) && !isExpected) this.#logRequestError(exchange, text)
    if (unexpected) this.#reportException(error)
    recordFailure(exchange, error)
    const response = plain(status, text)
    if (exchange.metaOnFailure) pushMeta(response.headers, NO_META)
    if (exchange.missOnFailure) response.headers.push('X-Cache', 'MISS')
    return response
  }

  #logRequestError({ request, method }: RpcExchange, error: string): void {
    const level = error === request.previousError ? 'debug' : 'error'
    const message = isDoctor(request) ? DOCTOR_REQUEST_ERROR : 'Request error'
    this.#log[level](message, { method, url: request.url, from: addressOf(request), error })
  }

  /** Adds the configured headers, and gzips a long body if the client accepts that. */
  #finalize(request: HttpRequest, response: HttpResponse): Responding {
    response.headers.push('X-Consul-Default-Acl-Policy', this.#context.acl.defaultPolicy)
    if (this.#context.headers.length > 0) response.headers = mergeHeaders(this.#context.headers, response.headers)
    const { body } = response
    if (body === undefined || response.live || isShort(body)) return response
    if (!acceptsGzip(request.header('accept-encoding'))) return response
    response.headers.unshift('Content-Encoding', 'gzip')
    if (typeof body === 'object' && !(body instanceof Uint8Array))
      return { ...response, body: compressedChunks(body, response) }
    const compressed = compressedBody(body)
    if (!(compressed instanceof Promise)) return { ...response, body: compressed }
    return compressed.then((bytes) => ({ ...response, body: bytes }))
  }

  #complete(request: HttpRequest, served: Served, response: HttpResponse): Responding {
    const { body } = response
    if (typeof body === 'object' && !(body instanceof Uint8Array) && Symbol.iterator in body)
      response.body = reportingChunks(body, this.#reportException)
    chargeResponse(served.activity, request, response)
    let result: Responding
    try {
      result = this.#finalize(request, response)
    } catch (error) {
      result = this.#internalError(error)
    }
    if (result instanceof Promise)
      return result.catch((error) => this.#internalError(error)).finally(() => this.#record(request, served))
    this.#record(request, served)
    return result
  }

  /** Records the latency, and logs the request at debug level. */
  #record(request: HttpRequest, { start, timer }: Served): void {
    const tookMs = this.#backend.now() - start
    timer.add(tookMs)
    if (!this.#log.on('debug')) return
    const latency = formatGoDuration(Math.round(tookMs * NANOS_PER_MS))
    this.#log.debug('Request finished', { method: request.method, url: request.url, from: addressOf(request), latency })
  }
}

function isBlocked(prefixes: readonly string[], { path, rest }: RpcExchange, { endpoint }: Route): boolean {
  const related = endpoint.blockedWith === undefined ? path : endpoint.blockedWith + rest
  return prefixes.some((prefix) => path.startsWith(prefix) || related.startsWith(prefix))
}

function isEncodedList({ body, live }: HttpResponse): boolean {
  return typeof body === 'object' && !live && !(body instanceof Uint8Array) && Symbol.iterator in body
}

function isShort(body: HttpResponse['body'] & {}): boolean {
  if (typeof body !== 'string') return body instanceof Uint8Array && body.length < GZIP_BYTES_MIN
  // A UTF-16 code unit takes one to three bytes.
  return body.length * 3 < GZIP_BYTES_MIN || (body.length < GZIP_BYTES_MIN && Buffer.byteLength(body) < GZIP_BYTES_MIN)
}

const UI_DISABLED = 'the web UI is disabled on this agent: start it with -ui, or set ui_config { enabled = true }'

function withoutRoute(path: string, hasUi: boolean): HttpResponse {
  if (path === '/') return { status: 200, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: 'Consul Agent' }
  const elsewhere = !hasUi && /^\/ui(\/|$)/.test(path) ? UI_DISABLED : "the HTTP API is below '/v1/'"
  const reason = path.includes('/v1/') ? 'not a recognized HTTP API endpoint' : elsewhere
  const headers = ['Content-Type', 'text/plain; charset=utf-8']
  return { status: 404, headers, body: `Invalid URL path: ${reason}\n` }
}

/** Go's response to a malformed request line. The connection is then closed. */
function malformed(): HttpResponse {
  return { status: 400, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: '400 Bad Request', close: true }
}

function redirect({ method }: HttpRequest, path: string, query: string): HttpResponse {
  const location = query === '' ? escapePath(path) : `${escapePath(path)}?${query}`
  if (method !== 'GET' && method !== 'HEAD') return { status: 301, headers: ['Location', location] }
  const escaped = location
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&#34;')
  const headers = ['Content-Type', 'text/html; charset=utf-8', 'Location', location]
  return { status: 301, headers, body: `<a href="${escaped.replaceAll("'", '&#39;')}">Moved Permanently</a>.\n\n` }
}

function addressOf({ remote }: HttpRequest): string {
  return joinHostPort(remote.host, remote.port)
}

/** The response's own headers override configured ones. The result is sorted by name. */
function mergeHeaders(configured: readonly string[], specific: readonly string[]): string[] {
  const merged = new Map<string, string>()
  for (const list of [configured, specific]) for (let i = 0; i < list.length; i += 2) merged.set(list[i]!, list[i + 1]!)
  return [...merged].sort(([a], [b]) => (a < b ? -1 : 1)).flat()
}
