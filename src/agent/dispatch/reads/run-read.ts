/**
 * Runs a read method (core/methods) on the state: at once, or in time slices on a snapshot, which writes do not affect.
 */
import { currentActivity } from '../../../base/metrics/activity.ts'
import { firstSlice } from '../../../base/slices.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { DenialTracker } from '../../../core/acl/denial-tracker.ts'
import type { FoundOf, Read } from '../../../core/methods/table.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { TracingTxn } from '../../../core/store/engine/watch.ts'
import type { Store, WatchSet } from '../../../core/store/store.ts'
import type { LongClaim } from '../../../host/long-work.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Args, CancelSignal, Method } from '../../../model/rpc.ts'

/** @returns undefined if the read needs more than one slice */
export function readNow<M extends Method>(
  definition: Read<M>,
  txn: ReadTxn,
  args: Args<M>,
  authorizer: Authorizer,
): FoundOf<M> | undefined {
  const tracker = authorizer.all ? undefined : new DenialTracker(authorizer)
  const found =
    definition.slices === undefined
      ? definition.run(txn, args, tracker ?? authorizer)
      : firstSlice(definition.slices(txn, args, tracker ?? authorizer))
  return found === undefined ? undefined : markFiltered(found, tracker, args as QueryOptions)
}

/** @param onTraced gets what the read has accessed, before the snapshot is released */
export async function readInSlices<M extends Method>(
  server: { scheduler: Scheduler; store: Store; stopped: boolean },
  { slices }: Read<M>,
  args: Args<M>,
  authorizer: Authorizer,
  claim: LongClaim & { signal: CancelSignal },
  onTraced?: (watchSet: WatchSet, snapshot: ReadTxn) => void,
): Promise<FoundOf<M>> {
  const activity = currentActivity()
  const end = {
    get aborted() {
      return server.stopped || claim.signal.aborted
    },
  }
  // This always takes a turn. The caller may be inside a write batch, where no snapshot can be taken.
  await server.scheduler.longWork.wait(activity, claim)
  if (end.aborted) throw new ConsulError('shutting-down')
  const { rows } = server.store.snapshot()
  try {
    const tracker = authorizer.all ? undefined : new DenialTracker(authorizer)
    const tracing = onTraced && new TracingTxn(rows)
    const found = await server.scheduler.run(slices!(tracing ?? rows, args, tracker ?? authorizer), end)
    if (tracing !== undefined) onTraced?.(tracing.watchSet, rows)
    return markFiltered(found, tracker, args as QueryOptions)
  } finally {
    rows.release()
  }
}

/**
 * Sets `ResultsFilteredByACLs` if rows were filtered out. Not for anonymous requests, which could combine the flag with
 * a filter to probe whether a name exists.
 */
function markFiltered<F>(found: F, tracker: DenialTracker | undefined, { Token }: QueryOptions): F {
  if (tracker?.denied === true && isAuthenticated(Token)) (found as Partial<QueryMeta>).ResultsFilteredByACLs = true
  return found
}
