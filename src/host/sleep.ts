/** Ways to wait: for a time on the host's clock, for a promise, or for a condition. */
import type { Instant, Millis } from '../base/text/units.ts'
import { nextAligned } from '../base/time/aligned.ts'
import type { CancelSignal } from '../model/rpc.ts'
import type { Cancel, Host } from './host.ts'

/** Resolves early, and frees its timer, if the signal is aborted. */
export function sleep(host: Pick<Host, 'now' | 'wake'>, ms: Millis, signal?: CancelSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const done = () => {
      cancel()
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const cancel = host.wake(host.now() + ms, done)
    signal?.addEventListener('abort', done)
  })
}

/** Calls `run` after each interval, until it is cancelled. */
export function every(host: Pick<Host, 'now' | 'wake'>, ms: Millis, run: () => void): Cancel {
  return repeat(host, () => host.now() + ms, run)
}

/** Like `every`, at multiples of the interval. It is for the polls that an idle agent runs, which then wake it once. */
export function everyAligned(host: Pick<Host, 'now' | 'wake'>, ms: Millis, run: () => void): Cancel {
  return repeat(host, () => nextAligned(host.now(), ms), run)
}

function repeat(host: Pick<Host, 'wake'>, nextAt: () => Instant, run: () => void): Cancel {
  const tick = () => {
    cancel = host.wake(nextAt(), tick)
    run()
  }
  let cancel = host.wake(nextAt(), tick)
  return () => cancel()
}

/** Waits for `work`, which continues after the timeout. @returns whether it has settled; its outcome is ignored */
export function settledWithin(host: Pick<Host, 'now' | 'wake'>, ms: Millis, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = host.wake(host.now() + ms, () => resolve(false))
    const settled = () => {
      cancel()
      resolve(true)
    }
    work.then(settled, settled)
  })
}

/** Waits for work that cannot be cancelled, and so continues after an abort. @throws the signal's reason */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason)
    signal.addEventListener('abort', stop, { once: true })
    if (signal.aborted) stop()
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
  })
}

export interface Polling {
  intervalMs: Millis
  timeoutMs: Millis
  signal?: CancelSignal
}

/** Tests the condition now and after each interval. @returns false if the timeout or an abort came first */
export async function pollUntil(
  host: Pick<Host, 'now' | 'wake'>,
  isMet: () => boolean,
  { intervalMs, timeoutMs, signal }: Polling,
): Promise<boolean> {
  const deadline = host.now() + timeoutMs
  while (!isMet()) {
    if (host.now() >= deadline || signal?.aborted) return false
    await sleep(host, intervalMs, signal)
  }
  return true
}
