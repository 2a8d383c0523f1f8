/**
 * Prints a datacenter's status on one screen of 24 lines. Long lists and long lines are cut, and JSON has them whole.
 */

import { totalOf } from '../../../api/overview/availability.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { counted, escapeText } from '../../../cli/kv/display.ts'
import type { Paint } from '../../../cli/paint.ts'
import { oneLine } from '../finding.ts'
import { listOf, relativeTime } from '../wording.ts'
import { describeCopies, severityOfCopies } from './copies.ts'
import type { FailedCheck, Status } from './status.ts'
import { describeReleases } from './versions.ts'

const SCREEN_LINES = 24
const LABEL_WIDTH = 13
const TEXT_WIDTH = 120 - LABEL_WIDTH
/** The lines that each list may take below its first. */
const LINES_MAX = { servers: 3, federation: 3, services: 5, nodes: 3, versions: 5 }

type Row = [label: string, severity: Parameters<Paint>[0] | undefined, text: string, details?: string[]]

export function formatStatus(status: Status, nowMs: number, paint: Paint): string {
  const linesOf = (row: Row | undefined) => {
    if (row === undefined) return []
    const [label, severity, text, details = []] = row
    const first = label.padEnd(LABEL_WIDTH) + (severity === undefined ? fitted(text) : paint(severity, fitted(text)))
    return [first, ...details.map((line) => ' '.repeat(LABEL_WIDTH) + fitted(`  ${line}`))]
  }
  const lines = [
    leaderRow(status),
    serversRow(status, nowMs),
    federationRow(status),
    ...healthRows(status, nowMs),
    unsyncedRow(status),
    copiesRow(status, nowMs),
    ...upkeepRows(status, nowMs),
    clusterRow(status),
  ].flatMap(linesOf)
  const needsAttention = status.Status === 'critical' || status.Status === 'warning'
  const advice = needsAttention ? ['', 'For causes and remedies, run "consul doctor".'] : []
  const versions = linesOf(versionsRow(status, SCREEN_LINES - lines.length - advice.length))
  return [...lines, ...versions, ...advice].join('\n')
}

function fitted(text: string): string {
  const chars = [...escapeText(silentLog.secrets.redact(text).slice(0, 2 * TEXT_WIDTH))]
  return chars.length <= TEXT_WIDTH ? chars.join('') : `${chars.slice(0, TEXT_WIDTH - 3).join('')}...`
}

function firstOf(lines: readonly string[], max: number): string[] {
  return lines.length <= max ? [...lines] : [...lines.slice(0, max - 1), `and ${lines.length - max + 1} more`]
}

function clusterRow({ ClusterID, DataID }: Status): Row | undefined {
  if (!ClusterID && !DataID) return undefined
  return ['Cluster', undefined, (ClusterID ?? 'no ID') + (DataID ? `, with the data ${DataID}` : '')]
}

/** @param room the lines that the other rows have left, since failures matter more */
function versionsRow(status: Status, room: number): Row | undefined {
  if (status.Versions === undefined || room < 1) return undefined
  const [summary, details] = describeReleases(status.Versions)
  const text = isPartial(status) ? `${summary}, among those that could be read` : summary
  return ['Versions', undefined, text, room < 3 ? [] : firstOf(details, Math.min(room - 1, LINES_MAX.versions))]
}

/** Whether ACLs may hide nodes or services. */
function isPartial({ Unchecked }: Status): boolean {
  return Unchecked.some(({ Subject }) => Subject.includes('failing services'))
}

function leaderRow({ Leader, Unchecked }: Status): Row {
  if (Leader !== '') return ['Leader', undefined, Leader]
  const isUnknown = Unchecked.some(({ Subject }) => Subject === 'the datacenter')
  return ['Leader', 'critical', isUnknown ? 'unknown, because the agent gets no response from a server' : 'none']
}

function serversRow({ Servers }: Status, nowMs: number): Row | undefined {
  if (Servers === undefined) return undefined
  const { Status, Healthy, Total, FailureTolerance, Unhealthy, NonVoters, Missing, Different } = Servers
  const details = [
    ...Different.map((name) => `${name}: its state differs from that of the other servers`),
    ...Unhealthy.map(({ Name, Problem }) => `${Name}: ${Problem}`),
    ...NonVoters.map((name) => `${name}: not a voter yet`),
    ...Missing.map(
      ({ Name, RemovedAt, Problem }) =>
        `${Name}: missing; ${Problem?.Detail ?? 'it failed'}, and was removed ${relativeTime(RemovedAt, nowMs)}`,
    ),
  ]
  const text = `${Healthy} of ${Total} healthy, tolerating ${FailureTolerance === 0 ? 'no failure' : counted(FailureTolerance, 'failure')}`
  return [
    'Servers',
    Status === 'critical' || Status === 'warning' ? Status : 'passing',
    text,
    firstOf(details, LINES_MAX.servers),
  ]
}

function federationRow({ Federation }: Status): Row | undefined {
  if (Federation === undefined) return undefined
  const { Status, Primary, Datacenters, Problems } = Federation
  const [first, ...others] = Problems
  if (first === undefined)
    return ['Federation', Status, `reaches ${listOf(Datacenters.map(({ Name }) => Name))}; the primary is ${Primary}`]
  const details = [first.Effect, ...others.map(({ Cause }) => oneLine(Cause))]
  const severity = Status === 'passing' ? undefined : Status
  return ['Federation', severity, oneLine(first.Cause), firstOf(details, LINES_MAX.federation)]
}

function healthRows(status: Status, nowMs: number): Row[] {
  const { FailingServices, FailingNodes, Drains, IsTruncated } = status
  if (FailingServices === undefined || FailingNodes === undefined || Drains === undefined) return []
  const outputOf = ({ Name, Output }: FailedCheck) => oneLine(Output) || `the check "${Name}" has no output`
  const since = (time?: string) => (time === undefined ? '' : ` (${relativeTime(time, nowMs).replace(' ago', '')})`)
  const services = FailingServices.map(({ Name, Instances, Checks: [first] }) => {
    const count = Instances === undefined ? '' : `, ${Instances.Passing} of ${totalOf(Instances)} passing`
    return `${Name}${count}${first === undefined ? '' : `; on ${first.Node}${since(first.Since)}: ${outputOf(first)}`}`
  })
  const nodes = FailingNodes.map(
    ({ Name, Checks: [first] }) => `${Name}${since(first?.Since)}: ${first ? outputOf(first) : ''}`,
  )
  const row = (label: string, all: readonly { Status: string }[], lines: string[], max: number): Row => {
    if (all.length === 0)
      return isPartial(status)
        ? [label, undefined, 'none failing among those that could be read']
        : [label, 'passing', 'none failing']
    return [
      label,
      all.some(({ Status }) => Status === 'critical') ? 'critical' : 'warning',
      `${IsTruncated && all === FailingNodes ? 'at least ' : ''}${all.length} failing`,
      firstOf(lines, max),
    ]
  }
  const outOfService = (label: string, isDrain: boolean) => {
    const some = Drains.filter(({ DrainID }) => (DrainID !== undefined) === isDrain)
    const names = new Set(some.map(({ Node, ServiceID }) => (ServiceID === '' ? Node : `${ServiceID} on ${Node}`)))
    return names.size === 0 ? [] : [`${label}: ${listOf([...names])}`]
  }
  const drains = [...outOfService('drained', true), ...outOfService('in maintenance', false)]
  return [
    row('Services', FailingServices, services, LINES_MAX.services),
    row('Nodes', FailingNodes, nodes, LINES_MAX.nodes),
    ['Drains', undefined, drains.join('; ') || (isPartial(status) ? 'none among those that could be read' : 'none')],
  ]
}

function unsyncedRow({ Unsynced }: Status): Row | undefined {
  return Unsynced && ['Cannot sync', 'warning', listOf(Unsynced)]
}

function copiesRow({ ReplicatedKeys }: Status, nowMs: number): Row | undefined {
  if (ReplicatedKeys === undefined) return undefined
  const [text, details] = describeCopies(ReplicatedKeys, nowMs)
  return ['Replicated', severityOfCopies(ReplicatedKeys, nowMs), text, firstOf(details, 2)]
}

function upkeepRows(
  { Certificate, Backup, FailingPeerings = [], Unchecked }: Status,
  nowMs: number,
): (Row | undefined)[] {
  const backup =
    Backup &&
    `${Backup.Time === '' ? 'none has succeeded' : relativeTime(Backup.Time, nowMs)}${Backup.Error && `; failing: ${oneLine(Backup.Error)}`}`
  const isBackupKnown = !Unchecked.some(({ Subject }) => Subject === 'backups' || Subject === 'the datacenter')
  const reasons = [...new Set(Unchecked.map(({ Reason }) => Reason))].map((reason) => {
    return `${listOf(Unchecked.flatMap(({ Subject, Reason }) => (Reason === reason ? Subject : [])))}: ${reason}`
  })
  return [
    Certificate && [
      'Certificate',
      Certificate.Status,
      `${Certificate.Name} ${Date.parse(Certificate.NotAfter) > nowMs ? 'expires' : 'expired'} ${relativeTime(Certificate.NotAfter, nowMs)}`,
    ],
    isBackupKnown ? ['Last backup', Backup?.Status, backup ?? 'none scheduled'] : undefined,
    FailingPeerings.length > 0
      ? ['Peerings', FailingPeerings[0]!.Status, `failing: ${listOf(FailingPeerings.map(({ Name }) => Name))}`]
      : undefined,
    reasons.length > 0 ? ['Not checked', undefined, reasons[0]!, firstOf(reasons.slice(1), 2)] : undefined,
  ]
}
