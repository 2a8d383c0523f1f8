/** SIGSTOP for the leader until another is elected; it then resumes with requests in progress and an outdated term. */
import { OUTAGE_ERRORS } from '../errors.ts'
import { awaitSuccessor, moveLeadership } from '../leadership.ts'
import { type Disruption, pick } from '../soak.ts'

export const disruption: Disruption = {
  tolerated: OUTAGE_ERRORS,
  async run({ datacenter }, sequence) {
    const victim = pick(datacenter.servers, sequence)
    await moveLeadership(datacenter, victim)
    victim.daemon.signal('SIGSTOP')
    await awaitSuccessor(datacenter, victim).finally(() => victim.daemon.signal('SIGCONT'))
  },
}
