/**
 * An extension to Consul: a blocking GET with `Accept: text/event-stream` responds with one server-sent event per
 * change (https://html.spec.whatwg.org/multipage/server-sent-events.html). The event ID is the cursor of the blocking
 * query (the index, or the hash of an agent service), so a client that reconnects with `Last-Event-ID` gets the current
 * state if it has changed. Internally, the endpoint's handler is called in a loop.
 *
 * `data` is the compact response body. A 404 with an index (a missing key) is a `not-found` event. An error is a
 * `failure` event and ends the stream. Non-blocking endpoints respond as usual. A browser's `EventSource` never
 * reconnects after a status other than 200, so transient errors (no leader yet) are sent as events too.
 */

import { crc32 } from 'node:zlib'
import { currentActivity } from '../../../base/metrics/activity.ts'
import type { HttpRequest, HttpResponse } from '../../../host/host.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'
import type { Backend } from '../../backend.ts'
import type { Route } from './endpoint.ts'
import { failureOf, HttpError } from './errors.ts'
import { Exchange, type Handler, type HttpContext, isFiltered } from './exchange.ts'
import { token } from './options.ts'
import { openStream, type Stream } from './stream.ts'

/** Keepalive interval: without a change, a comment is sent this often so that proxies keep the connection open. */
const WAIT = '30s'
/**
 * Maximum number of events queued for a slow reader. Each has the full state, so a client that lags further must
 * reconnect.
 */
const QUEUED_EVENTS_MAX = 64
/** Bandwidth limit of a throttled stream (one with `eventIntervalMs`): large events are spaced further apart. */
const CHARS_PER_MS = 1000
/** Maximum size of an event: each is buffered in full, and formatting it blocks the event loop. */
const EVENT_CHARS_MAX = 4 << 20

export const TOO_LARGE = 'the result is too large to be followed as events'

/**
 * The `Accept` header that `/v1/follow` (follow-many.ts) sends in its subrequests. It makes the data of every result
 * single-line JSON, even with `?raw` or `?pretty`, and adds the field `filtered` if ACLs removed results.
 */
export const JSON_EVENTS = 'text/event-stream;data=json'

export function wantsEvents({ method, request }: Exchange, { endpoint }: Route): boolean {
  if (method !== 'GET') return false
  const accepted = request.header('accept')
  if (accepted === undefined || !prefersEvents(accepted)) return false
  return endpoint.methods.GET?.blocking === true
}

const EVENT_STREAM = /(?:^|,)\s*text\/event-stream\s*(;[^,]*)?(?:,|$)/i
const JSON_BODY = /(?:^|,)\s*application\/json\s*(;[^,]*)?(?:,|$)/i
const QUALITY = /;\s*q\s*=\s*([\d.]+)/i

/** Whether the Accept header ranks event streams above JSON. On a tie JSON wins, since that is what Consul returns. */
function prefersEvents(accepted: string): boolean {
  const quality = (type: RegExp) => {
    const match = type.exec(accepted)
    return match === null ? 0 : Number(QUALITY.exec(match[1] ?? '')?.[1] ?? 1)
  }
  return quality(EVENT_STREAM) > quality(JSON_BODY)
}

/** @returns the endpoint's regular response if it is an error or has no cursor to block on */
export async function eventStream(exchange: Exchange, handler: Handler): Promise<HttpResponse> {
  const compact = exchange.depth < 0 ? exchange.context : { ...exchange.context, pretty: false }
  const lastEventId = exchange.request.header('last-event-id') ?? ''
  const source = new Source(exchange, compact, handler)
  exchange.request.onAbort(() => source.abort())
  // The first read does not block, even with `Last-Event-ID`: it shows at once whether the endpoint can be followed.
  let first: HttpResponse
  try {
    first = await source.poll('')
  } catch (error) {
    if (!isTransient(error)) throw error
    return { status: 200, headers: EVENT_HEADERS.slice(), body: `retry: ${RETRY_MS}\n${failureEvent(error)}` }
  }
  const cursor = cursorOf(first)
  if (cursor === undefined) return handler(exchange)
  const stream = openStream(exchange, QUEUED_EVENTS_MAX)
  const event = await eventOf(source, first, cursor)
  const isSent = cursor !== lastEventId && stream.push(event)
  void follow(source, stream, exchange.backend, { cursor, checksum: crc32(event) }, isSent ? event.length : 0)
  return { status: 200, headers: EVENT_HEADERS.slice(), body: stream.body, live: true }
}

const PAUSE_MS = 1000
/** Reconnection delay sent to the client when the first read fails. */
export const RETRY_MS = 2000

const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ...(['no-leader', 'not-leader', 'leadership-lost', 'no-servers', 'datacenter-unreachable'] as const),
  ...(['not-ready-for-consistent-reads', 'shutting-down', 'rate-limited', 'retry-elsewhere', 'retry-later'] as const),
])

export function isTransient(error: unknown): boolean {
  return error instanceof ConsulError && TRANSIENT_ERRORS.has(error.code)
}

function failureEvent(error: unknown): string {
  return `event: failure\n${dataLines(failureOf(error).text)}\n\n`
}

export const EVENT_HEADERS = [
  ...['Cache-Control', 'no-store', 'Content-Type', 'text/event-stream', 'Vary', 'Accept'],
  // By default, nginx holds events back until they fill a buffer.
  ...['X-Accel-Buffering', 'no'],
]

/** Identifies the client's latest event. A change of the token's permissions alters a result but not its cursor. */
interface Position {
  cursor: string
  checksum: number
}

/** @param sentChars length of the event just sent, or 0 */
async function follow(
  source: Source,
  stream: Stream,
  backend: Backend,
  start: Position,
  sentChars: number,
): Promise<void> {
  let last = start
  /**
   * The result changed without its cursor, as permissions do. They may have changed back since, which wakes no later
   * read.
   */
  let isInDoubt = false
  try {
    if (sentChars > 0) await throttle(source, stream, backend, sentChars)
    while (!stream.signal.aborted && !backend.stopping.aborted) {
      const startedAt = backend.now()
      const response = await source.poll(isInDoubt ? '' : last.cursor)
      if (stream.signal.aborted) return
      const cursor = cursorOf(response)
      if (cursor === undefined) throw new Error(await textOf(response))
      const event = await eventOf(source, response, cursor)
      const checksum = crc32(event)
      // An index that decreases (a snapshot restore) also counts as a change.
      const hasMoved = cursor !== last.cursor
      const isConfirmed: boolean = isInDoubt && checksum === last.checksum
      isInDoubt = !hasMoved && checksum !== last.checksum
      if (hasMoved || isInDoubt) {
        last = { cursor, checksum }
        if (!stream.push(event)) break
        await throttle(source, stream, backend, event.length)
      } else stream.push(':\n\n')
      // Avoid a busy loop on an endpoint that returns an index but does not block.
      if (!hasMoved && !isConfirmed && backend.now() - startedAt < PAUSE_MS)
        await backend.self.nextChange(PAUSE_MS, stream.signal)
    }
  } catch (error) {
    stream.push(failureEvent(error))
  }
  stream.end()
}

/** Waits for the event interval. Changes in the meantime are covered by the next event, which has the full state. */
async function throttle(source: Source, { signal }: Stream, backend: Backend, chars: number): Promise<void> {
  if (source.intervalMs === 0) return
  const until = backend.now() + Math.max(source.intervalMs, chars / CHARS_PER_MS)
  for (let now = backend.now(); now < until && !signal.aborted && !backend.stopping.aborted; now = backend.now()) {
    await backend.self.nextChange(until - now, signal)
  }
}

async function eventOf(source: Source, response: HttpResponse, cursor: string): Promise<string> {
  const type = response.status === 404 ? 'event: not-found\n' : ''
  const text = await textOf(response)
  const data = source.wantsJson && response.status === 200 ? jsonOf(response, text) : text
  const filtered = source.wantsJson && isFiltered(response) ? 'filtered: true\n' : ''
  return `${type}${filtered}id: ${cursor}\n${dataLines(data)}\n\n`
}

function dataLines(text: string): string {
  return text
    .replace(/\n$/, '')
    .split(/\r\n|\r|\n/)
    .map((line) => `data: ${line}`)
    .join('\n')
}

/** A response's body as JSON on one line: a string, unless it is JSON already. */
export function jsonOf({ headers }: HttpResponse, text: string): string {
  const isJson = headers.includes('application/json') && text.trim() !== ''
  // Line breaks occur in JSON only between its tokens.
  return isJson ? text.replace(/[\r\n]\s*/g, '') : JSON.stringify(text)
}

/** @throws HttpError for a body that is too large for an event */
export async function textOf({ body = '' }: HttpResponse): Promise<string> {
  if (typeof body === 'string') return bounded(body)
  if (body instanceof Uint8Array) return bounded(new TextDecoder().decode(body))
  const decoder = new TextDecoder()
  let text = ''
  for await (const chunk of body) {
    text = bounded(text + (typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true })))
  }
  return text + decoder.decode()
}

function bounded(text: string): string {
  if (text.length > EVENT_CHARS_MAX) throw new HttpError(500, TOO_LARGE)
  return text
}

/** Returns the cursor (hash or index) for the next blocking query, or undefined if the response has none. */
function cursorOf({ status, headers }: HttpResponse): string | undefined {
  if (status !== 200 && status !== 404) return undefined
  for (const name of ['X-Consul-Contenthash', 'X-Consul-Index']) {
    const at = headers.indexOf(name)
    if (at >= 0 && at % 2 === 0) return headers[at + 1]
  }
  return undefined
}

/** Calls the endpoint's handler repeatedly on behalf of one request. */
class Source {
  readonly #exchange: Exchange
  readonly #context: HttpContext
  readonly #handler: Handler
  /** Abort listeners of the current subrequest. */
  #abortListeners: (() => void)[] = []
  #isAborted = false
  /** Identifies the permissions with which the latest result was read. */
  #rules: object | undefined

  constructor(exchange: Exchange, context: HttpContext, handler: Handler) {
    this.#exchange = exchange
    this.#context = context
    this.#handler = handler
  }

  get intervalMs(): number {
    return this.#exchange.request.eventIntervalMs ?? 0
  }

  get wantsJson(): boolean {
    return this.#exchange.request.header('accept') === JSON_EVENTS
  }

  abort(): void {
    this.#isAborted = true
    this.#cancelRead()
  }

  /**
   * New permissions change a result but not its cursor, so the read after such a change does not block.
   * @param cursor from the latest response; "" reads without blocking
   */
  async poll(cursor: string): Promise<HttpResponse> {
    const resolved = await this.#resolveToken()
    let hasChanged = resolved?.authorizer.rules !== this.#rules
    this.#rules = resolved?.authorizer.rules
    if (cursor === '' || hasChanged || this.#isAborted) return this.#read('')
    const unsubscribe = resolved?.onRevoke(() => {
      hasChanged = true
      this.#cancelRead()
    })
    try {
      return await this.#read(hasChanged ? '' : cursor)
    } catch (error) {
      if (!hasChanged) throw error
      return await this.poll('')
    } finally {
      unsubscribe?.()
    }
  }

  async #resolveToken() {
    try {
      return await this.#exchange.backend.resolveToken?.(token(this.#exchange))
    } catch {
      // The handler reports this, if it needs a token.
      return undefined
    }
  }

  #cancelRead(): void {
    for (const listener of this.#abortListeners.splice(0)) listener()
  }

  async #read(cursor: string): Promise<HttpResponse> {
    const { request, path, params, rest } = this.#exchange
    this.#abortListeners = []
    const subrequest: HttpRequest = {
      method: request.method,
      url: request.url,
      header: (name) => (name === 'accept' ? undefined : request.header(name)),
      body: request.body,
      tooLarge: false,
      isOfEventStream: true,
      remote: request.remote,
      onAbort: (listener) => void this.#abortListeners.push(listener),
    }
    const isIndex = /^\d{1,20}$/.test(cursor)
    const query = params
      .with('index', isIndex ? cursor : '')
      .with('hash', cursor !== '' && !isIndex ? cursor : '')
      .with('wait', cursor === '' ? '' : WAIT)
    return this.#handler(new Exchange(this.#context, subrequest, path, query, rest, currentActivity()))
  }
}
