/** Compares the agent's members, services and checks with the catalog, and reads in the history how they came to agree. */

import type { HistoryEvent, NodeService } from '../../../api/index.ts'
import { SERF_HEALTH } from '../../../model/catalog/health.ts'
import { isFirstFailure } from '../../../model/catalog/history.ts'
import { SERVICE_RESTORED } from '../../../model/cluster/diagnostics.ts'
import {
  type Check,
  type Facts,
  isAlive,
  lasting,
  RECENT_MINUTES,
  reportsOf,
  seesAllMembers,
  statusOf,
  THIS_AGENT,
} from '../facts.ts'
import { oneLine, shell } from '../finding.ts'
import { firstLines, listOf, REMOVALS, relativeTime, USE_THE_AGENT } from '../wording.ts'

const COMMON = {
  Severity: 'warning',
  Check: 'catalog',
  Manual: 'guides/troubleshooting.md#my-service-is-not-in-dns',
} as const
const DEREGISTER_THERE =
  'To remove a service, run "consul services deregister -id=ID" at its own agent, or take it out of that agent\'s configuration files.'

/** An agent without ACLs shows everything, also what the servers hide from the token. */
const areComparable = ({ failing, agents: [own] }: Facts) =>
  failing?.isComplete === true || own?.DebugConfig.ACLsEnabled === true

function* nodeDifferences(facts: Facts) {
  const { nodes, members } = facts
  if (nodes === undefined || members === undefined || !areComparable(facts)) return
  const nodeOf = new Map(nodes.map((node) => [node.Node.toLowerCase(), node]))
  const alive = members.filter(isAlive)
  for (const { Name: name, Addr, Tags } of alive) {
    const node = nodeOf.get(name.toLowerCase())
    const has = (what: string) => ({ name, line: `${name} is a live member at ${Addr}, while the catalog has ${what}` })
    if (node === undefined) yield has('no such node')
    else if (node.ID && Tags.id && node.ID !== Tags.id) yield has('its name with another node ID')
    else if (node.Address !== Addr) yield has(`it at ${node.Address}`)
    else if (node.health !== 'passing') yield has(node.health ? 'it as failed' : `it without ${SERF_HEALTH}`)
  }
  const statuses = new Map([...members, ...alive].map((member) => [member.Name.toLowerCase(), statusOf(member)]))
  for (const { Node: name, health } of nodes) {
    const status = statuses.get(name.toLowerCase())
    if (health !== 'passing' || status === 'alive' || (status === undefined && !seesAllMembers(facts))) continue
    yield {
      name,
      line: `${name} is ${status ? `listed as ${status}` : 'no member'}, while the catalog has it as alive`,
    }
  }
}

export const nodes: Check = function* (facts, explained) {
  const found = lasting(facts, nodeDifferences).filter(({ name }) => !explained.has(name))
  if (found.length === 0 || explained.has(THIS_AGENT)) return
  const names = found.map(({ name }) => name)
  yield {
    ...COMMON,
    Summary: names.length === 1 ? `${found[0]!.line}.` : `The members and the catalog disagree about ${listOf(names)}.`,
    Evidence: names.length === 1 ? [] : firstLines(found.map(({ line }) => line)),
    Remedy:
      'The leader corrects the catalog within two minutes, as after a restore. If it lasts, compare "consul members" here and on the leader, and check that no other agent or program registers that node name.',
    explains: names,
    mayPass: true,
  }
}

type Kind = 'missing' | 'different' | 'foreign'

function* registrationDifferences(facts: Facts): Iterable<{ kind: Kind; subject: string; detail?: string }> {
  const {
    registered,
    listed,
    members,
    agents: [own],
  } = facts
  const seesNode = members?.some(({ Name }) => Name === own?.name)
  if (registered === undefined || listed === undefined || !seesNode || !areComparable(facts)) return
  const services = new Map(listed.services.map((service) => [service.ID, service]))
  const checks = new Map(listed.checks.map((check) => [check.CheckID, check]))
  for (const ours of registered.services) {
    const [subject, theirs] = [`the service ${ours.ID}`, services.get(ours.ID)]
    const fields = theirs && differingFields(ours, theirs)
    if (fields === undefined) yield { kind: 'missing', subject }
    else if (fields.length > 0) yield { kind: 'different', subject, detail: `differs in ${listOf(fields)}` }
  }
  for (const { CheckID, ServiceID, Status } of registered.checks) {
    const [subject, theirs] = [`the check ${CheckID}`, checks.get(CheckID)?.Status]
    if (theirs === Status || (ServiceID && !services.has(ServiceID))) continue
    yield theirs
      ? { kind: 'different', subject, detail: `is ${Status} at the agent, and ${theirs} in the catalog` }
      : { kind: 'missing', subject }
  }
  const ids = new Set(['consul', ...registered.services.map(({ ID }) => ID)])
  for (const id of services.keys()) if (!ids.has(id)) yield { kind: 'foreign', subject: `the service ${id}` }
}

function differingFields(ours: NodeService, theirs: NodeService): string[] {
  const fields = ['Service', 'Address', 'Port', ...(ours.EnableTagOverride ? [] : (['Tags'] as const))] as const
  return fields.filter((field) => String(ours[field] || '') !== String(theirs[field] || ''))
}

const SYNC_FAILURE = /^(?:Syncing|Deregistering) .* failed|registration (?:refused|blocked)|^failed to sync/
/** A sync that fails is repeated within this time. */
const SYNC_MS = 150_000

export const registrations: Check = function* (facts, explained) {
  const [own] = facts.agents
  if (own === undefined || explained.has(own.name) || explained.has(THIS_AGENT) || own.report?.DeniedServices.length)
    return
  const failure = own.report?.Log.find(({ Message, AgeMs }) => SYNC_FAILURE.test(Message) && AgeMs < SYNC_MS)
  const logged = failure ? [`the agent has logged: ${oneLine(`${failure.Message} ${failure.Fields.error ?? ''}`)}`] : []
  for (const [kind, found] of Map.groupBy(lasting(facts, registrationDifferences), ({ kind }) => kind)) {
    const subjects = listOf(found.map(({ subject }) => subject))
    const [Summary, usual] = {
      missing: [
        `The agent ${own.name} has ${subjects}, which the catalog lacks until the agent syncs it.`,
        `That is usual just after a restore. An agent also undoes a deregistration through the catalog. ${DEREGISTER_THERE}`,
      ],
      different: [
        `The agent ${own.name} and the catalog disagree about ${subjects}.`,
        'An agent undoes changes through the catalog, so make them at the agent. For tags, there is enable_tag_override.',
      ],
      foreign: [
        `The catalog has ${subjects} on ${own.name}, whose agent does not know it and so removes it.`,
        USE_THE_AGENT,
      ],
    }[kind] as [string, string]
    yield {
      ...COMMON,
      Summary,
      Evidence: [
        ...firstLines(found.flatMap(({ subject, detail }) => (detail ? `${subject} ${detail}` : []))),
        ...logged,
      ],
      Remedy: failure
        ? 'Remove the cause of that error. The agent then syncs by itself.'
        : `${usual} If the difference lasts, the agent's log says why it cannot sync.`,
      mayPass: true,
    }
  }
}

const removalText = ({ ServiceID, Node, Time }: HistoryEvent, nowMs: number) =>
  `${ServiceID} on ${Node} was removed ${relativeTime(Time, nowMs)}`

/** Differences that an agent has already ended, perhaps against the operator's intention. */
export const undoneChanges: Check = function* (facts) {
  const { events = [], serviceNames, nowMs } = facts
  if (serviceNames === undefined) return
  const present = new Set(serviceNames)
  // Within a gap, as at a restore, the instance may have gone again for another reason.
  const sinceGap = events.slice(events.findLastIndex(({ Type }) => Type === 'gap') + 1)
  const removals = sinceGap.filter(({ Type }) => Type === 'instance-deregistered')
  const latest = [...new Map(removals.map((event) => [event.ServiceName, event])).values()]
  const gone = latest.filter(({ ServiceName }) => !present.has(ServiceName))
  const ending = `This finding ends ${RECENT_MINUTES} minutes after the removal.`
  for (const [Cause, found] of Map.groupBy(gone, ({ Cause }) => Cause)) {
    const [cause, remedy] = REMOVALS[Cause] ?? []
    if (cause === undefined) continue
    yield {
      ...COMMON,
      Check: 'service-removed',
      Summary: `The last instance of ${listOf(found.map(({ ServiceName }) => ServiceName))} was removed, because ${cause}.`,
      Evidence: firstLines(found.map((event) => removalText(event, nowMs))),
      Remedy: `${remedy} "${shell`consul history -service=${found[0]!.ServiceName}`}" shows what happened. ${ending}`,
    }
  }
  for (const { name, report } of reportsOf(facts)) {
    const restored = report.Log.find(({ Message }) => Message === SERVICE_RESTORED)
    const removal = removals.findLast(({ Node, ServiceID }) => Node === name && ServiceID === restored?.Fields.service)
    if (
      restored === undefined ||
      removal?.Cause !== 'request' ||
      Date.parse(removal.Time) > report.Time - restored.AgeMs
    )
      continue
    yield {
      ...COMMON,
      Summary: `${removal.ServiceID} was deregistered through the catalog, and has returned because the agent ${name} still has it.`,
      Evidence: [removalText(removal, nowMs)],
      Remedy: `${DEREGISTER_THERE} ${ending}`,
    }
  }
}

/** More than a rolling restart causes. */
const [FAILURES_MIN, ELECTIONS_MIN] = [3, 6]

/** Trouble that comes and goes may be absent at this moment. An operator's restarts look the same, so it is advice. */
export const flapping: Check = function* ({ events = [] }) {
  const failures = events.filter(
    (each) => each.Type === 'health' && !isFirstFailure(each) && (each.Status === 'critical' || each.Repeats > 0),
  )
  const names = [...Map.groupBy(failures, ({ Node }) => Node)]
    .filter(([, some]) => some.length >= FAILURES_MIN || some.some(({ Repeats }) => Repeats > 0))
    .map(([name]) => name)
  const elections = events.filter(({ Type }) => Type === 'leader').length
  const summaries = [
    ...(names.length > 0 ? [`${listOf(names)} failed and returned repeatedly`] : []),
    ...(elections >= ELECTIONS_MIN ? [`The servers elected a leader ${elections} times`] : []),
  ]
  for (const summary of summaries) {
    yield {
      Severity: 'info',
      Check: 'flapping',
      Summary: `${summary} in the last ${RECENT_MINUTES} minutes.`,
      Evidence: [],
      Remedy:
        'Unless they were restarted, check the CPU load and the disks of those machines, and that all agents reach their TCP and UDP port 8301.',
      Manual: 'guides/sizing.md#cpu',
    }
  }
}
