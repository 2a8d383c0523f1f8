/** The parts of a router that tests of its callers do not look at. */
import { InFlightSet } from '../../../base/data/in-flight.ts'
import { silentLog } from '../../../base/logging/log.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { ServerContact } from './contact.ts'
import type { Router } from './router.ts'
import { ServerMonitor } from './server-monitor.ts'

/** A router to one server. Its monitor never polls, so it sends only the probes that its callers ask for. */
export function routerTo(
  server: ServerInfo,
  host: Pick<Host, 'now'>,
  call: Pool['call'],
): Pick<Router, 'of' | 'monitor' | 'contact'> {
  const of = () => [server]
  const monitor = new ServerMonitor({
    host: { now: () => host.now(), wake: () => () => {}, soon() {} },
    pool: { call, link: () => undefined, watchedAt: () => undefined, evict() {} },
    all: of,
    of,
    alternatives: of,
    responsive: of,
    failed() {},
    holdMs: 7_000,
    log: silentLog,
  })
  return { of, monitor, contact: PLAIN_ROUTING.contact }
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
  onLost() {},
  monitor: {
    evidence: () => ({ quorumAt: Number.NEGATIVE_INFINITY }),
  } as unknown as ServerMonitor,
}
