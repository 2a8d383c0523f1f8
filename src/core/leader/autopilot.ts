/**
 * Derives Raft membership from gossip. New servers join as non-voters and are promoted once stable, servers that left
 * are removed, dead ones are cleaned up while that is safe for the quorum, and a new cluster bootstraps when the
 * expected number of servers has joined. These are pure decisions; the agent collects health and applies the changes.
 *
 * Source: Consul's agent/consul/leader.go (`joinConsulServer`, `removeConsulServer`), agent/consul/autopilot, and
 * `maybeBootstrap` of agent/consul/server_serf.go. See docs/internals/raft.md.
 */

import { minOf } from '../../base/data/lists.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type Instant, NANOS_PER_MS, type WallMs } from '../../base/text/units.ts'
import type { AutopilotConfig } from '../../model/cluster/autopilot.ts'
import type { ServerStats } from '../../model/cluster/status.ts'

/** A member of the LAN pool. */
export interface PoolMember {
  name: string
  /** IP address as text. */
  addr: string
  status: 'none' | 'alive' | 'leaving' | 'left' | 'failed'
  tags: Readonly<Record<string, string>>
}

/** A server in the Raft configuration. */
export interface Peer {
  id: string
  address: string
  suffrage: 'voter' | 'nonvoter' | 'staging'
}

export type PeerChange =
  | { kind: 'add-voter'; id: string; address: string }
  | { kind: 'add-nonvoter'; id: string; address: string }
  | { kind: 're-address'; servers: { id: string; address: string }[] }
  | { kind: 'remove'; id: string }

/** Why the cluster cannot bootstrap, and the member that causes it. */
export interface BootstrapConflict {
  error: string
  member: string
}

export interface ServerIdentity {
  name: string
  id: string
  address: string
  alive: boolean
  raftVersion: number
  bootstrap: boolean
  /** Its `bootstrap_expect`; 0 if unset. */
  expect: number
}

/** Parses a server's tags. @returns undefined if the member is not a server of this datacenter */
export function serverOf({ name, addr, status, tags }: PoolMember, datacenter: string): ServerIdentity | undefined {
  const port = Number(tags.port)
  if (tags.role !== 'consul' || tags.dc !== datacenter || !(port > 0) || tags.segment) return undefined
  const address = joinHostPort(addr, port)
  const raftVersion = Number(tags.raft_vsn ?? 1)
  return {
    name,
    // Before Raft protocol 3, a server's ID is its address.
    id: raftVersion >= 3 && tags.id ? tags.id : address,
    address,
    alive: status === 'alive',
    raftVersion,
    bootstrap: tags.bootstrap === '1',
    expect: Number(tags.expect ?? 0),
  }
}

/** The lowest Raft protocol version among the live servers. */
export function lowestRaftVersion(servers: readonly ServerIdentity[]): number {
  return minOf(
    servers.filter(({ alive }) => alive).map(({ raftVersion }) => raftVersion),
    3,
  )
}

/**
 * The live servers that share an address or an ID with another. A server that was replaced or renamed stays alive in
 * gossip for some seconds, and on its behalf its successor would be removed, or given the wrong address.
 */
export function contestedServers(servers: readonly ServerIdentity[]): ServerIdentity[] {
  const live = servers.filter(({ alive }) => alive)
  return live.filter((one) => live.some((other) => (one.id === other.id) !== (one.address === other.address)))
}

export interface JoinPlan {
  changes: PeerChange[]
  /** Why the server cannot join, for the log. */
  error?: string
}

/**
 * Returns the Raft changes for a live server. A server with a new address keeps its vote. Several may have moved at
 * once, even to each other's addresses, so all are updated in one change. A peer whose address now belongs to another
 * server is removed, unless it has moved too.
 * @param all the servers in gossip, including this one
 */
export function planJoin(
  server: ServerIdentity,
  all: readonly ServerIdentity[],
  peers: readonly Peer[],
  selfId: string,
): JoinPlan {
  const known = peers.find(({ id }) => id === server.id)
  if (known?.address === server.address || (known === undefined && server.id === selfId)) return { changes: [] }
  if (server.bootstrap) {
    const other = all.find((each) => each.bootstrap && each.name !== server.name)
    if (other !== undefined) {
      return {
        changes: [],
        error: `${other.name} and ${server.name} are both in bootstrap mode; only one server may be`,
      }
    }
  }
  // `server` comes last, so that it wins if two servers claim the same address.
  const present = [...all.filter(({ id, alive }) => alive && id !== server.id), server]
  const addresses = new Map(present.map(({ id, address }) => [id, address]))
  const owners = new Map(present.map(({ id, address }) => [address, id]))
  const changes: PeerChange[] = []
  const servers: { id: string; address: string }[] = []
  for (const { id, address } of peers) {
    const now = addresses.get(id) ?? address
    if ((owners.get(now) ?? id) !== id) changes.push({ kind: 'remove', id })
    else if (now !== address) servers.push({ id, address: now })
  }
  if (servers.length > 0) changes.push({ kind: 're-address', servers })
  if (known === undefined) {
    const kind = lowestRaftVersion(all) >= 3 ? 'add-nonvoter' : 'add-voter'
    changes.push({ kind, id: server.id, address: server.address })
  }
  return { changes }
}

/**
 * Whether a voter that autopilot has removed gets its vote back as it is added, without the stabilization time. It looks
 * ready as soon as it knows the leader, so a rolling update then stops the next server, and of two voters none may stop.
 * One more than an even number of voters leaves the quorum as it is, so the cluster does not depend on it any sooner.
 * @param stats undefined if it did not respond
 */
export function regainsVote(peers: readonly Peer[], stats: ServerStats | undefined): boolean {
  const voters = peers.filter(({ suffrage }) => suffrage === 'voter').length
  // Scripts that replace a disk take the vote as the sign that the server has the state again.
  return voters % 2 === 0 && stats !== undefined && stats.LastIndex > 0 && !stats.DiskError
}

/** Returns the Raft changes for a server that left or was reaped. The leader never removes itself here. */
export function planLeave(server: ServerIdentity, peers: readonly Peer[], selfId: string): PeerChange[] {
  if (server.id === selfId) return []
  return peers.filter(({ id }) => id === server.id).map(({ id }) => ({ kind: 'remove', id }))
}

/** A server's recent health. */
export interface Health {
  healthy: boolean
  /** When `healthy` last changed. */
  since: Instant
  /** `since` as wall-clock time, for the API; null if the server did not respond. */
  stableSince: WallMs | null
}

export interface HealthCriteria {
  /** The leader's last log term and index. */
  lastTerm: number
  lastIndex: number
  config: Pick<AutopilotConfig, 'LastContactThreshold' | 'MaxTrailingLogs'>
}

/**
 * @param stats undefined if the server did not respond
 * @param contactNanos its `LastContact`, or undefined if it has never heard from a leader
 */
export function isHealthy(
  alive: boolean,
  stats: ServerStats | undefined,
  contactNanos: number | undefined,
  { lastTerm, lastIndex, config }: HealthCriteria,
): boolean {
  if (!alive || stats === undefined || contactNanos === undefined) return false
  if (stats.DiskError) return false
  if (contactNanos > config.LastContactThreshold || stats.LastTerm !== lastTerm) return false
  return stats.LastIndex + config.MaxTrailingLogs >= lastIndex
}

/** Promotes the non-voters that have been healthy for the stabilization time. */
export function promotions(
  peers: readonly Peer[],
  health: ReadonlyMap<string, Health>,
  now: Instant,
  config: Pick<AutopilotConfig, 'ServerStabilizationTime'>,
): PeerChange[] {
  return peers.flatMap(({ id, address, suffrage }) => {
    const known = health.get(id)
    if (suffrage === 'voter' || known === undefined || !known.healthy) return []
    const stableMs = now - known.since
    return stableMs * NANOS_PER_MS >= config.ServerStabilizationTime ? [{ kind: 'add-voter', id, address }] : []
  })
}

export interface Cleanup {
  /** Members to force-leave in gossip. */
  forceLeave: string[]
  /** Removals of Raft peers that gossip does not know. */
  changes: PeerChange[]
  /** Why dead voters are not removed, for the log. */
  error?: string
}

/**
 * Selects the dead servers to remove. Dead voters are removed only if they are a minority of the voters and at least
 * `MinQuorum` voters remain.
 */
export function cleanup(
  servers: readonly ServerIdentity[],
  failed: ReadonlySet<string>,
  peers: readonly Peer[],
  selfId: string,
  config: Pick<AutopilotConfig, 'CleanupDeadServers' | 'MinQuorum'>,
): Cleanup {
  const nothing: Cleanup = { forceLeave: [], changes: [] }
  if (!config.CleanupDeadServers) return nothing
  const isVoter = (id: string) => peers.some((peer) => peer.id === id && peer.suffrage === 'voter')
  const dead = servers.filter(({ name, id }) => failed.has(name) && id !== selfId)
  const known = new Set(servers.map(({ id }) => id))
  const stale = peers.filter(({ id }) => !known.has(id) && id !== selfId)

  const deadVoters = dead.filter(({ id }) => isVoter(id))
  const staleVoters = stale.filter(({ suffrage }) => suffrage === 'voter')
  const nonVoters: Cleanup = {
    forceLeave: dead.filter(({ id }) => !isVoter(id)).map(({ name }) => name),
    changes: stale.filter(({ suffrage }) => suffrage !== 'voter').map(({ id }) => ({ kind: 'remove', id })),
  }
  // A renamed server may have failed under both names.
  const removals = new Set(deadVoters.map(({ id }) => id)).size + staleVoters.length
  if (removals === 0) return nonVoters
  const voters = peers.filter(({ suffrage }) => suffrage === 'voter').length
  if (removals > Math.floor((voters - 1) / 2)) {
    return { ...nonVoters, error: `too many dead servers: ${removals} of ${voters}` }
  }
  if (voters - removals < config.MinQuorum) {
    return {
      ...nonVoters,
      error: `removing ${removals} of ${voters} voters would leave fewer than min_quorum (${config.MinQuorum})`,
    }
  }
  return {
    forceLeave: [...nonVoters.forceLeave, ...deadVoters.map(({ name }) => name)],
    changes: [...nonVoters.changes, ...staleVoters.map(({ id }): PeerChange => ({ kind: 'remove', id }))],
  }
}

/**
 * Decides whether the expected servers have joined, so that the cluster can bootstrap.
 * @param expect this server's `bootstrap_expect`, above 1
 * @returns the initial peers, undefined while some are missing, or a conflict with Consul's message
 */
export function bootstrapPeers(
  servers: readonly ServerIdentity[],
  expect: number,
): Peer[] | BootstrapConflict | undefined {
  for (const server of servers) {
    if (server.expect !== 0 && server.expect !== expect) {
      const error = 'Member has a conflicting expect value. All nodes should expect the same number.'
      return { error, member: server.name }
    }
    if (server.bootstrap) return { error: 'Member has bootstrap mode. Expect disabled.', member: server.name }
  }
  if (servers.length < expect) return undefined
  const byId = lowestRaftVersion(servers) >= 3
  return servers.map(({ id, address }) => ({ id: byId ? id : address, address, suffrage: 'voter' }))
}
