/** This node's rows in the catalog, as far as anti-entropy has read or written them. As there, IDs ignore case. */
import { fold } from '../../base/text/text.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'

export const PASSING = 0
export const CRITICAL = 2

export function severity({ Status }: HealthCheck): number {
  if (Status === 'passing') return PASSING
  return Status === 'warning' ? 1 : CRITICAL
}

export function worst(checks: Iterable<HealthCheck>): number {
  let found = PASSING
  for (const check of checks) found = Math.max(found, severity(check))
  return found
}

export class Listed {
  /** Whether a read has shown the node, and with it all its own checks. */
  #hasAllNodeChecks = false
  /** Whether a read has shown all rows. */
  #isComplete = false
  readonly #services = new Map<string, Pick<NodeService, 'Service' | 'Tags' | 'Address' | 'Port'>>()
  readonly #checks = new Map<string, HealthCheck>()
  readonly #checksByService = new Map<string, Set<HealthCheck>>()

  serviceName(id: string): string | undefined {
    return this.#services.get(fold(id))?.Service
  }

  /** Whether the catalog may have this service without the agent's knowledge. */
  isUnknown(id: string): boolean {
    return !this.#isComplete && !this.#services.has(fold(id))
  }

  /** Whether the catalog may have a check of this service, or for "" of the node, without the agent's knowledge. */
  mayHaveUnknownChecks(service: string): boolean {
    return !this.#isComplete && (service !== '' || !this.#hasAllNodeChecks)
  }

  /** Whether the catalog is known to have the instance under another name, address or port. */
  isElsewhere({ ID, Service, Address, Port }: NodeService): boolean {
    const row = this.#services.get(fold(ID))
    return row !== undefined && (row.Service !== Service || row.Address !== Address || row.Port !== Port)
  }

  tagsOf(id: string): readonly string[] {
    return this.#services.get(fold(id))?.Tags ?? []
  }

  check(id: string): HealthCheck | undefined {
    return this.#checks.get(fold(id))
  }

  checksOf(service: string): HealthCheck[] {
    return [...(this.#checksByService.get(fold(service)) ?? [])]
  }

  /** The severity that the catalog shows for these checks, whichever of them are written next. */
  floor(checks: Iterable<HealthCheck>): number {
    let found = PASSING
    for (const check of checks) {
      const row = this.check(check.CheckID)
      if (row?.ServiceID === check.ServiceID) found = Math.max(found, Math.min(severity(row), severity(check)))
    }
    return found
  }

  setService({ ID, Service, Tags, Address, Port }: NodeService): void {
    this.#services.set(fold(ID), { Service, Tags, Address, Port })
  }

  setCheck(check: HealthCheck): void {
    this.deleteCheck(check.CheckID)
    this.#checks.set(fold(check.CheckID), check)
    const key = fold(check.ServiceID)
    this.#checksByService.set(key, (this.#checksByService.get(key) ?? new Set<HealthCheck>()).add(check))
  }

  /** The catalog deletes a service's checks with it. */
  deleteService(id: string): void {
    this.#services.delete(fold(id))
    for (const { CheckID } of this.checksOf(id)) this.deleteCheck(CheckID)
  }

  deleteCheck(id: string): void {
    const row = this.check(id)
    if (row === undefined) return
    this.#checks.delete(fold(id))
    const key = fold(row.ServiceID)
    const siblings = this.#checksByService.get(key)!
    siblings.delete(row)
    if (siblings.size === 0) this.#checksByService.delete(key)
  }

  nodeWasRead(): void {
    this.#hasAllNodeChecks = true
  }

  /** Call before adding the rows of a read from which ACLs have hidden nothing. */
  startComplete(): void {
    this.#isComplete = true
    this.#services.clear()
    this.#checks.clear()
    this.#checksByService.clear()
  }
}
