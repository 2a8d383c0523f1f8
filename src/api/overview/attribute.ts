/** Turns a datacenter's failing checks into its failing services and nodes, for the web UI and `consul status`. */
import type { UiService } from '../index.ts'
import { type Verdict, worstVerdict } from './assess.ts'
import { availabilityOfService, rankOfService, severityOf } from './availability.ts'
import { type FailingCheck, Failures, isProxy, proxyFinder } from './failures.ts'
import { conditionOf, healthOfCheck, isMaintenance, withoutMaintenance } from './health.ts'

/** Selects instances, including those that fail only by a check of their node. */
export const FAILING_INSTANCES = 'Checks.Status == "critical" or Checks.Status == "warning"'

export interface FailingService {
  service: UiService
  checks: readonly FailingCheck[]
}

/** Separates failures from maintenance, and finds the services of each. Outages come first. */
export function attribute(reported: readonly FailingCheck[], isWhole: boolean, summaries: readonly UiService[]) {
  const proxiesOf = proxyFinder(summaries)
  const listed = summaries.filter((service) => !isProxy(service))
  const isFailing = (service: UiService) => severityOf(availabilityOfService(service)) !== undefined
  const withChecks =
    (of: Failures) =>
    (service: UiService): FailingService => ({ service, checks: of.ofService(service, proxiesOf(service)) })
  // The sidecar of an instance that was stopped for maintenance fails too.
  const idleProxies = new Set(
    listed
      .filter((service) => service.InstanceHealth?.Maintenance && !isFailing(service))
      .flatMap(proxiesOf)
      .map(({ PeerName = '', Name }) => `${PeerName}/${Name}`),
  )
  const unplanned = withoutMaintenance(reported).filter(
    (each) => !idleProxies.has(`${each.PeerName}/${each.ServiceName}`),
  )
  const failures = new Failures(unplanned, isWhole)
  const planned = new Failures(reported.filter(isMaintenance), isWhole)
  const paused =
    planned.checks.length === 0 ? [] : listed.map(withChecks(planned)).filter(({ checks }) => checks.length > 0)
  const isPaused = new Set(paused.map(({ service }) => service))
  const ownFirst = ({ checks }: FailingService) => (checks[0]?.ServiceID ? 0 : 1)
  const services = listed
    .filter(isFailing)
    .map(withChecks(failures))
    // Without counts of instances, maintenance looks critical in a summary.
    .filter(({ service, checks }) => checks.length > 0 || service.InstanceHealth || !isPaused.has(service))
    .sort((a, b) => rankOfService(a.service) - rankOfService(b.service) || ownFirst(a) - ownFirst(b))
  // A node may have several drains.
  const ofNodes = planned.checks.filter(({ ServiceID }) => ServiceID === '')
  const pausedNodes = [...new Map(ofNodes.map((check) => [`${check.PeerName}/${check.Node}`, check])).values()]
  const rank = (checks: FailingCheck[]) => ['unreachable', 'critical', 'warning'].indexOf(conditionOf(checks))
  const nodes = failures.nodes().sort((a, b) => rank(a) - rank(b))
  const verdict = worstVerdict([
    ...failures.checks.map((check) => healthOfCheck(check) as Verdict),
    // The list of checks may be cut short, and hold only maintenance.
    ...services.flatMap(({ service }) => severityOf(availabilityOfService(service)) ?? []),
  ])
  return { failures, services, nodes, verdict, maintenance: { planned, nodes: pausedNodes, services: paused } }
}
