/**
 * When the leader gives an instance an unsynced check, and when it removes one. Gossip only brings forward what a
 * successful sync would do, so an instance has no such check unless a row applies. Source: docs/internals/anti-entropy.md.
 */
import { type DecisionTable, decide } from '../../base/data/decision-table.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { isCommonRole } from '../../model/catalog/roles.ts'
import { UNSYNCED_KINDS, type UnsyncedKind } from '../../model/catalog/unsynced-check.ts'
import { statements, type UnsyncedReport } from '../../model/cluster/unsynced-report.ts'

/** `unchecked` means that a check or a probe has had no result yet. */
export type Health = 'fine' | 'unchecked' | 'critical'
const WORST_FIRST = ['critical', 'unchecked'] as const

/** What an agent says of one instance in the catalog. Its node's maintenance and checks count too. */
export interface Reported {
  /** `unknown`: the agent does not have it, but a sync might leave it, since someone else may have registered it. */
  registration: 'held' | 'denied' | 'unknown'
  isInMaintenance: boolean
  /** `disputed`: the agent lacks a tag, and cannot tell since its start whether its tags or the catalog's are newer. */
  role: 'held' | 'lost' | 'disputed'
  health: Health
}

export interface Situation extends Reported {
  /** By the instance's own checks that the agent has synced. Those of its node may recover before a report counts. */
  catalog: 'maintenance' | 'critical' | 'passing'
  /** The report names a check as failing that the catalog shows as healthy. */
  hasUnsyncedFailure: boolean
  /** The unsynced check that the instance has. */
  existing: UnsyncedKind | 'none'
  /** The node is alive again, and the catalog still has it as failed. */
  isReturning: boolean
  /** The report had no room for some instances, so it does not show that this one has recovered. */
  isReportPartial: boolean
}

export type Reason = 'deregistered' | 'maintenance' | 'lost-role' | 'critical' | 'unchecked'
/** With a reason, the instance gets the check for it. */
export type Outcome = Reason | 'keep' | 'remove'

const RULES: DecisionTable<Outcome, Situation> = [
  // A dead instance must not return when its maintenance ends.
  ['critical', { catalog: 'maintenance', hasUnsyncedFailure: true }],
  // It is out of discovery already, even for those who fail open.
  ['remove', { catalog: 'maintenance' }],

  ['deregistered', { registration: 'denied' }],
  ['maintenance', { isInMaintenance: true }],
  ['lost-role', { role: 'lost' }],

  // A restart of the agent must not bring back what it has reported before.
  ['keep', { existing: 'excluded', registration: 'unknown' }],
  ['keep', { existing: 'excluded', role: 'disputed' }],
  ['keep', { existing: UNSYNCED_KINDS, health: 'unchecked' }],

  ['critical', { catalog: 'passing', health: 'critical' }],
  ['critical', { hasUnsyncedFailure: true }],
  // Without a result, an instance stays as it is: in discovery after a quick restart, and out after a failure.
  ['unchecked', { catalog: 'passing', health: 'unchecked', isReturning: true }],

  ['keep', { isReportPartial: true }],
]

/** What an agent says of its node, and the catalog does not show yet. */
export type NodeReported = Pick<Reported, 'isInMaintenance' | 'health'>

export function decideOutcome(situation: Situation): Outcome {
  return decide(RULES, situation) ?? 'remove'
}

/** What an agent says of every instance until its first sync or report. */
export const AT_START: Reported = { registration: 'held', isInMaintenance: false, role: 'held', health: 'unchecked' }

/** @param checkIds the node's own checks in the catalog. Without any, there is none that could fail. */
export function nodeReportedOf(
  report: UnsyncedReport,
  checkIds: readonly string[],
  catalog: Situation['catalog'],
): NodeReported {
  const { isInMaintenance, health } = ownHealthOf(report, '', checkIds)
  const mayBeListedAsPassing = checkIds.length > 0 && catalog === 'passing'
  return {
    isInMaintenance: catalog !== 'maintenance' && isInMaintenance,
    health: mayBeListedAsPassing ? health : 'fine',
  }
}

/** @param checkIds the instance's checks in the catalog */
export function reportedOf(
  report: UnsyncedReport,
  service: NodeService,
  checkIds: readonly string[],
  ofNode: NodeReported,
): Reported {
  const { refutes } = report
  const { ID } = service
  const own = ownHealthOf(report, ID, checkIds)
  const registered = statements.registered(ID, service.Service)
  const isUnknown = refutes(registered)
  const registration = isUnknown ? 'unknown' : 'held'
  const ofUnknown = isUnknown && refutes(statements.knowsCatalog) ? 'unchecked' : 'fine'
  const healths = [ofNode.health, ofUnknown, own.health]
  return {
    registration: denialsOf(report, ID)(registered) ? 'denied' : registration,
    isInMaintenance: own.isInMaintenance || ofNode.isInMaintenance,
    role: isUnknown ? 'held' : roleIn(report, service),
    health: WORST_FIRST.find((health) => healths.includes(health)) ?? 'fine',
  }
}

/** Of an instance without its node, or for "" of the node. */
export function ownHealthOf(report: UnsyncedReport, id: string, checkIds: readonly string[]): NodeReported {
  const denies = denialsOf(report, id)
  return { isInMaintenance: denies(statements.inService(id)), health: healthIn(report, denies, id, checkIds) }
}

/** The filter refutes everything about a row that is not the agent's, so it counts only if a sync would remove that. */
function denialsOf({ refutes, lists }: UnsyncedReport, id: string): (statement: string) => boolean {
  return id === '' || refutes(statements.keepsUnknownRows) ? refutes : lists
}

function healthIn(
  { lists }: UnsyncedReport,
  denies: (statement: string) => boolean,
  id: string,
  checkIds: readonly string[],
): Health {
  if (denies(statements.notCritical(id)) || checkIds.map(statements.checkPasses).some(lists)) return 'critical'
  return denies(statements.checked(id)) || checkIds.map(statements.checkHasResult).some(lists) ? 'unchecked' : 'fine'
}

/** Only the agent's `EnableTagOverride` counts: a tool that sets tags through the catalog may have dropped the row's. */
function roleIn({ refutes, lists }: UnsyncedReport, { ID, Tags }: NodeService): Reported['role'] {
  const absent = (Tags ?? []).filter((tag) => refutes(statements.tagged(ID, tag)))
  if (absent.some((tag) => lists(statements.tagged(ID, tag)))) return 'lost'
  if (refutes(statements.tagsOverridden(ID))) return absent.some(isCommonRole) ? 'lost' : 'held'
  return absent.length > 0 && refutes(statements.knowsCatalog) ? 'disputed' : 'held'
}
