/**
 * Flood join: joins the LAN's servers to the WAN pool, when one appears and periodically. Source: Consul's
 * agent/consul/flood.go.
 */

import type { Log } from '../../../base/logging/log.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { GossipPool } from './gossip.ts'

/** Interval of the periodic flood join. */
const FLOOD_MS = 60_000

export interface FloodDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** This server's name in the LAN pool. */
  nodeName: string
  lan: Pick<GossipPool, 'serf'>
  wan: Pick<GossipPool, 'serf' | 'join'>
  log: Log
}

export interface Flood {
  /** Joins the servers that are missing from the WAN. Call when a server may have joined the LAN. */
  trigger(): void
  stop(): void
}

export function makeFlood({ host, nodeName, lan, wan, log }: FloodDeps): Flood {
  let stopped = false
  let next: Cancel | undefined

  function trigger(): void {
    if (stopped) return
    next?.()
    const known = new Set(
      wan.serf
        .members()
        .filter(({ status }) => status === 'alive')
        .map(({ name }) => name),
    )
    let others = false
    for (const { name, addr, status, tags } of lan.serf.roster.servers()) {
      if (name === nodeName || status !== 'alive' || !isServer(tags)) continue
      others = true
      const port = Number(tags.wan_join_port ?? 0)
      if (port <= 0 || known.has(`${name}.${tags.dc}`)) continue
      wan.join([joinHostPort(addr, port)]).then(
        () => log.debug('Successfully performed flood-join for server at address', { server: name, address: addr }),
        (error: Error) => log.debug('Failed to flood-join server at address', { server: name, error: error.message }),
      )
    }
    next = others ? host.wake(host.now() + FLOOD_MS, trigger) : undefined
  }

  return {
    trigger,
    stop() {
      stopped = true
      next?.()
    },
  }
}
