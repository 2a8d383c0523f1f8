/**
 * The HTTP door: makes of a `Backend` the handler that `Host.http` wants. It decides what is common to all endpoints:
 * which one answers, methods, redirects, failures, compression, the log line of each request. What an endpoint means is
 * in the file of its noun. Read agent/http.go of Consul for the rules, host/http-server/http.ts for the sockets below.
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import { joinHostPort } from '../../base/host-port.ts'
import type { Log } from '../../base/log.ts'
import { both, type Instrument, type Metrics } from '../../base/metrics.ts'
import { NANOS_PER_MS, type Nanos } from '../../base/units.ts'
import type { Host, HttpHandler, HttpRequest, HttpResponse } from '../../host/host.ts'
import { isGoingDown } from '../../model/errors.ts'
import { acceptsGzip, gzipChunks } from '../../wire/archive/gzip.ts'
import type { Backend } from '../backend.ts'
import type { MetricsDoor } from './endpoints/ui/metrics-target.ts'
import type { WebUi } from './endpoints/ui/web-ui.ts'
import { bodyLimit, bodyTooLarge, type ConfiguredLimits } from './framework/body-limits.ts'
import type { Route } from './framework/endpoint.ts'
import { failureOf, HttpError } from './framework/errors.ts'
import { type Door, Exchange, NO_META, plain, pushMeta } from './framework/exchange.ts'
import { compressedBody } from './framework/kept-body.ts'
import { cleanPath, decodePath, escapePath, NO_PARAMS, type Params, parseQuery } from './framework/params.ts'
import { makeRouter, type Router } from './framework/router.ts'
import { Slicer } from './framework/slicer.ts'
import { eventStream, wantsEvents } from './framework/sse.ts'
import { ROUTES } from './routes.ts'

const UNPRINTABLE =
  'The path has a character that cannot be printed; disable_http_unprintable_char_filter lets such keys pass'
const LEAVES_ENDPOINT = 'Invalid path: ".." leads out of this endpoint'
/** Whoever may only read may use these. */
const READS = new Set(['GET', 'HEAD', 'OPTIONS'])

export interface HttpOptions {
  /** Largest value of a key, in bytes (limits.kv_max_value_size). */
  kvMaxValueSize?: number
  /** Longest transaction, in bytes of its body (limits.txn_max_req_len). At least `kvMaxValueSize` is allowed. */
  txnMaxReqLen?: number
  /** Headers that every answer of the API carries (http_config.response_headers). */
  responseHeaders?: Record<string, string>
  /** Whether checks that run programs may be registered over HTTP (enable_script_checks). */
  enableScriptChecks?: boolean
  /** Paths that begin so are refused (http_config.block_endpoints). */
  blockEndpoints?: readonly string[]
  /** Whether that address may ask for more than to read (http_config.allow_write_http_from); all may, unless given. */
  mayWrite?(address: string): boolean
  /** False lets paths through whose characters cannot be printed (disable_http_unprintable_char_filter). */
  printableOnly?: boolean
  /** Whether answers about other datacenters carry their outside addresses (translate_wan_addrs). */
  translateWanAddrs?: boolean
  /** False keeps to itself where nodes stand in the network (disable_coordinates). */
  coordinates?: boolean
  /** Whether `?cached` is honoured (http_config.use_cache). */
  useCache?: boolean
  /** Whether answers that a stream of changes would give say so, as a server's do (use_streaming_backend). */
  streams?: boolean
  /** How old answers of the catalog and of health may be unless the asker says otherwise. None when absent. */
  discoveryMaxStale?: Nanos
  /** Whether metrics are shown to Prometheus (telemetry.prometheus_retention_time). */
  prometheus?: boolean
  /** Whether what belongs to debugging answers (enable_debug); in dev mode it does. */
  enableDebug?: boolean
  /** Off, unless given. */
  acl?: Door['acl']
  /** None, unless given. */
  ui?: WebUi
  /** What browsers may ask of the server that keeps the metrics. */
  metrics?: MetricsDoor
  relay?: Host['relay']
  /** Handles the requests that an endpoint makes for its caller: this handler with what wraps it, such as the audit log. */
  subRequests?: HttpHandler
}

const KV_VALUE_BYTES_MAX = 512 << 10

function configuredLimits(options: HttpOptions): ConfiguredLimits {
  const { kvMaxValueSize = KV_VALUE_BYTES_MAX, txnMaxReqLen = KV_VALUE_BYTES_MAX } = options
  // The largest value must also fit into a transaction.
  return { kvValueBytesMax: kvMaxValueSize, txnBytesMax: Math.max(kvMaxValueSize, txnMaxReqLen) }
}

/** The body limit of the route that will handle a request; 0 where none will. */
export function bodyBytesMax(options: HttpOptions = {}): (method: string, url: string) => number {
  const router = makeRouter(ROUTES)
  const configured = configuredLimits(options)
  return (method, target) => {
    const mark = target.indexOf('?')
    const decoded = decodePath(pathOf(mark < 0 ? target : target.slice(0, mark)), false)
    if (!('path' in decoded)) return 0
    const route = routeOfWrite(router, method, decoded.path)?.route ?? router.find(decoded.path)
    return route === undefined ? 0 : bodyLimit(method, route.endpoint, configured)
  }
}

/**
 * Routes a write by its literal path, or else by the cleaned one. Body limits and the handler must agree on this, or a
 * body is read under the limit of another endpoint.
 */
function routeOfWrite(router: Router, method: string, path: string): { route: Route; path: string } | undefined {
  const match = (candidate: string) => {
    const route = router.find(candidate)
    const allowed = route !== undefined && (route.methods.length === 0 || route.methods.includes(method))
    return allowed ? { route, path: candidate } : undefined
  }
  return match(path) ?? match(cleanPath(path))
}

export function makeHttpHandler(backend: Backend, options: HttpOptions = {}): HttpHandler {
  const log = backend.log.named('http')
  const router = makeRouter(ROUTES)
  const timer = makeTimers(backend.measured)
  const door: Door = {
    backend,
    ask: options.subRequests ?? handle,
    slicer: new Slicer(backend.soon),
    pretty: backend.self.dev,
    ...configuredLimits(options),
    scriptsAllowed: options.enableScriptChecks ?? false,
    useCache: options.useCache ?? true,
    streams: options.streams ?? true,
    discoveryMaxStale: options.discoveryMaxStale ?? 0,
    coordinates: options.coordinates ?? true,
    translateWanAddrs: options.translateWanAddrs ?? false,
    prometheus: options.prometheus ?? false,
    acl: options.acl ?? { enabled: false, defaultPolicy: 'allow' },
    // A reload may change it.
    get debug() {
      return options.enableDebug ?? backend.self.dev
    },
    hasUi: options.ui !== undefined,
    get metrics() {
      return options.metrics
    },
    relay: options.relay,
    headers: [
      ...Object.entries(options.responseHeaders ?? {}).flatMap(([name, value]) => [canonicalName(name), value]),
      ...(options.translateWanAddrs ? ['X-Consul-Translate-Addresses', 'true'] : []),
    ],
  }
  const { blockEndpoints: blocked = [], mayWrite, printableOnly = true } = options

  return handle

  function handle(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const { url } = request
    const mark = url.indexOf('?')
    const decoded = decodePath(pathOf(mark < 0 ? url : url.slice(0, mark)), printableOnly)
    if ('fault' in decoded) {
      if (url === '*' && request.method === 'OPTIONS') return { status: 200, headers: [] }
      return decoded.fault === 'malformed' ? malformed() : plain(400, UNPRINTABLE)
    }
    const { path } = decoded
    const query = mark < 0 ? '' : url.slice(mark + 1)
    // A quick look keeps clean paths, nearly all, from being taken apart.
    if (path.includes('//') || path.includes('/.')) {
      const clean = cleanPath(path)
      if (clean !== path) return takeUnclean(request, path, clean, query)
    }
    const route = router.find(path)
    if (route !== undefined) return measured(request, route, path, query)
    if (router.wantsSlash(path)) return redirect(request, `${path}/`, query)
    const shown = options.ui?.(request, path)
    if (shown === undefined) return withoutRoute(path)
    const withHeaders = (response: HttpResponse) => {
      response.headers = mergeHeaders(door.headers, response.headers)
      return response
    }
    return shown instanceof Promise ? shown.then(withHeaders) : withHeaders(shown)
  }

  /**
   * A path with empty parts, or with `.` and `..`. Go's server redirects to the clean one, and clients follow with a GET: a
   * write was lost without a word. So writes are taken as they are asked for, below a route's pattern to the letter. What
   * was written so can be read; a read that finds nothing is led to the clean path, as ever.
   */
  function takeUnclean(
    request: HttpRequest,
    path: string,
    clean: string,
    query: string,
  ): HttpResponse | Promise<HttpResponse> {
    const own = router.find(path)
    // A name that an application got from its user must not lead the application, and its token, to another endpoint.
    const escapes = own !== undefined && !`${clean}/`.startsWith(own.pattern)
    const away = () =>
      escapes ? plain(400, LEAVES_ENDPOINT) : redirect(request, router.wantsSlash(clean) ? `${clean}/` : clean, query)
    if (READS.has(request.method)) {
      if (request.method !== 'GET' || own === undefined || !own.endpoint.literalPath) return away()
      const orAway = (response: HttpResponse) => (response.status === 404 ? away() : response)
      const found = measured(request, own, path, query)
      return found instanceof Promise ? found.then(orAway) : orAway(found)
    }
    const write = routeOfWrite(router, request.method, path)
    if (write === undefined || (escapes && write.route !== own)) return away()
    return measured(request, write.route, write.path, query)
  }

  function answer(
    request: HttpRequest,
    route: Route,
    path: string,
    query: string,
  ): HttpResponse | Promise<HttpResponse> {
    let params: Params | undefined = NO_PARAMS
    if (query !== '') params = parseQuery(query)
    if (params === undefined) {
      log.error('Failed to decode query', { from: addressOf(request) })
      return dress(request, plain(500, ''))
    }
    const { pattern } = route
    const rest = pattern.endsWith('/') ? path.slice(pattern.length) : ''
    const exchange = new Exchange(door, request, path, params, rest)
    let result: HttpResponse | Promise<HttpResponse>
    try {
      result = perform(exchange, route)
    } catch (error) {
      result = fail(exchange, error)
    }
    if (result instanceof Promise) {
      return result.then(
        (settled) => dress(request, settled),
        (error: unknown) => dress(request, fail(exchange, error)),
      )
    }
    return dress(request, result)
  }

  function perform(exchange: Exchange, route: Route): HttpResponse | Promise<HttpResponse> {
    const { methods, handler } = route
    const { method } = exchange
    if (blocked.length > 0 && blocked.some((prefix) => exchange.path.startsWith(prefix))) {
      throw new HttpError(403, 'Endpoint is blocked by agent configuration')
    }
    if (methods.length > 0 && !methods.includes(method)) {
      const allow = ['OPTIONS', ...methods].join(',')
      const response = method === 'OPTIONS' ? plain(200, '') : plain(405, `method ${method} not allowed`)
      if (method !== 'OPTIONS') complain(exchange, response.body as string)
      response.headers.unshift('Allow', allow)
      return response
    }
    if (mayWrite !== undefined && !READS.has(method) && !mayWrite(exchange.request.remote.host)) {
      throw new HttpError(403, 'Access is restricted')
    }
    if (exchange.request.tooLarge) refuseOversizedBody(exchange.request, route)
    return wantsEvents(exchange, route) ? eventStream(exchange, handler) : handler(exchange)
  }

  /** The listener has dropped the body: no endpoint may take it for an empty one. */
  function refuseOversizedBody(request: HttpRequest, { endpoint }: Route): void {
    const bytesMax = bodyLimit(request.method, endpoint, door)
    if (bytesMax === 0) return
    // Handlers enforce configured limits themselves, with Consul's messages and after Consul's other checks.
    if (typeof endpoint.bodyLimit !== 'string') throw bodyTooLarge(request, bytesMax)
  }

  function fail(exchange: Exchange, error: unknown): HttpResponse {
    const { status, text, unexpected } = failureOf(error)
    // A request that ends because its client has left, or because an agent stops, is no error.
    if ((status >= 500 || status === 403) && !exchange.left && !isGoingDown(error)) complain(exchange, text)
    if (unexpected) log.error('Unexpected failure', { error: error instanceof Error ? error.stack : String(error) })
    const response = plain(status, text)
    if (exchange.metaOnFailure) pushMeta(response.headers, NO_META)
    if (exchange.missOnFailure) response.headers.push('X-Cache', 'MISS')
    return response
  }

  function complain({ request, method }: Exchange, error: string): void {
    const level = error === request.previousError ? 'debug' : 'error'
    log[level]('Request error', { method, url: request.url, from: addressOf(request), error })
  }

  /** Adds what is configured, and presses the body when the asker takes it so. */
  function dress(request: HttpRequest, response: HttpResponse): HttpResponse | Promise<HttpResponse> {
    response.headers.push('X-Consul-Default-Acl-Policy', door.acl.defaultPolicy)
    if (door.headers.length > 0) response.headers = mergeHeaders(door.headers, response.headers)
    const { body } = response
    if (body === undefined || response.live || !acceptsGzip(request.header('accept-encoding'))) return response
    response.headers.unshift('Content-Encoding', 'gzip')
    if (typeof body === 'object' && !(body instanceof Uint8Array)) return { ...response, body: gzipChunks(body) }
    const compressed = compressedBody(body)
    if (!(compressed instanceof Promise)) return { ...response, body: compressed }
    return compressed.then((bytes) => ({ ...response, body: bytes }))
  }

  /** Every answer is measured, and told in the log where that is kept. */
  function measured(
    request: HttpRequest,
    route: Route,
    path: string,
    query: string,
  ): HttpResponse | Promise<HttpResponse> {
    const start = backend.now()
    const finish = (response: HttpResponse): HttpResponse => {
      const tookMs = backend.now() - start
      timer(route, request.method).add(tookMs)
      if (log.on('debug')) logRequest(log, request, formatGoDuration(Math.round(tookMs * NANOS_PER_MS)))
      return response
    }
    const result = answer(request, route, path, query)
    return result instanceof Promise ? result.then(finish) : finish(result)
  }
}

/** Others come from whoever makes them up, and are measured as one. */
const METHODS = new Set(['GET', 'PUT', 'POST', 'DELETE', 'HEAD', 'OPTIONS', 'PATCH'])

/**
 * Of the requests of each route and method: `api.http` with both as labels, and the name that this had before Consul 1.10,
 * `http.GET.v1.kv._`, an underscore standing for what follows the pattern.
 */
function makeTimers(metrics: Metrics): (route: Route, method: string) => Instrument {
  const timers = new Map<Route, Map<string, Instrument>>()
  return (route, asked) => {
    const method = METHODS.has(asked) ? asked : '_'
    const known = timers.get(route)?.get(method)
    if (known !== undefined) return known
    const parts = route.pattern.slice(1).split('/')
    const timer = both(
      metrics.sample('api.http', { method, path: parts.join('_') }),
      metrics.sample(['http', method, ...parts.map((part) => part || '_')].join('.')),
    )
    const ofRoute = timers.get(route) ?? new Map<string, Instrument>()
    timers.set(route, ofRoute.set(method, timer))
    return timer
  }
}

function logRequest(log: Log, request: HttpRequest, latency: string): void {
  log.debug('Request finished', {
    method: request.method,
    url: request.url,
    from: addressOf(request),
    latency,
  })
}

function withoutRoute(path: string): HttpResponse {
  if (path === '/') return { status: 200, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: 'Consul Agent' }
  const why = path.includes('/v1/') ? 'not a recognized HTTP API endpoint' : "the HTTP API is below '/v1/'"
  const headers = ['Content-Type', 'text/plain; charset=utf-8']
  return { status: 404, headers, body: `Invalid URL path: ${why}\n` }
}

/** What Go's server says of a request line that it cannot read; it then closes the connection. */
function malformed(): HttpResponse {
  return { status: 400, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: '400 Bad Request', close: true }
}

function redirect({ method }: HttpRequest, path: string, query: string): HttpResponse {
  const location = query === '' ? escapePath(path) : `${escapePath(path)}?${query}`
  if (method !== 'GET' && method !== 'HEAD') return { status: 301, headers: ['Location', location] }
  const shown = location
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&#34;')
  const headers = ['Content-Type', 'text/html; charset=utf-8', 'Location', location]
  return { status: 301, headers, body: `<a href="${shown.replaceAll("'", '&#39;')}">Moved Permanently</a>.\n\n` }
}

/** Proxies send the whole URL on the request line; only its path counts here. */
function pathOf(target: string): string {
  if (target.startsWith('/')) return target
  const path = /^https?:\/\/[^/]*(\/.*)?$/i.exec(target)
  return path === null ? '%' : (path[1] ?? '/')
}

function addressOf({ remote }: HttpRequest): string {
  return joinHostPort(remote.host, remote.port)
}

/** Go's spelling of a header's name: capitals at the start and after each dash. */
function canonicalName(name: string): string {
  return name.toLowerCase().replace(/(^|-)[a-z]/g, (start) => start.toUpperCase())
}

/** An answer's own headers win over configured ones; the whole is sorted by name. */
function mergeHeaders(configured: readonly string[], own: readonly string[]): string[] {
  const merged = new Map<string, string>()
  for (const list of [configured, own]) for (let i = 0; i < list.length; i += 2) merged.set(list[i]!, list[i + 1]!)
  return [...merged].sort(([a], [b]) => (a < b ? -1 : 1)).flat()
}
