/** A value that blocking queries keep current. Failed queries are retried with backoff, and the last value stays. */
/// <reference lib="esnext.disposable" preserve="true" />

import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { ApiError, type ReadOptions, type Reply, type RequestOptions } from '../transport/client.ts'
import { Backoff, isTransient, pause, warnOnce } from '../transport/retry.ts'
import { childOf, disposable, onAbort } from '../transport/signals.ts'

const WAIT_MS: Millis = 30_000
/** Each change transfers and decodes the whole list. Without a rest, a large and busy one would take all CPU time. */
const REST_MS_PER_ENTRY = 0.02
const REST_MS_MAX: Millis = 5000
/** The wait while a permission is lost. Consul does not end a blocking query when one returns. */
const LOST_WAIT_MS: Millis = 5000
/** The least rest after a read that has needed probes (hidden.ts). */
const PROBED_REST_MS: Millis = 100

interface Result<T> extends Reply<T> {
  /** The number of entries in the response. */
  entries: number
  /** Set if the value has parts that the token may no longer read. */
  lost?: ApiError | undefined
  /** The next read must not block. */
  isOutdated?: boolean
}

/** The signal ends the wait for the first value, and later the updates. */
export interface LiveOptions extends RequestOptions {
  /** Allow any server to respond, possibly with stale data. */
  stale?: boolean
  /** The wait of each blocking query. A frozen agent is noticed after this and the timeout. Default: 30 s. */
  waitMs?: Millis
  /** Receives each error that is retried, and a `PermissionLostError` for each read while something is hidden. */
  onError?(error: unknown): void
}

/** Iterating yields the current value and then each change, until it is stopped. A slow loop skips to the latest. */
export interface Live<T> extends AsyncIterable<T>, AsyncDisposable {
  /** The last known value. A change replaces it. */
  readonly current: T
  stop(): Promise<void>
}

/**
 * @param read returns the previous value itself if nothing has changed
 * @param helper with `subject`, names it in the warnings that replace a missing `onError`
 * @throws the signal's reason, or an error that a retry would not cure, if there is no value yet
 */
export async function keepLive<T>(
  read: (options: ReadOptions, previous: T | undefined) => Promise<Result<T>>,
  { onError, waitMs, ...options }: LiveOptions,
  { helper, subject }: { helper: string; subject: string },
): Promise<Live<T>> {
  const stopped = childOf(options.signal)
  const { signal } = stopped
  const waiting = new Set<() => void>()
  const wake = () => {
    for (const resolve of waiting) resolve()
    waiting.clear()
  }

  const warn = warnOnce(helper, subject)
  let isRefused = false

  /** Unlike an outage, a refusal does not pass by itself, so it must not go unnoticed. */
  function report(error: unknown): void {
    if (onError) onError(error)
    else if (error instanceof ApiError && error.status === 403 && !isRefused) {
      isRefused = true
      console.warn(`proconsul: ${helper}("${subject}") is no longer updated: ${messageOf(error)}`)
    }
  }

  /** Retries until a read succeeds. */
  async function next(previous: Result<T> | undefined): Promise<Result<T>> {
    // An index of 0 would not block.
    let index = previous === undefined || previous.isOutdated ? undefined : Math.max(previous.meta.index, 1)
    const wait = Math.min(waitMs || WAIT_MS, previous?.lost ? LOST_WAIT_MS : Infinity)
    for (const backoff = new Backoff(); ; await pause(backoff.next(), signal)) {
      signal.throwIfAborted()
      try {
        const result = await read({ ...options, signal, index, waitMs: wait }, previous?.value)
        if (result.lost === undefined) isRefused = false
        return result
      } catch (error) {
        signal.throwIfAborted()
        if (previous === undefined && !isTransient(error)) throw error
        if (previous === undefined && !onError) warn(error)
        else report(error)
        // The servers may have come back with an older state.
        index = undefined
      }
    }
  }

  let last = await next(undefined).catch((error) => {
    stopped.abort()
    throw error
  })

  async function update(): Promise<void> {
    try {
      for (;;) {
        const restMs = Math.min(last.entries * REST_MS_PER_ENTRY, REST_MS_MAX)
        await pause(Math.max(restMs, last.isOutdated || last.lost ? PROBED_REST_MS : 0), signal)
        last = await next(last)
        wake()
        if (last.lost !== undefined && !signal.aborted) report(last.lost)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  async function* values(): AsyncGenerator<T> {
    while (!signal.aborted) {
      const { value } = last
      yield value
      while (last.value === value && !signal.aborted) await new Promise<void>((resolve) => waiting.add(resolve))
    }
  }

  onAbort(signal, wake)
  void update()
  const stop = async () => stopped.abort()
  const live = {
    get current() {
      return last.value
    },
    stop,
    [Symbol.asyncIterator]: values,
  }
  return disposable(live, stop)
}
