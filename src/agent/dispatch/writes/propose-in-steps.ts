/**
 * Runs the steps of a write method that has them (`inSteps` in core/methods/table.ts), and those of encoding its
 * command.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Proposed } from '../../../core/methods/table.ts'
import type { Host } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Method } from '../../../model/rpc.ts'
import { encodeRequestAhead } from '../../../wire/structs/config-entry.ts'
import type { LeaderCalls } from '../servers/leader-calls.ts'

/** Rejects if the leadership is lost meanwhile, since another leader may change what earlier steps have read. */
export function proposeInSteps<M extends Method>(
  host: Pick<Host, 'scheduler'>,
  leader: Pick<LeaderCalls, 'ready'>,
  steps: Slices<Proposed<M>>,
): Promise<Proposed<M>> {
  return host.scheduler.run(whileLeading(leader, withEncoding(steps)))
}

function* withEncoding<M extends Method>(steps: Slices<Proposed<M>>): Slices<Proposed<M>> {
  const proposal = yield* steps
  if ('command' in proposal && proposal.command.type === 'ConfigEntry') yield* encodeRequestAhead(proposal.command.body)
  return proposal
}

function* whileLeading<T>(leader: Pick<LeaderCalls, 'ready'>, steps: Slices<T>): Slices<T> {
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done === true) return step.value
    yield
    if (!leader.ready) throw new ConsulError('no-leader')
  }
}
