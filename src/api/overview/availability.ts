/** How much of a service is available, by the health of its instances. */
import type { HealthCheck, UiService } from '../index.ts'
import { conditionOf, countsOfService, type Health, healthOfService, rankOf } from './health.ts'

export type InstanceHealth = NonNullable<UiService['InstanceHealth']>

export { WITH_INSTANCE_HEALTH } from '../endpoints/internal.ts'

/**
 * `down` and `degraded` have critical instances: without and with others that are still in DNS. With `sidecars`, DNS has
 * them all, and only their sidecars fail.
 */
export type Availability = Health | 'down' | 'degraded' | 'sidecars' | 'maintenance'

/**
 * @param byChecks the result if the counts are missing, or show nothing but healthy instances
 * @param bySidecar how many of the critical instances fail only by their sidecar
 */
export function availabilityOf(counts: InstanceHealth | undefined, byChecks: Health, bySidecar = 0): Availability {
  if (counts === undefined) return byChecks
  const { Passing, Warning, Critical, Maintenance } = counts
  if (Critical > 0 && Critical === bySidecar) return 'sidecars'
  if (Critical > 0) return Passing + Warning + bySidecar === 0 ? 'down' : 'degraded'
  if (Warning > 0) return 'warning'
  if (Maintenance > 0) return Passing === 0 ? 'maintenance' : 'passing'
  return byChecks
}

export function availabilityOfService(service: UiService): Availability {
  return availabilityOf(service.InstanceHealth, healthOfService(service), service.InstancesFailingBySidecar)
}

/** Whether it is one of the kinds of `critical`. */
export function isOutage(availability: string): availability is 'down' | 'degraded' | 'sidecars' {
  return availability === 'down' || availability === 'degraded' || availability === 'sidecars'
}

export function severityOf(availability: Availability): 'critical' | 'warning' | undefined {
  if (availability === 'warning') return 'warning'
  return isOutage(availability) || availability === 'critical' ? 'critical' : undefined
}

export function totalOf({ Passing, Warning, Critical, Maintenance }: InstanceHealth): number {
  return Passing + Warning + Critical + Maintenance
}

export function countInstances(instances: readonly { Checks: readonly HealthCheck[] }[]): InstanceHealth {
  const counts = { Passing: 0, Warning: 0, Critical: 0, Maintenance: 0 }
  for (const { Checks } of instances) counts[COUNTED_AS[conditionOf(Checks)]] += 1
  return counts
}

const COUNTED_AS = {
  passing: 'Passing',
  none: 'Passing',
  warning: 'Warning',
  critical: 'Critical',
  unreachable: 'Critical',
  maintenance: 'Maintenance',
} as const

const RANKS = { down: -10, degraded: -8, sidecars: -8, critical: -8, warning: -6, maintenance: -2, passing: 0, none: 0 }
/** For a service whose health is out of date: between warnings and maintenance. */
export const UNKNOWN_RANK = -4

/**
 * A sort key: outages first. Within a state, the smallest share of healthy instances, or else the most failing checks.
 */
export function rankOfService(service: UiService): number {
  const rank = RANKS[availabilityOfService(service)]
  const counts = service.InstanceHealth
  if (counts !== undefined) return rank - 1 + (totalOf(counts) === 0 ? 1 : counts.Passing / totalOf(counts))
  return rank - 1 + 1 / (1 - rankOf(countsOfService(service)))
}
