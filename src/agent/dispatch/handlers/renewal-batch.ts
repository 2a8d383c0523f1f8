/** Serves a batch of renewals of leases (agent/network/rpc/renewal-batches.ts). */
import { CallerActivity, type Callers } from '../../../base/metrics/callers.ts'
import { BATCHED_RENEWALS_MAX, type RenewRequest } from '../../../model/catalog/agentless.ts'
import { refused } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { Handlers } from '../routing.ts'

/**
 * Call it in the tick in which the gate has reported the lease as expired.
 * @returns whether the new status is committed
 */
export type ReviveLease = (renewal: RenewRequest) => Promise<boolean>

/**
 * Each renewal enters by the gate, as if it had come alone, and so is authorized, limited and measured by itself. One
 * that is not answered at once has had no effect and is not counted, since its agent sends it again.
 */
export function renewalBatchHandler(
  gate: Pick<Caller, 'peek'>,
  callers: Callers,
  revive: ReviveLease | undefined,
): Handlers['Agentless.ExtendAll'] {
  return ({ Renewals, ExpiredAt: reported }, context) => {
    if (Renewals.length > BATCHED_RENEWALS_MAX) throw refused(`A batch is limited to ${BATCHED_RENEWALS_MAX} renewals`)
    const activity = context?.activity
    const extend = (renewal: RenewRequest) => {
      const reply = gate.peek('Agentless.Extend', renewal)
      if (reply !== undefined && activity instanceof CallerActivity)
        new CallerActivity(callers, 'RPC Agentless.Extend', activity.address, 0).identify(renewal.Token ?? '')
      return reply
    }
    if (reported?.length) {
      const outcomes = Renewals.map((renewal, at) => {
        const { Outcome, ExpiredAt = 0 } = extend(renewal) ?? {}
        return ExpiredAt > 0 && ExpiredAt === reported[at] ? revive!(renewal) : Outcome === 'renewed'
      })
      return Promise.all(outcomes).then((Renewed) => ({ Renewed }))
    }
    const replies = Renewals.map(extend)
    const Renewed = replies.map((reply) => reply?.Outcome === 'renewed')
    if (!replies.some((reply) => reply?.ExpiredAt)) return { Renewed }
    return { Renewed, ExpiredAt: replies.map((reply) => reply?.ExpiredAt ?? 0) }
  }
}
