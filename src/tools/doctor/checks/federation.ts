/** Checks of the federation: the other datacenters, which of them is the primary, and replication from it. */
import type { LoggedProblem, RemoteDatacenter } from '../../../api/index.ts'
import {
  assessFederation,
  classOfFailure,
  type FederationProblem,
  stopsReplication,
} from '../../../api/overview/federation.ts'
import { type Check, type Diagnosis, type Facts, type Federation, PRIMARY, REPLICATION, reportsOf } from '../facts.ts'
import { oneLine } from '../finding.ts'
import { causeOf, effectOf, faultOfToken } from '../status/federation.ts'
import { firstLines, listOf, relativeTime } from '../wording.ts'
import { evidenceOf } from './tokens.ts'

const JOINING = 'guides/datacenters.md#join-a-second-datacenter'
const BROKEN = 'guides/datacenters.md#when-federation-breaks'
const CHECK_PATH =
  'Check that its servers run, that retry_join_wan names them, and that TCP port 8300 and TCP and UDP port 8302 are open between all servers.'
const NEW_TOKEN =
  'Create a global token with acl:write, operator:write, and read access to all services and intentions in the primary datacenter. Set it on each server with "consul acl set-agent-token replication".'
const SAME_PRIMARY = 'Set the same primary_datacenter on all agents, and restart those that you changed.'

/** A name such as `dc2` keeps its case. */
const sentence = (clause: string) => `${clause.replace(/^the /, 'The ').replace(/^replication /, 'Replication ')}.`

/** Whether a token that this datacenter does not know may be valid in the primary. */
export const mayLackTokens = ({ federation }: Facts): boolean =>
  federation !== undefined && assessFederation(federation).some(stopsReplication)

/** Whether the record is about a failure of replication, whose present state the leader's report has. */
export function isOfReplication({ Message }: LoggedProblem): boolean {
  return /^replication of .* failed|^failed to get an intermediate/.test(Message)
}

const wanJoinErrors = (facts: Facts) =>
  reportsOf(facts)
    .flatMap(({ report }) => report.Log.find(({ Message }) => /\(WAN\) couldn't join/.test(Message)) ?? [])
    .slice(0, 1)
    .map(({ Fields }) => oneLine(Fields.error ?? ''))

/** Without the leader's report, their names are known only from the tests of the links. */
function serversOf({ Name, Servers }: RemoteDatacenter, facts: Facts): string[] {
  const links = reportsOf(facts).flatMap(({ report }) => report.Links)
  return [...Servers, ...links.flatMap(({ Node, Pool }) => (Pool === 'wan' && Node.endsWith(`.${Name}`) ? Node : []))]
}

export const federation: Check = function* (facts, explained) {
  const report = facts.federation
  if (report === undefined) return
  for (const problem of assessFederation(report)) {
    // Which datacenter is the primary is in doubt, or `replicationTokens` has said more about each server's token.
    if (explained.has(PRIMARY) && (!('remote' in problem) || problem.isPrimary)) continue
    if (explained.has(REPLICATION) && (problem.kind === 'token' || (report.isPartial && 'failures' in problem)))
      continue
    const servers = 'remote' in problem ? serversOf(problem.remote, facts) : []
    if (servers.length > 0 && servers.every((name) => explained.has(name))) continue
    const { Evidence, ...details } = detailsOf(problem, report, facts)
    yield {
      Severity: problem.severity,
      Check: 'federation',
      Summary: sentence(oneLine(causeOf(problem, report))),
      Manual: BROKEN,
      ...details,
      Evidence: [...Evidence, `as a result, ${effectOf(problem, report)}`],
      explains: [
        ...(stopsReplication(problem) ? [REPLICATION] : []),
        ...(problem.kind === 'down' || problem.kind === 'leaderless' ? servers : []),
      ],
    }
  }
  const Evidence = wanJoinErrors(facts)
  if (report.Datacenters.length === 0 && report.Primary === report.Datacenter && Evidence.length > 0) {
    const Summary = 'The servers have not joined the datacenters in retry_join_wan.'
    yield { Severity: 'critical', Check: 'federation', Summary, Evidence, Remedy: CHECK_PATH, Manual: JOINING }
  }
}

type Details = Pick<Diagnosis, 'Evidence'> & Partial<Diagnosis>

function detailsOf(problem: FederationProblem, report: Federation, facts: Facts): Details {
  switch (problem.kind) {
    case 'not-joined': {
      const Remedy =
        problem.known.length === 0 ? CHECK_PATH : `Correct primary_datacenter. If it is right: ${CHECK_PATH}`
      return { Evidence: wanJoinErrors(facts), Remedy, Manual: JOINING }
    }
    case 'other-primary':
      return {
        Evidence: firstLines(problem.remotes.map(({ Name, Primary }) => `the primary of ${Name} is ${Primary}`)),
        Remedy: `${problem.severity === 'info' ? 'That is fine if they only query each other. Otherwise choose' : 'Choose'} one primary. A datacenter that becomes a secondary loses its own ACLs, config entries and intentions, so save a snapshot there first. ${SAME_PRIMARY}`,
      }
    case 'dissenters':
      return { Evidence: [], Remedy: SAME_PRIMARY, Manual: JOINING }
    case 'token':
      return { Check: 'replication-token', Evidence: failuresOf(problem, facts), Remedy: NEW_TOKEN, Manual: JOINING }
    case 'outage':
      return {
        Evidence: failuresOf(problem, facts),
        Remedy: `${report.Primary} responds now, and the leader tries again within a minute. If this repeats, check the path to it.`,
      }
    case 'replication':
      return {
        Evidence: failuresOf(problem, facts),
        Remedy: remedyOfReplication(classOfFailure(problem.failures[0]!), report),
      }
    default: {
      const { Error: error, Servers } = problem.remote
      const Evidence = [
        ...(error ? [oneLine(error)] : []),
        ...(Servers.length > 0 ? [`its servers are ${listOf(Servers)}`] : []),
      ]
      return { Evidence, Remedy: remedyOfDatacenter(problem.kind, problem.isPrimary) }
    }
  }
}

function failuresOf({ failures }: Extract<FederationProblem, { failures: unknown }>, { nowMs }: Facts): string[] {
  return firstLines(
    failures.map(
      ({ Data, Error: error, Since }) =>
        `${Data}${Since && `, first ${relativeTime(Since, nowMs)}`}: ${oneLine(error)}`,
    ),
  )
}

function remedyOfReplication(failure: ReturnType<typeof classOfFailure>, { Primary }: Federation): string {
  if (failure === 'refusal')
    return `Unless you have corrected the replication token within the last minute, it is at fault. ${NEW_TOKEN}`
  if (failure === 'no-mesh')
    return `Without a service mesh, set connect.enabled = false here too. Otherwise enable it in ${Primary}.`
  return `Correct what the error names, in ${Primary} or in this datacenter's settings or exported services. The leader tries again within a minute.`
}

function remedyOfDatacenter(kind: 'down' | 'blocked' | 'tls' | 'leaderless' | 'left', isPrimary: boolean): string {
  const ifLost = isPrimary
    ? 'If it is lost for good, promote a secondary: see "consul help guides/promotion.md".'
    : 'If it was retired, run "consul force-leave -wan NAME" for each of its servers.'
  return {
    down: `${CHECK_PATH} ${ifLost}`,
    left: `Start its servers, with this datacenter's in their retry_join_wan. ${ifLost}`,
    leaderless: 'Run this command on one of its servers.',
    blocked:
      'Open the RPC port, by default TCP 8300, between the servers of both datacenters, and give them the same TLS settings.',
    tls: "Have the servers of both datacenters trust each other's CA, and give each a valid certificate for server.DATACENTER.consul.",
  }[kind]
}

/** Any server may become the leader, so each one's token counts. */
export const replicationTokens: Check = function* (facts, explained) {
  const primary = facts.federation?.Datacenters.find(({ Name }) => Name === facts.federation?.Primary)
  // Without the primary, a token that is not set is the next problem and not this one.
  if (explained.has(PRIMARY) || (facts.federation !== undefined && primary?.State !== 'reachable')) return
  const faulty = reportsOf(facts).flatMap(({ name, Config, report: { Tokens } }) => {
    const fault = Tokens.replication && faultOfToken(Tokens.replication)
    return fault === undefined ? [] : { name, fault, token: Tokens.replication!, primary: Config.PrimaryDatacenter }
  })
  const refused = facts.federation && assessFederation(facts.federation).find((each) => each.kind === 'token')
  for (const [fault, servers] of Map.groupBy(faulty, (each) => each.fault)) {
    const { token, primary } = servers[0]!
    const used = token.Source === 'anonymous' ? ['acl.tokens.replication is empty'] : evidenceOf(token)
    yield {
      Severity: 'critical',
      Check: 'replication-token',
      Summary: `${listOf(servers.map(({ name }) => name))} cannot replicate from ${primary}, because ${servers.length === 1 ? 'its' : 'their'} replication token ${fault}.`,
      Evidence: [...used, ...(refused ? [`as a result, ${effectOf(refused, facts.federation!)}`] : [])],
      Remedy: NEW_TOKEN,
      Manual: JOINING,
      explains: [REPLICATION],
    }
  }
}

export const tokenReplication: Check = function* ({ federation: report }, explained) {
  if (report?.ReplicatesTokens !== false || explained.has(REPLICATION)) return
  yield {
    Severity: 'info',
    Check: 'federation',
    Summary: `${report.Datacenter} does not replicate tokens, so it can check only cached ones while ${report.Primary} is unreachable.`,
    Evidence: [],
    Remedy: 'Set acl.enable_token_replication on its servers, with a replication token that has acl:write.',
    Manual: 'reference/acl.md#several-datacenters',
  }
}
