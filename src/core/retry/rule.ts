/**
 * The one rule that decides whether a call is sent again after an attempt has failed. Source: Consul's
 * agent/consul/rpc.go (canRetry, forwardDC) and client.go.
 *
 * A call is sent again only if that is safe: the attempt had no effect, a second copy can do no harm, or the leader
 * recognizes one. Every hop of a call applies this rule, so a hop must never report "no effect" for a call that may
 * have run.
 */

/** Why an attempt has failed. */
export type Failure =
  /** The call had no effect: it did not leave this agent, or no leader has accepted it. */
  | 'unsent'
  | 'no-leader'
  /** The call had no effect: it exceeded the rate limit of this server, or of the leader. */
  | 'server-limit'
  | 'leader-limit'
  /**
   * The call had no effect: a queue was full, or another datacenter cannot be reached. A retry would add to the cause.
   */
  | 'unavailable'
  /** The call had no effect: the server's version lacks the method. */
  | 'unknown-method'
  /** The call had no effect: its identity must be renewed (model/write-id.ts). */
  | 'outdated-id'
  /** The call had no effect, but an earlier copy may have run, and the servers can no longer tell. */
  | 'unrecognizable'
  /** The call may have run: its connection was lost, or its server lost the leadership or shut down. */
  | 'unknown-outcome'
  /** The error is the result of the call. */
  | 'result'

/** From a client agent to a server, from a server to its leader, or from a server to another datacenter. */
export type Hop = 'server' | 'leader' | 'datacenter'

export interface Attempt {
  hop: Hop
  /** Whether a second copy of the call changes no stored state, however late it runs. */
  isRepeatable: boolean
  /** Whether this agent has given the call its identity. Only it can renew that. */
  isSender: boolean
  /** Whether it is an identified write of which an earlier copy may have run. */
  isInDoubt: boolean
  /** How many attempts the call has had. */
  count: number
  /** Whether any server that has the method can act for all. */
  actsForAll: boolean
  /** Whether the hop has a server that the call has not tried. */
  hasUntriedServer: boolean
  /** Whether the call's deadline is still ahead (agent/dispatch/servers/call.ts). */
  hasTime: boolean
  /** Whether the server held the call for a while before it failed. */
  wasHeld: boolean
}

export type NextAttempt = 'none' | 'at-once' | 'after-backoff'

/** However short the deadline is, a write may have its identity renewed by its own and by the primary datacenter. */
const RENEWALS_MIN = 3

export function nextAttempt(failure: Failure, attempt: Attempt): NextAttempt {
  const { hop, hasUntriedServer } = attempt
  const mayAskAnother = attempt.actsForAll && hop !== 'leader' && hasUntriedServer
  if (failure === 'unknown-method' && mayAskAnother) return 'at-once'
  if (!isWorthRetrying(failure, attempt)) return 'none'
  if (failure === 'outdated-id') return attempt.hasTime || attempt.count <= RENEWALS_MIN ? 'at-once' : 'none'
  // Each server of another datacenter gets its attempts, and then the call fails. Only a write's sender waits for more.
  if (hop === 'datacenter' && !attempt.isSender) {
    // A server that has waited for a leader speaks for its datacenter. One that is cut off waits only until it knows.
    const hasNoLeader = failure === 'no-leader' && attempt.wasHeld
    return hasNoLeader ? 'none' : 'at-once'
  }
  if (!attempt.hasTime) return 'none'
  return hasUntriedServer ? 'at-once' : 'after-backoff'
}

/** Whether another attempt is safe and may fare better, whatever the time is. */
export function isWorthRetrying(
  failure: Failure,
  { hop, isRepeatable, isSender, isInDoubt }: Pick<Attempt, 'hop' | 'isRepeatable' | 'isSender' | 'isInDoubt'>,
): boolean {
  switch (failure) {
    case 'unsent':
    case 'no-leader':
      return true
    // A write in doubt outwaits a refusal, since its caller could not otherwise be told whether it was applied.
    case 'server-limit':
      return hop === 'server' || isInDoubt
    case 'leader-limit':
      return hop === 'leader' || isInDoubt
    case 'unavailable':
      return isInDoubt
    case 'outdated-id':
      return isSender
    case 'unknown-outcome':
      return isRepeatable || isSender
    case 'unknown-method':
    case 'unrecognizable':
    case 'result':
      return false
  }
}
