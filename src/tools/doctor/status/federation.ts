/** Reads the state of the federation, and puts its problems in words, for `consul status` and `consul doctor`. */
import { ApiError, type Consul, type RequestOptions } from '../../../api/index.ts'
import {
  assessFederation,
  type FederationProblem,
  isFederated,
  verdictOfFederation,
} from '../../../api/overview/federation.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { TokenState } from '../../../model/cluster/diagnostics.ts'
import type { FederationReport, RemoteDatacenter, ReplicationFailure } from '../../../model/cluster/federation.ts'
import type { AgentSelf, Federation } from '../facts.ts'
import type { Severity } from '../finding.ts'
import { listOf } from '../wording.ts'
import { isTimeout, type Reads } from './read.ts'

const DATACENTERS_MAX = 20

export interface FederationStatus {
  Status: 'critical' | 'warning' | 'passing'
  Primary: string
  /** The other datacenters that have not left. */
  Datacenters: Pick<RemoteDatacenter, 'Name' | 'State'>[]
  Problems: { Severity: Severity; Cause: string; Effect: string }[]
}

/**
 * @param isLocal whether the datacenter is the agent's own
 * @param own the agent's settings, if the token may read them
 * @returns undefined if it cannot be read
 */
export async function readFederation(
  consul: Consul,
  reads: Reads,
  { isLocal, own }: { isLocal: boolean; own: AgentSelf['Config'] | undefined },
  options: RequestOptions,
): Promise<Federation | undefined> {
  try {
    return await consul.operator.federation(options)
  } catch (error) {
    const plain = isLocal ? await readWithoutToken(consul, own, options).catch(() => undefined) : undefined
    if (plain === undefined) reads.failed('federation', error, 'operator:read')
    else if (isFederated(plain)) reads.failed('the details of federation', error, 'operator:read')
    return plain
  }
}

/** These reads work with Consul too, and while no token can be checked because the primary is lost. */
export async function readWithoutToken(
  consul: Consul,
  own: AgentSelf['Config'] | undefined,
  options: RequestOptions,
): Promise<Federation> {
  // The nearest comes first, which is the agent's own.
  const [[nearest = '', ...others], acl] = await Promise.all([
    consul.catalog.datacenters(options),
    consul.acl.replication(options).catch(() => undefined),
  ])
  const Datacenter = own?.Datacenter ?? nearest
  const Primary = acl?.SourceDatacenter || own?.PrimaryDatacenter || Datacenter
  const names = [nearest, ...others].filter((name, at) => name === Primary || at < DATACENTERS_MAX).sort()
  const { LastSuccess = '', LastError = '', LastErrorMessage = '' } = { ...acl }
  const hasSucceeded = Date.parse(LastSuccess) > 0
  const fails = acl?.Enabled && (!hasSucceeded || Date.parse(LastError) > Date.parse(LastSuccess))
  const text = LastErrorMessage || 'it has never succeeded, as when no replication token is set'
  return {
    Datacenter,
    Primary,
    IsStandalone: false,
    Dissenters: [],
    Datacenters: await Promise.all(
      names.flatMap((name) => (name === Datacenter ? [] : contact(consul, name, options))),
    ),
    ...(acl?.Enabled && { ReplicatesTokens: acl.ReplicationType === 'tokens' }),
    Failures: fails ? [{ Data: 'ACLs', Error: text, Since: '' }] : [],
    isPartial: true,
  }
}

async function contact(consul: Consul, Name: string, options: RequestOptions): Promise<RemoteDatacenter> {
  const known = { Name, Error: '', Servers: [], Primary: '', IsStandalone: false }
  try {
    const leader = await consul.status.leader({ ...options, datacenter: Name })
    return { ...known, State: leader === '' ? 'leaderless' : 'reachable' }
  } catch (error) {
    const reason = error instanceof ApiError ? error.body.trim() : messageOf(error)
    return { ...known, State: 'down', Error: isTimeout(error) ? 'there was no response in time' : reason }
  }
}

/** A client agent may leave out `primary_datacenter`, and nothing stops if it names another one. */
export function strayClient({ Primary }: FederationReport, own: AgentSelf['Config'] | undefined): string | undefined {
  const { Server, NodeName, Datacenter, PrimaryDatacenter: named } = own ?? {}
  return Server || !named || named === Datacenter || named === Primary
    ? undefined
    : `${NodeName} names the primary ${named}, but its servers name ${Primary}`
}

/** @returns undefined for a datacenter that is on its own */
export function federationStatus(
  report: FederationReport,
  own: AgentSelf['Config'] | undefined,
): FederationStatus | undefined {
  const stray = strayClient(report, own)
  if (!isFederated(report) && stray === undefined) return undefined
  const problems = assessFederation(report)
  const verdict = verdictOfFederation(problems)
  const Problems: FederationStatus['Problems'] = problems.map((problem) => ({
    Severity: problem.severity,
    Cause: causeOf(problem, report),
    Effect: effectOf(problem, report),
  }))
  if (stray !== undefined) Problems.push({ Severity: 'warning', Cause: stray, Effect: 'its setting is out of date' })
  return {
    Status: verdict === 'passing' && stray !== undefined ? 'warning' : verdict,
    Primary: report.Primary,
    Datacenters: report.Datacenters.flatMap(({ Name, State }) => (State === 'left' ? [] : { Name, State })),
    Problems,
  }
}

const REACHABILITY = {
  down: 'does not respond',
  blocked: 'responds to gossip, but not on its RPC port',
  tls: 'cannot be reached because the TLS handshake fails',
  leaderless: 'has no leader',
  left: 'has left the federation',
}

const dataOf = (failures: readonly ReplicationFailure[]) =>
  listOf(
    failures.map(({ Data }) => (Data === 'mesh CA' ? 'the mesh CA' : Data)),
    8,
  )

/** To follow "the replication token". */
export function faultOfToken({ Source, Status, Lacks }: TokenState): string | undefined {
  if (Source === 'anonymous') return 'is not set'
  if (Status === 'local') return 'is a local token, which is anonymous in the primary'
  if (Status === 'not-found') return 'was deleted, has expired or never existed'
  return Lacks.length > 0 ? `lacks ${Lacks.join(' and ')}` : undefined
}

/** A clause without a full stop. */
export function causeOf(problem: FederationProblem, { Datacenter, Primary }: FederationReport): string {
  switch (problem.kind) {
    case 'not-joined':
      return problem.known.length === 0
        ? `the servers have not joined the primary datacenter ${Primary}`
        : `primary_datacenter is ${Primary}, but the servers know only ${listOf([Datacenter, ...problem.known])}`
    case 'other-primary': {
      const isOwn = Primary === Datacenter && problem.remotes.every((each) => each.Primary === each.Name)
      if (isOwn) return `${listOf([Datacenter, ...problem.remotes.map(({ Name }) => Name)])} are each their own primary`
      const theirs = problem.remotes.map((each) => `${each.Name} names ${each.Primary}`)
      return `${Datacenter} names the primary ${Primary}, but ${listOf(theirs)}`
    }
    case 'dissenters':
      return `the leader names the primary ${Primary}, but ${listOf(problem.agents.map((each) => `${each.Node} names ${each.Primary}`))}`
    case 'token':
      return `the replication token ${faultOfToken(problem.token)}`
    case 'outage':
      return `replication from ${Primary} has not resumed since an outage`
    case 'replication':
      return `the replication of ${dataOf(problem.failures)} from ${Primary} fails: ${problem.failures[0]!.Error}`
    default:
      return `the ${problem.isPrimary ? 'primary ' : ''}datacenter ${problem.remote.Name} ${REACHABILITY[problem.kind]}`
  }
}

/** What the problem means for the users of this datacenter, as a clause. */
export function effectOf(problem: FederationProblem, { Primary, ReplicatesTokens }: FederationReport): string {
  switch (problem.kind) {
    case 'other-primary':
      return 'queries work between them, but they do not share tokens, config entries, intentions or the mesh CA'
    case 'dissenters':
      return 'where ACLs and config entries are written depends on which server handles the request'
    case 'token':
    case 'outage':
    case 'replication': {
      const isUnset = problem.kind === 'token' && problem.token.Source === 'anonymous'
      return `changes in ${Primary} do not arrive here${isUnset ? '' : ` for ${dataOf(problem.failures)}`}`
    }
    default:
      if (problem.kind !== 'not-joined' && !problem.isPrimary)
        return `requests and failovers to ${problem.remote.Name} fail, and this datacenter is otherwise unaffected`
      return ReplicatesTokens === false
        ? 'tokens that are not cached cannot be checked, and ACLs, config entries and intentions cannot be changed'
        : 'local services and keys work, but ACLs, config entries and intentions cannot be changed'
  }
}
