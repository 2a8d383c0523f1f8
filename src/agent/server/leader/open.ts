/** Assembles a server's leader duties, runs them while it leads, and forwards LAN member events to them. */

import { stop } from '../../../base/disposables.ts'
import { lacksFeature } from '../../../core/gossip/feature-support.ts'
import { failedFormerNames } from '../../../core/gossip/former-names.ts'
import {
  olderServer as findOlderServer,
  hasNewerServer,
  recentOlderServer,
  supportsIntentionEntries,
} from '../../../core/gossip/older-server.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { serverOf } from '../../../core/leader/autopilot.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { NOT_REPLICATING } from '../../../model/acl/replication.ts'
import type { Leader } from '../../dispatch/handlers/handlers.ts'
import { CaManager } from '../../mesh/ca/manager.ts'
import { AclInitDuty } from './acl.ts'
import { apiGatewayDuty } from './api-gateways.ts'
import { Autopilot } from './autopilot.ts'
import { drainsDuty } from './drains.ts'
import { leaderDuties } from './duties.ts'
import { expiredTokensDuty } from './expired-tokens.ts'
import { featureGatesDuty } from './feature-gates.ts'
import { type FederationDeps, federationDuty } from './federation-state.ts'
import { IdentityDuty } from './identity.ts'
import { kvHistoryDuty } from './kv-history.ts'
import type { Leadership } from './leadership.ts'
import { type Duty, takeLeadership } from './leadership.ts'
import type { LeaderDeps, LeadingServer } from './leading-server.ts'
import { listedServicesDuty } from './listed-services.ts'
import { endedPeeringsDuty } from './peerings.ts'
import { primaryCaller } from './primary-caller.ts'
import { reconcileDuty } from './reconcile.ts'
import type { ConfigReplicationDuty } from './replication.ts'
import { ReplicationProgress } from './replication-progress.ts'
import type * as Secondary from './secondary.ts'
import { unusedVirtualIpsDuty } from './unused-virtual-ips.ts'
import { makeUpgrade } from './upgrade.ts'

/** Long enough for a second packet. */
const PING_MS = 750

export interface RunningLeader extends Leader, Pick<Leadership, 'reassert'> {
  healthSummary: Autopilot['summary']
  replicationFailures: ReplicationProgress['failures']
  /** Creates the server management token, if there is none yet and this node is a server. */
  requireServerToken(node: string): void
}

/** @param copying only in a secondary datacenter */
export function openLeader(agent: LeaderDeps, components: LeadingServer, copying?: typeof Secondary): RunningLeader {
  const { config, host, tokens, signer, reloads, disposables } = agent
  const { raft, pools, forwarding, dispatch, ownStats, writeQueues } = components
  const { id: nodeId, store, replica } = raft
  const { pool } = forwarding
  const { propose } = replica
  const { rejection } = agent.tls
  const members = pools.lanServers
  const caller = primaryCaller({ config, caller: dispatch, servers: members })
  const log = host.log.named('server')
  const adopt = <T extends { stop(): void; end?(): void }>(duty: T) =>
    disposables.adopt(duty, () => {
      duty.stop()
      duty.end?.()
    })
  const olderServer = () => findOlderServer(members())
  const newerServer = () => hasNewerServer(members())
  const mayDelete = ({ Local }: AclToken) => Local || config.datacenter === config.primaryDatacenter
  const forceLeave = (name: string) => pools.self.forceLeave(name, false)
  const formerNames = () => failedFormerNames(pools.lan.serf.roster.servers())
  const hasHistoryPeer = () => hasPeerWithKvHistory(pools, config.nodeName)

  const identity = adopt(new IdentityDuty({ config, host, raft, members, log }))
  const timers = adopt(leaderDuties(config, host, store, replica))
  const catalog = adopt(
    reconcileDuty({
      config,
      host,
      store,
      members: pools.lanMembers,
      named: (name) => pools.lan.serf.roster.named(name),
      reportedGoneAt: (name) => pools.lan.serf.roster.reportedGoneAt(name),
      isPeer: (id) => replica.status().configuration.servers.some((peer) => peer.id === id),
      isCaughtUp: () => replica.isCaughtUp(),
      serversUpdateCauses: () => !pools.lanServers().some((each) => lacksFeature(each, 'unsynced-causes')),
      propose,
      log,
    }),
  )
  const progress = new ReplicationProgress(host)
  const secondary = copying?.openSecondary(agent, components, caller, progress)
  const federation = openFederation(agent, components, { caller, progress })
  const knowsPrimary = () => pools.members('wan').some(({ Tags }) => Tags.dc === config.primaryDatacenter)
  const aclInit = new AclInitDuty({
    config,
    host,
    store,
    replica,
    foundCluster: components.enrollment?.foundCluster,
    olderServer,
    newerServer,
    knowsPrimary,
    log,
  })
  const upgrade = adopt(openUpgrade(agent, components, secondary?.entries))
  const expired = adopt(expiredTokensDuty({ host, store, replica, mayDelete, log: log.named('acl') }))
  const peerings = adopt(endedPeeringsDuty({ host, store, replica, log: log.named('peering') }))
  const virtualIps = adopt(unusedVirtualIpsDuty({ host, store, propose, log: log.named('connect') }))
  const ca = adopt(
    new CaManager({ config, host, store, caller, tokens, signer, propose, progress, log: log.named('connect') }),
  )
  tokens.onChange((kind) => kind === 'replication' && ca.retryPrimary())
  const apiGateways = adopt(
    apiGatewayDuty({ config, host, store, propose, olderServer, log: log.named('api_gateway_controller') }),
  )
  const kvHistory = adopt(kvHistoryDuty({ config, host, store, replica, hasHistoryPeer, log }))
  const listedServices = adopt(listedServicesDuty({ host, store, propose, members }))
  const serialize = writeQueues.featureGates
  const gates = adopt(featureGatesDuty({ bootstrap: config.featureGates, store, propose, serialize, members, log }))
  const drains = adopt(drainsDuty({ datacenter: config.datacenter, host, store, propose, log }))
  const autopilot = adopt(
    new Autopilot({
      config,
      nodeId,
      host,
      store,
      replica,
      pool,
      ownStats,
      identity: raft.identity,
      rejection,
      members,
      formerNames,
      responds: ({ name, addr, port }) => pools.lan.ping({ name, host: addr, port }, PING_MS),
      forceLeave,
      log,
    }),
  )
  pools.onMember('wan', () => aclInit.recheck())
  pools.onMember('lan', (event, member) => {
    catalog.onMember(event, member)
    autopilot.onMember(event, member)
    aclInit.recheck()
    upgrade.recheck()
    apiGateways.recheck()
    if (!isServer(member.tags)) return
    kvHistory.serverChanged()
    listedServices.recheck()
    gates.recheck()
    identity.recheck()
  })

  const duties: Duty[] = [timers, catalog, autopilot, progress, federation, aclInit]
  if (secondary !== undefined) duties.push(secondary.entries, secondary.acls, secondary.declarations)
  duties.push(
    expired,
    peerings,
    virtualIps,
    ca,
    upgrade,
    apiGateways,
    kvHistory,
    listedServices,
    gates,
    drains,
    identity,
  )
  const leadership = takeLeadership({
    config,
    host,
    store,
    replica,
    dispatch,
    prepare: [() => identity.prepare(), () => aclInit.prepare(), upgrade.prepare],
    duties: duties.concat(components.duties, { start: pools.announceLeader, stop() {} }),
    reconcile: catalog.all,
    olderServer,
    nameOf: (leader) => members().find((member) => serverOf(member, config.datacenter)?.id === leader)?.name ?? leader,
    log,
  })
  disposables.defer(store.onListenerError(leadership.restart))
  reloads.onReload((fresh) => leadership.setBootstrapEntries(fresh.bootstrapEntries))
  return {
    aclReplication: () => secondary?.acls.status() ?? NOT_REPLICATING,
    replicationFailures: () => progress.failures(),
    requireServerToken(node) {
      if (members().some(({ name }) => name === node)) aclInit.requireServerToken()
    },
    renewSession: timers.renew,
    queueCoordinate: timers.queueCoordinate,
    health: () => autopilot.health(),
    dismissServer: (name) => autopilot.missing.dismiss(name),
    healthSummary: () => autopilot.summary(),
    ca,
    reassert: () => leadership.reassert(),
  }
}

function openFederation(
  { config, host, tokens, disposables }: LeaderDeps,
  { raft: { store, replica }, internalToken }: LeadingServer,
  { caller, progress }: { caller: FederationDeps['caller']; progress: ReplicationProgress },
) {
  const { propose } = replica
  const log = host.log.named('server').named('replication')
  const token = () => tokens.get('replication')
  const federation = federationDuty({ config, host, store, caller, progress, propose, token, internalToken, log })
  tokens.onChange((kind) => kind === 'replication' && federation.restart())
  return disposables.adopt(federation, stop)
}

/** The duty that upgrades the state of older versions, once no server and no primary datacenter needs its old form. */
function openUpgrade({ config, host }: LeaderDeps, components: LeadingServer, replication?: ConfigReplicationDuty) {
  const { raft, pools, writeQueues } = components
  const wanMembers = () => pools.wan?.serf.members() ?? []
  const upgrade = makeUpgrade({
    config,
    host,
    store: raft.store,
    propose: raft.replica.propose,
    serialize: writeQueues.mesh,
    blockingServer() {
      // A lone datacenter also waits for older servers that left recently. A federated one cannot: secondaries expect
      // intentions to be in config entries as soon as the gossip tags announce support.
      const isAlone = wanMembers().every(({ tags }) => tags.dc === config.datacenter)
      return isAlone ? recentOlderServer(pools.lanServers()) : findOlderServer(pools.lanServers())
    },
    ranges: () =>
      pools.lanServers().some((server) => lacksFeature(server, 'virtual-ip-ranges'))
        ? undefined
        : { v4: '', v6: '', ...config.connect.virtualRanges, bindsIpv6: config.bindAddr.includes(':') },
    primaryMigrated: () =>
      replication?.allInEntries() === true && supportsIntentionEntries(wanMembers(), config.primaryDatacenter),
    log: host.log.named('server').named('connect'),
  })
  replication?.onAllInEntries(upgrade.recheck)
  return upgrade
}

function hasPeerWithKvHistory(pools: LeadingServer['pools'], ownName: string): boolean {
  return pools.lanServers().some((each) => {
    const isPeer = each.name !== ownName && each.status === 'alive' && isServer(each.tags)
    return isPeer && !lacksFeature(each, 'kv-history')
  })
}
