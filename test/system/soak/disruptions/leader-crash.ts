/**
 * SIGKILL for the leader, then a restart. It is always the last server, so that the others show growth over the whole
 * run.
 */
import { OUTAGE_ERRORS } from '../errors.ts'
import { awaitSuccessor, moveLeadership } from '../leadership.ts'
import type { Disruption } from '../soak.ts'

export const disruption: Disruption = {
  tolerated: OUTAGE_ERRORS,
  async run({ datacenter }) {
    const victim = datacenter.servers.at(-1)!
    await moveLeadership(datacenter, victim)
    await victim.daemon.kill()
    await awaitSuccessor(datacenter, victim)
    victim.daemon.start()
  },
}
