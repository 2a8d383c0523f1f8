/** Normalizes service and check definitions for the registry: default IDs and fields, and duplicates merged by ID. */
import type { NodeService, ServiceAddress } from '../../model/catalog/catalog.ts'
import { type HealthCheck, serviceCheckId } from '../../model/catalog/health.ts'
import { withDefaultPort } from '../../model/catalog/service-ports.ts'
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

export function checkOfService(check: HealthCheck, CheckID: string, service: NodeService): HealthCheck {
  return ofService({ ...check, CheckID, Name: check.Name || `Service '${service.Service}' check` }, service)
}

export function ofService(check: HealthCheck, service: NodeService): HealthCheck {
  return { ...check, ServiceID: service.ID, ServiceName: service.Service, ServiceTags: service.Tags }
}

/** Fills in the fields that a registration may omit. Source: agent/agent.go (validateService, addServiceInternal). */
export function withServiceDefaults(given: NodeService): NodeService {
  const service = withDefaultPort(given)
  return {
    ...service,
    ID: service.ID || service.Service,
    Weights: service.Weights ?? { Passing: 1, Warning: 1 },
    TaggedAddresses: taggedAddresses(service),
  }
}

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)(?:\.(?!$)|$)){4}$/
const IPV6 = /^(?=[^:]*:[^:]*:)[0-9a-f:]+(?:\d\.\d+\.\d+\.\d+)?$/i

/** If the service's address is an IP, adds it as the default LAN and WAN tagged address of its family. */
function taggedAddresses({ Address, Port, TaggedAddresses }: NodeService): Record<string, ServiceAddress> {
  const family = IPV4.test(Address) ? 'ipv4' : IPV6.test(Address) ? 'ipv6' : undefined
  if (family === undefined) return TaggedAddresses ?? {}
  const own = { Address, Port }
  return { [`lan_${family}`]: own, [`wan_${family}`]: own, ...TaggedAddresses }
}
