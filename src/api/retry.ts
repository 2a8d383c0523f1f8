/** What everything that reconnects shares: which errors to retry, the backoff, and waiting with a signal. */
import type { Millis } from '../base/units.ts'
import { ApiDecodeError, ApiError } from './client.ts'
import { UnsupportedFeatureError } from './features.ts'
import { LockConflict } from './lock-format.ts'
import { onAbort } from './signals.ts'

const RETRY_MS_MIN: Millis = 100
const RETRY_MS_MAX: Millis = 5000

/** True for a missing response, and for a status that may pass, such as that of a cluster without a leader. */
export function isTransient(error: unknown): boolean {
  if (error instanceof ApiError) return error.status >= 500 || error.status === 429
  return ![UnsupportedFeatureError, ApiDecodeError, LockConflict, SyntaxError].some((type) => error instanceof type)
}

/** Exponential backoff. Its jitter spreads the reconnects of an agent's clients. */
export class Backoff {
  #ms = RETRY_MS_MIN

  /** The delay before the next attempt. */
  next(): Millis {
    const delayMs = Math.round(this.#ms * (0.5 + Math.random() / 2))
    this.#ms = Math.min(2 * this.#ms, RETRY_MS_MAX)
    return delayMs
  }

  reset(): void {
    this.#ms = RETRY_MS_MIN
  }
}

/** Resolves after `ms`, or as soon as the signal aborts. */
export function pause(ms: Millis, signal: AbortSignal | undefined): Promise<void> {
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
export function setBackgroundTimeout(run: () => void, ms: Millis): ReturnType<typeof setTimeout> {
  const timer = setTimeout(run, ms)
  // Browsers return a number.
  const handle: { unref?(): void } = Object(timer)
  handle.unref?.()
  return timer
}
