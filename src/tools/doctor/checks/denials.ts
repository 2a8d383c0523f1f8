/** Checks of what ACLs have refused. A refusal is often right, so it is advice unless it accounts for a malfunction. */
import type { AgentReport } from '../../../api/index.ts'
import { availabilityOfService } from '../../../api/overview/availability.ts'
import { reasonOf } from '../../../cli/acl/denial-text.ts'
import { ANONYMOUS_TOKEN_ID } from '../../../model/acl/acl.ts'
import { DNS_OPERATION, EXEC_OPERATION, WITHHELD } from '../../../model/acl/denials.ts'
import {
  DENIALS_MANUAL,
  type Denial,
  denialsOf,
  evidenceOf,
  heartbeatFinding,
  isRecent,
  refusedService,
  registrationFinding,
  remedyOf,
} from '../denials.ts'
import { type Check, reportsOf } from '../facts.ts'
import { firstLines, listOf } from '../wording.ts'
import { problemOf } from './tokens.ts'

const ADVICE = { Severity: 'info', Manual: DENIALS_MANUAL } as const
const REGISTRATIONS_MAX = 3
/** The operations by which other agents forward requests to a server. */
const FORWARDED = /^RPC |^gRPC \/(?:hashicorp\.consul\.internal|subscribe)\./
/** Those among them that this command never causes. A server cannot tell its other reads from an application's. */
const NEVER_OWN = /^RPC (?:KVS|Txn|Session|Agentless)\.|^RPC \w+\.\w*(?:Apply|[Rr]egister|Update|Set|Delete|Sign|Fire)$/
/** The job of `consul exec` with its default prefix, or one of an agent's results. */
const EXEC_KEY = /^_rexec\/[0-9a-f-]{36}\/(?:job$|[^/]+\/(?:ack|exit|out\/\w+)$)/

/** In `explains`: why this check fails has been found. */
export const checkKey = ({ Node, CheckID }: { Node: string; CheckID: string }): string => `(check) ${Node} ${CheckID}`

export const refusedHeartbeats: Check = function* (facts, explained) {
  const { failing, agents } = facts
  const down = failing?.services.filter(({ service }) => availabilityOfService(service) === 'down') ?? []
  const ofDownServices = new Set(down.flatMap(({ checks }) => checks.map(checkKey)))
  for (const { name, report } of reportsOf(facts)) {
    if (explained.has(name)) continue
    const denials = denialsOf(report)
    for (const check of failing?.failures.onNode(name, '') ?? []) {
      const finding = heartbeatFinding(check, denials)
      if (finding === undefined) continue
      // As for any failing check.
      const needsAttention = name === agents[0]?.name || ofDownServices.has(checkKey(check))
      yield {
        Severity: needsAttention ? 'warning' : 'info',
        Check: 'services',
        ...finding,
        explains: [checkKey(check)],
      }
    }
  }
}

const isJob = ({ Operation }: Denial) => Operation === EXEC_OPERATION
const isForwardedJob = ({ Operation, Missing }: Denial) =>
  Operation.startsWith('RPC KVS.') && Missing.some(({ Name }) => EXEC_KEY.test(Name))

/** The agents leave out the jobs that their token would allow by now. Of other agents, that is not known. */
export const refusedJobs: Check = function* (facts) {
  const denials = reportsOf(facts).flatMap(({ report }) => denialsOf(report).filter(isRecent))
  const own = denials.filter(isJob)
  const forwarded = denials.filter(isForwardedJob)
  const [first] = own
  if (first !== undefined) {
    yield {
      Severity: 'warning',
      Check: 'exec',
      Summary: `${listOf(own.map(({ Node }) => Node))} cannot run the jobs of "consul exec", because ACLs refuse the agent token: ${reasonOf(first)}.`,
      Evidence: firstLines(own.map((denial) => `${denial.Node}: ${evidenceOf(denial)}`)),
      Remedy: remedyOf(first, 'each agent'),
      Manual: DENIALS_MANUAL,
    }
  } else if (forwarded.length > 0) {
    yield {
      ...ADVICE,
      Check: 'exec',
      Summary: 'ACLs have recently refused agents the job of "consul exec", or the keys for its results.',
      Evidence: firstLines(forwarded.map((denial) => `${denial.Node}: ${evidenceOf(denial)}`)),
      Remedy:
        'If they should run such jobs, give their agent tokens this rule: key_prefix "_rexec/" { policy = "write" }',
    }
  }
}

/** The agent has tested its present tokens, which says more than a refusal from before they were set or granted. */
function isSettled({ Origin, Operation, Kind, Accessor, Missing }: Denial, { Tokens }: AgentReport): boolean {
  if (Operation === DNS_OPERATION) return Accessor !== Tokens.dns?.AccessorID && Accessor !== WITHHELD
  const isOfNode = Missing.some(({ Resource }) => Resource === 'node')
  return Origin === 'agent' && (Kind !== 'denied' || Accessor === ANONYMOUS_TOKEN_ID || isOfNode)
}

/** What else was refused at this agent, without what the checks of its tokens have reported. */
export const otherDenials: Check = function* ({ agents: [own], failing }, explained) {
  if (own?.report === undefined) return
  const { name, report } = own
  const isExplained = (denial: Denial) =>
    isJob(denial) ||
    isSettled(denial, report) ||
    isForwardedJob(denial) ||
    (failing !== undefined && explained.has(checkKey(denial))) ||
    (denial.Origin !== 'agent' && FORWARDED.test(denial.Operation) && !NEVER_OWN.test(denial.Operation))
  const denials = denialsOf(report).filter((denial) => isRecent(denial) && !isExplained(denial))
  const kindOf = (denial: Denial) => {
    if (denial.Origin === 'agent') return 'own'
    if (denial.Operation === DNS_OPERATION) return 'dns'
    return refusedService(denial) === undefined ? 'requests' : 'registrations'
  }
  const { own: calls = [], dns = [], registrations = [], requests = [] } = Object.groupBy(denials, kindOf)
  const { agent: agentToken, dns: dnsToken } = report.Tokens
  const advice = (Check: string, Summary: string, rows: Denial[], holder: string) => ({
    ...ADVICE,
    Check,
    Summary,
    Evidence: firstLines(rows.map(evidenceOf)),
    Remedy: `"consul acl denials" lists them all. For the first: ${remedyOf(rows[0]!, holder)}`,
  })
  if (calls.length > 0 && !(agentToken && problemOf(agentToken)) && report.DeniedServices.length === 0)
    yield advice('agent-token', `ACLs have recently refused calls that ${name} makes itself.`, calls, 'it')
  if (dns.length > 0 && !(dnsToken && problemOf(dnsToken)))
    yield advice('dns-token', `ACLs have recently emptied DNS answers of ${name}.`, dns, "the agent's DNS")
  const services = [...Map.groupBy(registrations, (denial) => refusedService(denial)!)]
  for (const [service, [latest]] of services.slice(0, REGISTRATIONS_MAX))
    yield { Severity: 'info', Check: 'requests', ...registrationFinding(latest!, service) }
  if (requests.length > 0)
    yield advice(
      'requests',
      `ACLs have recently refused requests at ${name}, which may be meant.`,
      requests,
      'the caller',
    )
}
