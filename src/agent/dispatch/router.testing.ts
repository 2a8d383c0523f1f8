/** The parts of a router that tests of retries do not look at: no hedging, no deadline, and no evidence of a leader. */
import type { Router } from './router.ts'
import type { ServerMonitor } from './server-monitor.ts'

export const PLAIN_ROUTING: Pick<Router, 'send' | 'whileQuorum' | 'monitor'> = {
  send: (server, _method, _args, attempt) => attempt(server),
  whileQuorum: (_datacenter, _args, context, run) => run(context),
  monitor: {
    evidence: () => ({ quorumAt: Number.NEGATIVE_INFINITY }),
  } as unknown as ServerMonitor,
}
