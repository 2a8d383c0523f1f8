/**
 * Brings a listener's connections to a state in which a restart loses no request (docs/internals/restart.md). A
 * plaintext connection goes to the next program. The state of TLS cannot, so those clients are made to reconnect.
 */
import type { Socket } from 'node:net'
import type { Instant, Millis } from '../../base/text/units.ts'
import { RESTART_PATH } from '../../model/cluster/restart.ts'
import { threadClock } from '../clock.ts'
import type { Address, HttpRequest } from '../host.ts'
import { detachConnection, type KeptConnection } from '../net/kept-sockets.ts'
import { sleep } from '../sleep.ts'
import { isBlockingQuery } from './blocking.ts'
import type { ListenerState } from './listener-state.ts'

/** Clients test a pooled connection before they use it, but Apache's HttpClient only after 2 s without a request. */
const QUIET_MS: Millis = 3_000
/** A request that has taken this long is awaited while the listener still serves, so that it delays no other. */
const SLOW_MS: Millis = 200
/** Slow requests that begin later than this are not awaited in that way, since they may never cease. */
const SLOW_ARRIVALS_MS: Millis = 10_000
/** How long the last requests may take. It outlasts the default `rpc_hold_timeout`. */
const DRAIN_MS_MAX: Millis = 8_000
const POLL_MS: Millis = 4

/** The time before a drain, in which the listener still serves all requests. */
export class DrainPreparation {
  readonly #listener: ListenerState
  readonly #firstSeenAt = new WeakMap<HttpRequest, Instant>()
  #startedAt: Instant | undefined

  constructor(listener: ListenerState) {
    this.#listener = listener
  }

  /** See `Drainable.prepare`. */
  obstacle(): string | undefined {
    const now = threadClock.now()
    this.#startedAt ??= now
    let obstacle: string | undefined
    for (const connection of this.#listener.connections) {
      if (now < this.#startedAt + QUIET_MS && connection.mayLoseNextRequest?.())
        obstacle ??= 'HTTPS connections are still in use'
      for (const request of connection.finiteRequests?.() ?? []) {
        if (isBlockingQuery(request) || request.url.startsWith(RESTART_PATH)) continue
        const seenAt = this.#firstSeenAt.get(request) ?? now
        this.#firstSeenAt.set(request, seenAt)
        const mayBeSlow = seenAt === this.#startedAt || now - seenAt >= SLOW_MS
        if (mayBeSlow && seenAt < this.#startedAt + SLOW_ARRIVALS_MS) obstacle = unfinished(request)
      }
    }
    return obstacle
  }
}

/** Omits the path, which may hold a key or a token that the operator may not read. */
function unfinished({ remote }: HttpRequest): string {
  return `an HTTP request from ${remote.host ? `${remote.host} port ${remote.port}` : 'the Unix socket'} has not finished`
}

/** Finishes the requests in flight. @returns the connections for the next program */
export async function drainConnections(listener: ListenerState, address?: Address): Promise<KeptConnection[]> {
  const kept: KeptConnection[] = []
  function keep(socket: Socket, unread: Uint8Array): void {
    const connection = detachConnection(socket, unread, address)
    if (connection !== undefined) kept.push(connection)
  }
  const startedAt = threadClock.now()
  for (let elapsedMs = 0; listener.connections.size > 0; elapsedMs = threadClock.now() - startedAt) {
    for (const connection of listener.connections) {
      if (elapsedMs > DRAIN_MS_MAX) connection.destroy()
      else connection.drain({ elapsedMs, keep })
    }
    if (elapsedMs > DRAIN_MS_MAX) break
    await sleep(threadClock, POLL_MS)
  }
  return kept
}
