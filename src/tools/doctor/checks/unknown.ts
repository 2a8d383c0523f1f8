/** What to say if no check has found a malfunction, but that does not show that there is none. */
import type { Diagnosis, Facts } from '../facts.ts'
import { firstLines } from '../wording.ts'

export function* doubts(facts: Facts): Iterable<Diagnosis> {
  if (facts.failedReads?.length) {
    yield {
      Severity: 'warning',
      Check: 'unknown',
      Summary: 'Some requests of this command have failed, and it cannot tell why, or whether the cluster is well.',
      Evidence: firstLines(facts.failedReads.map(({ Subject, Reason }) => `${Subject}: ${Reason}`)),
      Remedy: 'If it repeats, check the load and the logs of the agent and the servers.',
      Manual: 'guides/troubleshooting.md#messages',
    }
  }
}
