/** The check for agents that gossip reaches, but whose services and checks do not reach the catalog. */
import { decodeUnsyncedReport, UNSYNCED_TAG } from '../../../model/cluster/unsynced-report.ts'
import { type Check, NO_CLUSTER } from '../facts.ts'
import { isUnsynced } from '../status/unsynced.ts'
import { listOf } from '../wording.ts'

const EVIDENCE_MAX = 5

export const unsyncedAgents: Check = function* ({ members = [] }, explained) {
  // Without a cluster, no agent can sync.
  if (explained.has(NO_CLUSTER)) return
  const agents = members
    .filter(isUnsynced)
    .map(({ Name, Addr, Tags }) => ({ Name, Addr, omitted: decodeUnsyncedReport(Tags[UNSYNCED_TAG])!.omitted }))
    .sort((a, b) => b.omitted - a.omitted)
  if (agents.length === 0) return
  const names = listOf(agents.map(({ Name }) => Name))
  yield {
    Severity: agents[0]!.omitted > 0 ? 'critical' : 'warning',
    Check: 'unsynced',
    Summary: `${names} cannot sync with the catalog, so new or changed instances there do not reach discovery.`,
    Evidence: agents.slice(0, EVIDENCE_MAX).map(({ Name, Addr, omitted }) => {
      const rest = omitted === 0 ? '' : `, but has no room for ${omitted} of them, which may still get traffic`
      return `${Name} at ${Addr} reports any failing instances by gossip${rest}`
    }),
    Remedy:
      "Run this command on such a machine to see why. Usually a firewall blocks the servers' RPC port, or a certificate or token is no longer valid.",
    Manual: 'guides/failures.md#an-agent-that-cannot-sync',
  }
}
