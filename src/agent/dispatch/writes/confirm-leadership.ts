/**
 * A deposed leader's state lacks the writes of its successor. It would acknowledge a write that only seems to change
 * nothing, or refuse one that is valid. So a leader runs a call only once its lease, or a quorum, has confirmed it.
 *
 * One confirmation after the call's arrival is enough, however long the call then waits. From that moment on, the state
 * has every write that was acknowledged before the call began, and any write that it lacks is concurrent with the call.
 */
import { ConsulError } from '../../../model/errors.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { Replica } from '../../raft/replica.ts'

/**
 * Asks a quorum.
 * @throws ConsulError no-leader if this server is deposed: the call has had no effect, so it may go to the next leader
 */
export async function confirmLeadership(replica: Pick<Replica, 'verify'>, signal?: CancelSignal): Promise<void> {
  try {
    await replica.verify()
  } catch (cause) {
    const isDeposed = cause instanceof ConsulError && ['leadership-lost', 'shutting-down'].includes(cause.code)
    throw isDeposed ? new ConsulError('no-leader', undefined, { cause }) : cause
  }
  // Its caller may have written a newer value since it gave up.
  if (signal?.aborted) throw new ConsulError('shutting-down')
}
