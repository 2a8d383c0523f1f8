/**
 * While many renewals of leases are on their way to the leader, sends those that arrive during a round trip as one RPC
 * (docs/internals/agentless.md#batches-of-renewals). The busier the two agents are, the less each renewal thus costs
 * them. It sits below retries, hedging, rate limits and metrics, which still apply to each caller.
 *
 * The leader serves only the usual renewals of a batch, which make it wait for nothing. Those whose leases have expired
 * follow in a second batch, which waits for their write. Every other one is sent alone, and gets its own result or error.
 */
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import {
  BATCHED_RENEWALS_MAX,
  type ExtendAllReply,
  type ExtendReply,
  type RenewRequest,
} from '../../../model/catalog/agentless.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'
import { type CallOptions, ConnectionLost, type Pool } from './pool.ts'

/** With fewer unanswered renewals, a batch would save little, so none is held. */
export const UNANSWERED_MIN = 8
/** A call holds up later renewals for this long at most, since it may be waiting in its tenant's queue. */
export const HOLD_MS_MAX: Millis = 5
/** A longer renewal goes alone, so that a full batch stays within the size limit of its method. */
const RENEWAL_CHARS_MAX = 1024
const RENEWED: ExtendReply = Object.freeze({ Outcome: 'renewed' })

type Transport = Pick<Pool, 'call'>

export interface RenewalBatchesDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** Whether the server is taken to be the leader that serves this renewal, and has `Agentless.ExtendAll`. */
  acceptsBatches(address: string, args: RenewRequest): boolean
}

export function withRenewalBatches(pool: Transport, { host, acceptsBatches }: RenewalBatchesDeps): Transport {
  /** Replaced with the leader. The former one still sends what waits in it. */
  let batcher: Batcher | undefined
  return {
    call<M extends Method>(address: string, method: M, args: Args<M>, options?: CallOptions) {
      const renewal = args as RenewRequest
      if (method !== 'Agentless.Extend' || !isSmall(renewal) || !acceptsBatches(address, renewal))
        return pool.call(address, method, args, options)
      if (batcher?.address !== address) batcher = new Batcher(host, pool, address)
      return batcher.extend(renewal, options ?? {}) as Promise<Reply<M>>
    },
  }
}

function isSmall({ Datacenter = '', Token = '', Node, CheckID, Status, Output }: RenewRequest): boolean {
  const chars = Datacenter.length + Token.length + Node.length + CheckID.length + Status.length + Output.length
  return chars <= RENEWAL_CHARS_MAX
}

interface Waiter {
  args: RenewRequest
  options: CallOptions
  resolve(reply: ExtendReply | Promise<ExtendReply>): void
  reject(error: unknown): void
}

class Batcher {
  readonly address: string
  readonly #host: RenewalBatchesDeps['host']
  readonly #pool: Transport
  /** The latest call, until it ends. */
  #latest: { holdsUntil: Instant } | undefined
  /** The renewals in all calls that have not ended. */
  #unanswered = 0
  #waiting: Waiter[] = []
  #cancelTimer: Cancel | undefined

  constructor(host: RenewalBatchesDeps['host'], pool: Transport, address: string) {
    this.address = address
    this.#host = host
    this.#pool = pool
  }

  extend(args: RenewRequest, options: CallOptions): Promise<ExtendReply> {
    const latest = this.#latest
    const isBusy = this.#unanswered >= UNANSWERED_MIN && this.#host.now() < (latest?.holdsUntil ?? 0)
    const isHeld = latest !== undefined && (isBusy || this.#waiting.length > 0)
    if (!isHeld || options.signal?.aborted) return this.#sendFirst(args, options)
    return new Promise((resolve, reject) => {
      const waiter = { args, options, resolve, reject }
      this.#waiting.push(options.signal === undefined ? waiter : cancelable(waiter))
      if (this.#waiting.length === BATCHED_RENEWALS_MAX) this.#sendWaiting()
      else this.#cancelTimer ??= this.#host.wake(latest.holdsUntil, () => this.#sendWaiting())
    })
  }

  #sendAlone(args: RenewRequest, options: CallOptions): Promise<ExtendReply> {
    return this.#pool.call(this.address, 'Agentless.Extend', args, options)
  }

  async #sendFirst(args: RenewRequest, options: CallOptions): Promise<ExtendReply> {
    const reply = await this.#track(this.#sendAlone(args, options), options)
    const { ExpiredAt } = reply
    if (!ExpiredAt || options.signal?.aborted) return reply
    return new Promise((resolve, reject) => {
      const waiter = { args, options, resolve, reject }
      void this.#sendBatch([options.signal === undefined ? waiter : cancelable(waiter)], [ExpiredAt])
    })
  }

  /** Lets later renewals wait for this call. */
  #track<R>(reply: Promise<R>, { signal }: CallOptions, renewals = 1): Promise<R> {
    const call = { holdsUntil: this.#host.now() + HOLD_MS_MAX }
    this.#latest = call
    this.#unanswered += renewals
    const onEnd = (error?: unknown) => {
      this.#unanswered -= renewals
      if (this.#latest !== call) return
      this.#latest = undefined
      // Had they been sent, they would have failed too, and gone on to another server.
      if (error instanceof ConnectionLost && !signal?.aborted) for (const { reject } of this.#take()) reject(error)
      else this.#sendWaiting()
    }
    reply.then(() => onEnd(), onEnd)
    return reply
  }

  #sendWaiting(): void {
    const waiters = this.#take()
    const [first] = waiters
    if (first === undefined) return
    if (waiters.length > 1) void this.#sendBatch(waiters)
    else first.resolve(this.#sendFirst(first.args, first.options))
  }

  /** @param ExpiredAt makes it a batch of revivals */
  async #sendBatch(waiters: Waiter[], ExpiredAt?: Index[]): Promise<void> {
    const batch = { Renewals: waiters.map(({ args }) => args), ...(ExpiredAt && { ExpiredAt }) }
    const options = { timeoutMs: waiters[0]!.options.timeoutMs }
    let reply: ExtendAllReply = { Renewed: [] }
    try {
      const call = this.#pool.call(this.address, 'Agentless.ExtendAll', batch, options)
      reply = await (ExpiredAt ? this.#count(call, waiters.length) : this.#track(call, options, waiters.length))
    } catch (error) {
      // Any other error is about the batch, for example after a rollback that gossip has yet to report.
      if (error instanceof ConnectionLost) {
        for (const { reject } of waiters) reject(error)
        return
      }
    }
    const [expired, indexes]: [Waiter[], Index[]] = [[], []]
    for (const [at, waiter] of waiters.entries()) {
      if (waiter.options.signal?.aborted) continue
      const index = ExpiredAt ? 0 : reply.ExpiredAt?.[at]
      if (index) {
        expired.push(waiter)
        indexes.push(index)
      } else waiter.resolve(reply.Renewed[at] === true ? RENEWED : this.#sendAlone(waiter.args, waiter.options))
    }
    if (expired.length > 0) await this.#sendBatch(expired, indexes)
  }

  /** Revivals show that the agent is busy, but no renewal waits for their write. */
  #count<R>(reply: Promise<R>, renewals: number): Promise<R> {
    this.#unanswered += renewals
    return reply.finally(() => {
      this.#unanswered -= renewals
    })
  }

  #take(): Waiter[] {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    return this.#waiting.splice(0).filter(({ options }) => !options.signal?.aborted)
  }
}

/** Rejects when its signal is aborted, and leaves the batch to the others. */
function cancelable({ args, options, resolve, reject }: Waiter): Waiter {
  const signal = options.signal!
  const abort = () => reject(new ConnectionLost('request canceled', true))
  signal.addEventListener('abort', abort)
  return {
    args,
    options,
    resolve(reply) {
      signal.removeEventListener('abort', abort)
      resolve(reply)
    },
    reject(error) {
      signal.removeEventListener('abort', abort)
      reject(error)
    },
  }
}
