/**
 * Renews a lease for an application. Most renewals repeat the stored status, and must outlast the failure of a server,
 * so they may be sent several times. One that changes the check is a write with an identity, since a late copy would
 * undo a newer status. Only the leader knows which is the case, so every renewal begins as the repeatable kind.
 */
import type { RenewReply, RenewRequest } from '../../../model/catalog/agentless.ts'
import { kindOf } from '../../../model/errors.ts'
import type { CallContext, Caller } from '../../../model/rpc.ts'

export async function renewLease(
  caller: Pick<Caller, 'call' | 'peek'>,
  args: RenewRequest,
  context?: CallContext,
): Promise<RenewReply> {
  try {
    const { Outcome } = caller.peek('Agentless.Extend', args) ?? (await caller.call('Agentless.Extend', args, context))
    if (Outcome !== 'needs-write') return { Outcome }
  } catch (error) {
    // An outdated leader may lack the method, and would still expire the lease.
    if (kindOf(error) !== 'unknown-method') throw error
  }
  return caller.call('Agentless.Renew', args, context)
}
