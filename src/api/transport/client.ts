/**
 * The transport layer of the HTTP client: building requests, decoding responses, errors, and following a blocking
 * query. The endpoints are in the other files (kv.ts, catalog.ts, ...). It runs wherever `fetch` does. See Consul's
 * HTTP API documentation, "Blocking Queries" and "Consistency Modes".
 */

import { formatGoDuration } from '../../base/go/duration.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { bytesFromText } from '../../base/text/text.ts'
import { trimTrailing } from '../../base/text/trim.ts'
import type { Index, Millis } from '../../base/text/units.ts'
import { withoutPassword } from '../../base/text/without-password.ts'
import { FENCING_HEADER } from '../../model/kv/kv.ts'
import { makeFailover } from './failover.ts'
import { deadlineMs, RETRIED_TIMEOUT_MS, TIMEOUT_MS, withDeadline } from './timeouts.ts'
import { isUnknownToken, SOURCE_TIMEOUT_MS, tokenFrom, type WithTokenSource } from './token.ts'

export interface ApiRequest {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Absolute URL, including the query. */
  url: string
  headers: Record<string, string>
  body?: Uint8Array<ArrayBuffer> | string | AsyncIterable<Uint8Array>
  signal?: AbortSignal
  /** Stream the body of a 200 response in `chunks`. */
  streamed?: boolean
}

export interface ApiResponse {
  status: number
  header(name: string): string | null
  /** Empty if the body is streamed in `chunks`. */
  body: Uint8Array
  /** The streamed body. Iterating throws if it is cut off. */
  chunks?: AsyncIterable<Uint8Array>
}

/** Sends one request and reads its response. Rejects if there is no response. */
export type Transport = (request: ApiRequest) => Promise<ApiResponse>

export interface ClientOptions {
  /** Scheme, host and port of an agent. Default: `http://127.0.0.1:8500`. */
  address?: string
  /**
   * Several agents of one datacenter, instead of `address`. After a failure the next one is used. A write is repeated
   * there only if it was never sent. `agent`, and `announce` without `node`, always use the first.
   */
  addresses?: readonly string[]
  /**
   * Time limit of a request, in addition to the wait of a blocking query; 0 for none. Streams have none. Default: 60 s,
   * or 10 s with several addresses and in helpers that retry.
   */
  timeoutMs?: Millis
  token?: string
  /** Default datacenter of requests. */
  datacenter?: string
  namespace?: string
  /** Consul Enterprise only. Other agents reject requests that name a partition. */
  partition?: string
  /** Basic auth credentials for a proxy in front of the agent. */
  auth?: { user: string; password: string }
  transport?: Transport
}

/** Options that every request accepts. */
export interface RequestOptions {
  datacenter?: string
  token?: string
  namespace?: string
  signal?: AbortSignal
  /** Overrides the client's; 0 for none. */
  timeoutMs?: Millis
}

export interface ReadOptions extends RequestOptions {
  /** Allow any server to respond, possibly with stale data. */
  stale?: boolean
  /** The leader verifies its leadership before responding. */
  consistent?: boolean
  /** Block until the index exceeds this value. */
  index?: Index
  /** Maximum time to block. The agent's default is five minutes, and its limit ten. */
  waitMs?: Millis
  /** Sort by distance from this node, or `_agent`. */
  near?: string
  nodeMeta?: Record<string, string>
  /** A filter expression. */
  filter?: string
  /** Allow a response from the agent's cache. */
  cached?: boolean
}

export interface QueryMeta {
  /** Pass it as `index` to block until the next change. 0 if the response has none. */
  index: Index
  knownLeader: boolean
  /** Milliseconds since the responding server's last contact with the leader. */
  lastContactMs: Millis
  cacheHit: boolean
  /** ACLs have removed some results. Agents do not say so to anonymous requests, nor for streamed health queries. */
  filteredByAcls?: boolean
}

/** A result with its query metadata. */
export interface Reply<T> {
  value: T
  meta: QueryMeta
}

/** The agent returned an error status. */
export class ApiError extends Error {
  override name = 'ApiError'
  readonly status: number
  /** The response body. */
  readonly body: string
  constructor(status: number, body: string) {
    super(`Unexpected response code: ${status} (${body.trim()})`)
    this.status = status
    this.body = body
  }
}

/** The body of a successful response could not be decoded. */
export class ApiDecodeError extends Error {
  override name = 'ApiDecodeError'
}

/** Query parameters: a flag (true), a value, or several values. undefined and false are omitted. */
export type Parameters = Record<string, string | number | bigint | boolean | readonly string[] | undefined>

export const DEFAULT_ADDRESS = 'http://127.0.0.1:8500'
const NANOS_PER_MS = 1e6
/** How often a refused request is repeated with a newer token. A source may return another one every time. */
const REPEATS_MAX = 2

export interface Caller {
  /** Sends a GET request and decodes its JSON response as `T`. */
  read<T>(path: string, options?: ReadOptions, parameters?: Parameters): Promise<Reply<T>>
  /** Sends any request. Error statuses are returned, not thrown. */
  send(
    method: ApiRequest['method'],
    path: string,
    options?: ReadOptions,
    parameters?: Parameters,
    body?: ApiRequest['body'],
    streamed?: boolean,
  ): Promise<ApiResponse>
  /** The token that a request with these options would have now; "" for none. */
  token(options?: RequestOptions): Promise<string>
}

type SendArguments = Caller['send'] extends (...call: infer Call) => unknown ? Call : never

/** How to reach one agent. */
export interface AgentRoute {
  address: string
  transport: Transport
}

function routesOf({
  address = DEFAULT_ADDRESS,
  addresses,
  transport = fetchTransport,
}: Omit<ClientOptions, 'token'>): AgentRoute[] {
  return (addresses?.length ? addresses : [address]).map((each) => ({ address: each, transport }))
}

/** @param routes replace the addresses and the transport of `options` */
export function makeCaller(options: WithTokenSource<ClientOptions> = {}, routes = routesOf(options)): Caller {
  const failover = makeFailover(
    routes.map(({ address, transport }) => ({
      base: trimTrailing(address, '/'),
      name: withoutPassword(address),
      transport,
    })),
  )
  const clientTimeoutMs = options.timeoutMs ?? (routes.length > 1 ? RETRIED_TIMEOUT_MS : TIMEOUT_MS)
  const sendAs = (token: string, ...[method, path, request = {}, parameters = {}, body, streamed]: SendArguments) => {
    const headers: Record<string, string> = {}
    if (token !== '') headers['X-Consul-Token'] = token
    if (options.auth !== undefined) headers.Authorization = basicAuth(options.auth)
    const query = queryString({
      dc: (request.datacenter ?? options.datacenter) || undefined,
      ns: (request.namespace ?? options.namespace) || undefined,
      partition: options.partition || undefined,
      stale: request.stale,
      consistent: request.consistent,
      index: request.index || undefined,
      wait: request.waitMs === undefined ? undefined : formatGoDuration(request.waitMs * NANOS_PER_MS),
      near: request.near || undefined,
      'node-meta': request.nodeMeta && Object.entries(request.nodeMeta).map(([name, value]) => `${name}:${value}`),
      filter: request.filter || undefined,
      cached: request.cached,
      ...parameters,
    })
    const { signal, waitMs, timeoutMs } = request
    const blocks = method === 'GET' && Boolean(request.index || parameters.index || parameters.hash)
    const ms = deadlineMs({ path, blocks, waitMs, streams: streamed || isStream(body), timeoutMs }, clientTimeoutMs)
    const repeat = method === 'GET' ? 'always' : isStream(body) ? 'never' : 'if-unsent'
    return failover({ path, repeat, signal }, ({ base, name, transport }) => {
      const sendWith = (signal: AbortSignal | undefined) =>
        transport({ method, url: `${base}${path}${query}`, headers, body, signal, ...(streamed && { streamed }) })
      return ms === undefined ? sendWith(signal) : withDeadline(sendWith, ms, name, signal)
    })
  }
  const { token: source = '' } = options
  const token = async (request: RequestOptions = {}, unknown?: string) => {
    if (request.token !== undefined || typeof source !== 'function') return request.token ?? (source as string)
    return tokenFrom(source, unknown, (request.timeoutMs ?? clientTimeoutMs) || SOURCE_TIMEOUT_MS, request.signal)
  }
  /** A refused request has had no effect, so a write is repeated too. */
  async function sendWithSource(...[method, path, request, parameters, body, streamed]: SendArguments) {
    let sent = await token(request)
    let response = await sendAs(sent, method, path, request, parameters, body, streamed)
    // A repeated logout would end the new token.
    if (isStream(body) || path === '/v1/acl/logout') return response
    for (let repeats = 0; repeats < REPEATS_MAX && response.status === 403; repeats++) {
      const refused = sent
      sent = await token(request, isUnknownToken(bodyText(response)) ? refused : undefined)
      if (sent === refused) break
      // Without blocking, or it could outlast this token too.
      const now = method === 'GET' ? { ...parameters, index: undefined, hash: undefined } : parameters
      response = await sendAs(sent, method, path, request && { ...request, index: 0 }, now, body, streamed)
    }
    return response
  }
  const send: Caller['send'] = (...call) => {
    const fixed = call[2]?.token ?? source
    return typeof fixed === 'function' ? sendWithSource(...call) : sendAs(fixed ?? '', ...call)
  }
  return {
    send,
    token: (request) => token(request),
    async read<T>(path: string, request?: ReadOptions, parameters?: Parameters) {
      const response = expectOk(await send('GET', path, request, parameters))
      return { value: decodeJson<T>(response), meta: queryMeta(response) }
    },
  }
}

function isStream(body: ApiRequest['body']): body is AsyncIterable<Uint8Array> {
  return body !== undefined && typeof body !== 'string' && !(body instanceof Uint8Array)
}

/** The options that every request accepts, without any others. */
export function requestOptions({ datacenter, token, namespace, signal, timeoutMs }: RequestOptions): RequestOptions {
  return { datacenter, token, namespace, signal, timeoutMs }
}

/** @throws ApiError unless the status is 200 */
export function expectOk(response: ApiResponse): ApiResponse {
  if (response.status !== 200) throw new ApiError(response.status, bodyText(response))
  return response
}

export function bodyText(response: ApiResponse): string {
  return new TextDecoder().decode(response.body)
}

/** Decodes the body as JSON. Its shape is not validated against `T`. */
export function decodeJson<T>(response: ApiResponse): T {
  const text = bodyText(response)
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new ApiDecodeError(`response is not valid JSON: ${text.slice(0, 100)}`, { cause: error })
  }
}

/** Undefined if the write failed, or if the agent or a server is too old to return a token. */
export function fencingTokenOf(response: ApiResponse): number | undefined {
  return Number(response.header(FENCING_HEADER)) || undefined
}

export function queryMeta(response: ApiResponse): QueryMeta {
  return {
    index: Number(response.header('X-Consul-Index') ?? 0),
    knownLeader: response.header('X-Consul-KnownLeader') === 'true',
    lastContactMs: Number(response.header('X-Consul-LastContact') ?? 0),
    cacheHit: response.header('X-Cache')?.toLowerCase() === 'hit',
    filteredByAcls: response.header('X-Consul-Results-Filtered-By-ACLs') === 'true',
  }
}

/**
 * Escapes a key, name or ID for a path. Slashes and the characters that Go's client leaves unescaped are kept, so that
 * both request the same URL.
 */
export function escapePath(text: string): string {
  const path = escapeBytes(text)
    .replace(/%(2F|24|26|2B|2C|3A|3B|3D|40)/g, (escaped) => decodeURIComponent(escaped))
    .replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`)
  // A URL parser would resolve "a/../b" to another key.
  return DOT_SEGMENT.test(path) ? path.replaceAll('/', '%2F') : path
}

const DOT_SEGMENT = /(?:^|\/)\.\.?(?:\/|$)/
/** A name that is only a dot segment has no slash to escape. */
function hasDotName(url: string): boolean {
  const path = url.split('?', 1)[0]!
  const api = path.indexOf('/v1/')
  return api >= 0 && /\/\.\.?(?:\/|$)/.test(path.slice(api + '/v1/'.length))
}

/** Bytes that are not valid UTF-8 are represented as lone surrogates (base/text/text.ts). */
function escapeBytes(text: string): string {
  if (text.isWellFormed()) return encodeURIComponent(text)
  return text
    .split(/(\p{Surrogate}+)/u)
    .map((part, at) => {
      if (at % 2 === 0) return encodeURIComponent(part)
      return Array.from(bytesFromText(part), (byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join('')
    })
    .join('')
}

/** Encodes like Go's client: sorted by name, and a flag as `name=`. */
function queryString(parameters: Parameters): string {
  const pairs: string[] = []
  for (const name of Object.keys(parameters).sort()) {
    const value = parameters[name]
    if (value === undefined || value === false) continue
    for (const each of Array.isArray(value) ? value : [value === true ? '' : String(value)]) {
      pairs.push(`${escapeQuery(name)}=${escapeQuery(each)}`)
    }
  }
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}

function escapeQuery(text: string): string {
  return escapeBytes(text)
    .replaceAll('%20', '+')
    .replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`)
}

function basicAuth(auth: { user: string; password: string }): string {
  const bytes = new TextEncoder().encode(`${auth.user}:${auth.password}`)
  return `Basic ${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))}`
}

function streamOf(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const from = chunks[Symbol.asyncIterator]()
  return new ReadableStream({
    async pull(controller) {
      const { value, done } = await from.next()
      if (done) controller.close()
      else controller.enqueue(value)
    },
    cancel: async () => void (await from.return?.()),
  })
}

async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body === null) return
  const reader = body.getReader()
  try {
    for (;;) {
      const { value, done } = await reader.read()
      if (done) return
      yield value
    }
  } finally {
    // Closes the connection if the consumer stops early.
    reader.cancel().catch(ignoreError('the stream has already failed, and its consumer knows'))
  }
}

/** Whether this runs in a web page of the URL's origin. To any other, a further header would need a CORS preflight. */
function isOwnOrigin(url: string): boolean {
  const { location } = globalThis as { location?: { href: string; origin: string } }
  return location !== undefined && new URL(url, location.href).origin === location.origin
}

/** The default transport, based on `fetch`. */
export const fetchTransport: Transport = async ({ url, body: requestBody, streamed, ...request }) => {
  // The key "." would become the root, and a recursive delete would remove all keys.
  if (hasDotName(url)) throw new RangeError('the names "." and ".." cannot be used in the path of a URL')
  const sent = isStream(requestBody) ? { body: streamOf(requestBody), duplex: 'half' as const } : { body: requestBody }
  // Disable compression for streams: Consul's log stream would declare gzip but arrive uncompressed.
  const headers = { ...request.headers, ...(streamed && { 'Accept-Encoding': 'identity' }) }
  // Behind a proxy that replaces `Host`, only a header tells the agent a page's own POST from that of a foreign form.
  if (request.method === 'POST' && isOwnOrigin(url)) Object.assign(headers, { 'X-Requested-With': 'fetch' })
  const response = await fetch(url, { ...request, headers, ...sent })
  if (streamed && response.status === 200) {
    const header = (name: string) => response.headers.get(name)
    return { status: response.status, header, body: new Uint8Array(0), chunks: chunksOf(response) }
  }
  const body = new Uint8Array(await response.arrayBuffer())
  return { status: response.status, header: (name) => response.headers.get(name), body }
}

/**
 * Follows a blocking query: yields the current value and then each change, until the signal aborts or the consumer
 * stops. Errors are thrown to the consumer. If the index goes backwards, as after a snapshot restore, the next read
 * does not block.
 */
export async function* follow<T>(
  read: (options: ReadOptions) => Promise<Reply<T>>,
  options: ReadOptions = {},
): AsyncGenerator<Reply<T>, void, undefined> {
  let index: Index = 0
  while (options.signal?.aborted !== true) {
    const reply = await read({ ...options, index })
    // A query that times out without a change returns the same index.
    if (reply.meta.index !== index) yield reply
    index = reply.meta.index < index ? 0 : reply.meta.index
  }
}
