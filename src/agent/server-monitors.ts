/** Starts the parts of a server that only observe it, for gauges and warnings. */

import { CONSUL_API_VERSION } from './config/version.ts'
import { watchLaterVersions } from './dispatch/later-versions.ts'
import type { UsageDeps } from './dispatch/usage-metrics.ts'
import { measureUsage } from './dispatch/usage-metrics.ts'
import type { Pools } from './network/gossip/pools.ts'
import type { NodeDeps } from './node.ts'
import type { RaftState } from './raft/open.ts'
import { watchOlderServers } from './server/older-servers.ts'
import { watchUnusableTemplates } from './server/unusable-templates.ts'
import { watchCaExpiry } from './telemetry/ca-expiry.ts'

interface Observed {
  raft: RaftState
  pools: Pools
  leader: { healthSummary: UsageDeps['health'] }
}

export function startMonitors({ config, host, disposables }: NodeDeps, observed: Observed): void {
  const { raft, pools, leader } = observed
  const { store, replica } = raft
  const { datacenter } = config
  const log = host.log.named('server')
  const activeRoot = () => store.read((txn) => Array.from(txn.prefix('ca-roots', '')).find(({ Active }) => Active))
  const [version, members, health] = [CONSUL_API_VERSION, pools.lanMembers, leader.healthSummary]
  disposables.defer(watchCaExpiry(host, activeRoot, config.telemetry.certificate, () => replica.role().leading))
  disposables.defer(measureUsage({ host, datacenter, version, store, members, health }))
  disposables.defer(watchLaterVersions({ host, pools, replica, log }))
  disposables.defer(watchUnusableTemplates({ host, store, log }))
  disposables.defer(watchOlderServers({ datacenter, pools, host, store, onLeader: (run) => replica.onRole(run), log }))
}
