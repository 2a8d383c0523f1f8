/**
 * Sends the identical non-blocking reads of one event loop tick as one RPC, which is conditional if the result is
 * cached (result-cache.ts). It sits below retries, rate limits and metrics, which still apply to each caller.
 *
 * A read shares only an RPC that is sent after it arrived. One in flight may have been served before a write that the
 * caller has since seen acknowledged. No read waits for an earlier RPC, so a stuck one delays only its own callers.
 */

import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import { ResultCache } from './conditional-reads.ts'
import { type CallOptions, ConnectionLost, type Pool } from './pool.ts'

/** Callers share the reply, and must not modify it. */
export function withSharedReads(pool: Pick<Pool, 'call'>, host: Pick<Host, 'scheduler'>): Pick<Pool, 'call'> {
  const cache = new ResultCache()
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
      pool.call(address, method, args, { signal, timeoutMs, condition: cache.conditionFor(key) }).then(
        (reply) => read.resolve(reply),
        (error: unknown) => read.reject(error),
      )
    }
  }

  return {
    call<M extends Method>(address: string, method: M, args: Args<M>, options: CallOptions = {}) {
      if (!traitsOf(method).isShareable || (args as QueryOptions).MinQueryIndex || options.signal?.aborted)
        return pool.call(address, method, args, options)
      const key = method + JSON.stringify(args)
      let read = unsent.get(key)
      if (read === undefined || read.abandoned.aborted) {
        if (unsent.size === 0) host.scheduler.flushSoon(sendAll)
        read = new SharedRead(key, address, method, args, options.timeoutMs)
        unsent.set(key, read)
      } else if (read.address !== address) return pool.call(address, method, args, options)
      return read.join(options.signal) as Promise<Reply<M>>
    },
  }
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
