/**
 * Calls the failover targets of a prepared query, in order of preference. A datacenter that is frozen, cut off or
 * without a leader fails only after many seconds, long after a DNS client has given up. So a silent target does not
 * hold up the next one, and loses its precedence after a while.
 */

import type { Millis } from '../../../base/text/units.ts'
import type { Failover, FoundOnce } from '../../../core/methods/table.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import { WithheldTokenError } from '../../acl/withheld-token.ts'
import type { ExplainFailover } from './anonymous-failover.ts'

/** The next target is called too if a target has been silent for this long. */
export const STAGGER_MS: Millis = 500
/**
 * How long a result waits for the targets before it. This allows for a TLS handshake between continents, and is below
 * the 2 s after which the more impatient resolvers give up.
 */
export const PRECEDENCE_MS: Millis = 1_500

export interface Targets<R> {
  count: number
  call(target: number, signal: CancelSignal): Promise<R>
  /** Whether the reply ends the failover. */
  isFinal(reply: R): boolean
}

/**
 * Without a final reply it waits for every target, since a late result is better than a wrong empty one.
 * @returns the replies up to the final one, or of all targets; undefined for a target that failed or was passed over
 */
export function callTargets<R>(
  host: Pick<Host, 'now' | 'wake'>,
  { count, call, isFinal }: Targets<R>,
  signal?: CancelSignal,
): Promise<(R | undefined)[]> {
  const { promise, resolve, reject } = Promise.withResolvers<(R | undefined)[]>()
  const calls = new Cancellation()
  const replies: (R | undefined)[] = []
  const pending = new Set<number>()
  let isOverdue = false
  let cancelStagger: Cancel | undefined

  const finalTarget = () => replies.findIndex((reply) => reply !== undefined && isFinal(reply))

  function callNext(): void {
    cancelStagger?.()
    if (replies.length === count || finalTarget() >= 0 || calls.aborted) return
    const target = replies.push(undefined) - 1
    pending.add(target)
    cancelStagger = host.wake(host.now() + STAGGER_MS, callNext)
    call(target, calls).then(
      (reply) => onSettled(target, reply),
      (error: unknown) => (isTargetFailure(error) ? onSettled(target, undefined) : reject(error)),
    )
  }

  function onSettled(target: number, reply: R | undefined): void {
    replies[target] = reply
    pending.delete(target)
    if (target === replies.length - 1) callNext()
    decide()
  }

  function decide(): void {
    const final = finalTarget()
    if (final < 0) {
      if (pending.size === 0) resolve(replies)
    } else if (isOverdue || [...pending].every((target) => target > final)) resolve(replies.slice(0, final + 1))
  }

  const cancelDeadline = host.wake(host.now() + PRECEDENCE_MS, () => {
    isOverdue = true
    decide()
  })
  const unfollow = calls.follow(signal)
  callNext()
  decide()
  return promise.finally(() => {
    cancelDeadline()
    cancelStagger?.()
    unfollow()
    calls.abort()
  })
}

/** A withheld token fails the query: its targets were not asked, so an empty result would be wrong. */
function isTargetFailure(error: unknown): boolean {
  return error instanceof ConsulError && !(error instanceof WithheldTokenError)
}

export async function failOver<M extends Method>(
  host: Parameters<typeof callTargets>[0],
  caller: Pick<Caller, 'call'>,
  { failoverTargets, isFinal, result }: Failover<M>,
  signal: CancelSignal | undefined,
  explain?: ExplainFailover,
): Promise<FoundOnce<M> | Reply<M>> {
  const call = (target: number, signal: CancelSignal) =>
    caller.call('PreparedQuery.ExecuteRemote', failoverTargets[target]!, { signal })
  const found = result(await callTargets(host, { count: failoverTargets.length, call, isFinal }, signal))
  // Only `PreparedQuery.Execute` fails over.
  return explain ? ((await explain(failoverTargets, found as Reply<'PreparedQuery.Execute'>)) as Reply<M>) : found
}
