/** `consul doctor NAME`: why a DNS name has its answer, and what to do about it. */
import { ApiError, type Consul, type DnsExplainedType, type DnsExplanation } from '../../api/index.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import type { Finding, Unchecked } from './finding.ts'
import { checkConditionalTags } from './name/conditional-tags.ts'
import { findingsOf } from './name/findings.ts'
import { checkDnsPort, checkForwarding, type DnsListeners } from './name/host.ts'
import { checkNodeChecks } from './name/node-checks.ts'
import { explainWithPlainApi } from './name/plain-api.ts'
import { readDenials, withRefusals } from './name/refusals.ts'
import { readRegistrations, withRemovals } from './name/removals.ts'
import { checkServiceTokens } from './name/service-tokens.ts'

export { formatExplanation } from './name/format.ts'
export { dnsTokenCommands } from './name/token-commands.ts'

export interface NameReport {
  /** The first names the cause of a missing answer. */
  Findings: Finding[]
  Unchecked: Unchecked[]
  Explanation: DnsExplanation
}

export interface NameOptions {
  signal: AbortSignal
  /** By default PTR for a reverse name, SRV for a name that starts with an underscore, and A for others. */
  type?: DnsExplainedType
  /** Name servers to ask instead of the host's, as `ip:port`. */
  resolvers?: readonly string[]
}

function readExplanation(consul: Consul, name: string, options: NameOptions): Promise<NameReport> {
  return consul.agent.explainDns(name, { signal: options.signal, type: options.type }).then(
    (Explanation): NameReport => ({ Findings: findingsOf(Explanation), Unchecked: [], Explanation }),
    (error: unknown) => {
      const isUnavailable = error instanceof ApiError && (error.status === 404 || error.status === 403)
      if (!isUnavailable || errorOfResponse(error)?.code === 'acl-not-found') throw error
      return explainWithPlainApi(consul, name, options)
    },
  )
}

/**
 * A name that means nothing in DNS stands for that service: one with dots only if the catalog knows it, as a service or
 * as a tag and a service. The first explanation has the agent's domain.
 */
async function explainNameOrService(consul: Consul, name: string, options: NameOptions): Promise<NameReport> {
  const report = await readExplanation(consul, name, options)
  const { Problem, Agent } = report.Explanation
  const mayBeService = !/:|\.$/.test(name) && (Problem === 'outside-domain' || Problem === 'invalid-name')
  if (!mayBeService) return report
  const asService = await readExplanation(consul, `${name}.service.${Agent.Domain}`, options)
  const { Groups, Lookup, Problem: problem } = asService.Explanation
  const isDottedService = problem === 'inexpressible-name' && Lookup.Tag !== ''
  const isTaggedService = Groups.some(({ Reason }) => Reason !== 'tag')
  return !name.includes('.') || isDottedService || isTaggedService ? asService : report
}

/** Rejects if the agent does not respond or does not know the token. */
export async function explainName(consul: Consul, name: string, options: NameOptions): Promise<NameReport> {
  const report = await explainNameOrService(consul, name, options)
  const { Agent, MissingPermissions, CatalogError } = report.Explanation
  for (const Permission of MissingPermissions) {
    const Subject =
      Permission === 'query:read' ? "the prepared query's filters" : 'instances that this token may not read'
    report.Unchecked.push({ Subject, Reason: `the token lacks ${Permission} on some names`, Permission })
  }
  if (CatalogError !== undefined) report.Unchecked.push({ Subject: 'the catalog', Reason: CatalogError })
  const { signal } = options
  const [closedPort, forwarding, tags, history, denials, refusedTokens, nodeChecks] = await Promise.all([
    consul.agent.self({ signal }).then(
      ({ DebugConfig }) => checkDnsPort((DebugConfig ?? {}) as DnsListeners, signal),
      () => undefined,
    ),
    checkForwarding(Agent, options),
    checkConditionalTags(consul, report.Explanation, signal),
    readRegistrations(consul, report.Explanation, signal),
    readDenials(consul, report.Explanation, signal),
    checkServiceTokens(consul, report.Explanation, signal),
    checkNodeChecks(consul, report.Explanation, signal),
  ])
  report.Findings = withRemovals(report.Findings, report.Explanation, history.events, Date.now(), history.returned)
  const registered = history.events.findLast(({ Type }) => Type === 'instance-registered')
  const registeredAgoMs = registered && Date.now() - Date.parse(registered.Time)
  report.Findings = withRefusals(report.Findings, report.Explanation, denials, registeredAgoMs)
  report.Findings = [...refusedTokens, ...nodeChecks, ...report.Findings]
  if (closedPort !== undefined) report.Findings.unshift(closedPort)
  return {
    ...report,
    Findings: [...report.Findings, ...tags.Findings, forwarding],
    Unchecked: [...report.Unchecked, ...tags.Unchecked, ...history.Unchecked],
  }
}
