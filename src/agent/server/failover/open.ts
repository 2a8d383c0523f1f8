/** Runs the following of failover targets while this server leads. Its code is loaded once something is declared. */
import { messageOf } from '../../../base/message-of.ts'
import type { Registry } from '../../../base/metrics/metrics.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { hasFailovers } from '../../../core/store/sites/failover.ts'
import type { Cancel } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import { FAILOVER_PREFIX } from '../../../model/cluster/system-metadata.ts'
import type { Duty } from '../leader/leadership.ts'
import type { Following, FollowingDeps } from './following.ts'

const loadFollowing = lazyModule(() => import('./following.ts'))
const RETRY_MS: Millis = 1_000

/** Rows that an earlier leader has left behind count too. */
function isInUse(txn: ReadTxn): boolean {
  const [row] = txn.prefix('system-metadata', FAILOVER_PREFIX)
  return row !== undefined || hasFailovers(txn)
}

export function failoverDuty(deps: FollowingDeps, registry: Pick<Registry, 'addCollector'>): Duty {
  const { host, store, log } = deps
  let following: Following | undefined
  /** Ends the wait for a declaration, or for the code. */
  let cancel: Cancel | undefined

  function follow(): void {
    cancel?.()
    let isWanted = true
    cancel = () => {
      isWanted = false
    }
    loadFollowing().then(
      ({ Following }) => {
        if (isWanted) following = new Following(deps)
      },
      (error: unknown) => {
        log.error('failed to load the code of failovers', { error: messageOf(error) })
        if (isWanted) cancel = host.wake(host.now() + RETRY_MS, follow)
      },
    )
  }

  function stop(): void {
    cancel?.()
    following?.stop()
    cancel = following = undefined
  }

  registry.addCollector(async () => following?.gauges() ?? [])
  return {
    start() {
      stop()
      if (store.read(isInUse)) follow()
      else cancel = store.onChange(['system-metadata'], () => store.read(isInUse) && follow())
    },
    stop,
  }
}
