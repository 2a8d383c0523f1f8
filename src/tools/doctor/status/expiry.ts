/** Finds the certificate that `consul status` shows, among those of the agent, the servers and the mesh's CA. */
import type { AgentReport, Consul, Diagnostics, RequestOptions } from '../../../api/index.ts'
import { assessCertificates, type Severity, worstVerdict } from '../../../api/overview/assess.ts'
import { errorFromText } from '../../../model/errors.ts'
import type { Reads } from './read.ts'

/** The one in the worst state, or else the next to expire among those that are not renewed automatically. */
export interface NextExpiry {
  Name: string
  Status: Severity
  NotAfter: string
}

/** @param brief the agent's diagnostics, unless the datacenter is another, of which only the CA is known */
export async function readNextExpiry(
  consul: Consul,
  reads: Reads,
  brief: Promise<Diagnostics | undefined> | undefined,
  { hasLeader, nowMs }: { hasLeader: boolean; nowMs: number },
  options: RequestOptions,
): Promise<NextExpiry | undefined> {
  const { agent, connect } = consul
  const [roots, report, diagnostics] = await Promise.all([
    reads.attempt("the mesh's CA", '', connect.roots(options)),
    // This adds the intermediate and the services' certificates, but would wait for a leader.
    brief !== undefined && hasLeader ? agent.certificates(options).catch(() => undefined) : undefined,
    brief,
  ])
  const agents = diagnostics === undefined ? [] : [diagnostics.Agent]
  for (const { Node, Report, Error: reason } of diagnostics?.Servers ?? []) {
    if (Report === undefined) reads.failed(`the certificate of ${Node}`, errorFromText(reason), 'agent:read')
    else agents.push(Report)
  }
  // The agent's own files are in its diagnostics too, and there they have its name.
  const others = report && { ...report, certificates: report.certificates.filter(({ path }) => path === undefined) }
  const all = assessCertificates(roots?.value, others, nowMs, agents.flatMap(configuredCertificates))
  const worst = worstVerdict(all.map(({ severity }) => severity))
  const next = all.find(({ severity, isRenewed }) => severity === worst && (severity !== 'passing' || !isRenewed))
  return next && { Name: next.name, Status: next.severity, NotAfter: next.notAfter }
}

function configuredCertificates({ Node, Certificates }: AgentReport) {
  return Certificates.filter(({ File }) => File !== '').map(({ NotAfter, LimitedBy }) => ({
    subtype: 'tls' as const,
    name: LimitedBy === undefined ? Node : `the CA of ${Node}`,
    notAfter: NotAfter,
    isRenewed: false,
    failure: undefined,
  }))
}
