/** Finds among the denials of this agent and the servers why a service is missing, or its TTL has expired. */

import type { Consul, DnsExplanation } from '../../../api/index.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { fold } from '../../../base/text/text.ts'
import { causeOf } from '../check-causes.ts'
import { type Denial, denialsOf, heartbeatFinding, refusedService, registrationFinding } from '../denials.ts'
import type { Finding } from '../finding.ts'
import { isOutdatedReport } from '../gather.ts'
import { isLocalService } from './scope.ts'

const READ_MS = 3_000
const EXPIRED = { CheckID: '', Output: 'TTL expired' }

const expiredChecks = ({ Groups }: DnsExplanation) =>
  Groups.flatMap(({ InAnswer, Instances }) => (InAnswer ? [] : Instances))
    .flatMap(({ Node, Checks }) => Checks.map((check) => ({ ...check, Node })))
    .filter(({ Output }) => Output.startsWith(EXPIRED.Output))

/** Empty unless a service of this datacenter is missing or has an expired TTL, and the token has `agent:read`. */
export async function readDenials(consul: Consul, explanation: DnsExplanation, signal: AbortSignal): Promise<Denial[]> {
  const { Problem, Lookup, Agent } = explanation
  if (!isLocalService(Lookup, Agent) || (Problem !== 'not-found' && expiredChecks(explanation).length === 0)) return []
  // The other findings stand without it.
  const found = await consul.agent.diagnostics({ signal, timeoutMs: READ_MS, brief: true }).catch(() => undefined)
  if (found === undefined) return []
  const reports = [found.Agent, ...found.Servers.flatMap(({ Report }) => Report ?? [])]
  return reports.filter((report) => !isOutdatedReport(report)).flatMap(denialsOf)
}

/** @param registeredAgoMs the time since the service was last registered. An earlier refusal is not why it is missing */
export function withRefusals(
  findings: Finding[],
  explanation: DnsExplanation,
  denials: readonly Denial[],
  registeredAgoMs = Number.POSITIVE_INFINITY,
): Finding[] {
  if (explanation.Problem !== 'not-found') return withHeartbeats(findings, explanation, denials)
  const denial = denials.find((each) => fold(refusedService(each) ?? '') === fold(explanation.Lookup.Target))
  if (denial === undefined || denial.ageMs > registeredAgoMs) return findings
  const cause = registrationFinding(denial, refusedService(denial)!)
  return [
    escaped({ Severity: 'critical', Check: 'dns-registration-refused', ...cause }),
    ...findings.filter(({ Check }) => Check !== 'dns-not-found'),
  ]
}

/** The cause is as severe as the finding about the checks, which no longer advises faster heartbeats if none is late. */
function withHeartbeats(findings: Finding[], explanation: DnsExplanation, denials: readonly Denial[]): Finding[] {
  const isOfChecks = ({ Check }: Finding) => Check === 'dns-service-check' || Check === 'dns-node-check'
  const symptom = findings.find(isOfChecks)
  const expired = [
    ...new Map(expiredChecks(explanation).map((each) => [`${each.Node} ${each.CheckID}`, each])).values(),
  ]
  const onNode = (name: string) => denials.filter(({ Node }) => fold(Node) === fold(name))
  const causes = expired.flatMap((check) => heartbeatFinding(check, onNode(check.Node)) ?? [])
  if (symptom === undefined || causes.length === 0) return findings
  const withoutBlame = (finding: Finding) => ({
    ...finding,
    Remedy: finding.Remedy?.replace(causeOf(EXPIRED).remedy!, '').trim() || undefined,
  })
  return [
    ...causes.map((cause) => escaped({ Severity: symptom.Severity, Check: 'dns-heartbeat-refused', ...cause })),
    ...findings.map((each) => (causes.length === expired.length && isOfChecks(each) ? withoutBlame(each) : each)),
  ]
}

function escaped({ Summary, Evidence, Remedy = '', ...finding }: Finding): Finding {
  return {
    ...finding,
    Summary: escapeControls(Summary),
    Evidence: Evidence.map(escapeControls),
    Remedy: escapeControls(Remedy),
  }
}
