/** Finds in the history the instances that a name has lost, and those that are deregistered again and again. */
import type { Consul, DnsExplanation, HistoryEvent } from '../../../api/index.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { fold } from '../../../base/text/text.ts'
import { SERF_HEALTH } from '../../../model/catalog/health.ts'
import { PAGE_EVENTS_MAX } from '../../../model/catalog/history.ts'
import { detailsOf } from '../../../model/catalog/history-text.ts'
import { RECENT_MINUTES } from '../facts.ts'
import { type Finding, shell, type Unchecked } from '../finding.ts'
import { Reads } from '../status/read.ts'
import { firstLines, listOf, REMOVALS, relativeTime } from '../wording.ts'

const FILTER = 'Type == "instance-registered" or Type == "instance-deregistered"'
/** So many removals of one instance within an hour are more than a restart or a deployment. */
const REPEATS_MIN = 3
const HOUR_MS = 3_600_000
const REPEAT_REMEDY =
  'Find what removes it: a program that restarts, another instance with the same ID, or a job that cleans up.'

const RETURNED = [
  'its node left the cluster and has returned without it, as it does after its data_dir was emptied',
  'An agent keeps what was registered over HTTP only in its data_dir. Register it again, or restart the application that registers it. A service in a configuration file returns by itself.',
] as const
/** Each takes a request. */
const NODES_MAX = 5

const wentWithNode = ({ WithNode, Cause }: HistoryEvent) =>
  WithNode && (Cause === 'node-left' || Cause === 'node-reaped' || Cause === 'replaced')
const isRemoval = ({ Type }: HistoryEvent) => Type === 'instance-deregistered'
const nameOf = ({ ServiceID, Node }: HistoryEvent) => `${ServiceID} on ${Node}`

/** The service's latest registrations and removals, oldest first. There are none if the servers keep no history. */
export async function readRegistrations(
  consul: Consul,
  { Lookup, Problem, CatalogError, Stale }: DnsExplanation,
  signal: AbortSignal,
): Promise<{ events: HistoryEvent[]; returned?: ReadonlySet<string>; Unchecked: Unchecked[] }> {
  const isMissing = Problem === 'not-found'
  const wasRead = (Problem === undefined || isMissing) && CatalogError === undefined && Stale === undefined
  if (Lookup.Kind !== 'service' || Lookup.Peer !== '' || !wasRead) return { events: [], Unchecked: [] }
  const reads = new Reads()
  const page = consul.history.list({
    signal,
    datacenter: Lookup.Datacenter,
    service: Lookup.Target,
    filter: FILTER,
    limit: PAGE_EVENTS_MAX,
    ...(!isMissing && { since: '24h' }),
  })
  const events = (await reads.attempt("the service's history", 'service:read', page))?.value.Events ?? []
  const departed = isMissing ? [...new Set(events.filter(wentWithNode).map(({ Node }) => Node))].slice(-NODES_MAX) : []
  const health = Promise.all(
    departed.map((node) => consul.health.node(node, { signal, datacenter: Lookup.Datacenter })),
  )
  const checks = (await reads.attempt("the service's former nodes", 'node:read', health))?.flatMap(({ value }) => value)
  const alive = checks?.filter(({ CheckID, Status }) => CheckID === SERF_HEALTH && Status === 'passing')
  const returned = new Set(alive?.map(({ Node }) => fold(Node)))
  return { events: events.filter(({ Type }) => Type !== 'gap'), returned, Unchecked: reads.failures }
}

/**
 * Adds what the events explain. If that is why the service does not exist, it comes first.
 * @param returned the folded names of the service's former nodes that are alive again
 */
export function withRemovals(
  findings: readonly Finding[],
  { Lookup, Problem }: Pick<DnsExplanation, 'Lookup' | 'Problem'>,
  events: readonly HistoryEvent[],
  nowMs: number,
  returned?: ReadonlySet<string>,
): Finding[] {
  const isMissing = Problem === 'not-found'
  const ageOf = ({ Time }: HistoryEvent) => nowMs - Date.parse(Time)
  const repeated: HistoryEvent[] = []
  const gone: HistoryEvent[] = []
  for (const ofInstance of Map.groupBy(events, ({ Node, ServiceID }) => `${fold(Node)}/${ServiceID}`).values()) {
    const removals = ofInstance.filter((event) => isRemoval(event) && ageOf(event) < HOUR_MS)
    if (removals.length >= REPEATS_MIN) for (const removal of removals) repeated.push(removal)
    else if (isRemoval(ofInstance.at(-1)!)) gone.push(ofInstance.at(-1)!)
  }
  for (const list of [repeated, gone]) list.sort((a, b) => ageOf(a) - ageOf(b))

  const history = `"${shell`consul history -service=${Lookup.Target}`}" shows what happened.`
  const finding = (Check: string, summary: string, remedy: string, removals: HistoryEvent[]): Finding => ({
    Severity: isMissing ? 'critical' : 'info',
    Check,
    Summary: escapeControls(summary),
    Evidence: firstLines(
      removals.map((event) => `${nameOf(event)} was removed ${relativeTime(event.Time, nowMs)}: ${detailsOf(event)}`),
    ).map(escapeControls),
    Remedy: escapeControls(`${remedy} ${history}`),
    Manual: 'guides/history.md',
  })
  const added: Finding[] = []
  if (repeated.length > 0) {
    const [cause, remedy = REPEAT_REMEDY] = REMOVALS[repeated[0]!.Cause] ?? []
    const summary = `Something deregisters ${listOf(repeated.map(nameOf))} again and again: ${repeated.length} times in the last hour${cause ? `, most recently because ${cause}` : ''}.`
    const isOngoing = !isMissing && ageOf(repeated[0]!) < RECENT_MINUTES * 60_000
    added.push({
      ...finding('dns-removed-repeatedly', summary, remedy, repeated),
      ...(isOngoing && { Severity: 'warning' }),
    })
  }
  const kindOf = (event: HistoryEvent) =>
    wentWithNode(event) && returned?.has(fold(event.Node)) ? 'returned' : event.Cause
  for (const [kind, removals] of Map.groupBy(gone, kindOf)) {
    const [cause, remedy = 'If it should run, register it again.'] =
      kind === 'returned' ? RETURNED : (REMOVALS[kind] ?? [])
    // An ordinary deregistration matters only if it took the last instance.
    if (cause === undefined && !(isMissing && added.length === 0)) continue
    const summary = `${listOf(removals.map(nameOf))} ${removals.length === 1 ? 'was' : 'were'} deregistered${cause ? `, because ${cause}` : ''}.`
    added.push(finding('dns-removed', summary, remedy, removals))
  }
  if (!isMissing || added.length === 0) return [...findings, ...added]
  // The name is right, so the advice to correct it is not.
  return [...added, ...findings.filter(({ Check }) => Check !== 'dns-not-found')]
}
