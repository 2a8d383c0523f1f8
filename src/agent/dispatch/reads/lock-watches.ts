/**
 * Makes the holder of a lock or semaphore stop before the next one can start. Clients monitor theirs with consistent KV
 * reads, and hold on for as long as a read does not return. The session can end at any time after the result was last
 * known to be current, and the lock delay then begins. So such a read fails at a fixed age of that result, whatever it
 * waits for.
 *
 * The Go client retries after the status 500, with a read that does not block. A read therefore inherits the age of the
 * request before it. After a late error the agent repeats the read itself, and at last fails it with a status that the
 * client does not retry. Source: Consul's api/lock.go, semaphore.go.
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import { InFlightSet } from '../../../base/data/in-flight.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, ERRORS, isAclError } from '../../../model/errors.ts'
import type { KVSRequest } from '../../../model/kv/kv.ts'
import { isHolderList, LOCK_KEY } from '../../../model/kv/semaphore.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import { WatchAge } from '../../../model/watch-age.ts'
import { QUORUM_LOSS_MS } from '../servers/hold.ts'

/** Just below the default lock delay. Without a leader, the read fails sooner (`QUORUM_LOSS_MS`). */
const AGE_MS_MAX: Millis = 14_500
/** From this age on the client gets no error to retry, since its pause could carry it past the limit. */
const FINAL_AGE_MS: Millis = 10_000
/** Beyond the usual polls. An older result would shorten the election that a lock survives. */
const REFRESH_AGE_MS: Millis = 1_600
const TICK_MS: Millis = 250
/** A client's next request comes within this time: the Go client pauses for 2 s before a retry. */
const NEXT_REQUEST_MS: Millis = 3_000
/** A client that retries three times may have been without this agent for so long when it starts. */
const RESTART_AGE_MS: Millis = 7_500
/** For clients that retry every error, reads go on failing at once for this long after the limit. */
const OVERDUE_MS: Millis = 10_000
/**
 * A contender repeats its write without a pause, also while a lock delay makes it fail (core/methods/kv/semaphore.ts).
 */
const CONTENDER_PAUSE_MS: Millis = 100
/** The ages that wait for a next request. Beyond these limits, a read counts from its own arrival. */
const INHERITED_MAX = 16_384
const NAME_LENGTH_MAX = 1_024

type ReadArgs = QueryOptions & ToDatacenter & { Key: string }

interface Read {
  readonly age: WatchAge
  readonly arrivedAt: Instant
  expire(): void
}

/** Whether a client may monitor a lock or a semaphore with this read. */
export function mayWatchLock(method: Method, args: unknown): boolean {
  return (method === 'KVS.Get' || method === 'KVS.List') && (args as QueryOptions).RequireConsistent === true
}

export class LockWatches {
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #caller: Pick<Caller, 'call'>
  readonly #startedAt: Instant
  readonly #ageAtStartMs: Millis
  readonly #reads = new InFlightSet<Read>()
  /** By `nameOf`, in the order in which they were left. */
  readonly #inherited = new Map<string, { freshAt: Instant; until: Instant }>()
  #timer: { at: Instant; cancel: Cancel } | undefined

  constructor(host: Pick<Host, 'now' | 'wake'>, caller: Pick<Caller, 'call'>, carryOver?: CarryOver) {
    this.#host = host
    this.#caller = caller
    this.#startedAt = host.now()
    this.#ageAtStartMs = RESTART_AGE_MS + (carryOver?.keep('lock-age', () => this.#excessAgeMs()) ?? 0)
  }

  call<M extends Method>(method: M, args: Args<M>, context: CallContext | undefined): Promise<Reply<M>> {
    if (mayWatchLock(method, args)) return this.#read(method, args, context ?? {})
    if (method === 'KVS.Apply' && isAcquisition(args as KVSRequest))
      return this.#acquire(args as KVSRequest, context) as Promise<Reply<M>>
    return this.#caller.call(method, args, context)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  async #acquire(args: KVSRequest, context: CallContext | undefined): Promise<Reply<'KVS.Apply'>> {
    const sentAt = this.#host.now()
    const reply = await this.#caller.call('KVS.Apply', args, context)
    if (reply !== false) this.#leave(nameOf(args, args.DirEnt.Key), sentAt)
    else if (args.Op === 'cas') await sleep(this.#host, CONTENDER_PAUSE_MS)
    return reply
  }

  async #read<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const host = this.#host
    const query = args as ReadArgs
    const name = nameOf(query, query.Key)
    const arrivedAt = host.now()
    const inheritedAt = this.#inherit(name, arrivedAt)
    // A list that follows no other request guards nothing, and may be large.
    if (method === 'KVS.List' && !query.MinQueryIndex && inheritedAt === undefined)
      return this.#caller.call(method, args, context)
    const age = new WatchAge()
    age.advance(inheritedAt ?? arrivedAt)
    const signal = new Cancellation()
    const unfollow = signal.follow(context.signal)
    const outcome = Promise.withResolvers<Reply<M>>()
    const expire = () => {
      outcome.reject(new ConsulError('unconfirmed'))
      signal.abort()
    }
    const read = { age, arrivedAt, expire }
    this.#reads.add(read)
    this.#wakeBy(nextCheckAt(read, arrivedAt))
    try {
      this.#outlastElection(method, args, { ...context, signal, age }).then(outcome.resolve, outcome.reject)
      const reply = await outcome.promise
      const freshAt = age.freshAt()
      if (host.now() - freshAt > TICK_MS) this.#leave(name, freshAt)
      else this.#inherited.delete(name)
      return reply
    } catch (error) {
      if (error instanceof ConsulError && isAclError(error.code)) throw error
      this.#leave(name, age.freshAt())
      throw host.now() - age.freshAt() < FINAL_AGE_MS ? error : final(error)
    } finally {
      unfollow()
      this.#reads.delete(read)
    }
  }

  /** Repeats the read after an error that is too late for the client's own retry, while an election may still end. */
  async #outlastElection<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext & { age: WatchAge },
  ): Promise<Reply<M>> {
    for (let request = args; ;) {
      try {
        const sentAt = this.#host.now()
        const reply = await this.#caller.call(method, request, context)
        context.age.advance(sentAt)
        return reply
      } catch (error) {
        const ageMs = this.#host.now() - context.age.freshAt()
        const isVerdict = error instanceof ConsulError && (isAclError(error.code) || error.kind === 'quorum-lost')
        if (isVerdict || context.signal?.aborted || ageMs < FINAL_AGE_MS || ageMs >= QUORUM_LOSS_MS) throw error
        await sleep(this.#host, TICK_MS)
        // As the client's retry would, it returns at once. So it proves without a further probe that the result is
        // current.
        request = { ...args, MinQueryIndex: 0 }
      }
    }
  }

  /** @returns when the lock was last known to be held, if a request has just ended */
  #inherit(name: string, now: Instant): Instant | undefined {
    const left = this.#inherited.get(name)
    if (left !== undefined && now < left.until) return left.freshAt
    return now < this.#startedAt + NEXT_REQUEST_MS ? this.#startedAt - this.#ageAtStartMs : undefined
  }

  /** By how much the oldest result is overdue. A restart must not make it look younger. */
  #excessAgeMs(): Millis {
    const now = this.#host.now()
    let oldest = now
    for (const { age } of this.#reads) oldest = Math.min(oldest, age.freshAt())
    for (const { freshAt, until } of this.#inherited.values()) if (now < until) oldest = Math.min(oldest, freshAt)
    return Math.max(0, now - oldest - NEXT_REQUEST_MS)
  }

  #leave(name: string, freshAt: Instant): void {
    const now = this.#host.now()
    const inherited = this.#inherited
    inherited.delete(name)
    for (const [oldest, { until }] of inherited) {
      if (now < until && inherited.size < INHERITED_MAX) break
      inherited.delete(oldest)
    }
    const until = Math.min(now + NEXT_REQUEST_MS, freshAt + AGE_MS_MAX + OVERDUE_MS)
    if (name.length <= NAME_LENGTH_MAX) inherited.set(name, { freshAt, until })
  }

  #wakeBy(at: Instant): void {
    if (at >= (this.#timer?.at ?? Number.POSITIVE_INFINITY)) return
    this.#timer?.cancel()
    this.#timer = { at, cancel: this.#host.wake(at, () => this.#tick()) }
  }

  #tick(): void {
    const now = this.#host.now()
    let nextAt = Number.POSITIVE_INFINITY
    this.#timer = undefined
    for (const read of this.#reads) {
      if (now >= dueAt(read)) read.expire()
      else {
        if (now - read.age.freshAt() >= REFRESH_AGE_MS) read.age.refresh()
        nextAt = Math.min(nextAt, nextCheckAt(read, now))
      }
    }
    this.#wakeBy(nextAt)
  }
}

/** A read that arrives late gets a moment, since the servers may be back. */
const dueAt = ({ age, arrivedAt }: Read): Instant => Math.max(age.freshAt() + AGE_MS_MAX, arrivedAt + TICK_MS)

function nextCheckAt(read: Read, now: Instant): Instant {
  return Math.min(dueAt(read), Math.max(now + TICK_MS, read.age.freshAt() + REFRESH_AGE_MS))
}

function isAcquisition({ Op, DirEnt }: KVSRequest): boolean {
  return Op === 'lock' || (Op === 'cas' && isHolderList(DirEnt))
}

/**
 * A semaphore is acquired by a key and watched by its prefix. The token keeps callers from shortening each other's
 * reads.
 */
function nameOf({ Datacenter = '', Token = '' }: QueryOptions & ToDatacenter, key: string): string {
  const path = key.endsWith(LOCK_KEY) ? key.slice(0, -LOCK_KEY.length) : key
  return [Datacenter, Token, path.endsWith('/') ? path.slice(0, -1) : path].join('\0')
}

function final(cause: unknown): unknown {
  if (cause instanceof ConsulError && cause.code === 'unconfirmed') return cause
  return new ConsulError('unconfirmed', `${ERRORS.unconfirmed.text}: ${messageOf(cause)}`, { cause })
}
