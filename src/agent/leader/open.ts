/** Assembles a server's leader duties, runs them while it leads, and forwards LAN member events to them. */
import { type Disposables, stop } from '../../base/disposables.ts'
import type { Log } from '../../base/log.ts'
import { lacksFeature } from '../../core/gossip/feature-support.ts'
import {
  hasNewerServer,
  olderServer,
  recentOlderServer,
  supportsIntentionEntries,
} from '../../core/gossip/older-server.ts'
import { isServer } from '../../core/gossip/pools.ts'
import { serverOf } from '../../core/leader/autopilot.ts'
import type { Host } from '../../host/host.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import { makeCaManager } from '../ca/manager.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Dispatch } from '../dispatch/dispatch.ts'
import type { Leader } from '../dispatch/open.ts'
import type { Pools } from '../gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import type { Pool } from '../rpc/pool.ts'
import { aclInitDuty } from './acl.ts'
import { aclReplicationDuty } from './acl-replication.ts'
import { apiGatewayDuty } from './api-gateways.ts'
import { type Autopilot, makeAutopilot, makeExpectBootstrap } from './autopilot.ts'
import { leaderDuties } from './duties.ts'
import { expiredTokensDuty } from './expired-tokens.ts'
import { federationDuty } from './federation-state.ts'
import { keyExpiryDuty } from './kv-expiry.ts'
import { kvHistoryDuty } from './kv-history.ts'
import { type Duty, takeLeadership } from './leadership.ts'
import { endedPeeringsDuty } from './peerings.ts'
import { reconcileDuty } from './reconcile.ts'
import { replicationDuty } from './replication.ts'
import { makeUpgrade } from './upgrade.ts'

export interface LeaderDeps {
  config: RuntimeConfig
  host: Host
  raft: Pick<RaftState, 'id' | 'store' | 'replica'>
  pools: Pools
  /** The agent's tokens. */
  tokens: AgentTokens
  signer: CertSigner
  dispatch: Dispatch
  /** The secret of the agent's internal management token. */
  internalToken: string
  /** The RPC connection pool to other servers. */
  pool: Pool
  onReload: OnReload
  /** The streams to peers. */
  streams: Duty
  backups: Duty
  /** Called whenever this server becomes leader. */
  onLead(): void
  log: Log
  disposables: Disposables
}

export function openLeader(deps: LeaderDeps): Leader & { healthSummary: Autopilot['summary'] } {
  const {
    config,
    host,
    raft,
    pools,
    tokens,
    signer,
    dispatch,
    internalToken,
    pool,
    onReload,
    onLead,
    log,
    disposables,
  } = deps
  const { id, store, replica } = raft
  const members = () => pools.lanMembers()
  const common = { config, host, store, log, olderServer: () => olderServer(members()) }
  const timers = disposables.adopt(leaderDuties(config, host, store, replica), stop)
  const expiry = disposables.adopt(keyExpiryDuty({ ...common, propose: replica.propose }), (duty) => duty.end())
  const catalog = disposables.adopt(
    reconcileDuty({ ...common, members, isRejoining: pools.isRejoiningLan, propose: replica.propose }),
    stop,
  )
  const fromPrimary = { ...common, caller: dispatch, propose: replica.propose, token: () => tokens.get('replication') }
  const replication = disposables.adopt(
    replicationDuty({ ...fromPrimary, onAllInEntries: () => upgrade.recheck(), log: log.named('replication') }),
    stop,
  )
  const federation = disposables.adopt(
    federationDuty({ ...fromPrimary, internalToken, log: log.named('replication') }),
    stop,
  )
  tokens.onChange((kind) => {
    if (kind !== 'replication') return
    replication.restart()
    federation.restart()
  })
  const acl = { ...common, caller: dispatch, replica, tokens, log: log.named('acl') }
  const aclReplication = disposables.adopt(aclReplicationDuty(acl), stop)
  const aclInit = aclInitDuty({ ...acl, newerServer: () => hasNewerServer(members()) })
  const isPrimary = config.datacenter === config.primaryDatacenter
  const wanMembers = () => pools.wan?.serf.members() ?? []
  const upgrade = disposables.adopt(
    makeUpgrade({
      ...common,
      propose: replica.propose,
      serialize: dispatch.serialize,
      log: log.named('connect'),
      blockingServer() {
        // A lone datacenter also waits for older servers that left recently. A federated one cannot: secondaries expect
        // intentions to be in config entries as soon as the gossip tags announce support.
        const isAlone = wanMembers().every(({ tags }) => tags.dc === config.datacenter)
        return isAlone ? recentOlderServer(members()) : olderServer(members())
      },
      primaryMigrated: () =>
        replication.allInEntries() && supportsIntentionEntries(wanMembers(), config.primaryDatacenter),
    }),
    stop,
  )
  const expired = disposables.adopt(
    expiredTokensDuty({ ...acl, mayDelete: ({ Local }) => isPrimary || Local }),
    (duty) => {
      duty.stop()
      duty.end()
    },
  )
  const peerings = disposables.adopt(endedPeeringsDuty({ ...common, replica, log: log.named('peering') }), (duty) => {
    duty.stop()
    duty.end()
  })
  const ca = disposables.adopt(
    makeCaManager({ ...common, caller: dispatch, tokens, propose: replica.propose, log: log.named('connect'), signer }),
    stop,
  )
  const apiGateways = disposables.adopt(
    apiGatewayDuty({ ...common, propose: replica.propose, log: log.named('api_gateway_controller') }),
    stop,
  )
  const hasHistoryPeer = () =>
    members().some((each) => {
      const isPeer = each.name !== config.nodeName && each.status === 'alive' && isServer(each.tags)
      return isPeer && !lacksFeature(each, 'kv-history')
    })
  const kvHistory = disposables.adopt(kvHistoryDuty({ ...common, replica, hasHistoryPeer }), stop)
  const servers = { ...common, nodeId: id, replica, pool, members }
  const forceLeave = (name: string) => pools.self.forceLeave(name, false)
  const autopilot = disposables.adopt(makeAutopilot({ ...servers, forceLeave }), stop)
  const expectBootstrap = disposables.adopt(makeExpectBootstrap(servers), stop)
  pools.onMember('lan', (event, member) => {
    catalog.onMember(event, member)
    autopilot.onMember(event, member)
    expectBootstrap.recheck()
    aclInit.recheck()
    upgrade.recheck()
    apiGateways.recheck()
    if (isServer(member.tags)) kvHistory.serverChanged()
  })
  expectBootstrap.recheck()
  const { reassert, setBootstrapEntries } = takeLeadership({
    ...common,
    replica,
    dispatch,
    reconcile: catalog.all,
    prepare: [aclInit.prepare, upgrade.prepare],
    duties: [
      ...[timers, catalog, autopilot, replication, federation, aclInit, aclReplication, expired, peerings, ca, upgrade],
      apiGateways,
      kvHistory,
      disposables.adopt(deps.streams, stop),
      expiry,
      deps.backups,
      { start: onLead, stop: () => {} },
      { start: pools.announceLeader, stop: () => {} },
    ],
    nameOf: (leader) => members().find((member) => serverOf(member, config.datacenter)?.id === leader)?.name ?? leader,
  })
  onReload((fresh) => setBootstrapEntries(fresh.bootstrapEntries))
  return {
    aclReplication: aclReplication.status,
    renewSession: timers.renew,
    queueCoordinate: timers.queueCoordinate,
    health: autopilot.health,
    healthSummary: autopilot.summary,
    ca,
    expiry: expiry.env,
    reassert,
  }
}
