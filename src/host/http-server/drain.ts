/**
 * Brings a listener's connections to a state in which a restart loses no request (docs/internals/restart.md). A
 * plaintext connection goes to the next program. The state of TLS cannot, so those clients are made to reconnect.
 */
import type { Socket } from 'node:net'
import type { Instant, Millis } from '../../base/text/units.ts'
import { RESTART_PATH } from '../../model/cluster/restart.ts'
import { threadClock } from '../clock.ts'
import type { Address, Host, HttpRequest } from '../host.ts'
import { detachConnection, type KeptConnection } from '../net/kept-sockets.ts'
import { pollUntil } from '../sleep.ts'
import { isBlockingQuery } from './blocking.ts'
import type { ListenerState, ServerConnection } from './listener-state.ts'

/** Clients test a pooled connection before they use it, but Apache's HttpClient only after 2 s without a request. */
const QUIET_MS: Millis = 3_000
/** A request that has taken this long is awaited while the listener still serves, so that it delays no other. */
const SLOW_MS: Millis = 200
/** Slow requests that begin later than this are not awaited in that way, since they may never cease. */
const SLOW_ARRIVALS_MS: Millis = 10_000
/** How long the last requests may take. It outlasts the default `rpc_hold_timeout`. */
const DRAIN_MS_MAX: Millis = 8_000
/**
 * A client that takes longer than this for a stretch of its transfer is no longer awaited. Any client could do that,
 * without a token. A stretch exceeds the default limit of a value or a transaction.
 */
const STRETCH_MS_MAX: Millis = 30_000
const STRETCH_BYTES = 1 << 20
/** In the drain other clients are waiting, so one that has neither sent nor read for this long is disconnected too. */
const DRAIN_STALLED_MS: Millis = 3_000
const POLL_MS: Millis = 4

interface Mark {
  bytes: number
  at: Instant
}

interface Progress {
  latest: Mark
  stretchStart: Mark
}

export class ListenerDrain {
  readonly #listener: ListenerState
  readonly #clock: Pick<Host, 'now' | 'wake'>
  /** Of each request in flight, and of each connection that waits for its client. */
  readonly #firstSeenAt = new WeakMap<HttpRequest | ServerConnection, Instant>()
  readonly #progress = new WeakMap<ServerConnection, Progress>()
  #startedAt: Instant | undefined

  constructor(listener: ListenerState, clock: Pick<Host, 'now' | 'wake'> = threadClock) {
    this.#clock = clock
    this.#listener = listener
  }

  /** See `Drainable`. */
  prepare(): string | undefined {
    const now = this.#clock.now()
    const startedAt = this.#startedAt ?? now
    this.#startedAt = startedAt
    let obstacle: string | undefined
    for (const connection of this.#listener.connections) {
      if (now < startedAt + QUIET_MS && connection.mayLoseNextRequest?.()) obstacle ??= 'HTTPS connections are in use'
      const progress = this.#progressOf(connection, now)
      if (progress !== undefined && isTooSlow(progress, now)) continue
      const requests = connection.finiteRequests?.().filter(endsByItself) ?? []
      for (const work of progress === undefined ? requests : [connection]) {
        const seenAt = this.#firstSeenAt.get(work) ?? now
        this.#firstSeenAt.set(work, seenAt)
        const mayBeSlow = seenAt === startedAt || now - seenAt >= SLOW_MS
        if (mayBeSlow && seenAt < startedAt + SLOW_ARRIVALS_MS) obstacle = unfinished(work.remote)
      }
    }
    return obstacle
  }

  /** Finishes the requests in flight. @returns the connections for the next program */
  async drain(address?: Address): Promise<KeptConnection[]> {
    const kept: KeptConnection[] = []
    function keep(socket: Socket, unread: Uint8Array): void {
      const connection = detachConnection(socket, unread, address)
      if (connection !== undefined) kept.push(connection)
    }
    const { connections } = this.#listener
    const startedAt = this.#clock.now()
    const step = () => {
      const now = this.#clock.now()
      if (connections.size === 0) return true
      for (const connection of connections) {
        const progress = this.#progressOf(connection, now)
        if (progress && (isTooSlow(progress, now) || now - progress.latest.at > DRAIN_STALLED_MS)) connection.destroy()
        else connection.drain({ elapsedMs: now - startedAt, keep })
      }
      return false
    }
    await pollUntil(this.#clock, step, { intervalMs: POLL_MS, timeoutMs: DRAIN_MS_MAX })
    for (const connection of connections) connection.destroy()
    return kept
  }

  /** @returns undefined unless the connection waits for its client */
  #progressOf(connection: ServerConnection, now: Instant): Progress | undefined {
    const bytes = connection.clientProgress?.()
    if (bytes === undefined) {
      for (const times of [this.#progress, this.#firstSeenAt]) times.delete(connection)
      return undefined
    }
    const mark = { bytes, at: now }
    const progress = this.#progress.get(connection) ?? { latest: mark, stretchStart: mark }
    if (bytes !== progress.latest.bytes) progress.latest = mark
    if (bytes - progress.stretchStart.bytes >= STRETCH_BYTES) progress.stretchStart = mark
    this.#progress.set(connection, progress)
    return progress
  }
}

function isTooSlow({ stretchStart }: Progress, now: Instant): boolean {
  return now - stretchStart.at > STRETCH_MS_MAX
}

function endsByItself(request: HttpRequest): boolean {
  return !isBlockingQuery(request) && !request.url.startsWith(RESTART_PATH)
}

/** Omits the path, which may hold a key or a token that the operator may not read. */
function unfinished(client: Address | undefined): string {
  return `an HTTP request from ${client?.host ? `${client.host} port ${client.port}` : 'the Unix socket'} has not finished`
}
