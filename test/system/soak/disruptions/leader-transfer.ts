/** Transfers leadership to another server. */
import { ELECTION_ERRORS } from '../errors.ts'
import { moveLeadership } from '../leadership.ts'
import type { Disruption } from '../soak.ts'

export const disruption: Disruption = {
  tolerated: ELECTION_ERRORS,
  async run({ datacenter }) {
    const leader = await datacenter.leader()
    await moveLeadership(datacenter, datacenter.servers.find((server) => server !== leader)!)
  },
}
