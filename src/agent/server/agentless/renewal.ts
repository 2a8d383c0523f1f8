/**
 * Renews a lease for an application. Most renewals repeat the stored status, and must outlast the failure of a server,
 * so they may be sent several times. One that changes the check is a write with an identity, since a late copy would
 * undo a newer status. Only the leader knows which is the case, so every renewal begins as the repeatable kind.
 */
import type { RenewReply, RenewRequest } from '../../../model/catalog/agentless.ts'
import { kindOf } from '../../../model/errors.ts'
import type { CallContext, Caller } from '../../../model/rpc.ts'
import type { FeatureGate } from '../../dispatch/feature-gate.ts'

export async function renewLease(
  caller: Pick<Caller, 'call'>,
  features: Pick<FeatureGate, 'lacking'>,
  args: RenewRequest,
  context?: CallContext,
): Promise<RenewReply> {
  if (features.lacking('lease-extension', args.Datacenter) === undefined) {
    try {
      const { Outcome } = await caller.call('Agentless.Extend', args, context)
      if (Outcome !== 'needs-write') return { Outcome }
    } catch (error) {
      // A client agent does not know the versions of another datacenter's servers.
      if (kindOf(error) !== 'unknown-method') throw error
    }
  }
  return caller.call('Agentless.Renew', args, context)
}
