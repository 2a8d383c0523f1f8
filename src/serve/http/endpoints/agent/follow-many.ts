/**
 * `GET /v1/follow?url=…&url=…`, a Proconsul extension that multiplexes several reads in one stream of server-sent
 * events. Browsers open only six connections per host, and a page watches more than that.
 *
 * Each read is a separate request, with the caller's token unless its URL has one, and is authorized and audited as
 * such. Reads that support blocking queries are watched by sse.ts and reported at most twice a second; the others are
 * polled every second and reported when their response changes. Each event names its read, so that one failure does not
 * end the rest; a failed read is retried with backoff. The event's ID holds the position of every read, from which a
 * reconnecting client resumes.
 */

import { backoffMs } from '../../../../base/time/backoff.ts'
import type { HttpRequest, HttpResponse } from '../../../../host/host.ts'
import type { Route } from '../../framework/endpoint.ts'
import { badRequest, failureOf } from '../../framework/errors.ts'
import { exceptionReporter } from '../../framework/exceptions.ts'
import { type Exchange, type Handler, isFiltered } from '../../framework/exchange.ts'
import { requestToken } from '../../framework/options.ts'
import { cleanPath, decodePath } from '../../framework/params.ts'
import { onRevoked } from '../../framework/revocation.ts'
import { EVENT_HEADERS, JSON_EVENTS, jsonOf, TOO_LARGE, textOf } from '../../framework/sse.ts'
import { openStream, type Stream } from '../../framework/stream.ts'

/** Maximum reads per stream; more than any page needs. Each costs as much as a blocking query. */
const READS_MAX = 32
const EVENTS_MAX = 256
/** Polling interval of reads that cannot block, and the first backoff after a failure. */
const PAUSE_MS = 1000
/** Maximum backoff after a 4xx error, which persists until somebody changes something. */
const REFUSED_BACKOFF_MS_MAX = 30_000
/** Maximum backoff after any other failure, so that the web UI recovers soon after an outage. */
const OUTAGE_BACKOFF_MS_MAX = 4000
/** Minimum interval between a read's events, which bounds the load from data that changes constantly. */
const EVENTS_APART_MS = 500
/** Interval of keepalive comments, so that proxies keep the connection open and clients can detect a dead one. */
const KEEPALIVE_MS = 10_000

interface Read {
  url: string
  /** The ID of this read's last event, from which it resumes; "" initially. */
  mark: string
  /** Set while the read keeps failing with the same error. */
  failure?: { error: string; count: number; retryAt: number } | undefined
}

export function followHandler(routes: () => readonly Route[]): Handler {
  let streaming: readonly Route[] | undefined
  return (exchange) => {
    streaming ??= routes().filter(({ endpoint }) => endpoint.streaming)
    return followMany(exchange, streaming)
  }
}

/** @throws HttpError */
async function followMany(exchange: Exchange, streaming: readonly Route[]): Promise<HttpResponse> {
  const urls = exchange.params.all('url')
  if (urls.length === 0) throw badRequest('Missing "url": give the path of each read to follow')
  if (urls.length > READS_MAX)
    throw badRequest(`${urls.length} reads are too many for one stream: at most ${READS_MAX}`)
  const invalid = urls.find((url) => !isFollowable(url, streaming))
  if (invalid !== undefined)
    throw badRequest(`Cannot follow ${JSON.stringify(invalid)}: not the path of a read under /v1/`)
  const marks = (exchange.request.header('last-event-id') ?? exchange.params.get('after')).split(',')
  const usable = marks.length === urls.length && marks.every((mark) => /^\w*$/.test(mark))
  const reads = urls.map((url, at): Read => ({ url, mark: usable ? marks[at]! : '' }))

  const stream = openStream(exchange, EVENTS_MAX)
  const emit = (at: number, kind: string, body: string, filtered = false): void => {
    const id = reads.map(({ mark }) => mark).join(',')
    const data = `{"Url":${JSON.stringify(reads[at]!.url)},"Kind":"${kind}","Body":${body}${filtered ? ',"Filtered":true' : ''}}`
    // The send buffer is full: disconnect the slow client. It gets the current state when it reconnects.
    if (!stream.push(`id: ${id}\ndata: ${data}\n\n`)) stream.end()
  }
  const fail = (error: unknown) => {
    exceptionReporter(exchange.backend)(error)
    stream.end()
  }
  for (const at of reads.keys()) followOne(exchange, stream, reads[at]!, (...event) => emit(at, ...event)).catch(fail)
  sendKeepalives(exchange, stream).catch(fail)
  // If the token is invalid from the start, the reads fail but the stream stays open: ending it would make clients
  // reconnect in a loop.
  let wasValid = false
  const tokenResolved = () => {
    // The token has changed, so retry the denied reads now.
    if (wasValid) for (const { failure } of reads) if (failure !== undefined) failure.retryAt = 0
    wasValid = true
  }
  onRevoked(exchange, tokenResolved, stream.signal, (error) => {
    if (!wasValid) return
    for (const read of reads) read.mark = ''
    for (const at of reads.keys()) emit(at, 'failure', JSON.stringify(failureOf(error).text))
    stream.end()
  })
  return { status: 200, headers: EVENT_HEADERS.slice(), body: stream.body, live: true }
}

/**
 * Whether the URL is a non-streaming `/v1/` endpoint. Checks the decoded, normalized path, as the router does, so that
 * percent-encoding or `..` cannot nest one stream in another.
 */
function isFollowable(url: string, streaming: readonly Route[]): boolean {
  const decoded = decodePath(url.split('?', 1)[0]!, false)
  if (!url.startsWith('/v1/') || !('path' in decoded)) return false
  const path = cleanPath(decoded.path)
  return path.startsWith('/v1/') && !streaming.some(({ pattern }) => path.startsWith(pattern))
}

type Kind = 'value' | 'not-found' | 'failure' | 'too-large'
/** @param body single-line JSON */
type Emit = (kind: Kind, body: string, filtered?: boolean) => void
type Fail = (status: number, error: string) => void

async function followOne(exchange: Exchange, stream: Stream, read: Read, emit: Emit): Promise<void> {
  const { backend } = exchange
  const { self, stopping } = backend
  let last: Parameters<Emit> | undefined
  const emitIfChanged: Emit = (kind, body, filtered) => {
    if (last?.[0] !== kind || last[1] !== body || last[2] !== filtered) emit(kind, body, filtered)
    last = [kind, body, filtered]
  }
  const fail: Fail = (status, error) => {
    const maxMs = status >= 400 && status < 500 && status !== 429 ? REFUSED_BACKOFF_MS_MAX : OUTAGE_BACKOFF_MS_MAX
    const count = read.failure?.error === error ? read.failure.count + 1 : 1
    read.failure = { error, count, retryAt: backend.now() + backoffMs({ firstMs: PAUSE_MS, maxMs }, count) }
    // Reset the position, so that the next success is reported even if the data is unchanged.
    read.mark = ''
    emitIfChanged('failure', JSON.stringify(error))
  }
  while (!stream.signal.aborted) {
    const done = new AbortController()
    const abort = () => done.abort()
    stream.signal.addEventListener('abort', abort)
    try {
      const response = await exchange.context.subrequest(subRequest(exchange, done.signal, read))
      if (response.headers.includes('text/event-stream')) {
        last = undefined
        if (!(await forwardEvents(response, read, emit, fail))) return
      } else {
        const text = await textOf(response)
        if (response.status === 500 && text.trim() === TOO_LARGE) return emit('too-large', JSON.stringify(TOO_LARGE))
        if (response.status === 200 || response.status === 404) {
          read.mark = ''
          read.failure = undefined
          if (response.status === 200) emitIfChanged('value', jsonOf(response, text), isFiltered(response))
          else emitIfChanged('not-found', JSON.stringify(text), isFiltered(response))
        } else fail(response.status, text)
      }
    } catch (error) {
      const { status, text } = failureOf(error)
      if (text === TOO_LARGE) return emit('too-large', JSON.stringify(TOO_LARGE))
      fail(status, text)
    } finally {
      stream.signal.removeEventListener('abort', abort)
      abort()
    }
    // Wait before the next attempt. A change to the agent's services or checks ends a polling interval early, but not a
    // backoff.
    do await self.nextChange(PAUSE_MS, stream.signal)
    while (backend.now() < (read.failure?.retryAt ?? 0) && !stream.signal.aborted && !stopping.aborted)
    if (stopping.aborted) return stream.end()
  }
}

/**
 * Parses and forwards the events of one read, as written by sse.ts.
 * @returns whether to retry the read
 */
async function forwardEvents({ body = '' }: HttpResponse, read: Read, emit: Emit, fail: Fail): Promise<boolean> {
  const decoder = new TextDecoder()
  let text = ''
  for await (const chunk of typeof body === 'string' || body instanceof Uint8Array ? [body] : body) {
    text += typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true })
    const parts = text.split('\n\n')
    text = parts.pop()!
    for (const part of parts) {
      const lines = part.split('\n')
      const field = (name: string) =>
        lines.filter((line) => line.startsWith(`${name}: `)).map((line) => line.slice(name.length + 2))
      const data = field('data')
      if (data.length === 0) continue
      const [kind = 'value'] = field('event')
      const [mark] = field('id')
      if (mark !== undefined) read.mark = mark
      if (kind === 'failure' && data[0] === TOO_LARGE) {
        emit('too-large', JSON.stringify(TOO_LARGE))
        return false
      }
      const content = data.join('\n')
      if (kind === 'failure') {
        // A failure event carries no HTTP status, so assume 500. If it is really a 4xx error, the retry will return
        // that status.
        fail(500, content)
        continue
      }
      read.failure = undefined
      const filtered = field('filtered').length > 0
      if (kind === 'value') emit('value', content, filtered)
      else emit('not-found', JSON.stringify(content), filtered)
    }
  }
  return true
}

function subRequest(exchange: Exchange, signal: AbortSignal, { url, mark, failure }: Read): HttpRequest {
  const { request } = exchange
  const headers: Record<string, string | undefined> = {
    accept: JSON_EVENTS,
    'x-consul-token': requestToken(exchange) || undefined,
    'accept-encoding': undefined,
    'last-event-id': mark === '' ? undefined : mark,
  }
  return {
    method: 'GET',
    url,
    header: (name) => (name in headers ? headers[name] : request.header(name)),
    body: new Uint8Array(),
    tooLarge: false,
    remote: request.remote,
    eventIntervalMs: EVENTS_APART_MS,
    previousError: failure?.error,
    onAbort: (run) => (signal.aborted ? run() : signal.addEventListener('abort', run, { once: true })),
  }
}

async function sendKeepalives({ backend }: Exchange, stream: Stream): Promise<void> {
  for (let lastSentAt = backend.now(); !stream.signal.aborted && !backend.stopping.aborted;) {
    await backend.self.nextChange(lastSentAt + KEEPALIVE_MS - backend.now(), stream.signal)
    if (backend.now() < lastSentAt + KEEPALIVE_MS) continue
    lastSentAt = backend.now()
    if (!stream.push(':\n\n')) return
  }
}
