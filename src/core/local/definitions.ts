/** Normalizes service and check definitions for the registry: default IDs and fields, and duplicates merged by ID. */
import type { NodeService, ServiceAddress } from '../../model/catalog.ts'
import { type HealthCheck, serviceCheckId } from '../../model/health.ts'
import type { LocalCheckRegistration, LocalServiceRegistration } from './messages.ts'

/** Of two definitions with the same id the last one counts, with the checks of both. */
export function byId(services: readonly LocalServiceRegistration[]): Map<string, LocalServiceRegistration> {
  const found = new Map<string, LocalServiceRegistration>()
  for (const one of services) {
    const id = one.service.ID || one.service.Service
    const before = found.get(id)
    if (before === undefined) {
      found.set(id, one)
      continue
    }
    const checks = new Map([...namedChecks(id, before.checks), ...namedChecks(id, one.checks)])
    found.set(id, {
      ...one,
      checks: [...checks].map(([CheckID, given]) => ({ ...given, check: { ...given.check, CheckID } })),
    })
  }
  return found
}

/** A check of the configuration, with the service in whose definition it stands, if any. */
export interface DefinedCheck {
  given: LocalCheckRegistration
  service?: string
}

/** Every check of the configuration by its id. Of two with the same id the last one counts, whichever service it is of. */
export function definedChecks(
  services: ReadonlyMap<string, LocalServiceRegistration>,
  sole: readonly LocalCheckRegistration[],
): Map<string, DefinedCheck> {
  const found = new Map<string, DefinedCheck>()
  for (const [service, { checks, token }] of services) {
    for (const [id, given] of namedChecks(service, checks)) found.set(id, { given: { ...given, token }, service })
  }
  for (const given of sole) found.set(given.check.CheckID, { given })
  return found
}

/** A service's checks by their ids. Of two with the same id, the last one counts. */
export function namedChecks(service: string, checks: LocalCheckRegistration[]): Map<string, LocalCheckRegistration> {
  return new Map(checks.map((given, i) => [serviceCheckId(service, given.check.CheckID, i, checks.length), given]))
}

export function checkOfService(check: HealthCheck, CheckID: string, service: NodeService): HealthCheck {
  return ofService({ ...check, CheckID, Name: check.Name || `Service '${service.Service}' check` }, service)
}

export function ofService(check: HealthCheck, service: NodeService): HealthCheck {
  return { ...check, ServiceID: service.ID, ServiceName: service.Service, ServiceTags: service.Tags }
}

/** With all that a registration may leave out. Source: agent/agent.go (validateService, addServiceInternal). */
export function completed(service: NodeService): NodeService {
  return {
    ...service,
    ID: service.ID || service.Service,
    Weights: service.Weights ?? { Passing: 1, Warning: 1 },
    TaggedAddresses: taggedAddresses(service),
  }
}

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)(?:\.(?!$)|$)){4}$/
const IPV6 = /^(?=.*:.*:)[0-9a-f:]+(?:\d+\.\d+\.\d+\.\d+)?$/i

/** A service with an IP address of its own is also known by it under that family's tags. */
function taggedAddresses({ Address, Port, TaggedAddresses }: NodeService): Record<string, ServiceAddress> {
  const family = IPV4.test(Address) ? 'ipv4' : IPV6.test(Address) ? 'ipv6' : undefined
  if (family === undefined) return TaggedAddresses ?? {}
  const own = { Address, Port }
  return { [`lan_${family}`]: own, [`wan_${family}`]: own, ...TaggedAddresses }
}
