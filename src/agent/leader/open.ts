/** Assembles a server's leader duties, runs them while it leads, and forwards LAN member events to them. */
import { type Ends, stop } from '../../base/ends.ts'
import type { Log } from '../../base/log.ts'
import { hasNewerServer, knowIntentionEntries, olderServer, olderServerLately } from '../../core/gossip/older-server.ts'
import { serverOf } from '../../core/leader/autopilot.ts'
import type { Host } from '../../host/host.ts'
import type { Certifier } from '../../host/x509/certifier.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import { makeAuthority } from '../authority/authority.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Dispatch } from '../dispatch/dispatch.ts'
import type { Leader } from '../dispatch/open.ts'
import type { Pools } from '../gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import type { Pool } from '../rpc/pool.ts'
import { aclFounding } from './acl.ts'
import { aclReplicationDuty } from './acl-replication.ts'
import { makeAutopilot, makeFounding } from './autopilot.ts'
import { leaderDuties } from './duties.ts'
import { expiredTokensDuty } from './expired-tokens.ts'
import { federationDuty } from './federation-state.ts'
import { takeLeadership } from './leadership.ts'
import { endedPeeringsDuty } from './peerings.ts'
import { reconcileDuty } from './reconcile.ts'
import { replicationDuty } from './replication.ts'
import { makeUpgrade } from './upgrade.ts'

export interface LeaderParts {
  config: RuntimeConfig
  host: Host
  raft: Pick<RaftState, 'id' | 'store' | 'replica'>
  pools: Pools
  /** The agent's tokens. */
  tokens: AgentTokens
  certifier: Certifier
  dispatch: Dispatch
  /** The secret of the agent's internal management token. */
  own: string
  /** The RPC connection pool to other servers. */
  pool: Pool
  onReload: OnReload
  /** Called whenever this server becomes leader. */
  onLead(): void
  log: Log
  ends: Ends
}

export function openLeader(deps: LeaderParts): Leader {
  const { config, host, raft, pools, tokens, certifier, dispatch, own, pool, onReload, onLead, log, ends } = deps
  const { id, store, replica } = raft
  const members = () => pools.lanMembers()
  const common = { config, host, store, log, olderServer: () => olderServer(members()) }
  const timers = ends.adopt(leaderDuties(config, host, store, replica), stop)
  const catalog = ends.adopt(reconcileDuty({ ...common, members, propose: replica.propose }), stop)
  const fromPrimary = { ...common, caller: dispatch, propose: replica.propose, token: () => tokens.get('replication') }
  const replication = ends.adopt(
    replicationDuty({ ...fromPrimary, onAllInEntries: () => upgrade.look(), log: log.named('replication') }),
    stop,
  )
  const federation = ends.adopt(federationDuty({ ...fromPrimary, own, log: log.named('replication') }), stop)
  tokens.onChange((kind) => {
    if (kind !== 'replication') return
    replication.again()
    federation.again()
  })
  const acl = { ...common, caller: dispatch, replica, tokens, log: log.named('acl') }
  const aclReplication = ends.adopt(aclReplicationDuty(acl), stop)
  const aclInit = aclFounding({ ...acl, newerServer: () => hasNewerServer(members()) })
  const isPrimary = config.datacenter === config.primaryDatacenter
  const wanMembers = () => pools.wan?.serf.members() ?? []
  const upgrade = ends.adopt(
    makeUpgrade({
      ...{ ...common, propose: replica.propose, inTurn: dispatch.inTurn, log: log.named('connect') },
      waitsFor() {
        // With other datacenters, do not wait for servers that left: secondaries expect intentions in entries once the
        // gossip tags announce support.
        const isAlone = wanMembers().every(({ tags }) => tags.dc === config.datacenter)
        return isAlone ? olderServerLately(members()) : olderServer(members())
      },
      primaryMigrated: () => replication.allInEntries() && knowIntentionEntries(wanMembers(), config.primaryDatacenter),
    }),
    stop,
  )
  const expired = ends.adopt(expiredTokensDuty({ ...acl, mayDelete: ({ Local }) => isPrimary || Local }), (duty) => {
    duty.stop()
    duty.end()
  })
  const peerings = ends.adopt(endedPeeringsDuty({ ...common, replica, log: log.named('peering') }), (duty) => {
    duty.stop()
    duty.end()
  })
  const authority = ends.adopt(
    makeAuthority({
      ...{ ...common, caller: dispatch, tokens, propose: replica.propose, log: log.named('connect') },
      certifier,
    }),
    stop,
  )
  const servers = { ...common, nodeId: id, replica, pool, members }
  const forceLeave = (name: string) => pools.self.forceLeave(name, false)
  const autopilot = ends.adopt(makeAutopilot({ ...servers, forceLeave }), stop)
  const expectBootstrap = ends.adopt(makeFounding(servers), stop)
  pools.onMember('lan', (event, member) => {
    catalog.onMember(event, member)
    autopilot.onMember(event, member)
    expectBootstrap.look()
    aclInit.look()
    upgrade.look()
  })
  expectBootstrap.look()
  const { reassert, takeEntries } = takeLeadership({
    ...{ ...common, replica, dispatch, reconcile: catalog.all, prepare: [aclInit.prepare, upgrade.prepare] },
    duties: [
      ...[
        timers,
        catalog,
        autopilot,
        replication,
        federation,
        aclInit,
        aclReplication,
        expired,
        peerings,
        authority,
        upgrade,
      ],
      { start: onLead, stop: () => {} },
      { start: pools.announceLeader, stop: () => {} },
    ],
    nameOf: (leader) => members().find((member) => serverOf(member, config.datacenter)?.id === leader)?.name ?? leader,
  })
  onReload((fresh) => takeEntries(fresh.bootstrapEntries))
  return {
    aclReplication: aclReplication.status,
    renew: timers.renew,
    gather: timers.gather,
    health: autopilot.health,
    authority,
    reassert,
  }
}
