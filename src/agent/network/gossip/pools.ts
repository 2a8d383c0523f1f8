/**
 * An agent's gossip pools: the LAN, with all agents of its datacenter, and on servers the WAN, with the servers of all
 * datacenters. Opens them from the configuration, and starts the joins. Their events go to pool-events.ts.
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import { type Disposables, stop } from '../../../base/disposables.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { clusterOf } from '../../../core/gossip/boundary.ts'
import { withoutFormerNames } from '../../../core/gossip/former-names.ts'
import { lanMember, wanMember } from '../../../core/gossip/members.ts'
import { isCutOff, lanAdmissionCheck, wanAdmissionCheck } from '../../../core/gossip/pools.ts'
import { reconnectTags } from '../../../core/gossip/reconnect.ts'
import type { KeyOutcome, KeyRequestParams, SerfMember } from '../../../core/gossip/serf.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { onThaw } from '../../../host/wall-steps.ts'
import type { Coordinate } from '../../../model/catalog/coordinate.ts'
import { DATA_TAG } from '../../../model/cluster/identity.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Member, Self } from '../../../serve/backend.ts'
import type { JoinConfig, RuntimeConfig } from '../../config/runtime.ts'
import { CONSUL_API_VERSION, PROCONSUL_VERSION } from '../../config/version.ts'
import type { OwnCluster } from '../rpc/call-stream.ts'
import { withinCidrs } from './cidrs.ts'
import { loadClientStart } from './client-start.ts'
import { makeFlood } from './flood.ts'
import { type GossipPool, openPool } from './gossip.ts'
import { type Joins, makeJoins } from './joins.ts'
import { loadKeyring } from './keyring.ts'
import { otherClusterReporter, type ReportOtherCluster } from './other-clusters.ts'
import { ownCluster } from './own-cluster.ts'
import { OwnName } from './own-name.ts'
import type { GossipTunnel, PoolName } from './pool.ts'
import { NEW_LEADER, type PoolSubscriptions, poolEvents } from './pool-events.ts'
import { openSerfSnapshot } from './serf-snapshot.ts'
import { OwnUnsyncedTag, type UnsyncedTag } from './unsynced-tag.ts'

type KeyringAccess = 'encryption' | 'keyTexts' | 'setKeys'

export interface Pools extends PoolSubscriptions {
  /** The bound ports, with a configured 0 resolved. */
  readonly ports: { serfLan: number; serfWan: number }
  members(pool: PoolName): Member[]
  lanMembers(): SerfMember[]
  /** The servers among them, without their former names. The cost does not grow with the number of client agents. */
  lanServers(): SerfMember[]
  /** The pools themselves. A client agent has no WAN. */
  readonly lan: Pick<GossipPool, 'serf' | 'key' | KeyringAccess | 'ping' | 'reconnect' | 'join'>
  readonly wan: Pick<GossipPool, 'serf' | KeyringAccess | 'ping' | 'receivePacket' | 'acceptStream'> | undefined
  readonly ownName: Pick<OwnName, 'contested'>
  reportOtherCluster: ReportOtherCluster
  readonly cluster: OwnCluster
  stats(pool: PoolName): Record<string, string>
  coordinate(): Coordinate
  /** Broadcasts a user event in the LAN. */
  fire(name: string, payload: Uint8Array): Promise<void>
  readonly self: Pick<Self, 'join' | 'forceLeave'>
  /** Announces this server as the new leader. */
  announceLeader(): void
  /** Changes some of this agent's tags in the LAN. The data ID goes to the WAN too. */
  setTags(tags: Record<string, string>): void
  readonly unsyncedTag: UnsyncedTag
  /** Appends a suffix to this agent's `build` tag, visible in member lists; null removes it. */
  setBuildSuffix(suffix: string | null): void
  /** After a restart, restores the members and reads what has arrived meanwhile. Call it once all have subscribed. */
  resume(): Promise<void>
  /** Makes one attempt at the `start_join` addresses and keeps retrying in the background. */
  joinAtStart(): Promise<void>
  tryJoin: Joins['tryJoin']
  resolveJoins: Joins['resolve']
  join: Joins['join']
  /** Changes or lists the keys of all members of a pool. */
  keys(pool: PoolName, params: KeyRequestParams): Promise<KeyOutcome>
  leave(): Promise<void>
}

export interface PoolsDeps {
  /** The configuration, with the bound server RPC port. */
  config: RuntimeConfig
  nodeId: string
  host: Host
  disk: Disk
  carryOver?: CarryOver
  restarts?: { addPool(pool: Pick<GossipPool, 'announceRestart'>): void }
  /** Of an enrolled agent, which has its own tags, and may know a newer gossip key than its configuration. */
  enrollment?: { own: { tags: Record<string, string>; gossipKey: Uint8Array | undefined } } | undefined
  /** Called when the join retries are exhausted, or another agent has this node's name. */
  stopAgent(failure: Error): void
  disposables: Disposables
}

/**
 * @param wanTunnel set if the WAN is federated through mesh gateways
 * @param identityTags with the IDs that a server has at its start
 * @throws an error with Consul's message if a port cannot be bound
 */
export async function openPools(
  deps: PoolsDeps,
  wanTunnel?: GossipTunnel,
  identityTags: Record<string, string> = {},
): Promise<Pools> {
  const { config, nodeId, host, stopAgent, disposables } = deps
  const { gossip, nodeName, datacenter, server } = config
  const log = host.log.named(config.server ? 'server' : 'client')
  const identity = (serfWan: number) => ({
    ...config,
    nodeId,
    release: PROCONSUL_VERSION,
    acls: config.acl.enabled,
    speaksTls: config.tls.internalRpc.advertised,
    hasLeases: config.agentless.leases,
    deniesByDefault: config.acl.intentionPolicy === 'deny',
    ports: { ...config.ports, serfWan },
  })
  const wanSelf = wanMember(identity(config.ports.serfWan), CONSUL_API_VERSION)
  const wanTags = { ...wanSelf.Tags, ...dataTagOf(identityTags) }
  const events = poolEvents(config, wanSelf.Name, log)
  const wan =
    !config.server || config.ports.serfWan < 0
      ? undefined
      : await openPool({
          ...(await loadPoolOptions('wan', deps, log)),
          name: wanSelf.Name,
          tags: wanTags,
          tunnel: wanTunnel,
          rejectionReason: wanAdmissionCheck,
          onMember: events.wanEvent,
          onUserEvent: () => {},
        })
  if (wan !== undefined) disposables.adopt(wan, stop)
  const lanSelf = lanMember(identity(wan?.port ?? -1), CONSUL_API_VERSION)
  const lanTags = {
    ...lanSelf.Tags,
    ...reconnectTags(gossip.advertisedReconnectMs),
    ...deps.enrollment?.own.tags,
    ...identityTags,
  }
  const address = { addr: lanSelf.Addr, port: lanSelf.Port }
  const ownName = new OwnName(nodeName, stopAgent)
  const reportOtherCluster = otherClusterReporter(host, () => clusterOf(lan.serf.member(nodeName)!))
  const lanOptions = await loadPoolOptions('lan', deps, log)
  const unsyncedTag = new OwnUnsyncedTag(deps.carryOver, (lanOptions.snapshot?.lastMembers.length ?? 0) > 0)
  const lan: GossipPool = await openPool({
    ...lanOptions,
    ...(!server && (await loadClientStart(deps, lanOptions.snapshot))),
    onOtherCluster: reportOtherCluster,
    name: nodeName,
    tags: lanTags,
    unsyncedTag: unsyncedTag.initial,
    rejectionReason: lanAdmissionCheck({ nodeName, nodeId, datacenter, segment: '', address }),
    onMember: events.lanEvent,
    onUserEvent: events.userEvent,
    onReadmitted: events.readmitted,
    onNameConflict: (state, other) => ownName.onConflict(state, other),
  })
  disposables.adopt(lan, stop)
  for (const pool of [lan, wan]) if (pool !== undefined) deps.restarts?.addPool(pool)
  if (wan !== undefined) {
    // Log this server's own WAN join once both pools are open.
    events.logWanEvent('join', wanSelf.Name)
    const flood = disposables.adopt(makeFlood({ host, nodeName, lan, wan, log }), stop)
    events.subscriptions.onMember('lan', (event, { name, tags }) => {
      if (event === 'join' && name !== nodeName && tags.role === 'consul') flood.trigger()
    })
  }
  const joins = disposables.adopt(
    makeJoins({
      host,
      lan,
      wan,
      addressWatch: lan,
      configs: { lan: gossip.lan.join, wan: wanTunnel === undefined ? gossip.wan.join : joinThroughGateways(config) },
      isCutOff(pool) {
        const expectsPeers = config.bootstrapExpect > 1
        if (pool === 'lan')
          return lan.serf.isStranded || isCutOff(lan.serf.roster.servers(), { name: nodeName, server, expectsPeers })
        return isCutOff(wan?.serf.members() ?? [], { name: wanSelf.Name, server, datacenter })
      },
      stopAgent,
    }),
    stop,
  )

  // The others may have reaped this member, and would not hear of it again before its next push/pull.
  disposables.defer(
    onThaw(host, () => {
      const others = lan.serf.roster.servers().filter(({ name, status }) => name !== nodeName && status === 'alive')
      const addresses = others.map(({ addr, port }) => joinHostPort(addr, port))
      if (addresses.length > 0)
        joins.join(addresses, 'lan', 'memory').catch(ignoreError('the join has logged its failure'))
    }),
  )

  lan.rejoin()
  wan?.rejoin()
  const setLanTags = tagSetter(lan, lanTags, log)
  const setWanTags = wan && tagSetter(wan, wanTags, log)
  function setTags(changed: Record<string, string>): void {
    setLanTags(changed)
    setWanTags?.(dataTagOf(changed))
  }

  return {
    ports: { serfLan: lan.port, serfWan: wan?.port ?? -1 },
    members: (pool) => (pool === 'lan' ? lan : wan)?.members() ?? [],
    lanMembers: () => lan.serf.members(),
    lanServers: () => withoutFormerNames(lan.serf.roster.servers()),
    lan,
    wan,
    ownName,
    reportOtherCluster,
    cluster: ownCluster(lan, config),
    stats: (pool) => (pool === 'lan' ? lan : wan)?.serf.stats() ?? {},
    coordinate: () => lan.serf.coordinate(),
    fire: (name, payload) => lan.fire(name, payload, false),
    self: {
      async join(address, pool) {
        if (pool === 'wan' && wanTunnel !== undefined) {
          throw new ConsulError('refused', 'WAN join is disabled when wan federation via mesh gateways is enabled')
        }
        await joins.join([address], pool, 'operator')
      },
      async forceLeave(name, prune, pool) {
        host.log.info('Force leaving node', pool === undefined ? { node: name } : { node: name, area: pool })
        if (pool === 'wan' && wan === undefined) {
          throw new ConsulError('refused', 'Must be a server to force-leave a node from the WAN cluster')
        }
        // WAN names end in the datacenter. A server of another datacenter must be given by its full name.
        const wanName = wan && (memberName(wan, name) ?? memberName(wan, `${name}.${config.datacenter}`))
        const lanName = pool === 'wan' ? undefined : memberName(lan, name)
        if (lanName === undefined && wanName === undefined) {
          throw new ConsulError('refused', `agent: No node found with name '${name}'`)
        }
        await Promise.all([lanName && lan.forceLeave(lanName, prune), wanName && wan?.forceLeave(wanName, prune)])
      },
    },
    ...events.subscriptions,
    setTags,
    unsyncedTag: unsyncedTag.on(host, lan, events.subscriptions),
    setBuildSuffix: (suffix) =>
      setTags({ build: suffix === null ? lanTags.build! : lanTags.build!.replace(':', `+${suffix}:`) }),
    announceLeader() {
      lan.fire(NEW_LEADER, Buffer.from(config.nodeName), false).catch((error: Error) => {
        log.warn('failed to broadcast new leader event', { error: error.message })
      })
    },
    resume: () => lan.resume().then(() => wan?.resume()),
    joinAtStart: joins.atStart,
    tryJoin: joins.tryJoin,
    resolveJoins: joins.resolve,
    join: joins.join,
    keys: (pool, params) => (pool === 'wan' && wan !== undefined ? wan : lan).keys(params),
    async leave() {
      await Promise.all([wan?.leave(), lan.leave()])
    },
  }
}

function dataTagOf({ [DATA_TAG]: id }: Record<string, string>): Record<string, string> {
  return id === undefined ? {} : { [DATA_TAG]: id }
}

function tagSetter(pool: GossipPool, initial: Record<string, string>, log: Log): Pools['setTags'] {
  let tags = initial
  return (changed) => {
    if (Object.entries(changed).every(([name, value]) => tags[name] === value)) return
    tags = { ...tags, ...changed }
    pool.setTags(tags).catch((error: unknown) => {
      log.warn('failed to update the gossip tags', { error: messageOf(error) })
    })
  }
}

/** Loads a pool's configured options, keyring and snapshot. */
async function loadPoolOptions(pool: PoolName, { config, host, disk, enrollment, carryOver }: PoolsDeps, log: Log) {
  const gossip = { ...config.gossip, key: enrollment?.own.gossipKey ?? config.gossip.key }
  const { rejoinAfterLeave, verifyIncoming, verifyOutgoing } = config.gossip
  const { bindAddr, memberlist, reconnectTimeoutMs, allowedCidrs } = config.gossip[pool]
  return {
    host,
    pool,
    carryOver,
    role: config.server ? ('server' as const) : ('client' as const),
    bind: { host: bindAddr, port: pool === 'lan' ? config.ports.serfLan : config.ports.serfWan },
    advertise: pool === 'lan' ? config.advertiseAddr : config.advertiseAddrWan,
    verifyIncoming,
    verifyOutgoing,
    memberlist: { ...memberlist, confirmsFailures: config.server && pool === 'lan' },
    reconnectTimeoutMs,
    allowed: allowedCidrs.length === 0 ? undefined : withinCidrs(allowedCidrs),
    keyring: await loadKeyring(pool, { gossip, dataDir: config.dataDir }, disk, host.log),
    snapshot: config.dev
      ? undefined
      : await openSerfSnapshot({ pool, disk, host, rejoinAfterLeave, log: log.named('serf').named(pool) }),
  }
}

/** A secondary datacenter joins whichever server the primary's gateways choose. The primary never joins. */
function joinThroughGateways({ datacenter, primaryDatacenter, gossip, connect }: RuntimeConfig): JoinConfig {
  const { join } = gossip.wan
  if (datacenter === primaryDatacenter) return join
  const retryIntervalMs = Math.min(join.retryIntervalMs, connect.gatewayFederation?.retryIntervalMs || Infinity)
  return { ...join, retry: [`*.${primaryDatacenter}/`], retryIntervalMs }
}

/**
 * The name as the pool spells it. Node names are case-insensitive, but gossip is not, so an exact match comes first.
 */
function memberName({ serf }: GossipPool, name: string): string | undefined {
  const lower = name.toLowerCase()
  return (serf.member(name) ?? serf.members().find((each) => each.name.toLowerCase() === lower))?.name
}
