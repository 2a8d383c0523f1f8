/** Logs the members that run a release before the previous one, beside which this version is not supported. */
import type { Log } from '../../../base/logging/log.ts'
import { LogThrottle } from '../../../base/logging/throttle.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import type { Host } from '../../../host/host.ts'
import { isOutdated, OUTDATED_REMEDY, releaseName, releaseOf } from '../../../model/cluster/release.ts'
import type { Pools } from './pools.ts'

/** A client agent names only servers, since every agent would otherwise log each of the others. */
export function logOutdatedMembers(
  host: Pick<Host, 'now'> & { log: Pick<Log, 'error'> },
  pools: Pick<Pools, 'lanMembers' | 'onMember'>,
  isOwnServer: boolean,
): void {
  const throttle = new LogThrottle()
  function check({ name, status, tags }: SerfMember): void {
    if (status !== 'alive' || !isOutdated(tags)) return
    // All client agents share one key, which bounds the lines about thousands of them.
    const key = isServer(tags) ? name : ''
    if ((key === '' && !isOwnServer) || !throttle.allows(host.now(), key)) return
    host.log.error(`a member runs a release that is too old for a rolling upgrade. ${OUTDATED_REMEDY}`, {
      member: name,
      version: releaseName(releaseOf(tags)),
    })
  }
  pools.lanMembers().forEach(check)
  for (const pool of ['lan', 'wan'] as const) pools.onMember(pool, (_, member) => check(member))
}
