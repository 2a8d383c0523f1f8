/** A check is critical until its first result. These functions tell that state from a failure. */
import type { UiService } from '../../../src/api/index.ts'
import { type Availability, availabilityOfService } from '../../../src/api/overview/availability.ts'
import { type Condition, conditionOf, isMaintenance, SERF_HEALTH } from '../../../src/api/overview/health.ts'
import { awaitsFirstResult, type StoredCheck as Stored } from '../../../src/model/catalog/starting.ts'

interface Check {
  CheckID: string
  ServiceID: string
  Status: string
  Output: string
}

type StoredCheck = Check & Stored

interface Change extends Check {
  Node: string
  PeerName: string
  Previous: string
}

const hasNoResult = (check: Check) =>
  check.Status === 'critical' && check.Output === '' && check.CheckID !== SERF_HEALTH && !isMaintenance(check)

const isStarting = (check: StoredCheck) => hasNoResult(check) && awaitsFirstResult(check)

export function conditionOrStarting(checks: readonly StoredCheck[]): Condition | 'starting' {
  const critical = checks.filter(({ Status }) => Status === 'critical')
  return critical.length > 0 && critical.every(isStarting) ? 'starting' : conditionOf(checks)
}

/** A service is starting if all its critical instances are. Consul's servers do not count those. */
export function availabilityOrStarting(service: UiService): Availability | 'starting' {
  const { InstanceHealth, InstancesStarting = 0 } = service
  return InstancesStarting > 0 && InstancesStarting === InstanceHealth?.Critical
    ? 'starting'
    : availabilityOfService(service)
}

/** The registration of a check without a result, or the pass that follows it. */
export type StartPhase = 'starting' | 'first-pass'

/** @param changes oldest first */
export function startPhases<T extends Change>(changes: readonly T[]): Map<T, StartPhase> {
  const phases = new Map<T, StartPhase>()
  const starting = new Set<string>()
  for (const change of changes) {
    const key = `${change.PeerName}\0${change.Node}\0${change.CheckID}`
    if (starting.delete(key) && change.Status === 'passing') phases.set(change, 'first-pass')
    if (change.Previous === '' && hasNoResult(change)) {
      phases.set(change, 'starting')
      starting.add(key)
    }
  }
  return phases
}
