/** The parts of a router that tests of its callers do not look at. */
import { InFlightSet } from '../../../base/data/in-flight.ts'
import { silentLog } from '../../../base/logging/log.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { ServerContact } from './contact.ts'
import type { Router } from './router.ts'
import { ServerMonitor } from './server-monitor.ts'

/** A monitor that never polls, so it sends only the probes that its callers ask for. */
export function monitorOf(
  servers: readonly ServerInfo[],
  host: Pick<Host, 'now'>,
  call: Pool['call'],
  failed: (server: ServerInfo) => void = () => {},
): ServerMonitor {
  return new ServerMonitor({
    host: { now: () => host.now(), wake: () => () => {}, soon() {} },
    pool: { call, link: () => undefined, watchedAt: () => undefined, evict() {} },
    datacenter: 'dc1',
    all: () => servers,
    of: () => servers,
    holdsCalls: () => false,
    failed,
    holdMs: 7_000,
    log: silentLog,
  })
}

export function routerTo(
  server: ServerInfo,
  host: Pick<Host, 'now'>,
  call: Pool['call'],
): Pick<Router, 'of' | 'monitor' | 'contact'> {
  return { of: () => [server], monitor: monitorOf([server], host, call), contact: PLAIN_ROUTING.contact }
}

/** No hedging, no deadline, and no evidence of a leader. */
export const PLAIN_ROUTING: Omit<Router, 'of' | 'responsive' | 'failed' | 'datacenters' | 'stop'> = {
  contact: new ServerContact({ now: () => 0, wake: () => () => {}, soon() {} }, 'dc1'),
  needsProbe: ({ failed }) => failed,
  checkSilent: () => false,
  requireResponse: async () => {},
  silenceListeners: new InFlightSet(),
  hedgeTargets: () => [],
  guardRead: () => undefined,
  onReply() {},
  monitor: monitorOf([], { now: () => 0 }, () => Promise.reject(new Error('no server'))),
}
