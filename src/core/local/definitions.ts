/** Normalizes service and check definitions for the registry: default IDs, and duplicates merged by ID. */
import { serviceCheckId } from '../../model/catalog/health.ts'
import type { LocalCheckRegistration, LocalServiceRegistration } from './messages.ts'

/** If two definitions have the same ID, the last wins and gets the checks of both. */
export function byId(services: readonly LocalServiceRegistration[]): Map<string, LocalServiceRegistration> {
  const found = new Map<string, LocalServiceRegistration>()
  for (const current of services) {
    const id = current.service.ID || current.service.Service
    const before = found.get(id)
    if (before === undefined) {
      found.set(id, current)
      continue
    }
    const checks = new Map([...namedChecks(id, before.checks), ...namedChecks(id, current.checks)])
    found.set(id, {
      ...current,
      checks: [...checks].map(([CheckID, registration]) => ({
        ...registration,
        check: { ...registration.check, CheckID },
      })),
    })
  }
  return found
}

/** A configured check, with the service whose definition contains it, if any. */
export interface DefinedCheck {
  registration: LocalCheckRegistration
  service?: string
}

/** All configured checks by ID. The last of duplicate IDs wins, even across services. */
export function definedChecks(
  services: ReadonlyMap<string, LocalServiceRegistration>,
  standalone: readonly LocalCheckRegistration[],
): Map<string, DefinedCheck> {
  const found = new Map<string, DefinedCheck>()
  for (const [service, { checks, token }] of services) {
    for (const [id, registration] of namedChecks(service, checks))
      found.set(id, { registration: { ...registration, token }, service })
  }
  for (const registration of standalone) found.set(registration.check.CheckID, { registration })
  return found
}

/** A service's checks by ID. The last of duplicate IDs wins. */
export function namedChecks(service: string, checks: LocalCheckRegistration[]): Map<string, LocalCheckRegistration> {
  return new Map(
    checks.map((registration, i) => [
      serviceCheckId(service, registration.check.CheckID, i, checks.length),
      registration,
    ]),
  )
}
