/**
 * The one loop in which a call is retried. core/retry/rule.ts decides whether it is, hold.ts until when, and a `Route`
 * where each attempt goes: to a server (client.ts), to the leader (leader-calls.ts) or to another datacenter (remote.ts).
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import { type Failure, type Hop, isWorthRetrying, nextAttempt } from '../../core/retry/rule.ts'
import type { Host } from '../../host/host.ts'
import { SILENCE_MS } from '../../host/net/paths.ts'
import { ConsulError, type ErrorCode } from '../../model/errors.ts'
import { isRepeatable, traitsOf } from '../../model/method-traits.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { ConnectionLost } from '../rpc/pool.ts'
import { Hold, type QueryTimes, withRemainingWait } from './hold.ts'

/** Maximum jittered backoff between attempts, as a fraction of the RPC hold timeout. */
const BACKOFF_FRACTION = 1 / 16

export interface RetryDeps {
  host: Pick<Host, 'now' | 'random'>
  config: QueryTimes & Pick<RuntimeConfig, 'rpcHoldTimeout'>
}

export interface FailedAttempt {
  error: unknown
  failure: Failure
  /** Whether the call would be sent again, given time and a server. */
  isRetryable: boolean
  tookMs: Millis
}

/** The servers that one call may try. */
export interface Route<M extends Method, Target extends { address: string }> {
  readonly hop: Hop
  /** Replaces the RPC hold timeout. */
  readonly holdMs?: Millis | undefined
  /** The time of the last evidence of a leader with a quorum. */
  quorumAt(): Instant
  /** Chooses the target of the next attempt, and may wait for one. @throws ConsulError if there is none */
  choose(hold: Hold): Target | Promise<Target>
  send(target: Target, args: Args<M>, context: CallContext): Reply<M> | Promise<Reply<M>>
  /** Learns of a failure. @returns the caller's error if no attempt follows. Throwing one ends the call at once. */
  onFailure(target: Target, attempt: FailedAttempt, hold: Hold): unknown
  hasUntriedServer(): boolean
  /** Absent if the rule never backs off on this hop. */
  backOff?(ms: Millis, hold: Hold): Promise<void>
}

export async function callWithRetries<M extends Method, Target extends { address: string }>(
  { host, config }: RetryDeps,
  route: Route<M, Target>,
  method: M,
  args: Args<M>,
  context: CallContext,
): Promise<Reply<M>> {
  const { hop } = route
  const hold = new Hold(host.now(), route.holdMs ?? config.rpcHoldTimeout, method, args, route.quorumAt)
  for (let isFirst = true; ; isFirst = false) {
    const chosen = route.choose(hold)
    const target = chosen instanceof Promise ? await chosen : chosen
    const startedAt = host.now()
    const hasWaited = !isFirst || chosen !== target
    const request = hasWaited ? withRemainingWait(args, startedAt - hold.arrivedAt, config) : args
    try {
      return await route.send(target, request, context)
    } catch (error) {
      if (context.signal?.aborted) throw forwarded(error, target)
      const now = host.now()
      const failure = failureOf(error)
      const call = { hop, isRepeatable: isRepeatable(method), actsForAll: traitsOf(method).actsForAll }
      const attempt = { error, failure, isRetryable: isWorthRetrying(failure, call), tookMs: now - startedAt }
      hold.failed(error, target.address, startedAt, now)
      const reported = route.onFailure(target, attempt, hold)
      const next = nextAttempt(failure, {
        ...call,
        hasUntriedServer: route.hasUntriedServer(),
        hasTime: now < hold.until,
        wasHeld: attempt.tookMs > SILENCE_MS,
      })
      if (next === 'none') throw reported
      if (next === 'after-backoff')
        await route.backOff!(host.random.float() * config.rpcHoldTimeout * BACKOFF_FRACTION, hold)
    }
  }
}

const FAILURES: Partial<Record<ErrorCode, Failure>> = {
  'no-leader': 'no-leader',
  'retry-elsewhere': 'server-limit',
  'retry-later': 'leader-limit',
  'rate-limited': 'unavailable',
  'no-path-to-datacenter': 'unavailable',
  'datacenter-unreachable': 'unavailable',
  'leadership-lost': 'unknown-outcome',
  'not-leader': 'unknown-outcome',
  'shutting-down': 'unknown-outcome',
}

export function failureOf(error: unknown): Failure {
  if (error instanceof ConnectionLost) return error.sent ? 'unknown-outcome' : 'unsent'
  if (!(error instanceof ConsulError)) return 'result'
  if (error.kind === 'overloaded') return 'unavailable'
  return FAILURES[error.code] ?? (error.kind === 'unknown-method' ? 'unknown-method' : 'result')
}

/** The target of a call that this server runs itself. */
export const THIS_SERVER = { address: 'here' }

/** Adds the prefix that Consul adds to an error at every hop. */
export function forwarded(error: unknown, from?: { address: string }): unknown {
  const prefix = 'rpc error making call: '
  if (from === THIS_SERVER) return error
  if (error instanceof ConsulError) return new ConsulError(error.code, prefix + error.message, { cause: error })
  if (!(error instanceof ConnectionLost)) return error
  if (error.sent) return new ConsulError('refused', prefix + error.message, { cause: error })
  return new ConsulError('refused', error.message, { cause: error, kind: 'server-failure' })
}
