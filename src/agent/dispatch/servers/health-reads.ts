/**
 * Holds a client agent's reads of health after a partition, while the catalog may still show its side as failed
 * (core/servers/healing.ts).
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { type QueryOptions, waitMsOf } from '../../../model/query.ts'
import type { CallContext } from '../../../model/rpc.ts'
import type { CallDeps } from './call.ts'
import { withRemainingWait } from './hold.ts'
import type { Router } from './router.ts'

/** Sends the read once the agent has healed, and repeats it if it was in flight when the partition ended. */
export async function readHealth<A, R>(
  { host, config, router }: { host: Pick<Host, 'now'>; config: CallDeps['config']; router: Pick<Router, 'contact'> },
  args: A,
  { signal, age }: Pick<CallContext, 'age'> & { signal?: CallContext['signal'] | undefined },
  send: (args: A) => Promise<R>,
): Promise<R> {
  const { contact } = router
  const startedAt = host.now()
  const waitLeftMs = () => startedAt + catalogWaitMs(args as QueryOptions, age, config) - host.now()
  for (let request = args; ;) {
    if (contact.actionFor('health-read') === 'await-healing' && waitLeftMs() > 0) {
      await contact.healed(waitLeftMs(), signal)
      request = withRemainingWait(args, host.now() - startedAt, config)
    }
    const reply = await send(request)
    if (contact.admitResult() || waitLeftMs() <= 0 || signal?.aborted) return reply
  }
}

/** How long a read of health may wait for a current catalog. A stale one waits only as long as it has asked to. */
function catalogWaitMs(args: QueryOptions, age: CallContext['age'], config: CallDeps['config']): Millis {
  // After a failure, a live query reads without an index. Its callers have its earlier result meanwhile.
  const isRefresh = args.RereadAfterLoss || (Boolean(args.MaxQueryTime) && Number.isFinite(age?.freshAt()))
  const blocksMs = args.MinQueryIndex || isRefresh ? waitMsOf(args, config) : 0
  return args.AllowStale ? blocksMs : Math.max(blocksMs, config.rpcHoldTimeout)
}
