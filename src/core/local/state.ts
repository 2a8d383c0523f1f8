/**
 * This node's services and checks, and which of them are out of sync with the catalog. Entries marked deleted remain
 * until the catalog has deleted them too. Timers and RPCs are in checks.ts and sync.ts. Source: Consul's
 * agent/local/state.go.
 */

import { deepEqual } from '../../base/data/deep-equal.ts'
import { dropOldest } from '../../base/data/recent.ts'
import { fold } from '../../base/text/text.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { NodeService, ServiceAddress } from '../../model/catalog/catalog.ts'
import type { CheckSettings } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Origin } from '../../model/catalog/origin.ts'
import { ofService } from '../../model/catalog/registration-defaults.ts'
import type { StrictTags } from '../../model/catalog/roles.ts'
import { shortHash } from '../../model/cluster/unsynced-report.ts'
import type { CentralDefaults } from '../../model/config-entries/central-config.ts'
import { Listed } from './listed.ts'
import type { TagSources } from './messages.ts'

export interface Tagging extends TagSources {
  /** The tags that the service has whatever its probes say. */
  declared: NodeService['Tags']
}

export interface ServiceEntry {
  /** Null if it exists only in the catalog and must be deleted there. Never mutated. */
  service: NodeService | null
  token: string
  deleted: boolean
  /** Why it was deleted, unless a registration has replaced it. */
  removal?: Origin | undefined
  /** The service as registered, if `service` is merged with central configuration. */
  registered?: NodeService | undefined
  /** The last central configuration received, if any. */
  defaults?: CentralDefaults | undefined
  /** The servers have not yet responded with the central configuration for this registration. */
  awaitingDefaults?: boolean
  /** The virtual IPs that the servers added to its tagged addresses, as of the last full sync. */
  virtualAddresses?: Record<string, ServiceAddress> | undefined
  /** Set if `service` may have more tags than it declares. */
  tagging?: Tagging | undefined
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
  removal?: Origin | undefined
  /** Whether it comes from the configuration, on its own or as part of a service. */
  configured?: boolean
  definition?: string | undefined
  /** The proxy's listener that is probed in place of the target in `run`; "" if no port was free. */
  proxyAddress?: string | undefined
  /** When the check last became critical; null if it is not critical. */
  criticalSince: Instant | null
  /** Set by its first result, and kept with its status when it is registered again. */
  hasResult?: true
  /** Its first result is a failure that changes nothing in its row, and the catalog has not been told yet. */
  hasUnsentFailure?: boolean
  /** The output of a TTL check's last update. */
  lastOutput: string
  /** What that update has stored: its status, and the end of its TTL in Unix seconds. */
  stored?: { status: string; expires: number }
  /** The service is deregistered after the check has been critical this long; 0 means never. */
  reapAfterMs: Millis
}

export const TABLES = ['services', 'checks'] as const
export type Ids = Record<(typeof TABLES)[number], Set<string>>

export const noIds = (): Ids => ({ services: new Set(), checks: new Set() })

export function overlap(few: Ids, many: Ids): boolean {
  return TABLES.some((table) => [...few[table]].some((id) => many[table].has(id)))
}

/** The number of synced deregistrations that the agent remembers. */
const REMOVED_MAX = 1024

export class LocalState {
  readonly services = new Map<string, ServiceEntry>()
  readonly checks = new Map<string, CheckEntry>()
  /** The entries that the next sync writes. */
  readonly dirty = noIds()
  /** The entries that the servers did not accept. They are sent again with their instance, or in a full sync. */
  readonly rejected = noIds()
  readonly listed = new Listed()
  /** IDs of the services that the agent took out of the catalog because it could not report their failure. */
  readonly withdrawn = new Set<string>()
  /** IDs of the checks that left the catalog with their service while the agent kept them, and so are known to have had permission. */
  readonly withdrawnChecks = new Set<string>()
  /** IDs of the services that have lost a check to another owner since the last sync. */
  readonly formerOwners = new Set<string>()
  /** IDs of the services with `EnableTagOverride` whose own tags are newer than the catalog's. */
  readonly retagged = new Set<string>()
  /** By service ID: the conditional tags whose probes have had no result. */
  readonly unprobedTags = new Map<string, Set<string>>()
  /** In order of precedence. */
  strictTags: readonly StrictTags[] = []
  /** Whether the last full sync could read and remove all rows of this node that the agent does not have. */
  removesUnknownRows = true
  /** Whether the agent's token is known to have `service:read` for every name. */
  readsAllServices = true
  nodeDirty = true
  /** Set whenever an entry becomes dirty. A sync resets it. */
  touched = false
  /** Counts those occasions, and whatever else may change an unsynced report. */
  changes = 0
  /** Set whenever a service or check is added, replaced or removed. exposed.ts resets it. */
  redefined = false
  /** IDs of the checks from before the start whose status is neither a result of their own nor the catalog's yet. */
  readonly restoredChecks = new Set<string>()
  /** Whether the agent was down only briefly, so that restored checks may keep the status that the catalog has. */
  shortRestart = true
  /** The next sync must read the catalog before it writes. */
  needsFullSync = true
  readonly #checksByService = new Map<string, Set<string>>()
  /** The latest spelling of each case-folded ID. */
  readonly #spellings = { services: new Map<string, string>(), checks: new Map<string, string>() }
  /** The hashes of the folded IDs of the latest services that were dropped. */
  readonly #removed = new Set<string>()
  #collected: Ids | undefined

  /** Adds the IDs of the entries that `run` makes dirty to `ids`. */
  collect<T>(ids: Ids, run: () => T): T {
    const outer = this.#collected
    this.#collected = ids
    try {
      return run()
    } finally {
      this.#collected = outer
    }
  }

  /** Whether a sync would also remove whatever someone else has registered on this node since the last one. */
  get removesUnseenRows(): boolean {
    return this.removesUnknownRows && this.readsAllServices
  }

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

  /** The ID of the service that has the same row in the catalog, which ignores case. There is at most one. */
  serviceIdLike(id: string): string | undefined {
    return this.service(this.#spellings.services.get(fold(id)) ?? id)?.ID
  }

  checkIdLike(id: string): string | undefined {
    return this.check(this.#spellings.checks.get(fold(id)) ?? id)?.check.CheckID
  }

  /** Returns the IDs of a service's checks, or for "" the node's, including deleted ones. */
  checksOf(service: string): Iterable<string> {
    return this.#checksByService.get(service) ?? []
  }

  /** The current checks of a service, or for "" the node's. */
  healthOf(service: string): HealthCheck[] {
    return [...this.checksOf(service)].flatMap((id) => this.check(id)?.check ?? [])
  }

  setService(id: string, entry: ServiceEntry): void {
    this.services.set(id, entry)
    this.touchService(id)
    if (entry.service === null) return
    this.#spellings.services.set(fold(id), id)
    this.copyToChecks(entry.service)
  }

  /** Checks repeat their service's name and tags. */
  copyToChecks(service: NodeService): void {
    for (const check of this.healthOf(service.ID)) {
      if (check.ServiceName === service.Service && deepEqual(check.ServiceTags, service.Tags)) continue
      this.checks.get(check.CheckID)!.check = ofService(check, service)
      this.touchCheck(check.CheckID)
    }
  }

  /** Call when the catalog is known to have this row. */
  serviceListed(service: NodeService): void {
    this.listed.setService(service)
    this.withdrawn.delete(service.ID)
  }

  setCheck(id: string, entry: CheckEntry): void {
    const owner = this.checks.get(id)?.check?.ServiceID
    if (owner && owner !== entry.check?.ServiceID) this.formerOwners.add(owner)
    this.#unlink(id)
    this.checks.set(id, entry)
    if (entry.check !== null) {
      const service = entry.check.ServiceID
      this.#checksByService.set(service, (this.#checksByService.get(service) ?? new Set<string>()).add(id))
      this.#spellings.checks.set(fold(id), id)
    }
    this.touchCheck(id)
    this.redefined = true
  }

  touchService(id: string): void {
    this.redefined = true
    this.#touch('services', id)
  }

  touchCheck(id: string): void {
    this.#touch('checks', id)
  }

  dropService(id: string): void {
    this.#drop('services', id)
    this.withdrawn.delete(id)
    this.retagged.delete(id)
    this.#removed.add(shortHash(fold(id)))
    dropOldest(this.#removed, REMOVED_MAX)
  }

  hasRemoved(id: string): boolean {
    return this.#removed.has(shortHash(fold(id)))
  }

  dropCheck(id: string): void {
    this.#unlink(id)
    this.#drop('checks', id)
    this.withdrawnChecks.delete(id)
  }

  #touch(table: keyof Ids, id: string): void {
    this.dirty[table].add(id)
    this.#collected?.[table].add(id)
    this.touched = true
    this.changes += 1
  }

  #drop(table: keyof Ids, id: string): void {
    this[table].delete(id)
    this.dirty[table].delete(id)
    this.rejected[table].delete(id)
    if (this.#spellings[table].get(fold(id)) === id) this.#spellings[table].delete(fold(id))
  }

  #unlink(id: string): void {
    const service = this.checks.get(id)?.check?.ServiceID
    if (service === undefined) return
    const ids = this.#checksByService.get(service)
    ids?.delete(id)
    if (ids?.size === 0) this.#checksByService.delete(service)
  }
}
