/** The agent's services and checks, indexed for the planner. IDs ignore case, as they do in the catalog. */
import type { HealthCheck, NodeService } from '../../../api/index.ts'
import { type Marks, marksOf, probeCheckId, stateCheckId } from './marks.ts'

export interface Registration {
  service: NodeService
  marks: Marks
  stateCheck: HealthCheck | undefined
  probe: HealthCheck | undefined
  /** Those that others have added, such as for maintenance. */
  otherChecks: HealthCheck[]
}

export interface Registered {
  /** By ID in lower case. */
  byId: ReadonlyMap<string, Registration>
  /** For each check ID in lower case, the ID of its service in lower case; "" for a check of the node. */
  checkOwners: ReadonlyMap<string, string>
}

export function indexRegistered(services: readonly NodeService[], checks: readonly HealthCheck[]): Registered {
  const byId = new Map<string, Registration>()
  for (const service of services) {
    const marks = marksOf(service)
    byId.set(service.ID.toLowerCase(), { service, marks, stateCheck: undefined, probe: undefined, otherChecks: [] })
  }
  const checkOwners = new Map<string, string>()
  for (const check of checks) {
    const { CheckID, ServiceID } = check
    checkOwners.set(CheckID.toLowerCase(), ServiceID.toLowerCase())
    const registration = byId.get(ServiceID.toLowerCase())
    if (registration === undefined) continue
    if (CheckID === stateCheckId(ServiceID)) registration.stateCheck = check
    else if (CheckID === probeCheckId(ServiceID)) registration.probe = check
    else registration.otherChecks.push(check)
  }
  return { byId, checkOwners }
}
