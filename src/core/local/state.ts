/**
 * This node's services and checks, and which of them are out of sync with the catalog. Entries marked deleted remain
 * until the catalog has deleted them too. Timers and RPCs are in checks.ts and sync.ts. Source: Consul's
 * agent/local/state.go.
 */
import type { Instant, Millis } from '../../base/units.ts'
import type { NodeService, ServiceAddress } from '../../model/catalog/catalog.ts'
import type { CheckSettings } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CentralDefaults } from '../../model/config-entries/central-config.ts'

export interface ServiceEntry {
  /** Null if it exists only in the catalog and must be deleted there. Never mutated. */
  service: NodeService | null
  token: string
  deleted: boolean
  /** The service as registered, if `service` is merged with central configuration. */
  registered?: NodeService | undefined
  /** The last central configuration received, if any. */
  defaults?: CentralDefaults | undefined
  /** The servers have not yet responded with the central configuration for this registration. */
  awaitingDefaults?: boolean
  /** The virtual IPs that the servers added to its tagged addresses, as of the last full sync. */
  virtualAddresses?: Record<string, ServiceAddress> | undefined
  /** Its serialized definition, if it comes from the configuration. */
  definition?: string | undefined
}

export interface CheckEntry {
  /**
   * Null if it exists only in the catalog and must be deleted there. Never mutated. Its `Definition` is empty, as for
   * all agent checks in the catalog.
   */
  check: HealthCheck | null
  /** How the check is run. */
  run: CheckSettings
  token: string
  deleted: boolean
  /** Whether it comes from the configuration, on its own or as part of a service. */
  configured?: boolean
  definition?: string | undefined
  /** The proxy's listener that is probed in place of the target in `run`; "" if no port was free. */
  proxyAddress?: string | undefined
  /** When the check last became critical; null if it is not critical. */
  criticalSince: Instant | null
  /** The output of a TTL check's last update. */
  lastOutput: string
  /** The service is deregistered after the check has been critical this long; 0 means never. */
  reapAfterMs: Millis
}

export class LocalState {
  readonly services = new Map<string, ServiceEntry>()
  readonly checks = new Map<string, CheckEntry>()
  /** IDs of the entries known to differ from the catalog. */
  readonly dirtyServices = new Set<string>()
  readonly dirtyChecks = new Set<string>()
  /** IDs whose catalog rows may still belong to a different service than the local entries. */
  readonly reassignedServices = new Set<string>()
  readonly reassignedChecks = new Set<string>()
  nodeDirty = true
  /** Set whenever an entry becomes dirty. The caller resets it. */
  touched = false
  /** Set whenever a service or check is added, replaced or removed. exposed.ts resets it. */
  redefined = false
  /** IDs of the checks from before the start whose status is neither a result of their own nor the catalog's yet. */
  readonly restoredChecks = new Set<string>()
  /** Whether the agent was down only briefly, so that restored checks may keep the status that the catalog has. */
  shortRestart = true
  /** The next sync must read the catalog before it writes. sync.ts resets it. */
  needsFullSync = false
  readonly #checksByService = new Map<string, Set<string>>()

  service(id: string): NodeService | undefined {
    const entry = this.services.get(id)
    return entry === undefined || entry.deleted ? undefined : (entry.service ?? undefined)
  }

  /** Returns a check's entry unless it is deleted or exists only in the catalog. */
  check(id: string): (CheckEntry & { check: HealthCheck }) | undefined {
    const entry = this.checks.get(id)
    if (entry === undefined || entry.deleted || entry.check === null) return undefined
    return entry as CheckEntry & { check: HealthCheck }
  }

  /** Returns the IDs of a service's checks, including deleted ones. */
  checksOf(service: string): Iterable<string> {
    return this.#checksByService.get(service) ?? []
  }

  setService(id: string, entry: ServiceEntry): void {
    const old = this.services.get(id)
    if (old !== undefined && old.service?.Service !== entry.service?.Service) this.reassignedServices.add(id)
    this.services.set(id, entry)
    this.touchService(id)
  }

  setCheck(id: string, entry: CheckEntry): void {
    const old = this.checks.get(id)
    if (old !== undefined && old.check?.ServiceID !== entry.check?.ServiceID) this.reassignedChecks.add(id)
    this.#unlink(id)
    this.checks.set(id, entry)
    const service = entry.check?.ServiceID
    if (service) {
      const ids = this.#checksByService.get(service)
      if (ids === undefined) this.#checksByService.set(service, new Set([id]))
      else ids.add(id)
    }
    this.touchCheck(id)
    this.redefined = true
  }

  touchService(id: string): void {
    this.redefined = true
    this.dirtyServices.add(id)
    this.touched = true
  }

  touchCheck(id: string): void {
    this.dirtyChecks.add(id)
    this.touched = true
  }

  dropService(id: string): void {
    this.services.delete(id)
    this.dirtyServices.delete(id)
    this.reassignedServices.delete(id)
  }

  dropCheck(id: string): void {
    this.#unlink(id)
    this.checks.delete(id)
    this.dirtyChecks.delete(id)
    this.reassignedChecks.delete(id)
  }

  #unlink(id: string): void {
    const service = this.checks.get(id)?.check?.ServiceID
    if (!service) return
    const ids = this.#checksByService.get(service)
    ids?.delete(id)
    if (ids?.size === 0) this.#checksByService.delete(service)
  }
}
