/**
 * Which servers the next call passes over, and whether a dial waits while its server has queued the handshake
 * (network/rpc/queued-dial.ts). An agent waits only for a connection that it needs.
 */
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { ServerMonitor } from './server-monitor.ts'

export interface AvoidedServersDeps {
  pool: Pick<Pool, 'link' | 'onQueued'>
  monitor: Pick<ServerMonitor, 'statusOf' | 'isWatched'>
  /** The servers of this datacenter. Only they send notices. */
  local(): readonly ServerInfo[]
}

/** @returns whether a server is avoided at this moment */
export function avoidedServers({ pool, monitor, local }: AvoidedServersDeps): (server: ServerInfo) => boolean {
  function works(server: ServerInfo): boolean {
    const link = pool.link(server.address)
    const hasProblem = server.failed || server.restarting || link?.isSuspect || monitor.statusOf(server)?.degraded
    return link?.isOpen === true && !hasProblem
  }

  pool.onQueued((address, hasCalls) => {
    const others = local().filter((each) => each.address !== address)
    if (hasCalls) return others.some(works) ? 'ignore' : 'wait'
    const hasOtherPlace = others.some((each) => works(each) || pool.link(each.address)?.isQueued)
    return hasOtherPlace && !monitor.isWatched(address) ? 'give-up' : 'wait'
  })

  return ({ address, restarting }) => {
    const link = pool.link(address)
    return restarting || link?.isSuspect === true || (link?.isQueued === true && local().some(works))
  }
}
