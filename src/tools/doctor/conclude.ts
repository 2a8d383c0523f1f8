/** Runs the checks. Since a difference may be a change on its way, it looks a second time before it reports one. */
import type { Consul } from '../../api/index.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { runChecks } from './checks/index.ts'
import type { Clock } from './clock.ts'
import type { Facts } from './facts.ts'
import type { Finding } from './finding.ts'
import { gatherAgain } from './gather.ts'

const TOTAL_MS: Millis = 14_000
/** Outlasts the spread of gossip, a sync, and a round of the leader's reconciliation. */
const PAUSE_MS: Millis = 3_000
const READS_MS: Millis = 1_500

export async function conclude(consul: Consul, facts: Facts, clock: Clock, startedAt: Instant): Promise<Finding[]> {
  const findings = runChecks(facts)
  const spareMs = startedAt + TOTAL_MS - READS_MS - clock.now()
  if (spareMs < 0 || !findings.some(({ mayPass }) => mayPass)) return findings
  await clock.sleep(Math.min(PAUSE_MS, spareMs))
  return runChecks({ ...facts, later: await gatherAgain(consul, facts, clock.timeout(READS_MS)) })
}
