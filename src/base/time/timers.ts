/**
 * The platform's timers, for any delay. Its own fire at once after more than 24.8 days, and warn or throw for delays
 * that are negative, fractional or not a number. Every delay that is not a constant goes through this file
 * (test/repo/timers.test.ts). Code that has a `Host` uses `Host.wake`, which does.
 */
import type { Millis } from '../text/units.ts'

const NATIVE_MS_MAX = 2 ** 31 - 1

type NativeTimer = ReturnType<typeof globalThis.setTimeout>
export type Timer = NativeTimer | LongTimer

/** Calls `run` once, no earlier than after `ms`; never if that is infinite. */
export function setTimeout(run: () => void, ms: Millis): Timer {
  return ms > NATIVE_MS_MAX ? new LongTimer(run, ms) : globalThis.setTimeout(run, ms > 0 ? Math.ceil(ms) : 0)
}

export function clearTimeout(timer: Timer | undefined): void {
  globalThis.clearTimeout(timer instanceof LongTimer ? timer.current : timer)
}

/** Like `AbortSignal.timeout`. */
export function timeoutSignal(ms: Millis): AbortSignal {
  if (!(ms > NATIVE_MS_MAX)) return AbortSignal.timeout(ms > 0 ? Math.ceil(ms) : 0)
  const controller = new AbortController()
  const abort = () => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'))
  new LongTimer(abort, ms).unref()
  return controller.signal
}

/** A chain of native timers. */
class LongTimer {
  current: NativeTimer
  readonly #run: () => void
  readonly #ms: Millis
  #keepsAlive = true

  constructor(run: () => void, ms: Millis) {
    this.#run = run
    this.#ms = ms
    this.current = this.#arm(ms)
  }

  unref(): this {
    this.#keepsAlive = false
    unref(this.current)
    return this
  }

  refresh(): this {
    globalThis.clearTimeout(this.current)
    this.current = this.#arm(this.#ms)
    return this
  }

  #arm(leftMs: Millis): NativeTimer {
    const next = () => {
      if (leftMs > NATIVE_MS_MAX) this.current = this.#arm(leftMs - NATIVE_MS_MAX)
      else this.#run()
    }
    const timer = globalThis.setTimeout(next, Math.min(Math.ceil(leftMs), NATIVE_MS_MAX))
    if (!this.#keepsAlive) unref(timer)
    return timer
  }
}

/** Browsers have numbers for timers. */
function unref(timer: NativeTimer): void {
  const handle: { unref?(): void } = Object(timer)
  handle.unref?.()
}
