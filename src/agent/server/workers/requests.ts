/**
 * What every thread does around its HTTP handler: telling which requests a worker can serve, and measuring and moving
 * them.
 */

import type { Instant, Millis } from '../../../base/text/units.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../../../host/host.ts'
import { makeRouter } from '../../../serve/http/framework/router.ts'
import { isGoClient } from '../../../serve/http/framework/user-agent.ts'
import { ROUTES } from '../../../serve/http/routes.ts'
import type { ReplicaStatus } from '../../dispatch/reads/freshness.ts'

const WORKER_ROUTES = makeRouter(ROUTES.filter(({ endpoint }) => endpoint.readWorkers))

/** Parameters that need the main thread's cache, or its connections to other datacenters. */
const MAIN_THREAD_PARAMS = /[?&](?:cached(?:[=&]|$)|dc=([^&]+))/
const STALE_PARAMS = /[?&](?:max_)?stale(?:[=&]|$)/

export interface ServerRole extends Pick<ReplicaStatus, 'isCaughtUp'> {
  /** This server leads, and has applied all entries from before its term. */
  isReady(): boolean
}

/**
 * Whether a worker should run the request's handler itself. The endpoint declares whether it can. The parameters are
 * checked only to save work: a worker passes every RPC that it may not serve to the main thread.
 */
export function isLocalRead(request: HttpRequest, role: ServerRole, datacenter: string): boolean {
  const { method, url } = request
  if (method !== 'GET') return false
  const queryStart = url.indexOf('?')
  if (WORKER_ROUTES.find(queryStart < 0 ? url : url.slice(0, queryStart)) === undefined) return false
  if (request.header('accept')?.toLowerCase().includes('text/event-stream')) return false
  if (queryStart < 0) return role.isReady()
  const special = MAIN_THREAD_PARAMS.exec(url)
  if (special !== null && special[1] !== datacenter) return false
  return role.isReady() || (STALE_PARAMS.test(url) && role.isCaughtUp())
}

/** Typical CPU time outside the handler, mostly in system calls. */
const IO_MS: Millis = 0.01
const HANDSHAKE_MS: Millis = 1
/** One handler in this many is timed. */
const SAMPLE_STRIDE = 16
/** Reads that wait for something else than the thread. */
const WAITING_PARAMS = /[?&](?:index=|consistent(?:[=&]|$))/

/**
 * Estimates the time that a thread spends on work that workers can take. An expensive read does most of its work in
 * later ticks, so the time in which any read is unfinished counts too.
 */
export class ReadMeter {
  readonly #now: () => Instant
  #total = 0
  #reads = 0
  #ms: Millis = 0
  #unfinished = 0
  /** Until when the unfinished reads are counted. */
  #countedUntil: Instant = 0

  constructor(now: () => Instant) {
    this.#now = now
  }

  http(handle: HttpHandler, request: HttpRequest): ReturnType<HttpHandler> {
    this.query()
    const start = ++this.#total % SAMPLE_STRIDE === 0 ? this.#now() : undefined
    const response = handle(request)
    if (start !== undefined) this.#ms += (this.#now() - start) * SAMPLE_STRIDE
    if (response instanceof Promise && !WAITING_PARAMS.test(request.url)) {
      if (this.#unfinished++ === 0) this.#countedUntil = this.#now()
      response.then(this.#onFinished, this.#onFinished)
    }
    return response
  }

  query(): void {
    this.#reads += 1
    this.#ms += IO_MS
  }

  handshake(): void {
    this.#ms += HANDSHAKE_MS
  }

  /** Returns the totals since the previous call. */
  take(): { reads: number; readMs: Millis } {
    if (this.#unfinished > 0) this.#countUnfinished()
    const taken = { reads: this.#reads, readMs: this.#ms }
    this.#reads = 0
    this.#ms = 0
    return taken
  }

  readonly #onFinished = (): void => {
    if (--this.#unfinished === 0) this.#countUnfinished()
  }

  #countUnfinished(): void {
    const now = this.#now()
    this.#ms += now - this.#countedUntil
    this.#countedUntil = now
  }
}

/**
 * After a GOAWAY, Go's client dials once for each request that finds no connection. With many streams that exceeds
 * `limits.http_max_conns_per_client`.
 */
export const MOVABLE_STREAMS_MAX = 16

/**
 * Whether the client is certain to reconnect without an error when asked to. Several HTTP/2 clients, such as older Java
 * ones, fail requests on a GOAWAY; Go's, which most of Consul's clients use, does not. A client on a Unix socket has no
 * address, and would come back to the main thread.
 */
export function isMovable(request: HttpRequest): boolean {
  const { remote, openStreams } = request
  if (remote.host === '') return false
  if (openStreams === undefined) return true
  return openStreams <= MOVABLE_STREAMS_MAX && isGoClient(request)
}

/**
 * Closes the connection after this response, with `Connection: close` or GOAWAY, if its client is still movable then.
 * That is the only way to move a client to another thread, since a connection's TLS state cannot be transferred.
 */
export function closeAfter(request: HttpRequest, response: ReturnType<HttpHandler>): ReturnType<HttpHandler> {
  const closing = (settled: HttpResponse) => (isMovable(request) ? { ...settled, close: true } : settled)
  return response instanceof Promise ? response.then(closing) : closing(response)
}
