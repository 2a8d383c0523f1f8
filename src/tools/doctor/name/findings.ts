/** Turns an explanation into findings, of which the first names the cause. */
import type { DnsExplanation, DnsGroup, DnsProblem, DnsReason } from '../../../api/index.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { causeOf, summarize } from '../check-causes.ts'
import { type Finding, type Severity, shell } from '../finding.ts'
import { listOf } from '../wording.ts'
import { instanceLines, REASON_TEXTS, tokenText } from './format.ts'
import type { Queried } from './host.ts'
import { isLocal } from './scope.ts'
import { type DnsTokenSupport, dnsTokenCommands } from './token-commands.ts'

const MANUAL = 'reference/doctor.md#why-a-name-has-this-answer'
const EVIDENCE_INSTANCES_MAX = 3
const TAGS_MAX = 20
const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'info']

/** A finding with defaults for its evidence and manual. */
type Draft = Omit<Finding, 'Severity' | 'Evidence' | 'Manual'> & Partial<Finding>

/** For each reason: its severity while other instances are in the answer, if it is a finding at all, and its remedy. */
const ADVICE: Record<Exclude<DnsReason, 'included'>, [Severity | undefined, string]> = {
  'failing-open': [
    'warning',
    'Repair the instances or their checks. If the name has the tag of a role, such as primary, add that to strict_tags.',
  ],
  outdated: ['warning', "If this lasts, check the agent's connection to the servers, and dns_config.use_cache."],
  'service-denied': ['warning', ''],
  'node-denied': ['warning', ''],
  denied: ['warning', ''],
  'not-synced': [
    'warning',
    'Register it with a token that has service:write, which for a configuration file is acl.tokens.config_file_service_registration. The log of the agent says why the sync fails.',
  ],
  drained: ['info', 'If the work is done, end the drain with "consul drain stop" and its ID, through any agent.'],
  'node-maintenance': ['info', "End the node's maintenance mode on its own agent."],
  'service-maintenance': ['info', "End the instance's maintenance mode on its own agent."],
  'node-check': ['warning', 'Repair the node, or start its agent.'],
  'service-check': ['warning', 'Repair the instance, or correct its check.'],
  warning: ['warning', 'Remove the cause of the warning, or turn off only_passing.'],
  'unusable-address': ['warning', 'Register it with an IP address or a host name, without a scheme or port.'],
  'not-yet-seen': ['warning', "If this lasts, check the agent's connection to the servers, and dns_config.use_cache."],
  'other-family': ['info', 'Ask for the other of A and AAAA, or add the tagged address lan_ipv4 or lan_ipv6.'],
  'host-name': ['info', 'Ask for SRV records, or register all instances with IP addresses.'],
  'not-selected': [undefined, 'Check proconsul.instance_selection.'],
  'query-filter': [undefined, "Compare the query's Tags, NodeMeta, ServiceMeta and OnlyPassing with the instances."],
  port: [undefined, 'Register the instances with that port in Ports, or correct the name.'],
  tag: [undefined, 'Register the instances with that tag, or correct the name. If it is conditional, check its probe.'],
}

/** @param knowsAddresses false if the agent's settings could not be read */
export function findingsOf(
  explanation: DnsExplanation,
  support: DnsTokenSupport = {},
  knowsAddresses = true,
): Finding[] {
  const { Agent, Problem, Error: error, Stale, Groups, Suggestion } = explanation
  const drafts: Draft[] = []
  if (knowsAddresses && Agent.Addresses.length === 0) {
    const Remedy = 'Set ports.dns, by default 8600, and restart the agent.'
    drafts.push({ Check: 'dns-disabled', Summary: 'This agent does not listen for DNS queries.', Remedy })
  }
  if (explanation.FailedOverTo !== undefined) {
    drafts.push({
      Severity: 'warning',
      Check: 'dns-failed-over',
      Summary: `${explanation.Name.slice(0, -1)} has failed over to ${explanation.FailedOverTo}, because no instance in ${Agent.Datacenter} is healthy.`,
      Remedy: `Repair or start an instance in ${Agent.Datacenter}. Lookups then return to it by themselves.`,
      Manual: 'reference/failover.md',
    })
  }
  if (Problem !== undefined) {
    const draft = problemFinding(Problem, explanation, support)
    drafts.push({ ...draft, Evidence: [...(draft.Evidence ?? []), ...(error === undefined ? [] : [error])] })
  } else if (Groups.length === 0 && explanation.MissingPermissions.length > 0) {
    const Summary = `This token may read nothing that ${explanation.Name} could refer to.`
    const Remedy = 'Set CONSUL_HTTP_TOKEN to a token that may read the service and its nodes.'
    drafts.push({ Severity: 'warning', Check: 'dns-not-visible', Summary, Remedy })
  }
  // These problems affect all instances alike.
  if (Problem !== 'unknown-token' && Problem !== 'inexpressible-name') {
    for (const draft of Groups.map((group) => groupFinding(group, explanation, support))) if (draft) drafts.push(draft)
  }
  if (Stale !== undefined) {
    const source = Stale.LastKnown ? 'the last known one, since no server responds' : 'from a server without a leader'
    drafts.push({
      Severity: 'warning',
      Check: 'dns-stale',
      Summary: `The answer may be out of date: it is ${source}.`,
      Evidence: [`It may be ${Math.ceil(Stale.AgeMs / 1000)} s old`],
      Remedy: 'Run "consul doctor" without a name to examine the servers.',
      Manual: `reference/dns.md#${Stale.LastKnown ? 'last-known-answers' : 'ttls-and-staleness'}`,
    })
  }
  const { Answer, Type } = explanation
  const inAnswer = countInAnswer(explanation)
  if (Answer !== undefined && Answer.Records > 0 && Answer.Records < inAnswer) {
    const Summary = `An answer has ${Answer.Records} ${Type} records for ${inAnswer} instances.`
    const Evidence = [
      'Instances with the same address share a record; a_record_limit and the size of a message limit the rest',
    ]
    drafts.push({
      Severity: 'info',
      Check: 'dns-limit',
      Summary,
      Evidence,
      Manual: 'reference/dns.md#size-and-truncation',
    })
  }
  const findings = drafts.map(complete).sort((a, b) => SEVERITIES.indexOf(a.Severity) - SEVERITIES.indexOf(b.Severity))
  const suggested = findings.find(({ Check }) => Check !== 'dns-disabled')
  if (Suggestion !== undefined && suggested !== undefined) {
    suggested.Remedy = `Did you mean ${escapeControls(Suggestion.slice(0, -1))}? ${suggested.Remedy ?? ''}`.trimEnd()
  }
  return findings
}

function complete({ Severity = 'critical', Check, Summary, Evidence = [], Manual = MANUAL, ...rest }: Draft): Finding {
  return { Severity, Check, Summary: escapeControls(Summary), Evidence: Evidence.map(escapeControls), ...rest, Manual }
}

const countInAnswer = ({ Groups }: DnsExplanation) =>
  Groups.reduce((sum, { InAnswer, Count }) => sum + (InAnswer ? Count : 0), 0)

function tokenRemedy(support: DnsTokenSupport): Pick<Finding, 'Remedy' | 'Commands' | 'Manual'> {
  const caveat =
    support.hasDnsToken === false
      ? ' It replaces the default token, which also serves HTTP requests without a token. Consul keeps it after a restart only with acl.enable_token_persistence.'
      : ''
  return {
    Remedy: `Give the agent a token for DNS that may read all services and nodes.${caveat}`,
    Commands: dnsTokenCommands(support),
    Manual: 'reference/dns.md#acl-token',
  }
}

function problemFinding(problem: DnsProblem, explanation: DnsExplanation, support: DnsTokenSupport): Draft {
  const { Name, Agent, Lookup } = explanation
  const { Kind, Target, Tag, Datacenter, Peer } = Lookup
  const name = { Check: `dns-${problem}`, Manual: 'reference/dns.md#names' }
  const token = { Check: 'dns-token', Evidence: Agent.Token ? [tokenText(Agent)] : [], ...tokenRemedy(support) }
  switch (problem) {
    case 'inexpressible-name': {
      const Summary =
        Tag === ''
          ? `DNS cannot express ${Name}, which has a special character, or a label that is empty or over 63 bytes.`
          : `DNS cannot express the service ${Tag}.${Target}, since it takes ${Tag} for a tag of the service ${Target}.`
      const Remedy =
        'Register the service under a name of letters, digits and dashes, or create a prepared query for it.'
      return { ...name, Summary, Remedy }
    }
    case 'outside-domain':
      return { ...name, Summary: `${Name} is not in this agent's domain, which is ${Agent.Domain}` }
    case 'invalid-name':
      return { ...name, Summary: `${Name} does not have the form of a name, such as NAME.service.${Agent.Domain}` }
    case 'unknown-datacenter': {
      const Remedy = `Correct the name, or federate that datacenter. A cluster peer is written as ${Datacenter}.peer.`
      return { ...name, Summary: `The servers know no datacenter ${Datacenter}.`, Remedy }
    }
    case 'unknown-token':
      return { ...token, Summary: 'The ACL token that DNS uses does not exist, so every lookup fails.' }
    case 'permission-denied':
      return { ...token, Summary: `The DNS token lacks ${Kind === 'node' ? 'node' : 'service'}:read for ${Target}.` }
    case 'lookup-failed': {
      const Remedy = 'Run "consul doctor" without a name to examine the servers.'
      return { Check: name.Check, Summary: `The lookup of ${Name} fails: ${explanation.Error}.`, Remedy }
    }
    case 'not-found': {
      const where = Peer === '' ? `in the datacenter ${Datacenter}` : `among what the peer ${Peer} exports`
      if (Kind === 'other') return { ...name, Summary: `There is no record for ${Name}` }
      const isEmptyQuery = Kind === 'query' && explanation.Error === undefined
      const subject = isEmptyQuery
        ? 'instance for the prepared query'
        : (SUBJECTS[Kind] ?? `${Kind} gateway for the service`)
      const Remedy = Peer === '' ? 'Correct the name, or register it.' : 'Correct the name, or export it from the peer.'
      return { ...name, Summary: `There is no ${subject} ${Target} ${where}.`, Remedy }
    }
  }
}

const SUBJECTS: Readonly<Record<string, string>> = {
  service: 'service',
  node: 'node',
  query: 'prepared query',
  connect: 'proxy or mesh-native instance of the service',
  'api-gateway': 'API gateway for the service',
  virtual: 'virtual IP for the service',
}

/** Why the critical checks of a group fail. A cause is given only if it holds for all its instances. */
function checkCauses({ Reason, Count, Instances }: DnsGroup): ReturnType<typeof summarize> {
  if (Reason !== 'service-check' && Reason !== 'node-check') return { remedies: [] }
  const critical = Instances.flatMap(({ Checks }) => Checks.filter(({ Status }) => Status === 'critical'))
  const { cause, remedies } = summarize(critical.map(causeOf))
  return Instances.length === Count ? { cause, remedies } : { remedies }
}

function groupFinding(group: DnsGroup, explanation: DnsExplanation, support: DnsTokenSupport): Draft | undefined {
  const { Reason, InAnswer, Count, Instances } = group
  const { Name, Agent, Groups, Lookup, Problem } = explanation
  if (Reason === 'included' || (Problem === 'permission-denied' && Reason.endsWith('denied'))) return undefined
  const [usual, usualRemedy] = ADVICE[Reason]
  const { cause, remedies } = checkCauses(group)
  const Remedy = remedies.join(' ') || usualRemedy
  // What the name does not ask for is the cause only if it asks for no instance at all.
  const isCause = countInAnswer(explanation) === 0 && (usual !== undefined || group === Groups[0])
  // Instances that the caller may not read could still be in the answer.
  const isCertain = Reason === 'service-denied' || explanation.MissingPermissions.every((each) => each === 'query:read')
  const Severity = !isCause ? usual : isCertain ? 'critical' : 'warning'
  if (Severity === undefined) return undefined
  const subject = Lookup.Kind === 'node' ? 'The node is' : Count === 1 ? '1 instance is' : `${Count} instances are`
  const Summary = `${subject} ${InAnswer ? 'in' : 'left out of'} ${Name.slice(0, -1)} ${REASON_TEXTS[Reason]}${cause ? `: ${cause}` : ''}.`
  const draft = { Severity, Summary, Evidence: instanceLines(group, EVIDENCE_INSTANCES_MAX) }
  if (Reason === 'tag' && explanation.Tags !== undefined)
    draft.Evidence.unshift(`The tags that exist: ${listOf(explanation.Tags, TAGS_MAX) || 'none'}`)
  if (Reason.endsWith('denied')) {
    return { ...draft, Check: 'dns-token', Evidence: [tokenText(Agent), ...draft.Evidence], ...tokenRemedy(support) }
  }
  const here =
    isLocal(Lookup, Agent) && Reason.endsWith('maintenance') ? Instances.filter(({ Node }) => Node === Agent.Node) : []
  const commands = here.map(({ ID }) =>
    Reason === 'node-maintenance' ? 'consul maint -disable' : shell`consul maint -disable -service=${ID}`,
  )
  return { ...draft, Check: `dns-${Reason}`, Remedy, ...(here.length > 0 && { Commands: [...new Set(commands)] }) }
}

/** Compares an explanation that was made without the agent's help with the agent's real response. */
export function differenceFinding(
  explanation: DnsExplanation,
  real: Queried,
  isTokenUnknown: boolean,
): Finding | undefined {
  const { Name, Type } = explanation
  const Evidence = [`${real.servers.join(', ')} was asked for ${Name} ${Type} and gave ${real.outcome}`]
  const hasInstances = countInAnswer(explanation) > 0
  if (real.code === undefined && explanation.Problem !== 'lookup-failed') {
    const Summary = "The agent's DNS port does not respond."
    return complete({ Check: 'dns-unreachable', Summary, Evidence, Manual: 'guides/ports.md' })
  }
  if (hasInstances ? real.code === 'NOERROR' : real.records.length === 0) return undefined
  if (hasInstances && isTokenUnknown) {
    const Summary = `${Name} has healthy instances but no answer, most likely because the DNS token may not read them.`
    return complete({ Check: 'dns-token', Summary, Evidence, ...tokenRemedy({}) })
  }
  const Summary = `The agent's real answer for ${Name} differs from what the catalog shows to this token.`
  return complete({ Severity: hasInstances ? 'critical' : 'warning', Check: 'dns-answer-differs', Summary, Evidence })
}
