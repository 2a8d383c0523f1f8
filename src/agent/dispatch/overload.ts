/**
 * Admission control of an agent's calls (docs/internals/overload.md). While requests wait for the CPU, they are not served as
 * they are read, but from a fair queue.
 */

import { limitReporter } from '../../base/limits/limits.ts'
import { type Activity, currentActivity, startActivity } from '../../base/metrics/activity.ts'
import { earnsPriority, isUrgent } from '../../core/methods/priority.ts'
import { Admission, type Claim } from '../../host/admission.ts'
import type { Host } from '../../host/host.ts'
import { refusal } from '../../host/overloaded.ts'
import { traitsOf } from '../../model/method-traits.ts'
import type { QueryOptions } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method } from '../../model/rpc.ts'
import { identityOf } from '../acl/identity.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import { remoteDatacenter } from './routing.ts'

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

export interface AdmittingDeps extends ClaimDeps {
  /** Absent on a client agent. */
  server?: { datacenter: string; leads(): boolean }
}

export function admittingCaller(caller: Caller, deps: AdmittingDeps): Caller {
  const { host, resolveToken, server } = deps
  const { scheduler } = host
  const leads = () => server?.leads() === true
  const turns = watchQueue(host, 'cpu', new Admission(host, { slots: Number.POSITIVE_INFINITY }))
  const longWork = watchQueue(host, 'large_reads', scheduler.longWork)
  const [cpuClaim, readClaim] = [claims(deps, 'cpu', leads), claims(deps, 'large_reads', leads)]
  const isBusy = () => turns.waiting > 0 || scheduler.isBehind()

  async function callInTurn<M extends Method>(method: M, args: Args<M>, context: CallContext) {
    const { activity } = context
    // Finding that a read is large takes a time slice, which is wasted on one that is then refused.
    if (longWork.isCongested(activity)) await longWork.wait(activity, readClaim(method, args, context))
    else (await turns.wait(cpuClaim(method, args, context)))()
    startActivity(activity)
    return caller.call(method, args, context)
  }

  /** Whether answering costs this server no more than queueing and refusing, so that a caller gains nothing by it. */
  function isAnsweredAtOnce<M extends Method>(method: M, args: Args<M>): boolean {
    if (server === undefined || remoteDatacenter(args, server.datacenter) !== undefined) return false
    return traitsOf(method).isProbe || (method === 'ACL.TokenRead' && isFutileLookup(args as QueryOptions))
  }

  /** If the lookups of invented tokens waited here, they would pile up in the agents that make them. */
  function isFutileLookup({ Token = '', AllowStale }: QueryOptions): boolean {
    if (!AllowStale) return false
    try {
      void resolveToken(Token)
      return false
    } catch {
      return true
    }
  }

  const mustWait = <M extends Method>(method: M, args: Args<M>, activity: Activity | undefined) =>
    (isBusy() || longWork.isCongested(activity)) && !isAnsweredAtOnce(method, args)
  return {
    call: (method, args, context = {}) =>
      mustWait(method, args, context.activity) ? callInTurn(method, args, context) : caller.call(method, args, context),
    peek: (method, args) => (mustWait(method, args, currentActivity()) ? undefined : caller.peek(method, args)),
  }
}
