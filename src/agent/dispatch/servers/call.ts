/**
 * The state of one call across its attempts: its identity, its deadline, and what its failures have shown. Each hop
 * sends a call in a function of its own, with numbered steps: to a server (client.ts), to the leader (leader-calls.ts)
 * or to another datacenter (remote.ts). All three have this frame, so the retry rule (core/retry/rule.ts) is applied
 * only here:
 *
 *     try {
 *       for (;;) {
 *         choose a target, `beginAttempt`, send, and return the reply
 *         after an error: `onFailure`, and then `next` says whether to go on
 *       }
 *     } catch: throw `finalError`
 *     finally: `end`
 */

import type { Instant, Millis } from '../../../base/text/units.ts'
import { type Failure, type Hop, isWorthRetrying, type NextAttempt, nextAttempt } from '../../../core/retry/rule.ts'
import type { Host } from '../../../host/host.ts'
import { SILENCE_MS } from '../../../host/net/paths.ts'
import { ConsulError } from '../../../model/errors.ts'
import { isRepeatable, traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, CancelSignal, Method } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { ConnectionLost, Evicted } from '../../network/rpc/pool.ts'
import type { IdentifiedWrite, IdentifiedWrites } from '../writes/identified-writes.ts'
import { failureOf, forwarded, unknownOutcome } from './failures.ts'
import {
  afterLoss,
  isNoLeader,
  isWaitingRead,
  QUORUM_LOSS_MS,
  type QueryTimes,
  quorumLost,
  withRemainingWait,
} from './hold.ts'
import { LeaderChanged } from './movable-calls.ts'

/** Maximum jittered backoff between attempts, as a fraction of the RPC hold timeout. */
const BACKOFF_FRACTION = 1 / 16

/**
 * How long a write that may be sent again waits for a failover, in RPC hold timeouts. By default that is just over the
 * 15 s within which a new leader serves writes. It counts from the last evidence of a leader, so it does not delay the
 * errors of a lasting outage.
 */
const FAILOVER_HOLDS = 2.25

export interface CallDeps {
  hop: Hop
  host: Pick<Host, 'now' | 'wake' | 'random'>
  config: QueryTimes & Pick<RuntimeConfig, 'rpcHoldTimeout'>
  /** If absent, writes get no identity here. */
  writes?: IdentifiedWrites | undefined
  /** The time of the last evidence of a leader with a quorum. */
  quorumAt(): Instant
}

/** Ends a blocking read once there has long been no evidence of a leader (core/servers/quorum-wait.ts). */
export interface QuorumGuard {
  /** Aborted then, and when the caller cancels. */
  readonly signal: CancelSignal
  /** @returns the caller's error */
  explain(error: unknown): unknown
  end(): void
}

export interface FailedAttempt {
  error: unknown
  failure: Failure
  /** Whether the call would be sent again, given time and a server. */
  isRetryable: boolean
  /** False if only the write's identity was refused, which says nothing against the server. */
  isOfServer: boolean
  tookMs: Millis
  endedAt: Instant
}

export class Call<M extends Method> {
  readonly method: M
  readonly arrivedAt: Instant
  /** Whether this agent or an earlier hop has given the call an identity. */
  readonly isIdentified: boolean
  /** How many have begun. */
  attempts = 0
  /** Those of the latest attempt. */
  args: Args<M>
  context: CallContext

  readonly #deps: CallDeps
  /** What each attempt starts from. */
  #request: Args<M>
  #context: CallContext
  /** Set if this agent has given the call its identity. */
  readonly #write: IdentifiedWrite | undefined
  #guard: QuorumGuard | undefined
  #hasWaited = false
  #attemptAt: Instant
  #lastFailure: Failure | undefined

  readonly #holdMs: Millis
  readonly #blocks: boolean
  readonly #isWaitingRead: boolean
  /** Whether the call is a write that may be sent again. */
  readonly #outlastsFailover: boolean
  #heldUntil: Instant
  /** How long the call may wait after the last evidence of a leader, if that is longer than the hold timeout. */
  #afterQuorumMs: Millis
  /** When the call was last in a server's hands, other than to wait for a leader. */
  #servedAt: Instant
  /** The causes that have restarted the hold timeout. */
  #renewals: Set<string> | undefined

  /** Gives a write its identity (docs/internals/exactly-once.md). The caller must call `end`. */
  constructor(deps: CallDeps, method: M, args: Args<M>, context: CallContext, holdMs = deps.config.rpcHoldTimeout) {
    const { host, writes } = deps
    this.#deps = deps
    this.method = method
    this.args = this.#request = args
    this.context = this.#context = context
    this.#write = writes?.accepts(method, args, context) ? writes.begin() : undefined
    this.isIdentified = this.#write !== undefined || context.writeId !== undefined
    this.arrivedAt = this.#attemptAt = this.#servedAt = host.now()

    const options = args as QueryOptions
    const traits = traitsOf(method)
    this.#holdMs = holdMs
    this.#heldUntil = this.arrivedAt + holdMs
    this.#blocks = Boolean(options.MinQueryIndex)
    this.#isWaitingRead = isWaitingRead(args)
    const keepsLock = this.#isWaitingRead || options.RequireConsistent === true || traits.keepsLock
    const isRepeatableWrite = traits.rate === 'write' && isRepeatable(method)
    this.#outlastsFailover = this.isIdentified || (isRepeatableWrite && !keepsLock)
    this.#afterQuorumMs = keepsLock ? QUORUM_LOSS_MS : this.#outlastsFailover ? FAILOVER_HOLDS * holdMs : 0
  }

  /** No attempt begins after this time. It moves with the evidence of a leader, and with the call's failures. */
  get deadline(): Instant {
    if (this.#afterQuorumMs === 0) return this.#heldUntil
    return Math.max(this.#heldUntil, Math.min(this.#deps.quorumAt(), this.#servedAt) + this.#afterQuorumMs)
  }

  get isCanceled(): boolean {
    return this.#context.signal?.aborted === true
  }

  setGuard(guard: QuorumGuard): void {
    this.#guard = guard
    this.#context = { ...this.#context, signal: guard.signal }
  }

  /** @returns what the write must wait for, so that none of an earlier process overtakes it (earlier-senders.ts) */
  fence(): Promise<unknown> | undefined {
    return this.#write && this.#deps.writes?.beforeWrite?.()
  }

  /** Marks a wait before the first attempt, which a blocking query deducts from its wait time. */
  delayedBy<T>(wait: Promise<T>): Promise<T> {
    this.#hasWaited = true
    return wait
  }

  /** Sets `args` and `context` for the next attempt. */
  beginAttempt(): void {
    const { host, config } = this.#deps
    if (++this.attempts > 1 || this.#hasWaited) {
      this.#attemptAt = host.now()
      this.args = withRemainingWait(this.#request, this.#attemptAt - this.arrivedAt, config)
    }
    this.context = this.#write === undefined ? this.#context : { ...this.#context, writeId: this.#write.nextId() }
  }

  /** Classifies the error of the latest attempt, and moves the deadline. @throws if the call was canceled */
  onFailure(target: { address: string }, error: unknown): FailedAttempt {
    const endedAt = this.#deps.host.now()
    const tookMs = endedAt - this.#attemptAt
    const write = this.context.writeId && this.#write
    let failure = failureOf(error, this.context.writeId !== undefined)
    this.#lastFailure = failure
    if (this.isCanceled) {
      if (failure === 'unknown-outcome') write?.onCanceled(forwarded(error, target))
      throw forwarded(error, target)
    }
    if (write !== undefined) failure = write.onFailure(failure, forwarded(error, target), this.#attemptAt, endedAt)
    if (this.#outlastsFailover) this.#moveDeadlineOfWrite(failure)
    this.#moveDeadline(error, target.address, tookMs, endedAt)
    const isOfServer = failure !== 'outdated-id' && failure !== 'unrecognizable'
    return { error, failure, isRetryable: isWorthRetrying(failure, this.#safety()), isOfServer, tookMs, endedAt }
  }

  /** Applies the retry rule. @param hasUntriedServer whether the hop has a server that the call has not tried */
  next({ failure, tookMs, endedAt }: FailedAttempt, hasUntriedServer: boolean): NextAttempt {
    // A server shares its history with each of its leaders, and one that limits a call is still there.
    const isLimited = failure === 'server-limit' || failure === 'leader-limit'
    if (this.#deps.hop !== 'leader' && !isLimited) this.#request = afterLoss(this.#request)
    return nextAttempt(failure, {
      ...this.#safety(),
      count: this.attempts,
      actsForAll: traitsOf(this.method).actsForAll,
      hasUntriedServer,
      hasTime: endedAt < this.deadline,
      wasHeld: tookMs > SILENCE_MS,
    })
  }

  drawBackoffMs(): Millis {
    const { host, config } = this.#deps
    return host.random.float() * config.rpcHoldTimeout * BACKOFF_FRACTION
  }

  /** The error once the deadline has passed without a leader. */
  expired(cause?: unknown): ConsulError {
    if (this.#isWaitingRead) return quorumLost(this.arrivedAt, this.#deps.quorumAt(), cause)
    return new ConsulError('no-leader', undefined, { cause })
  }

  /** @returns what the caller gets for the error that has ended the call */
  finalError(error: unknown): unknown {
    const truthful = this.#withOutcome(error)
    return this.#guard === undefined ? truthful : this.#guard.explain(truthful)
  }

  end(): void {
    this.#write?.end()
    this.#guard?.end()
  }

  /** What decides whether a second copy is safe. A write that has lost its identity has no sender any more. */
  #safety(): Parameters<typeof isWorthRetrying>[1] {
    const write = this.context.writeId && this.#write
    return {
      hop: this.#deps.hop,
      isRepeatable: isRepeatable(this.method),
      isSender: write !== undefined,
      isInDoubt: write?.doubt !== undefined,
    }
  }

  /** An error such as `no-leader` would tell the caller that a write was not applied. */
  #withOutcome(error: unknown): unknown {
    if (this.#lastFailure === 'result') return error
    if (this.#write?.doubt !== undefined) return this.#write.doubt
    const mustTellSender = this.#lastFailure === 'unknown-outcome' && this.#context.writeId !== undefined
    return mustTellSender ? unknownOutcome(error) : error
  }

  #moveDeadlineOfWrite(failure: Failure): void {
    // An unknown outcome shows that a server has just failed, even to an agent that has no evidence of the leader.
    if (failure === 'unknown-outcome')
      this.#heldUntil = Math.max(this.#heldUntil, this.arrivedAt + FAILOVER_HOLDS * this.#holdMs)
    if (failure === 'server-limit' || failure === 'leader-limit') this.#afterQuorumMs = 0
  }

  /**
   * Restarts the hold timeout after a long attempt: a blocking query was not waiting for a server all that time, and a
   * dial that stalled left no time for other servers. A dial does so once per server, or a firewall would hold the call
   * forever. Any other call does so once: its server may have been frozen, but the call may also be what overloaded it.
   * An identified write may meet a failed leader twice, through a follower and directly, and does so once for each.
   */
  #moveDeadline(error: unknown, address: string, tookMs: Millis, now: Instant): void {
    if (error instanceof LeaderChanged) return this.#onMoved(now)
    if (isNoLeader(error)) return
    if (this.#isWaitingRead) return this.#onMoved(now)
    if (tookMs < this.#holdMs / 2 && !(error instanceof Evicted)) return
    const isLost = error instanceof ConnectionLost
    const hasStalled = isLost && !error.sent
    if (hasStalled || !this.#blocks) {
      const cause = hasStalled ? `dial ${address}` : isLost && this.isIdentified ? 'lost write' : 'attempt'
      this.#renewals ??= new Set()
      if (this.#renewals.has(cause)) return
      this.#renewals.add(cause)
    }
    this.#heldUntil = Math.max(this.#heldUntil, now + this.#holdMs)
  }

  /** A blocking query was taken from a server that had accepted it. */
  #onMoved(now: Instant): void {
    if (this.#afterQuorumMs === 0) this.#heldUntil = now + this.#holdMs
    else this.#servedAt = now
  }
}
