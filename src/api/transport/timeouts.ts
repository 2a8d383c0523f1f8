/** How long the client waits for a response. */
import { formatGoDuration } from '../../base/go/duration.ts'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { onAbort } from './signals.ts'

/** An agent gives up on its servers after this long, so a later response is not to be expected. */
export const TIMEOUT_MS: Millis = 60_000
/** Where another attempt follows. It still outlasts the 7 s for which an agent waits for a leader. */
export const RETRIED_TIMEOUT_MS: Millis = 10_000

const NANOS_PER_MS = 1e6
/** The agent adds up to this share to the wait of a blocking query. */
const WAIT_JITTER = 1 / 16

/** Operations whose duration depends on their arguments, or on the size of the cluster or its data. */
const SLOW =
  /^\/debug\/|^\/v1\/(agent\/(join|leave|reload|connect\/ca\/leaf)|operator\/(keyring|replicas\/)|kv-(restore|history))/

export interface Timing {
  path: string
  /** The request has an index or a hash. */
  blocks: boolean
  waitMs: Millis | undefined
  /** The request's or the response's body is a stream. */
  streams: boolean
  /** The request's own timeout. */
  timeoutMs: Millis | undefined
}

/** @returns undefined if the request has no deadline */
export function deadlineMs(request: Timing, clientTimeoutMs: Millis): Millis | undefined {
  const { path, blocks, waitMs = 0, streams, timeoutMs = SLOW.test(path) ? 0 : clientTimeoutMs } = request
  // Without a wait of its own, a query blocks for as long as the agent's configuration says.
  if (streams || !(timeoutMs > 0) || (blocks && waitMs <= 0)) return undefined
  const totalMs = Math.ceil(timeoutMs + (blocks ? waitMs * (1 + WAIT_JITTER) : 0))
  return Number.isFinite(totalMs) ? totalMs : undefined
}

/**
 * Runs `send` with a signal that also aborts at the deadline.
 * @throws a DOMException named TimeoutError, as `AbortSignal.timeout` gives, even if `send` ignores its signal
 */
export async function withDeadline<T>(
  send: (signal: AbortSignal) => Promise<T>,
  ms: Millis,
  agent: string,
  signal: AbortSignal | undefined,
): Promise<T> {
  const controller = new AbortController()
  const unlink = onAbort(signal, () => controller.abort(signal?.reason))
  let timer: Timer | undefined
  try {
    return await new Promise<T>((resolve, reject) => {
      timer = setTimeout(() => {
        const message = `the agent at ${agent} did not respond within ${formatGoDuration(ms * NANOS_PER_MS)}`
        const error = new DOMException(message, 'TimeoutError')
        reject(error)
        controller.abort(error)
      }, ms)
      Promise.resolve(send(controller.signal)).then(resolve, reject)
    })
  } finally {
    clearTimeout(timer)
    unlink()
  }
}
