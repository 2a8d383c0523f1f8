/**
 * Keeps the server list (core/gossip/servers.ts) in sync with a gossip pool and sends the pings that it requests. Drops
 * the connections to a server that gossip marks as failed: if the process is frozen rather than dead, calls would
 * otherwise hang for almost a minute. That leaves the outcome of writes in flight unknown, so a server that can still
 * respond keeps its connection.
 */

import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { makeServers, type ServerInfo, type Servers, type ServersInput, serverInfo } from '../../core/gossip/servers.ts'
import { drive } from '../../host/drive.ts'
import type { Host } from '../../host/host.ts'
import type { PoolName } from '../gossip/pool.ts'
import type { Pools } from '../gossip/pools.ts'
import type { Pool } from '../rpc/pool.ts'

/** Ping timeout. A server that exceeds it is not selected. */
const PING_MS = 10_000

export interface Router extends Pick<Servers, 'of' | 'failed' | 'datacenters'> {
  stop(): void
}

export interface RouterDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'random'>
  pools: Pick<Pools, 'onMember' | PoolName>
  /** The pool whose servers are listed: LAN on a client agent, WAN on a server. */
  area: PoolName
  datacenter: string
  pool: Pick<Pool, 'call' | 'drop'>
  /** Set if other datacenters are reached through mesh gateways. */
  gateways?: GatewayRouting | undefined
  log: Log
}

export interface GatewayRouting {
  /** Replaces a member's address with the one by which it is dialed. */
  addressed(member: SerfMember): SerfMember
  /** Whether a datacenter can be called although its gossip cannot reach this one. */
  isOneWay(datacenter: string): boolean
}

export function runRouter({ host, pools, area, datacenter, pool, gateways, log }: RouterDeps): Router {
  const addressed = (member: SerfMember) => gateways?.addressed(member) ?? member
  const servers = makeServers({ random: host.random })
  const driven = drive<ServersInput, { server: ServerInfo }>(servers, host, ({ server }) => {
    const pinged = (alive: boolean) => driven.send({ kind: 'pinged', server, alive })
    pool.call(server.address, 'Status.Ping', {}, { timeoutMs: PING_MS }).then(
      () => pinged(true),
      (error: unknown) => {
        log.debug('pinging server failed', { server: server.name, error: messageOf(error) })
        pinged(false)
      },
    )
  })
  for (const member of pools[area]?.serf.members() ?? [])
    driven.send({ kind: 'member', event: 'join', member: addressed(member) })
  pools.onMember(area, (event, member) => {
    driven.send({ kind: 'member', event, member: addressed(member) })
    driven.send({ kind: 'cluster-size', nodes: pools[area]?.serf.roster.size ?? 0 })
  })
  for (const each of ['lan', 'wan'] as const) {
    pools.onMember(each, (event, member) => {
      // A server that is leaving responds to its calls before it exits.
      if (event !== 'failed' || member.missedLeaveIntent) return
      const server = serverInfo(addressed(member))
      // This datacenter's servers are judged by the LAN alone: their WAN ports may be blocked.
      if (server !== undefined && (each === 'lan' || server.datacenter !== datacenter)) pool.drop(server.address)
    })
  }
  return {
    of(datacenter) {
      const known = servers.of(datacenter)
      // A server whose refutations cannot arrive may only seem to have failed.
      const isDoubtful = gateways !== undefined && known.at(-1)?.failed === true && gateways.isOneWay(datacenter)
      return isDoubtful ? known.map((server) => ({ ...server, failed: false })) : known
    },
    datacenters: servers.datacenters,
    failed(server) {
      servers.failed(server)
      log.debug('cycled away from server', { server: server.name })
    },
    stop: () => driven.stop(),
  }
}
