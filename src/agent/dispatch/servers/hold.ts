/** The times, arguments and errors of a call that is held while no server or leader can serve it (call.ts). */

import { type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type QueryOptions, waitMsOf } from '../../../model/query.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

/**
 * How long the calls that keep a lock wait after the last evidence of a leader with a quorum. Clients give up their
 * lock at the first error, so this outlasts an election. It ends before the default lock delay of 15 s does, after
 * which another client may get the lock.
 */
export const QUORUM_LOSS_MS: Millis = 13_000
/** How long a server that is cut off holds the call of an agent, which can try another server. */
export const CUT_OFF_HOLD_MS: Millis = 500

export type QueryTimes = Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime'>

/** A blocking query that relies on the leader. */
export function isWaitingRead(args: unknown): boolean {
  const { MinQueryIndex, AllowStale } = args as QueryOptions
  return Boolean(MinQueryIndex) && !AllowStale
}

export function isNoLeader(error: unknown): boolean {
  return error instanceof ConsulError && error.code === 'no-leader'
}

/** The arguments for a further attempt, so that a blocking query still returns when its client expects it to. */
export function withRemainingWait<A>(args: A, elapsedMs: Millis, times: QueryTimes): A {
  if (!(args as QueryOptions).MinQueryIndex || elapsedMs < 1) return args
  const remainingMs = Math.max(1, Math.ceil(waitMsOf(args as QueryOptions, times) - elapsedMs))
  return { ...args, MaxQueryTime: remainingMs * NANOS_PER_MS }
}

/** The arguments for a further attempt of a call that has lost its server. See `RereadAfterLoss`. */
export function afterLoss<A>(args: A): A {
  return (args as QueryOptions).RereadAfterLoss ? { ...args, MinQueryIndex: 0 } : args
}

/**
 * The error of a waiting read that has run out of time. Agents retry after `no-leader`, which would keep a lock's
 * holder from learning of the loss, so only a read that arrived when the leader was long gone gets that.
 */
export function quorumLost(arrivedAt: Instant, quorumAt: Instant, cause?: unknown): ConsulError {
  if (arrivedAt >= quorumAt + QUORUM_LOSS_MS) return new ConsulError('no-leader', undefined, { cause })
  return new ConsulError('refused', 'lost contact with a leader that has a quorum', { cause, kind: 'quorum-lost' })
}
