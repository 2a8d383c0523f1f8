/**
 * A self-renewing session. It is renewed well before its TTL expires, and counts as lost if no renewal succeeds in time
 * or the agent reports that it no longer exists. Lock holders must stop when `lost` aborts.
 *
 * A session that has ended here is destroyed, in the background if the agent is unreachable. Otherwise the servers
 * would keep its locks for up to twice its TTL.
 */

import { parseGoDuration } from '../../base/go/duration.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import type { SessionRequest, Sessions } from '../endpoints/session.ts'
import { ApiError, type RequestOptions } from '../transport/client.ts'
import { Backoff, isTransient, setBackgroundTimeout } from '../transport/retry.ts'
import { disposable } from '../transport/signals.ts'
import { RETRIED_TIMEOUT_MS } from '../transport/timeouts.ts'
import { isUnknownToken } from '../transport/token.ts'

const NANOS_PER_MS = 1e6
const TTL_DEFAULT = '15s'
/** Maximum retry interval after a failed or unanswered renewal. Retries continue until the TTL expires. */
const RETRY_MS = 5_000
/** Maximum number of renewals in flight. */
const IN_FLIGHT_MAX = 4
/** How long the holder of a lost session has to release it, which spares its locks the lock delay. */
const RELEASE_GRACE_MS = 2_000
/** How long beyond twice the TTL its destruction is retried. A new leader starts the TTL anew. */
const DESTROY_RETRY_MS = 300_000

/** A token that has ended may be replaced a moment later, as after a rotation without a grace period. */
const mayPass = (error: unknown) => isTransient(error) || (error instanceof ApiError && isUnknownToken(error.body))

export interface HeldSession {
  readonly id: string
  /** Aborted when the session ends for any cause, with that cause as `reason`. */
  readonly lost: AbortSignal
  /** Destroys the session, which releases its locks. */
  release(): Promise<void>
}

export interface OwnSession extends HeldSession, AsyncDisposable {
  /** Ends the session as lost. */
  abandon(reason: unknown): void
}

/**
 * @param request the TTL defaults to 15 s
 * @param options their signal aborts only the creation
 * @param unlock runs before the session is destroyed, if its holder has released it
 */
export async function holdSession(
  sessions: Pick<Sessions, 'create' | 'renew' | 'destroy'>,
  request: SessionRequest = {},
  options?: RequestOptions,
  unlock?: (id: string) => Promise<void>,
): Promise<OwnSession> {
  const ttl = request.TTL || TTL_DEFAULT
  const ttlMs = (parseGoDuration(ttl) ?? 0) / NANOS_PER_MS
  const lost = new AbortController()
  /** When the last successful renewal was sent, which is the earliest start of the server's TTL timer. */
  let aliveAt = performance.now()
  const id = await sessions.create({ ...request, TTL: ttl }, options)
  const later = { ...options, signal: undefined, timeoutMs: options?.timeoutMs ?? RETRIED_TIMEOUT_MS }
  const renewal = { ...later, timeoutMs: options?.timeoutMs ?? ttlMs }
  let isReleased = false
  let destroyTimer: Timer | undefined
  let inFlight = 0
  let renewTimer: Timer
  let expiryTimer: Timer
  resetTimers()

  function resetTimers(): void {
    clearTimeout(renewTimer)
    clearTimeout(expiryTimer)
    renewTimer = setTimeout(renew, ttlMs / 2)
    const expire = () => abandon(new Error('the session could not be renewed in time'))
    expiryTimer = setTimeout(expire, aliveAt + ttlMs - performance.now())
  }

  function end(reason: unknown): void {
    clearTimeout(renewTimer)
    clearTimeout(expiryTimer)
    lost.abort(reason)
  }

  function abandon(reason: unknown): void {
    if (lost.signal.aborted) return
    // Before the listeners of `lost` run, since they may release the session.
    destroyLater(RELEASE_GRACE_MS)
    end(reason)
  }

  async function release(): Promise<void> {
    isReleased = true
    clearTimeout(destroyTimer)
    end(new Error('the session was released'))
    await destroy()
  }

  const backoff = new Backoff()

  async function destroy(): Promise<void> {
    try {
      if (isReleased) {
        // After a permanent error, such as a revoked permission, destroying the session still frees its locks.
        await unlock?.(id).catch((error) => (mayPass(error) ? Promise.reject(error) : undefined))
      }
      await sessions.destroy(id, later)
    } catch (error) {
      const mayExist = performance.now() < aliveAt + 2 * ttlMs + DESTROY_RETRY_MS
      if (mayExist && mayPass(error)) destroyLater(backoff.next())
      throw error
    }
  }

  function destroyLater(ms: number): void {
    clearTimeout(destroyTimer)
    destroyTimer = setBackgroundTimeout(() => destroy().catch(ignoreError('the session then expires by itself')), ms)
  }

  function renew(): void {
    renewTimer = setTimeout(renew, Math.min(RETRY_MS, ttlMs / 8))
    if (inFlight === IN_FLIGHT_MAX) return
    inFlight += 1
    const sentAt = performance.now()
    sessions
      .renew(id, renewal)
      .then(
        (renewed) => {
          if (lost.signal.aborted) return
          if (renewed === null) return end(new Error('the session is gone'))
          if (sentAt <= aliveAt) return
          aliveAt = sentAt
          resetTimers()
        },
        () => {},
      )
      .finally(() => {
        inFlight -= 1
      })
  }

  return disposable({ id, lost: lost.signal, release, abandon }, release)
}
