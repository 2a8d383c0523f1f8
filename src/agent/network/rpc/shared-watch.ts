/**
 * Lets identical blocking queries wait on one RPC, so that a change is sent and decoded twice at most, however many
 * applications watch it.
 *
 * The reply to an RPC in flight may be older than a write or a revocation that preceded a later caller. The later
 * callers therefore get the result of one further read, which does not block.
 */

import { type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { WatchAge } from '../../../model/watch-age.ts'
import { type CallOptions, ConnectionLost, type Pool } from './pool.ts'

/** What the watches of one pool have in common. */
export interface SharedWatches {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  pool: Pick<Pool, 'call'>
  /** For the reads that do not block, which can be shared in their turn. */
  sharedCall: Pool['call']
  byKey: Map<string, SharedWatch>
}

interface Waiter {
  args: Args<Method>
  options: CallOptions
  until: Instant
  /** Absent for the waiter whose RPC is in flight, since the server ends its wait. */
  cancelTimer: Cancel | undefined
  leave(): void
  resolve(reply: unknown): void
}

export class SharedWatch {
  readonly #shared: SharedWatches
  readonly #key: string
  readonly #address: string
  readonly #method: Method
  readonly #waiters = new Set<Waiter>()
  /** All waiters hold the same result. */
  readonly #age = new WatchAge()
  /** Cancels the RPC in flight. */
  #rpc: Cancellation | undefined

  constructor(shared: SharedWatches, key: string, address: string, method: Method) {
    this.#shared = shared
    this.#key = key
    this.#address = address
    this.#method = method
    shared.byKey.set(key, this)
  }

  join(args: Args<Method>, options: CallOptions, until: Instant): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const leave = () => {
        this.#remove(waiter)
        reject(new ConnectionLost('request canceled', true))
      }
      const waiter: Waiter = { args, options, until, cancelTimer: undefined, leave, resolve }
      this.#waiters.add(waiter)
      options.age?.follow(this.#age)
      options.signal?.addEventListener('abort', leave)
      if (this.#rpc === undefined) this.#send(waiter, args)
      else waiter.cancelTimer = this.#shared.host.wake(until, () => this.#onTimeout(waiter))
    })
  }

  #send(sender: Waiter, args: Args<Method>): void {
    const signal = new Cancellation()
    this.#rpc = signal
    const age = sender.options.age && this.#age
    const sent = this.#shared.pool.call(this.#address, this.#method, args, { ...sender.options, signal, age })
    sent.then(
      (reply) => signal.aborted || this.#onReply(sender, reply as QueryMeta),
      () => signal.aborted || this.#finish(sender, sent, () => sent),
    )
  }

  #onReply(sender: Waiter, reply: QueryMeta): void {
    const { MinQueryIndex = 0 } = sender.args as QueryOptions
    const now = this.#shared.host.now()
    // A server that returns early without a higher index reports a restore, or a change of the token's rules.
    if (reply.Index > MinQueryIndex || now < sender.until) return this.#finish(sender, reply, () => this.#read(sender))
    this.#remove(sender)
    sender.resolve(reply)
    let next: Waiter | undefined
    for (const waiter of this.#waiters) if (next === undefined || waiter.until > next.until) next = waiter
    if (next === undefined) return
    next.cancelTimer?.()
    const remainingMs: Millis = Math.max(1, Math.ceil(next.until - now))
    this.#send(next, { ...next.args, MaxQueryTime: remainingMs * NANOS_PER_MS } as Args<Method>)
  }

  /** @param forOthers provides the outcome for all but the sender */
  #finish(sender: Waiter, outcome: unknown, forOthers: () => Promise<unknown>): void {
    this.#rpc = undefined
    this.#close()
    this.#remove(sender)
    sender.resolve(outcome)
    if (this.#waiters.size === 0) return
    const shared = forOthers()
    const wakeAll = () =>
      this.#shared.host.scheduler.wakeAll([...this.#waiters], (waiter) => {
        this.#remove(waiter)
        waiter.resolve(shared)
      })
    shared.then(wakeAll, wakeAll)
  }

  #onTimeout(waiter: Waiter): void {
    this.#remove(waiter)
    waiter.resolve(this.#read(waiter, waiter.options))
  }

  #read({ args, options }: Waiter, own: CallOptions = { timeoutMs: options.timeoutMs }): Promise<unknown> {
    const { pool, sharedCall } = this.#shared
    const changed = (options: QueryOptions) => ({ ...args, ...options }) as Args<Method>
    // The server needs the caller's index to keep the reply's from falling below it.
    if ((args as QueryOptions).NoLowerIndex)
      return pool.call(this.#address, this.#method, changed({ MaxQueryTime: NANOS_PER_MS }), own)
    return sharedCall(this.#address, this.#method, changed({ MinQueryIndex: 0, MaxQueryTime: 0 }), own)
  }

  #remove(waiter: Waiter): void {
    if (!this.#waiters.delete(waiter)) return
    waiter.cancelTimer?.()
    waiter.options.signal?.removeEventListener('abort', waiter.leave)
    if (this.#waiters.size > 0) return
    this.#close()
    this.#rpc?.abort()
  }

  #close(): void {
    if (this.#shared.byKey.get(this.#key) === this) this.#shared.byKey.delete(this.#key)
  }
}
