/** The health of services, instances and nodes, derived from their checks. */
import { unsyncedKindOf } from '../../model/catalog/unsynced-check.ts'
import type { UiNode, UiService } from '../index.ts'

export type Health = 'critical' | 'warning' | 'passing' | 'none'

export interface Counts {
  passing: number
  warning: number
  critical: number
}

interface Check {
  CheckID: string
  ServiceID: string
  Status: string
}

/** Worst first. */
export const HEALTHS: readonly Health[] = ['critical', 'warning', 'passing', 'none']

/** The check that the leader keeps in line with gossip. */
export const SERF_HEALTH = 'serfHealth'
export const NODE_MAINTENANCE = '_node_maintenance'
/** Followed by the instance's ID. */
export const SERVICE_MAINTENANCE = '_service_maintenance:'

export function healthOfCheck({ Status }: Pick<Check, 'Status'>): Health {
  return HEALTHS.find((health) => health === Status) ?? 'none'
}

export function isFailing({ Status }: Pick<Check, 'Status'>): boolean {
  return Status === 'critical' || Status === 'warning'
}

export function isMaintenance({ CheckID }: Pick<Check, 'CheckID'>): boolean {
  return CheckID === NODE_MAINTENANCE || (CheckID.startsWith(SERVICE_MAINTENANCE) && !unsyncedKindOf(CheckID))
}

/**
 * Leaves out maintenance, and the checks of what is in maintenance, since it may be stopped. A dead agent still counts.
 */
export function withoutMaintenance<T extends Check & { Node: string; PeerName?: string }>(checks: readonly T[]): T[] {
  const keyOf = ({ PeerName = '', Node }: T, serviceId: string) => `${PeerName}\0${Node}\0${serviceId}`
  const paused = new Set(checks.filter(isMaintenance).map((check) => keyOf(check, check.ServiceID)))
  const isPaused = (check: T) => paused.has(keyOf(check, '')) || paused.has(keyOf(check, check.ServiceID))
  return checks.filter((check) => paused.size === 0 || check.CheckID === SERF_HEALTH || !isPaused(check))
}

export function countChecks(checks: readonly Pick<Check, 'Status'>[]): Counts {
  const counts = { passing: 0, warning: 0, critical: 0 }
  for (const check of checks) {
    const health = healthOfCheck(check)
    if (health !== 'none') counts[health] += 1
  }
  return counts
}

export function worstOf({ passing, warning, critical }: Counts): Health {
  return critical > 0 ? 'critical' : warning > 0 ? 'warning' : passing > 0 ? 'passing' : 'none'
}

/** A summary counts the checks of the service's nodes and proxies too. */
export function countsOfService({ ChecksPassing, ChecksWarning, ChecksCritical }: UiService): Counts {
  return { passing: ChecksPassing, warning: ChecksWarning, critical: ChecksCritical }
}

export function healthOfService(service: UiService): Health {
  return worstOf(countsOfService(service))
}

const COUNT_MAX = 9999

/** A sort key that puts the most critical checks first, then the most warnings. All that is not failing ranks equal. */
export function rankOf({ warning, critical }: Counts): number {
  return -(Math.min(critical, COUNT_MAX) * (COUNT_MAX + 1) + Math.min(warning, COUNT_MAX))
}

/** Like `rankOf`, with maintenance between the failures and the rest. */
export function rankOfChecks(checks: readonly NodeCheck[]): number {
  return rankOf(countChecks(withoutMaintenance(checks))) || (checks.some(isMaintenance) ? -0.5 : 0)
}

/** Less than any `rankOf`. */
const RANK_STEP = (COUNT_MAX + 1) ** 2

/** A health, or the reason for a critical one if that is not a failing probe. */
export type Condition = Health | 'unreachable' | 'maintenance'

export function conditionOf(checks: readonly Check[]): Condition {
  const critical = checks.filter(({ Status }) => Status === 'critical')
  if (critical.some(({ CheckID }) => CheckID === SERF_HEALTH)) return 'unreachable'
  if (critical.some(isMaintenance)) return 'maintenance'
  return worstOf(countChecks(checks))
}

export interface NodeHealth {
  /** By the node's own checks. */
  condition: Condition
  /** By those of its services too. */
  worst: Health
  /** Instances, each together with its sidecar. */
  serviceCount: number
  /** Those with a failing check of their own or of their sidecar. */
  failingServices: number
  servicesHealth: Health
  /** Unreachable nodes first, then those with a critical check of their own, then the others by `rankOf`. */
  rank: number
}

/** A node of `/v1/internal/ui/nodes?brief`. It has its own checks and the failing ones of its services. */
export interface BriefNode extends Pick<UiNode, 'Node' | 'PeerName' | 'Address' | 'Meta'> {
  ServiceCount: number
  ServerPort?: number
  /** `InstanceID` is, for a sidecar's check, that of its instance. */
  Checks: { CheckID: string; Status: string; ServiceID?: string; InstanceID?: string }[]
  HasPassingCheck: boolean
}

type NodeCheck = Check & { Node: string; PeerName?: string }

export function checksOfBriefNode({ Node, PeerName = '', Checks }: BriefNode): NodeCheck[] {
  return Checks.map(({ CheckID, Status, ServiceID = '' }) => ({ Node, PeerName, CheckID, Status, ServiceID }))
}

export function healthOfBriefNode(node: BriefNode): NodeHealth {
  const owners = new Map(node.Checks.map(({ ServiceID = '', InstanceID = '' }) => [ServiceID, InstanceID]))
  const health = nodeHealth(checksOfBriefNode(node), owners, node.ServiceCount)
  return health.worst === 'none' && node.HasPassingCheck ? { ...health, worst: 'passing' } : health
}

export function healthOfNode({ Checks, Services }: Pick<UiNode, 'Checks' | 'Services'>): NodeHealth {
  const owners = new Map(Services.map((each) => [each.ID, each.Proxy?.DestinationServiceID || each.ID]))
  return nodeHealth(Checks, owners, new Set(owners.values()).size)
}

/** @param owners the instance that each service ID belongs to */
function nodeHealth(
  checks: readonly NodeCheck[],
  owners: ReadonlyMap<string, string>,
  serviceCount: number,
): NodeHealth {
  const counted = withoutMaintenance(checks)
  const ofServices = counted.filter(({ ServiceID }) => ServiceID !== '')
  const condition = conditionOf(checks.filter(({ ServiceID }) => ServiceID === ''))
  const counts = countChecks(counted)
  const steps = condition === 'unreachable' ? 2 : condition === 'critical' ? 1 : 0
  return {
    condition,
    worst: worstOf(counts),
    serviceCount,
    failingServices: new Set(ofServices.filter(isFailing).map(({ ServiceID }) => owners.get(ServiceID) ?? ServiceID))
      .size,
    servicesHealth: worstOf(countChecks(ofServices)),
    rank: rankOfChecks(checks) - steps * RANK_STEP,
  }
}

/**
 * The checks that decide `conditionOf`: those of an unreachable node are out of date, and its gossip status is all that
 * counts.
 */
export function causesOf<T extends Check>(checks: readonly T[]): readonly T[] {
  const gossip = checks.filter(({ CheckID, Status }) => CheckID === SERF_HEALTH && Status === 'critical')
  return gossip.length > 0 ? gossip : checks
}
