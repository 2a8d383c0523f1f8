/** Assembles what a server does for the declarations of all datacenters: failovers, and replicated keys. */
import { type Disposables, stop } from '../../base/disposables.ts'
import type { Registry } from '../../base/metrics/metrics.ts'
import { lacksFeature } from '../../core/gossip/feature-support.ts'
import type { Host } from '../../host/host.ts'
import type { Authorize } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Dispatch } from '../dispatch/dispatch.ts'
import type { SupportedFeatures } from '../dispatch/supported-features.ts'
import type { Pools } from '../network/gossip/pools.ts'
import { failoverDuty } from './failover/open.ts'
import type { ReplicationDeps } from './kv-replication/deps.ts'
import { openKvReplication } from './kv-replication/open.ts'
import { primaryCaller } from './leader/primary-caller.ts'

interface SitesDeps {
  config: RuntimeConfig
  host: Host
  registry: Pick<Registry, 'addCollector'>
  disposables: Disposables
}

interface FederatedServer extends Pick<ReplicationDeps, 'raft'> {
  pools: Pick<Pools, 'lanServers' | 'wan'>
  dispatch: Dispatch
  features: Pick<SupportedFeatures, 'lacking'>
  acls: { authorize: Authorize }
}

export function openSites(
  { config, host, registry, disposables }: SitesDeps,
  { raft, pools, dispatch, features, acls }: FederatedServer,
) {
  const log = host.log.named('server')
  const caller = primaryCaller({ config, caller: dispatch, servers: pools.lanServers })
  const keys = openKvReplication({ config, host, raft, caller, log: log.named('replication') }, acls.authorize)
  const failover = failoverDuty(
    {
      datacenter: config.datacenter,
      host,
      store: raft.store,
      propose: (command) => raft.replica.propose(command),
      caller: dispatch,
      datacenters: () => dispatch.datacenters(),
      hasOlderServer: () => features.lacking('service-failover') !== undefined,
      isOlder(datacenter) {
        const servers = pools.wan?.serf
          .members()
          .filter(({ tags, status }) => tags.dc === datacenter && status === 'alive')
        return Boolean(servers?.length && servers.every((each) => lacksFeature(each, 'service-failover')))
      },
      log: log.named('failover'),
    },
    registry,
  )
  return { duties: [disposables.adopt(keys.duty, stop), disposables.adopt(failover, stop)], handlers: keys.handlers }
}
