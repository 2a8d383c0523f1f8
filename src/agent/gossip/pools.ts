/**
 * An agent's gossip pools: the LAN, with all agents of its datacenter, and on servers the WAN, with the servers of all
 * datacenters. Opens them from the configuration, starts the flood join, and dispatches their events.
 */
import { type Disposables, stop } from '../../base/disposables.ts'
import { joinHostPort } from '../../base/host-port.ts'
import { messageOf } from '../../base/message-of.ts'
import { lanMember, wanMember } from '../../core/gossip/members.ts'
import { isCutOff, isServer, lanAdmissionCheck, wanAdmissionCheck } from '../../core/gossip/pools.ts'
import { reconnectTags } from '../../core/gossip/reconnect.ts'
import type { KeyOutcome, KeyRequestParams, SerfMember } from '../../core/gossip/serf.ts'
import type { Disk, Host } from '../../host/host.ts'
import type { Coordinate } from '../../model/catalog/coordinate.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Member, Self } from '../../serve/backend.ts'
import type { JoinConfig, RuntimeConfig } from '../config/runtime.ts'
import { CONSUL_API_VERSION } from '../version.ts'
import { withinCidrs } from './cidrs.ts'
import { type Flood, makeFlood } from './flood.ts'
import { openPool, type PoolDeps } from './gossip.ts'
import { makeJoins } from './joins.ts'
import { loadKeyring } from './keyring.ts'
import type { GossipPool, GossipTunnel, MemberEvent, PoolName } from './pool.ts'
import { openSerfSnapshot } from './serf-snapshot.ts'

const NEW_LEADER = 'consul:new-leader'

type OnMember = (event: MemberEvent, member: SerfMember) => void
/** @returns false if the listener does not recognize the event */
type OnUserEvent = (name: string, payload: Uint8Array | null, time: number) => boolean

export interface Pools {
  /** The bound ports, with a configured 0 resolved. */
  readonly ports: { serfLan: number; serfWan: number }
  members(pool: PoolName): Member[]
  lanMembers(): SerfMember[]
  isRejoiningLan(): boolean
  /** The pools themselves. A client agent has no WAN. */
  readonly lan: Pick<GossipPool, 'serf' | 'key'>
  readonly wan: Pick<GossipPool, 'serf' | 'receivePacket' | 'acceptStream'> | undefined
  stats(pool: PoolName): Record<string, string>
  coordinate(): Coordinate
  /** Broadcasts a user event in the LAN. */
  fire(name: string, payload: Uint8Array): Promise<void>
  readonly self: Pick<Self, 'join' | 'forceLeave'>
  /** Subscribes to a pool's future member events. */
  onMember(pool: PoolName, run: OnMember): void
  onUserEvent(run: OnUserEvent): void
  /** Subscribes to announcements that another server became leader. */
  onNewLeader(run: () => void): void
  /** Announces this server as the new leader. */
  announceLeader(): void
  /** Appends a suffix to this agent's `build` tag, visible in member lists; null removes it. */
  setBuildSuffix(suffix: string | null): void
  /** Makes one attempt at the `start_join` addresses and keeps retrying in the background. */
  joinAtStart(): Promise<void>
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
  /** Called when the join retries are exhausted. */
  stopAgent(failure: Error): void
  disposables: Disposables
}

/**
 * @param wanTunnel set if the WAN is federated through mesh gateways
 * @throws an error with Consul's message if a port cannot be bound
 */
export async function openPools(deps: PoolsDeps, wanTunnel?: GossipTunnel): Promise<Pools> {
  const { config, nodeId, host, disk, stopAgent, disposables } = deps
  const { gossip } = config
  const log = host.log.named(config.server ? 'server' : 'client')
  const identity = (serfWan: number) => ({
    ...config,
    nodeId,
    acls: config.acl.enabled,
    speaksTls: config.tls.internalRpc.advertised,
    ports: { ...config.ports, serfWan },
  })
  const common = {
    host,
    role: config.server ? ('server' as const) : ('client' as const),
    verifyIncoming: gossip.verifyIncoming,
    verifyOutgoing: gossip.verifyOutgoing,
  }
  const listeners: Record<PoolName, OnMember[]> = { lan: [], wan: [] }
  let onUserEvent: OnUserEvent = () => false
  let onNewLeader = () => {}
  let flood: Flood | undefined

  /** Loads a pool's configured options, keyring and snapshot. */
  async function loadPoolOptions(
    pool: PoolName,
  ): Promise<Pick<PoolDeps, 'memberlist' | 'reconnectTimeoutMs' | 'allowed' | 'keyring' | 'snapshot'>> {
    const { memberlist, reconnectTimeoutMs, allowedCidrs } = gossip[pool]
    const { rejoinAfterLeave } = gossip
    return {
      memberlist,
      reconnectTimeoutMs,
      allowed: allowedCidrs.length === 0 ? undefined : withinCidrs(allowedCidrs),
      keyring: await loadKeyring(pool, config, disk, host.log),
      snapshot: config.dev
        ? undefined
        : await openSerfSnapshot({ pool, disk, host, rejoinAfterLeave, log: log.named('serf').named(pool) }),
    }
  }

  const wanSelf = wanMember(identity(config.ports.serfWan), CONSUL_API_VERSION)
  const wan: GossipPool | undefined =
    !config.server || config.ports.serfWan < 0
      ? undefined
      : await openPool({
          ...common,
          pool: 'wan',
          name: wanSelf.Name,
          bind: { host: gossip.wan.bindAddr, port: config.ports.serfWan },
          advertise: config.advertiseAddrWan,
          tags: wanSelf.Tags,
          tunnel: wanTunnel,
          ...(await loadPoolOptions('wan')),
          rejectionReason: wanAdmissionCheck,
          onMember: wanEvent,
          onUserEvent: () => {},
        })
  if (wan !== undefined) disposables.adopt(wan, stop)
  const lanSelf = lanMember(identity(wan?.port ?? -1), CONSUL_API_VERSION)
  const lanTags = { ...lanSelf.Tags, ...reconnectTags(gossip.advertisedReconnectMs) }
  const lan: GossipPool = await openPool({
    ...common,
    pool: 'lan',
    name: config.nodeName,
    bind: { host: gossip.lan.bindAddr, port: config.ports.serfLan },
    advertise: config.advertiseAddr,
    tags: lanTags,
    ...(await loadPoolOptions('lan')),
    rejectionReason: lanAdmissionCheck({
      nodeName: config.nodeName,
      nodeId,
      datacenter: config.datacenter,
      segment: '',
    }),
    onMember: lanEvent,
    onUserEvent: userEvent,
  })
  disposables.adopt(lan, stop)
  if (wan !== undefined) {
    // Log this server's own WAN join once both pools are open.
    logWanEvent('join', wanSelf.Name)
    flood = disposables.adopt(makeFlood({ host, nodeName: config.nodeName, lan, wan, log }), stop)
  }
  const joins = disposables.adopt(
    makeJoins({
      host,
      lan,
      wan,
      configs: { lan: gossip.lan.join, wan: wanTunnel === undefined ? gossip.wan.join : joinThroughGateways(config) },
      isCutOff(pool) {
        const { server, nodeName: name, datacenter } = config
        const expectsPeers = config.bootstrapExpect > 1
        if (pool === 'lan') return isCutOff(lan.serf.members(), { name, server, expectsPeers })
        return isCutOff(wan?.serf.members() ?? [], { name: wanSelf.Name, server, datacenter })
      },
      stopAgent,
    }),
    stop,
  )

  lan.rejoin()
  wan?.rejoin()

  function wanEvent(event: MemberEvent, member: SerfMember): void {
    if (event !== 'reap' && member.name !== wanSelf.Name) logWanEvent(event, member.name)
    for (const run of listeners.wan) run(event, member)
  }

  function logWanEvent(event: MemberEvent, server: string): void {
    log.info('Handled event for server in area', { event: `member-${event}`, server, area: 'wan' })
  }

  function lanEvent(event: MemberEvent, member: SerfMember): void {
    if (isServer(member.tags) && member.tags.segment === '') logServerEvent(event, member)
    for (const run of listeners.lan) run(event, member)
    if (event === 'join' && member.name !== config.nodeName) flood?.trigger()
  }

  function logServerEvent(event: MemberEvent, { name, addr, tags }: SerfMember): void {
    const server = `${name} (Addr: tcp/${joinHostPort(addr, Number(tags.port))}) (DC: ${tags.dc})`
    const verb = event === 'join' ? 'Adding' : event === 'update' ? 'Updating' : 'Removing'
    log.info(config.server ? `${verb} LAN server` : `${verb.toLowerCase()} server`, { server })
  }

  function userEvent(name: string, payload: Uint8Array | null, time: number): void {
    if (name === NEW_LEADER) {
      const leader = Buffer.from(payload ?? []).toString()
      // This server has already logged its own election.
      if (leader === config.nodeName) return
      log.info('New leader elected', { payload: leader })
      onNewLeader()
    } else if (onUserEvent(name, payload, time)) {
      log.debug('User event', { event: name })
    } else if (name.startsWith('consul:')) {
      log.warn('Unhandled local event', { event: name })
    }
  }

  return {
    ports: { serfLan: lan.port, serfWan: wan?.port ?? -1 },
    members: (pool) => (pool === 'lan' ? lan : wan)?.members() ?? [],
    lanMembers: () => lan.serf.members(),
    isRejoiningLan: () => lan.serf.isRejoining(),
    lan,
    wan,
    stats: (pool) => (pool === 'lan' ? lan : wan)?.serf.stats() ?? {},
    coordinate: () => lan.serf.coordinate(),
    fire: (name, payload) => lan.fire(name, payload, false),
    self: {
      async join(address, pool) {
        if (pool === 'wan' && wanTunnel !== undefined) {
          throw new ConsulError('refused', 'WAN join is disabled when wan federation via mesh gateways is enabled')
        }
        await joins.join([address], pool)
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
    onMember(pool, run) {
      listeners[pool].push(run)
    },
    onUserEvent(run) {
      onUserEvent = run
    },
    onNewLeader(run) {
      onNewLeader = run
    },
    setBuildSuffix(suffix) {
      const build = suffix === null ? lanTags.build : `${lanTags.build}+${suffix}`
      lan.setTags({ ...lanTags, build: build! }).catch((error: unknown) => {
        log.warn('failed to update the build tag', { error: messageOf(error) })
      })
    },
    announceLeader() {
      lan.fire(NEW_LEADER, Buffer.from(config.nodeName), false).catch((error: Error) => {
        log.warn('failed to broadcast new leader event', { error: error.message })
      })
    },
    joinAtStart: joins.atStart,
    keys: (pool, params) => (pool === 'wan' && wan !== undefined ? wan : lan).keys(params),
    async leave() {
      await Promise.all([wan?.leave(), lan.leave()])
    },
  }
}

/** A secondary datacenter joins whichever server the primary's gateways choose. The primary never joins. */
function joinThroughGateways({ datacenter, primaryDatacenter, gossip, connect }: RuntimeConfig): JoinConfig {
  const { join } = gossip.wan
  if (datacenter === primaryDatacenter) return join
  const retryIntervalMs = Math.min(join.retryIntervalMs, connect.gatewayFederation?.retryIntervalMs || Infinity)
  return { ...join, retry: [`*.${primaryDatacenter}/`], retryIntervalMs }
}

/** The name as the pool spells it. Node names are case-insensitive, but gossip is not, so an exact match comes first. */
function memberName({ serf }: GossipPool, name: string): string | undefined {
  const lower = name.toLowerCase()
  return (serf.member(name) ?? serf.members().find((each) => each.name.toLowerCase() === lower))?.name
}
