/**
 * Beyond Consul: a GET that can block, asked for with `Accept: text/event-stream`, answers with a stream of events, one
 * for each change (https://html.spec.whatwg.org/multipage/server-sent-events.html). Each carries as its id what a
 * blocking query would pass on (the index, or the hash of an agent's service), so that a client which comes back with
 * `Last-Event-ID` misses nothing that still holds. Within, it is the very endpoint that is asked again and again.
 *
 * `data` is the body, laid out compactly. An answer 404 with an index (a key that is not there) is an event of the type
 * `not-found`; a failure is one of the type `failure`, and ends the stream. Endpoints that cannot block answer as ever.
 * A browser's `EventSource` gives up for good on any status but 200, so what will pass (no leader yet) is an event too.
 */
import type { HttpRequest, HttpResponse } from '../../../host/host.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'
import type { Backend } from '../../backend.ts'
import type { Route } from './endpoint.ts'
import { failureOf, HttpError } from './errors.ts'
import { type Door, Exchange, type Handler } from './exchange.ts'
import { openStream, type Stream } from './stream.ts'

/** Without a change a comment goes out this often, so that nobody between the two thinks the connection dead. */
const WAIT = '30s'
/** Events that wait for a slow reader. Each tells the whole state, so a client that lags further has to come back. */
const WAITING_EVENTS_MAX = 64
/** Where events are to be apart, large ones are further: of one read no more than this goes out. */
const CHARS_PER_MS = 4000
/** Longer results are not sent as events: each is held whole, and nobody else is served while it is laid out. */
const EVENT_CHARS_MAX = 4 << 20

export const TOO_LARGE = 'the result is too large to be followed as events'

/** The `Accept` header of follow-many.ts: the data of every result is then JSON on one line, also with `?raw` or `?pretty`. */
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

/** Who takes JSON as gladly gets that, as from Consul. */
function prefersEvents(accepted: string): boolean {
  const quality = (type: RegExp) => {
    const found = type.exec(accepted)
    return found === null ? 0 : Number(QUALITY.exec(found[1] ?? '')?.[1] ?? 1)
  }
  return quality(EVENT_STREAM) > quality(JSON_BODY)
}

/** @returns the endpoint's plain answer when it is a failure, or nothing that one could wait for */
export async function eventStream(exchange: Exchange, handler: Handler): Promise<HttpResponse> {
  const compact = exchange.depth < 0 ? exchange.door : { ...exchange.door, pretty: false }
  const known = exchange.request.header('last-event-id') ?? ''
  const source = new Source(exchange, compact, handler)
  exchange.request.onGone(() => source.leave())
  // Whoever knows the latest waits for the next; that there is something to wait for shows at once.
  let first: HttpResponse
  try {
    first = await source.ask('')
  } catch (error) {
    if (!willPass(error)) throw error
    return { status: 200, headers: EVENT_HEADERS.slice(), body: `retry: ${RETRY_MS}\n${failureEvent(error)}` }
  }
  const mark = markOf(first)
  if (mark === undefined) return handler(exchange)
  const stream = openStream(exchange, WAITING_EVENTS_MAX)
  const chars = mark === known ? 0 : await push(source, stream, first, mark)
  void follow(source, stream, mark, exchange.backend, chars ?? 0)
  return { status: 200, headers: EVENT_HEADERS.slice(), body: stream.body, live: true }
}

const PAUSE_MS = 1000
/** After a failure at its start a client shall come back in so long. */
const RETRY_MS = 2000

const PASSING: ReadonlySet<ErrorCode> = new Set([
  ...(['no-leader', 'not-leader', 'leadership-lost', 'no-servers', 'datacenter-unreachable'] as const),
  ...(['not-ready-for-consistent-reads', 'shutting-down', 'rate-limited', 'retry-elsewhere', 'retry-later'] as const),
])

function willPass(error: unknown): boolean {
  return error instanceof ConsulError && PASSING.has(error.code)
}

function failureEvent(error: unknown): string {
  return `event: failure\n${dataLines(failureOf(error).text)}\n\n`
}

const EVENT_HEADERS = ['Cache-Control', 'no-store', 'Content-Type', 'text/event-stream', 'Vary', 'Accept']

/** @param told length of the event that went out just now, if there was one */
async function follow(source: Source, stream: Stream, start: string, backend: Backend, told: number): Promise<void> {
  let mark = start
  try {
    if (told > 0) await keepApart(source, stream, backend, told)
    while (!stream.gone.aborted && !backend.stopping.aborted) {
      const asked = backend.now()
      const answer = await source.ask(mark)
      if (stream.gone.aborted) return
      const next = markOf(answer)
      if (next === undefined) throw new Error(await textOf(answer))
      if (next === mark) {
        stream.push(':\n\n')
        // An endpoint that tells an index but does not wait for it must not be asked without a pause.
        if (backend.now() - asked < PAUSE_MS) await backend.self.nextChange(PAUSE_MS, stream.gone)
      } else {
        // An index that falls means another state (a restored snapshot): what it names is new as well.
        mark = next
        const chars = await push(source, stream, answer, next)
        if (chars === undefined) break
        await keepApart(source, stream, backend, chars)
      }
    }
  } catch (error) {
    stream.push(failureEvent(error))
  }
  stream.end()
}

/** What changes meanwhile is told by the next event, since that tells the whole state. */
async function keepApart(source: Source, { gone }: Stream, backend: Backend, chars: number): Promise<void> {
  if (source.apartMs === 0) return
  const until = backend.now() + Math.max(source.apartMs, chars / CHARS_PER_MS)
  for (let now = backend.now(); now < until && !gone.aborted && !backend.stopping.aborted; now = backend.now()) {
    await backend.self.nextChange(until - now, gone)
  }
}

/** @returns the event's length; undefined when it was dropped */
async function push(source: Source, stream: Stream, answer: HttpResponse, mark: string): Promise<number | undefined> {
  const type = answer.status === 404 ? 'event: not-found\n' : ''
  const text = await textOf(answer)
  const data = source.wantsJson && answer.status === 200 ? jsonOf(answer, text) : text
  const event = `${type}id: ${mark}\n${dataLines(data)}\n\n`
  return stream.push(event) ? event.length : undefined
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

/** What to pass on to wait for the next; undefined for what cannot be waited for. */
function markOf({ status, headers }: HttpResponse): string | undefined {
  if (status !== 200 && status !== 404) return undefined
  for (const name of ['X-Consul-Contenthash', 'X-Consul-Index']) {
    const at = headers.indexOf(name)
    if (at >= 0 && at % 2 === 0) return headers[at + 1]
  }
  return undefined
}

/** Asks the endpoint again and again on behalf of one request. */
class Source {
  readonly #exchange: Exchange
  readonly #door: Door
  readonly #handler: Handler
  /** What the question under way wants run when the asker goes. */
  #onGone: (() => void)[] = []

  constructor(exchange: Exchange, door: Door, handler: Handler) {
    this.#exchange = exchange
    this.#door = door
    this.#handler = handler
  }

  get apartMs(): number {
    return this.#exchange.request.eventsApartMs ?? 0
  }

  get wantsJson(): boolean {
    return this.#exchange.request.header('accept') === JSON_EVENTS
  }

  leave(): void {
    for (const run of this.#onGone.splice(0)) run()
  }

  /** @param mark of the latest answer; "" asks for what is there now */
  async ask(mark: string): Promise<HttpResponse> {
    const { request, path, params, rest } = this.#exchange
    this.#onGone = []
    const asked: HttpRequest = {
      method: request.method,
      url: request.url,
      header: (name) => (name === 'accept' ? undefined : request.header(name)),
      body: request.body,
      tooLarge: false,
      remote: request.remote,
      onGone: (run) => void this.#onGone.push(run),
    }
    const isIndex = /^\d{1,20}$/.test(mark)
    const given = params
      .with('index', isIndex ? mark : '')
      .with('hash', mark !== '' && !isIndex ? mark : '')
      .with('wait', mark === '' ? '' : WAIT)
    return this.#handler(new Exchange(this.#door, asked, path, given, rest))
  }
}
