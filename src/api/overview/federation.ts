/**
 * Judges a federation as one of its datacenters sees it, for the web UI, `consul status` and `consul doctor`. Each
 * problem is a cause: what follows from it is left out.
 */
import type { TokenState } from '../../model/cluster/diagnostics.ts'
import type { FederationReport, RemoteDatacenter, ReplicationFailure } from '../../model/cluster/federation.ts'
import { errorFromText } from '../../model/errors.ts'

/** An `info` problem is shown, but needs no attention. */
export type FederationProblem = { severity: 'critical' | 'warning' | 'info' } & (
  | { kind: 'down' | 'blocked' | 'tls' | 'leaderless' | 'left'; remote: RemoteDatacenter; isPrimary: boolean }
  /** No server of the primary is in the WAN pool. `known` has the datacenters that are. */
  | { kind: 'not-joined'; known: string[] }
  /** Datacenters that name another primary than this one does. */
  | { kind: 'other-primary'; remotes: RemoteDatacenter[] }
  | { kind: 'dissenters'; agents: FederationReport['Dissenters'] }
  | { kind: 'token'; token: TokenState; failures: ReplicationFailure[] }
  /** `outage`: the primary was out of reach at the last attempt, and the next one is due within a minute. */
  | { kind: 'replication' | 'outage'; failures: ReplicationFailure[] }
)

const TLS_ERROR = /\btls\b|x509|certificate/i

/** `no-mesh`: the primary has none, so nothing may need this datacenter's. */
export function classOfFailure({ Error: text }: ReplicationFailure): 'refusal' | 'outage' | 'no-mesh' | 'other' {
  const { code, kind } = errorFromText(text)
  if (code === 'permission-denied' || code === 'acl-not-found' || text.includes('replication token')) return 'refusal'
  if (code === 'no-path-to-datacenter' || code === 'datacenter-unreachable' || code === 'no-leader') return 'outage'
  return kind === 'mesh-disabled' ? 'no-mesh' : 'other'
}

export const isFederated = ({ Datacenter, Primary, Datacenters, Dissenters }: FederationReport): boolean =>
  Primary !== Datacenter || Dissenters.length > 0 || Datacenters.some(({ State }) => State !== 'left')

/** Whether this datacenter's copy of the primary's data, such as its tokens, may be stale because of the problem. */
export const stopsReplication = (problem: FederationProblem): boolean =>
  'isPrimary' in problem ? problem.isPrimary : problem.kind !== 'other-primary' && problem.severity !== 'info'

/** Worst first. */
export function assessFederation(report: FederationReport): FederationProblem[] {
  const { Primary, Datacenters } = report
  const primary = Datacenters.find(({ Name }) => Name === Primary)
  // A datacenter whose servers have left was retired on purpose.
  const relevant = Datacenters.filter((each) => each.State !== 'left' || each === primary)
  const problems = [
    ...ofPrimary(report, primary),
    ...relevant.flatMap((remote) => reachability(remote, remote === primary)),
  ]
  const severities = ['critical', 'warning', 'info']
  return problems.sort((a, b) => severities.indexOf(a.severity) - severities.indexOf(b.severity))
}

export function verdictOfFederation([worst]: readonly FederationProblem[]): 'critical' | 'warning' | 'passing' {
  return worst === undefined || worst.severity === 'info' ? 'passing' : worst.severity
}

/** While it is in doubt which datacenter is the primary, or that is out of reach, replication cannot be judged. */
function ofPrimary(report: FederationReport, primary: RemoteDatacenter | undefined): FederationProblem[] {
  const { Datacenter, Primary, Datacenters, Dissenters } = report
  if (Dissenters.length > 0) return [{ kind: 'dissenters', severity: 'critical', agents: Dissenters }]
  if (Primary !== Datacenter && primary === undefined) {
    const known = Datacenters.flatMap(({ Name, State }) => (State === 'left' ? [] : Name))
    return [{ kind: 'not-joined', severity: 'critical', known }]
  }
  return [...otherPrimaries(report), ...(primary?.State === 'reachable' ? replication(report) : [])]
}

/** Without another secondary, this datacenter loses only the requests that go there. */
function reachability(remote: RemoteDatacenter, isPrimary: boolean): FederationProblem[] {
  if (remote.State === 'reachable') return []
  const isTls = remote.State !== 'leaderless' && TLS_ERROR.test(remote.Error)
  return [{ kind: isTls ? 'tls' : remote.State, severity: isPrimary ? 'critical' : 'warning', remote, isPrimary }]
}

/** Datacenters without ACLs that name no primary at all are a common and working way to share only queries. */
function otherPrimaries({ Primary, IsStandalone, Datacenters }: FederationReport): FederationProblem[] {
  const remotes = Datacenters.filter((each) => each.Primary !== '' && each.Primary !== Primary)
  if (remotes.length === 0) return []
  const isByChoice = IsStandalone && remotes.every((each) => each.IsStandalone)
  return [{ kind: 'other-primary', severity: isByChoice ? 'info' : 'warning', remotes }]
}

function replication({ Failures, Token: token }: FederationReport): FederationProblem[] {
  const problems: FederationProblem[] = []
  let rest = Failures
  if (token !== undefined && (token.Status === 'not-found' || token.Status === 'local' || token.Lacks.length > 0)) {
    const failures = rest.filter((each) => classOfFailure(each) === 'refusal')
    rest = rest.filter((each) => !failures.includes(each))
    if (failures.length > 0 || token.Source === 'anonymous')
      problems.push({ kind: 'token', severity: 'critical', token, failures })
  }
  for (const [name, failures] of Map.groupBy(rest, classOfFailure)) {
    const kind = name === 'outage' ? name : 'replication'
    problems.push({ kind, severity: name === 'no-mesh' ? 'info' : 'warning', failures })
  }
  return problems
}
