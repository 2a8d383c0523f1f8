/**
 * Lets identical reads share an RPC: those of one event loop tick, and blocking queries for as long as they wait
 * (shared-watch.ts). It sits below retries, rate limits and metrics, which still apply to each caller.
 *
 * A read shares only an RPC that is sent after it arrived. One in flight may have been served before a write that the
 * caller has since seen acknowledged. No read waits for an earlier RPC, so a stuck one delays only its own callers.
 */

import type { Results } from '../../../core/live/results.ts'
import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import { type QueryOptions, waitMsOf } from '../../../model/query.ts'
import type { Args, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { ConditionalReads } from './conditional-reads.ts'
import { type CallOptions, ConnectionLost, type Pool } from './pool.ts'
import { SharedWatch, type SharedWatches } from './shared-watch.ts'

/** Longer blocking queries are not shared, so that no copy of their arguments is held. */
const WATCH_KEY_LENGTH_MAX = 2_048

export interface SharedCallsDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  config: Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime'>
  results: Results
}

/** Callers share the reply, and must not modify it. */
export function withSharedCalls(
  pool: Pick<Pool, 'call'>,
  { host, config, results }: SharedCallsDeps,
): Pick<Pool, 'call'> {
  const conditional = new ConditionalReads(results)
  const watches: SharedWatches = { host, pool, sharedCall: call, byKey: new Map() }
  /** The reads that may still be joined, by method and arguments, which include the token. */
  let unsent = new Map<string, SharedRead>()

  function sendAll(): void {
    const reads = unsent.values()
    // The freshness rule: a read that arrives from now on gets a later RPC. `clear` would link each discarded table to
    // the next, and so carry every read into V8's old generation.
    unsent = new Map()
    for (const read of reads) {
      const { key, address, method, args, timeoutMs, abandoned: signal } = read
      if (signal.aborted) continue
      pool.call(address, method, args, { signal, timeoutMs, condition: conditional.conditionFor(key) }).then(
        (reply) => read.resolve(reply),
        (error: unknown) => read.reject(error),
      )
    }
  }

  function call<M extends Method>(
    address: string,
    method: M,
    args: Args<M>,
    options: CallOptions = {},
  ): Promise<Reply<M>> {
    const isShareable = traitsOf(method).isShareable && !options.signal?.aborted
    const join = (args as QueryOptions).MinQueryIndex ? joinWatch : joinRead
    const shared = isShareable ? (join(address, method, args, options) as Promise<Reply<M>> | undefined) : undefined
    return shared ?? pool.call(address, method, args, options)
  }

  function joinRead(
    address: string,
    method: Method,
    args: Args<Method>,
    options: CallOptions,
  ): Promise<unknown> | undefined {
    const key = method + JSON.stringify(args)
    let read = unsent.get(key)
    if (read === undefined || read.abandoned.aborted) {
      if (unsent.size === 0) host.scheduler.flushSoon(sendAll)
      read = new SharedRead(key, address, method, args, options.timeoutMs)
      unsent.set(key, read)
    }
    return read.address === address ? read.join(options.signal) : undefined
  }

  function joinWatch(
    address: string,
    method: Method,
    args: Args<Method>,
    options: CallOptions,
  ): Promise<unknown> | undefined {
    const key = `${address} ${method} ${options.age !== undefined} ${JSON.stringify({ ...args, MaxQueryTime: undefined })}`
    if (key.length > WATCH_KEY_LENGTH_MAX) return undefined
    const watch = watches.byKey.get(key) ?? new SharedWatch(watches, key, address, method)
    return watch.join(args, options, host.now() + waitMsOf(args as QueryOptions, config))
  }

  return { call }
}

interface Waiter {
  resolve(reply: unknown): void
  reject(error: unknown): void
  signal: CancelSignal | undefined
  leave(): void
}

/** One RPC and its callers. */
class SharedRead {
  readonly key: string
  readonly address: string
  readonly method: Method
  readonly args: Args<Method>
  readonly timeoutMs: CallOptions['timeoutMs']
  /** Aborted when the last caller has canceled. */
  readonly abandoned = new Cancellation()
  readonly #waiters: Waiter[] = []
  #canceled = 0

  constructor(key: string, address: string, method: Method, args: Args<Method>, timeoutMs: CallOptions['timeoutMs']) {
    this.key = key
    this.address = address
    this.method = method
    this.args = args
    this.timeoutMs = timeoutMs
  }

  join(signal: CancelSignal | undefined): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const leave = () => {
        reject(new ConnectionLost('request canceled', true))
        if (++this.#canceled === this.#waiters.length) this.abandoned.abort()
      }
      signal?.addEventListener('abort', leave)
      this.#waiters.push({ resolve, reject, signal, leave })
    })
  }

  resolve(reply: unknown): void {
    for (const { resolve, signal, leave } of this.#waiters) {
      signal?.removeEventListener('abort', leave)
      resolve(reply)
    }
  }

  reject(error: unknown): void {
    for (const { reject, signal, leave } of this.#waiters) {
      signal?.removeEventListener('abort', leave)
      reject(error)
    }
  }
}
