/**
 * A self-renewing session. It is renewed well before its TTL expires, and counts as lost if no renewal succeeds in time
 * or the agent reports that it no longer exists. Lock holders must stop when `lost` aborts.
 */
import { parseGoDuration } from '../base/go-duration.ts'
import type { RequestOptions } from './client.ts'
import type { SessionRequest, Sessions } from './session.ts'

const NANOS_PER_MS = 1e6
const TTL_DEFAULT = '15s'
/** Maximum retry interval after a failed or unanswered renewal. Retries continue until the TTL expires. */
const RETRY_MS = 5_000
/** Maximum number of renewals in flight. */
const IN_FLIGHT_MAX = 4

export interface HeldSession {
  readonly id: string
  /** Aborted when the session ends for any cause, with that cause as `reason`. */
  readonly lost: AbortSignal
  /** Destroys the session, which releases its locks. */
  release(): Promise<void>
}

/**
 * @param request the TTL defaults to 15 s
 * @param options their signal aborts only the creation
 */
export async function holdSession(
  sessions: Pick<Sessions, 'create' | 'renew' | 'destroy'>,
  request: SessionRequest = {},
  options?: RequestOptions,
): Promise<HeldSession> {
  const ttl = request.TTL || TTL_DEFAULT
  const ttlMs = (parseGoDuration(ttl) ?? 0) / NANOS_PER_MS
  const lost = new AbortController()
  /** When the last successful renewal was sent, which is the earliest start of the server's TTL timer. */
  let aliveAt = performance.now()
  const id = await sessions.create({ ...request, TTL: ttl }, options)
  const later = { ...options, signal: undefined }
  let inFlight = 0
  let renewTimer: ReturnType<typeof setTimeout>
  let expiryTimer: ReturnType<typeof setTimeout>
  resetTimers()

  function resetTimers(): void {
    clearTimeout(renewTimer)
    clearTimeout(expiryTimer)
    renewTimer = setTimeout(renew, ttlMs / 2)
    expiryTimer = setTimeout(() => end('the session could not be renewed in time'), aliveAt + ttlMs - performance.now())
  }

  function end(reason: string): void {
    clearTimeout(renewTimer)
    clearTimeout(expiryTimer)
    lost.abort(new Error(reason))
  }

  function renew(): void {
    renewTimer = setTimeout(renew, Math.min(RETRY_MS, ttlMs / 8))
    if (inFlight === IN_FLIGHT_MAX) return
    inFlight += 1
    const sentAt = performance.now()
    sessions
      .renew(id, later)
      .then(
        (renewed) => {
          if (lost.signal.aborted) return
          if (renewed === null) return end('the session is gone')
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

  return {
    id,
    lost: lost.signal,
    async release() {
      end('the session was released')
      await sessions.destroy(id, later)
    },
  }
}
