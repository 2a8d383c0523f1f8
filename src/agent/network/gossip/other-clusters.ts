/** Reports that an agent of another cluster was refused, in gossip or in Raft. `consul doctor` reads the warning. */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { CONTACT_REMEDY, REFUSED_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'

const REPORT_INTERVAL_MS: Millis = 10_000

/** @param agent its name and address, as far as they are known */
export type ReportOtherCluster = (clusterId: string, agent: string) => void

export function otherClusterReporter(
  host: Pick<Host, 'now' | 'log' | 'metrics'>,
  ownId: () => string,
): ReportOtherCluster {
  let quietUntil = Number.NEGATIVE_INFINITY
  return (clusterId, agent) => {
    if (host.now() < quietUntil) return
    quietUntil = host.now() + REPORT_INTERVAL_MS
    const ids = { cluster_id: ownId(), other_cluster_id: clusterId }
    host.metrics.counter('cluster.foreign_contact', ids).add(1)
    host.log.warn(REFUSED_OTHER_CLUSTER, { ...ids, agent, remedy: CONTACT_REMEDY })
  }
}
