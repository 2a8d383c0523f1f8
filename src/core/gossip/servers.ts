/**
 * Selects the server for RPCs. It keeps the servers known from gossip in one ordered list per datacenter. The first is
 * used until it fails or a few minutes have passed; the list is then shuffled to spread the load, and the new first
 * server must answer a ping. Source: Consul's agent/router (manager.go, router.go).
 *
 * A list is at rest, or pinging its shuffled servers. It keeps its order until one has answered, and failed servers
 * stay last throughout.
 */

import { assert } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import { pushAll } from '../../base/data/lists.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type Random, shuffle } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Coordinate, DatacenterMap } from '../../model/catalog/coordinate.ts'
import { DATA_TAG } from '../../model/cluster/identity.ts'
import { FEATURE_TAG, PREVIOUS_LEVEL } from '../../model/features.ts'
import { distanceSeconds } from './coordinate.ts'
import { LOG_TAG } from './log-format.ts'
import { isServer } from './pools.ts'
import { RESTARTING_TAG } from './restarting.ts'
import type { MemberEventKind, SerfMember } from './roster.ts'

export interface ServerInfo {
  /** The member name, which in the WAN ends in the datacenter. */
  name: string
  /** The node name, without the datacenter. */
  node: string
  id: string
  datacenter: string
  /** The RPC address as `host:port`. */
  address: string
  /** Whether gossip considers it failed. Such a server is a last resort. */
  failed: boolean
  /** The data ID of its state, if it announces one. */
  dataId?: string
  /** It is between two programs, so a call would wait for the next one. */
  restarting?: boolean
  /** Whether it runs Proconsul rather than Consul. */
  proconsul?: boolean
  /** Whether its blocking queries and streams report every change. Those of Consul and earlier releases miss some. */
  exactWatches?: boolean
  /** Whether it sends notices to the clients that wait for a TLS handshake. */
  sendsNotices?: boolean
}

export type ServersInput =
  | Tick
  | { kind: 'member'; event: MemberEventKind; member: SerfMember }
  /** The pool size, including client agents. In larger pools the server list is reshuffled less often. */
  | { kind: 'cluster-size'; nodes: number }
  /** A ping's outcome. */
  | { kind: 'pinged'; server: ServerInfo; alive: boolean }

/** Asks the driver to ping a server and report back with `pinged`. */
export interface ServersEffect {
  kind: 'ping'
  server: ServerInfo
}

export interface Servers extends Core<ServersInput, ServersEffect> {
  /** Returns a datacenter's servers in the order to try them, failed ones last. Empty for an unknown datacenter. */
  of(datacenter: string): readonly ServerInfo[]
  /** Moves a server to the back of its list after a failed RPC. */
  failed(server: ServerInfo): void
  /** Sorted by name. */
  datacenters(): string[]
}

/** Minimum time between rebalances (reshuffles of a server list). Jitter adds up to half of it. */
const REUSE_MS: Millis = 120_000
const REUSE_JITTER = 1 / 2
/** Target rate of new connections per server, from all agents together. */
const NEW_CONNECTIONS_PER_SECOND = 64

interface List {
  servers: ServerInfo[]
  rebalanceAt: Instant
  /** Servers left to ping in this rebalance. The first one's ping is in flight. */
  pinging: ServerInfo[] | null
}

export function makeServers({ random }: { random: Random }): Servers {
  const lists = new Map<string, List>()
  const effects: ServersEffect[] = []
  let nodes = 1

  function onMemberEvent(now: Instant, { event, member }: Extract<ServersInput, { kind: 'member' }>): void {
    const server = serverInfo(member)
    if (server === undefined) return
    const list = lists.get(server.datacenter)
    const at = list?.servers.findIndex(({ name }) => name === server.name) ?? -1
    if (event === 'leave' || event === 'reap') {
      if (list === undefined || at < 0) return
      list.servers = list.servers.toSpliced(at, 1)
      if (list.servers.length === 0) lists.delete(server.datacenter)
    } else if (list === undefined) {
      lists.set(server.datacenter, { servers: [server], rebalanceAt: nextRebalance(now, 1), pinging: null })
    } else {
      list.servers = failedLast(at < 0 ? [...list.servers, server] : list.servers.with(at, server))
    }
  }

  function nextRebalance(now: Instant, servers: number): Instant {
    const least = REUSE_MS * (1 + random.float() * REUSE_JITTER)
    return now + Math.max(least, (nodes / (servers * NEW_CONNECTIONS_PER_SECOND)) * 1000)
  }

  function rebalance(now: Instant, list: List): void {
    list.rebalanceAt = nextRebalance(now, list.servers.length)
    if (list.servers.length < 2) return
    list.pinging = shuffle(
      list.servers.filter(({ failed }) => !failed),
      random,
    )
    ping(list)
  }

  function ping({ pinging }: List): void {
    const server = pinging?.[0]
    if (server !== undefined) effects.push({ kind: 'ping', server })
  }

  function pinged(server: ServerInfo, alive: boolean): void {
    const list = lists.get(server.datacenter)
    if (list?.pinging?.[0]?.name !== server.name) return
    if (!alive) {
      list.pinging.shift()
      ping(list)
      if (list.pinging.length === 0) list.pinging = null
      return
    }
    // Adopt the shuffled order. Servers that joined meanwhile go last.
    const position = new Map(list.pinging.map(({ name }, at) => [name, at]))
    const positionOf = ({ name }: ServerInfo) => position.get(name) ?? list.servers.length
    list.servers = failedLast(list.servers.toSorted((a, b) => positionOf(a) - positionOf(b)))
    list.pinging = null
  }

  return {
    step(now, input) {
      switch (input.kind) {
        case 'tick':
          for (const list of lists.values()) if (now >= list.rebalanceAt) rebalance(now, list)
          return
        case 'member':
          return onMemberEvent(now, input)
        case 'cluster-size':
          nodes = input.nodes
          return
        case 'pinged':
          return pinged(input.server, input.alive)
      }
    },
    take() {
      return effects.splice(0)
    },
    wakeAt() {
      let at: Instant | null = null
      for (const { rebalanceAt } of lists.values()) if (at === null || rebalanceAt < at) at = rebalanceAt
      return at
    },
    check(): void {
      for (const [datacenter, { servers }] of lists) {
        assert(servers.length > 0, 'a datacenter is known only while it has a server')
        for (const [at, server] of servers.entries()) {
          assert(server.datacenter === datacenter, 'a server is in the list of its datacenter')
          assert(servers.findIndex(({ name }) => name === server.name) === at, 'a server is listed once')
          assert(server.failed || !servers[at - 1]?.failed, 'failed servers come last')
        }
      }
    },
    of: (datacenter) => lists.get(datacenter)?.servers ?? [],
    failed({ datacenter, name }) {
      const list = lists.get(datacenter)
      const at = list?.servers.findIndex((each) => each.name === name) ?? -1
      if (list === undefined || at < 0) return
      const [server] = list.servers.slice(at)
      list.servers = failedLast([...list.servers.toSpliced(at, 1), server!])
    },
    datacenters: () => [...lists.keys()].sort(),
  }
}

/** Returns undefined if the member is not a server. */
export function serverInfo({ name, addr, tags, status }: SerfMember): ServerInfo | undefined {
  if (!isServer(tags)) return undefined
  const datacenter = tags.dc ?? ''
  const suffix = `.${datacenter}`
  return {
    name,
    node: name.endsWith(suffix) ? name.slice(0, -suffix.length) : name,
    id: tags.id ?? '',
    datacenter,
    address: joinHostPort(addr, tags.port ?? ''),
    failed: status === 'failed',
    ...(tags[DATA_TAG] !== undefined && { dataId: tags[DATA_TAG] }),
    ...(tags[RESTARTING_TAG] !== undefined && { restarting: true }),
    ...(tags[LOG_TAG] !== undefined && { proconsul: true }),
    ...(Number(tags[FEATURE_TAG]) >= PREVIOUS_LEVEL && { exactWatches: true, sendsNotices: true }),
  }
}

/** Stable sort that puts failed servers last, after those that are restarting. */
function failedLast(servers: ServerInfo[]): ServerInfo[] {
  const rank = ({ failed, restarting }: ServerInfo) => (failed ? 2 : restarting ? 1 : 0)
  return servers.toSorted((a, b) => rank(a) - rank(b))
}

/** A pool's members and network coordinates. */
export interface CoordinatePool {
  members(): SerfMember[]
  /** This node's coordinate. */
  coordinate(): Coordinate
  coordinateOf(name: string): Coordinate | undefined
}

/**
 * Lists the known datacenters by the median round-trip time to their servers, and by name where that is equal or
 * unknown. The local datacenter has distance 0.
 */
export function datacentersByDistance(own: string, pools: readonly CoordinatePool[]): string[] {
  const nearest = new Map<string, number>()
  for (const pool of pools) {
    const distances = new Map<string, number[]>()
    const from = pool.coordinate()
    for (const { name, datacenter } of currentServers(pool)) {
      const to = datacenter === own ? from : pool.coordinateOf(name)
      const distance = datacenter === own ? 0 : to === undefined ? Number.POSITIVE_INFINITY : distanceSeconds(from, to)
      distances.set(datacenter, [...(distances.get(datacenter) ?? []), distance])
    }
    for (const [datacenter, found] of distances) {
      const median = found.sort((a, b) => a - b || 0)[Math.floor(found.length / 2)]!
      nearest.set(datacenter, Math.min(median, nearest.get(datacenter) ?? Number.POSITIVE_INFINITY))
    }
  }
  // Two unknown distances differ by NaN, which counts as equal.
  return [...nearest.keys()].sort().sort((a, b) => nearest.get(a)! - nearest.get(b)! || 0)
}

/**
 * Returns the servers' coordinates by pool and datacenter, without the datacenter suffix of WAN names.
 * @param own this node's member name, whose coordinate comes from the pool itself
 */
export function datacenterMaps(pools: Record<string, CoordinatePool | undefined>, own = ''): DatacenterMap[] {
  const maps: DatacenterMap[] = []
  for (const [area, pool] of Object.entries(pools)) {
    if (pool === undefined) continue
    const byDatacenter = new Map<string, DatacenterMap>()
    for (const { name, datacenter } of currentServers(pool)) {
      const Coord = name === own ? pool.coordinate() : pool.coordinateOf(name)
      if (Coord === undefined) continue
      const map = byDatacenter.get(datacenter) ?? { Datacenter: datacenter, AreaID: area, Coordinates: [] }
      const Node = name.endsWith(`.${datacenter}`) ? name.slice(0, -datacenter.length - 1) : name
      map.Coordinates?.push({ Node, Segment: '', Coord })
      byDatacenter.set(datacenter, map)
    }
    pushAll(maps, byDatacenter.values())
  }
  return maps
}

function currentServers(pool: CoordinatePool): ServerInfo[] {
  return pool.members().flatMap((member) => (member.status === 'left' ? [] : (serverInfo(member) ?? [])))
}
