/**
 * What the queues of admission control share: a call's claim to its turn, and their metric
 * (docs/internals/overload.md).
 */
import { limitReporter } from '../../../base/limits/limits.ts'
import { earnsPriority, isUrgent } from '../../../core/methods/priority.ts'
import type { Claim } from '../../../host/admission.ts'
import type { Host } from '../../../host/host.ts'
import { refusal } from '../../../host/overloaded.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method } from '../../../model/rpc.ts'
import { identityOf } from '../../acl/identity.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'

export type ClaimOf = <M extends Method>(method: M, args: Args<M>, context: CallContext) => Claim

export type OverloadHost = Pick<Host, 'now' | 'wake' | 'scheduler' | 'metrics' | 'log'>

export interface ClaimDeps {
  host: OverloadHost
  resolveToken: ResolveToken
}

/** @param leads whether this is the leader, for which no other server can stand in */
export function claims({ host, resolveToken }: ClaimDeps, queue: string, leads: () => boolean): ClaimOf {
  const report = limitReporter({ now: () => host.now(), metrics: host.metrics, log: host.log })
  return (method, args, { activity, signal }) => {
    const { Token = '', AllowStale } = args as QueryOptions
    return {
      ...identityOf(resolveToken, Token, activity, (authorizer) => earnsPriority(method, args, authorizer)),
      source: activity?.source ?? method,
      isUrgent: isUrgent(method, args),
      signal,
      refuse: () => refusal(report, queue, activity, leads() && !AllowStale),
    }
  }
}

/** Gives a queue its metric. */
export function watchQueue<Queue extends { waiting: number }>(host: OverloadHost, name: string, queue: Queue): Queue {
  host.metrics.gauge('admission.waiting', () => queue.waiting, { queue: name })
  return queue
}
