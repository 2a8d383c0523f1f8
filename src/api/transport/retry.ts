/** What everything that reconnects shares: which errors to retry, the backoff, and waiting with a signal. */

import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../base/time/backoff.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { LockConflict } from '../coordination/lock-format.ts'
import { ApiDecodeError, ApiError } from './client.ts'
import { UnsupportedFeatureError } from './features.ts'
import { onAbort } from './signals.ts'

const BACKOFF: BackoffPolicy = { firstMs: 100, maxMs: 5000, jitter: 0.5 }
/** Servers refuse an invalid filter or TTL with the status 500, so only the text tells that from an outage. */
const INVALID_ARGUMENT = /Failed to create boolean expression evaluator|Session TTL '/
/** What an agent responds with the status 500 while it has no server or no leader, or loses its connection to one. */
const OUTAGE =
  /No cluster leader|No known Consul servers|no server currently reachable|leadership lost|not the leader|Not ready to serve|rpc error getting client|(?:^|: )(?:EOF|i\/o timeout|session shutdown|shutting down|raft is already shutdown|connection reset by peer)$/

/** True for a missing response, and for a status that may pass, such as that of a cluster without a leader. */
export function isTransient(error: unknown): boolean {
  if (error instanceof ApiError)
    return error.status === 429 || (error.status >= 500 && !INVALID_ARGUMENT.test(error.body))
  return ![UnsupportedFeatureError, ApiDecodeError, LockConflict, SyntaxError].some((type) => error instanceof type)
}

/** Like `isTransient`, for writes to the catalog, which refuses any invalid field with the status 500. */
export function isOutage(error: unknown): boolean {
  if (error instanceof ApiError && error.status === 500) return OUTAGE.test(error.body.trim())
  return isTransient(error) && !(error instanceof RangeError) && !(error instanceof ApiError && error.status === 501)
}

/** For a helper without `onError`, which would otherwise wait in silence, on a wrong address or CA for example. */
export function warnOnce(helper: string, subject: string): (error: unknown) => void {
  let hasWarned = false
  return (error) => {
    if (!hasWarned)
      console.warn(`proconsul: ${helper}("${subject}") cannot start, and keeps retrying: ${messageOf(error)}`)
    hasWarned = true
  }
}

/** Exponential backoff. Its jitter spreads the reconnects of an agent's clients. */
export class Backoff {
  #failures = 0

  /** The delay before the next attempt. */
  next(): Millis {
    return Math.round(backoffMs(BACKOFF, ++this.#failures, Math.random()))
  }

  reset(): void {
    this.#failures = 0
  }
}

/** Resolves after `ms`, or as soon as the signal aborts. Code that has a `Host` uses its clock (host/sleep.ts). */
export function pause(ms: Millis, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const timer = setTimeout(done, ms)
    const unlink = onAbort(signal, done)
    function done(): void {
      clearTimeout(timer)
      unlink()
      resolve()
    }
  })
}

/** A timer that does not keep the process alive. */
export function setBackgroundTimeout(run: () => void, ms: Millis): Timer {
  const timer = setTimeout(run, ms)
  // Browsers return a number.
  const handle: { unref?(): void } = Object(timer)
  handle.unref?.()
  return timer
}
