/** Assembles the last known answers of a client agent, between its views, its gossip pool and its data directory. */

import type { CarryOver } from '../../../base/carry-over.ts'
import { type Disposables, stop } from '../../../base/disposables.ts'
import { hasFeatureLevel } from '../../../core/gossip/feature-support.ts'
import type { Disk, Host } from '../../../host/host.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { OwnInstances } from '../../../serve/own-instances.ts'
import type { WatchChanges } from '../../acl/remote-resolver.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { Reloads } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { OwnWrites } from '../table/own-writes.ts'
import type { ResultTable } from '../table/table.ts'
import type { Views } from '../views/views.ts'
import { AnswerFile } from './file.ts'
import { LastKnown, type LastKnownDeps } from './last-known.ts'
import { Observer } from './observer.ts'
import { Recorder } from './recorder.ts'

interface AgentDeps {
  carryOver: CarryOver
  config: RuntimeConfig
  host: Host
  disk: Disk
  tokens: AgentTokens
  reloads: Reloads
  disposables: Disposables
}

interface ClientDeps {
  pools: Pools
  results: ResultTable
  writes: OwnWrites
  views: Views
  router: Pick<LastKnownDeps, 'contact'>
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  resolveToken: ResolveToken
  watchChanges: WatchChanges
  own: OwnInstances
}

export async function openLastKnown(agent: AgentDeps, client: ClientDeps): Promise<LastKnown> {
  const { config, host, disk, tokens, reloads, disposables } = agent
  const { pools, results, writes, views, direct, resolveToken, own } = client
  const { datacenter, nodeName } = config
  const log = host.log.named('client').named('last_known')
  const observer = new Observer({ host, nodeName, roster: pools.lan.serf.roster })
  pools.onMember('lan', (event, member) => observer.onMember(event, member))
  const { downPolicy } = config.acl
  const dnsToken = () => tokens.get('dns') || tokens.get('default')
  const serversReportDataId = () =>
    config.acl.enabled &&
    pools.lanServers().every(({ status, tags }) => status !== 'alive' || hasFeatureLevel({ tags }))
  const recorder = new Recorder(
    {
      host,
      results,
      datacenter,
      resolveToken,
      downPolicy,
      dnsToken,
      direct,
      serversReportDataId,
      viewed: views.latest,
      log,
    },
    config.lastKnown,
  )
  disposables.adopt(recorder, stop)
  // A restore resets the feed. An ID that a leader draws later shows only in the servers' tags.
  const review = () => recorder.grants.refusals.review()
  client.watchChanges(({ Reset }) => Reset && review())
  pools.onMember('lan', (_, { tags }) => tags.role === 'consul' && review())
  recorder.follow(views, writes)
  const { contact } = client.router
  const lastKnown = disposables.adopt(
    new LastKnown({ host, datacenter, direct, recorder, observer, own, contact, log }),
    stop,
  )
  const file = new AnswerFile({ host, disk, datacenter, recorder, observer, collectViews: views.reportAll, log })
  await file.load(agent.carryOver.keep('last-known-answers', () => file.handOver()))
  file.configure()
  disposables.defer(() => file.stop())
  reloads.onReload((fresh) => {
    recorder.configure(fresh.lastKnown)
    if (!fresh.lastKnown.enabled) lastKnown.stop()
    file.configure()
  })
  return lastKnown
}
