/** Finds this agent's instances of a service whose token the servers refuse, so that the catalog may be out of date. */
import type { Consul, DnsExplanation } from '../../../api/index.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { fold } from '../../../base/text/text.ts'
import { evidenceOf, ownTokenRemedy, problemOf } from '../checks/tokens.ts'
import type { Finding } from '../finding.ts'
import { isLocalService } from './scope.ts'

const READ_MS = 5_000

/** The agent's full report is slow, so it is read only if an instance of this agent is left out of the answer. */
export async function checkServiceTokens(
  consul: Consul,
  { Lookup, Agent, Groups }: DnsExplanation,
  signal: AbortSignal,
): Promise<Finding[]> {
  const leftOut = Groups.flatMap(({ InAnswer, Reason, Instances }) =>
    InAnswer || Reason === 'not-synced' ? [] : Instances,
  ).filter(({ Node }) => fold(Node) === fold(Agent.Node))
  if (!isLocalService(Lookup, Agent) || leftOut.length === 0) return []
  const options = { signal, timeoutMs: READ_MS }
  const [found, own] = await Promise.all([
    consul.agent.diagnostics(options).catch(() => undefined),
    consul.agent.checks(options).catch(() => undefined),
  ])
  // A check that fails at the agent too is the cause, whatever has become of the token.
  const fails = ({ CheckID, Status }: { CheckID: string; Status: string }) =>
    Status === 'critical' && own?.[CheckID]?.Status === Status
  const suspects = leftOut.filter(({ Checks }) => !Checks.some(fails)).map(({ ID }) => ID)
  return (found?.Agent.DeniedServices ?? [])
    .filter(({ ID }) => suspects.includes(ID))
    .map(({ ID, Service, IsConfigured, Token }) => ({
      Severity: Groups.some(({ InAnswer }) => InAnswer) ? 'warning' : 'critical',
      Check: 'service-token',
      Summary: escapeControls(
        `The catalog's entry of ${ID} may be out of date, because its token ${problemOf(Token)}.`,
      ),
      Evidence: evidenceOf(Token).map(escapeControls),
      Remedy: escapeControls(ownTokenRemedy(Service, IsConfigured)),
      Manual: 'guides/troubleshooting.md#my-service-is-not-in-dns',
    }))
}
