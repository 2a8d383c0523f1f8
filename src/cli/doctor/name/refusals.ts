/** Finds in the agent's recent log that a missing service has tried to register. */
import type { Consul, DnsExplanation, LoggedProblem } from '../../../api/index.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { fold } from '../../../base/text/text.ts'
import { refusedRegistration } from '../checks/log.ts'
import type { Finding } from '../finding.ts'
import { isLocalService } from './scope.ts'

const READ_MS = 3_000

/** Empty unless a service of this datacenter is missing, and the agent shows its log to the token. */
export async function readLog(
  consul: Consul,
  { Problem, Lookup, Agent }: DnsExplanation,
  signal: AbortSignal,
): Promise<LoggedProblem[]> {
  if (Problem !== 'not-found' || !isLocalService(Lookup, Agent)) return []
  const found = await consul.agent.diagnostics({ signal, timeoutMs: READ_MS, brief: true }).catch(() => undefined)
  return found?.Agent.Log ?? []
}

export function withRefusal(findings: Finding[], service: string, log: readonly LoggedProblem[]): Finding[] {
  const refusal = log.map(refusedRegistration).find((each) => each && fold(each.service) === fold(service))
  if (refusal === undefined) return findings
  const { Summary, Evidence, Remedy = '', Manual } = refusal.finding
  const cause: Finding = {
    Severity: 'critical',
    Check: 'dns-registration-refused',
    Summary: escapeControls(Summary),
    Evidence: Evidence.map(escapeControls),
    Remedy: escapeControls(Remedy),
    Manual,
  }
  return [cause, ...findings.filter(({ Check }) => Check !== 'dns-not-found')]
}
