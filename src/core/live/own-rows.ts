/**
 * Makes an old result agree with what the agent knows of its own instances. An instance is left out, or loses a tag,
 * but none is ever added or made healthy.
 */
import { fold } from '../../base/text/text.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { OwnState } from '../../model/catalog/own-state.ts'
import { isHealthy } from '../../model/catalog/selection.ts'
import type { ServiceNode } from '../../model/catalog/service.ts'

/** What a read asks for, and how far its result can be trusted. */
export interface OwnRule {
  /** Whether the caller takes a warning for a failure. */
  onlyPassing: boolean
  /** Those of a prepared query. */
  ignoredCheckIds: readonly string[]
  /** The tags by which the rows were selected; `any` if that may have been any of theirs. */
  tags: readonly string[] | 'any'
  /** Whether the status of a check may have selected it. */
  selectsStatus: boolean
  /** The result may date from before a deregistration that was synced, and which the agent has forgotten since. */
  isOutOfTouch: boolean
  /** Whether even a list without checks loses the instances that are failing. */
  omitsFailing: boolean
}

/** The leader registers this service for each server, whose local state therefore lacks it. */
const SERVER_SERVICE_ID = 'consul'

type Tags = string[] | null
type Services = Record<string, NodeService> | NodeService[] | null

/** Each method returns its argument itself if that agrees. */
export class OwnRows {
  readonly #nodeName: string
  readonly #own: OwnState
  readonly #rule: OwnRule

  constructor(nodeName: string, own: OwnState, rule: OwnRule) {
    this.#nodeName = nodeName
    this.#own = own
    this.#rule = rule
  }

  /** An instance that the result already shows as unhealthy stays, for the callers that list those or fail open. */
  instances(rows: CheckServiceNode[]): CheckServiceNode[] {
    return mapRows(rows, (row) => this.#instance(row, (each) => isHealthy(each, this.#rule)))
  }

  /** The result of a prepared query, whose callers use every instance in it, whatever its checks. */
  selectedInstances(rows: CheckServiceNode[]): CheckServiceNode[] {
    return mapRows(rows, (row) => this.#instance(row, () => true))
  }

  catalogRows(rows: ServiceNode[]): ServiceNode[] {
    return mapRows(rows, (row) => {
      if (row.Node !== this.#nodeName) return row
      if (this.#rule.omitsFailing && this.#failures(row.ServiceID).length > 0) return undefined
      return this.#withServiceTags(row)
    })
  }

  /** A check that has failed is shown as critical, since its absence would count as passing. */
  checks(rows: HealthCheck[]): HealthCheck[] {
    return mapRows(rows, (row) => {
      if (row.Node !== this.#nodeName) return row
      const kept = row.ServiceID === '' ? row : this.#withServiceTags(row)
      if (kept === undefined || row.Status === 'critical') return kept
      const own = this.#own.failingChecks(row.ServiceID).find(({ CheckID }) => CheckID === row.CheckID)
      if (own?.Status !== 'critical') return kept
      return this.#rule.selectsStatus ? undefined : { ...kept, Status: own.Status, Output: own.Output }
    })
  }

  /** A node with its services, by ID or as a list. */
  node<T extends { Node: { Node: string } | null; Services: Services }>(found: T): T {
    if (found.Node?.Node !== this.#nodeName || found.Services === null) return found
    const services = Object.values(found.Services)
    const kept = mapRows(services, (service) => this.#service(service))
    if (kept === services) return found
    const Services = Array.isArray(found.Services) ? kept : Object.fromEntries(kept.map((each) => [each.ID, each]))
    return { ...found, Services }
  }

  #instance(row: CheckServiceNode, isUsed: (row: CheckServiceNode) => boolean): CheckServiceNode | undefined {
    if (row.Node.Node !== this.#nodeName) return row
    const Service = this.#service(row.Service)
    if (Service === undefined) return undefined
    const isShown = ({ CheckID, Status }: HealthCheck) =>
      row.Checks.some((shown) => shown.CheckID === CheckID && (shown.Status === Status || shown.Status === 'critical'))
    if (isUsed(row) && !this.#failures(Service.ID).every(isShown)) return undefined
    if (Service === row.Service) return row
    const Checks = row.Checks.map((check) => (check.ServiceID ? { ...check, ServiceTags: Service.Tags } : check))
    return { ...row, Service, Checks }
  }

  #service(service: NodeService): NodeService | undefined {
    const Tags = this.#remainingTags(service.ID, service.Tags)
    if (Tags === undefined) return undefined
    return Tags === service.Tags ? service : { ...service, Tags }
  }

  #withServiceTags<Row extends { ServiceID: string; ServiceTags: Tags }>(row: Row): Row | undefined {
    const ServiceTags = this.#remainingTags(row.ServiceID, row.ServiceTags)
    if (ServiceTags === undefined) return undefined
    return ServiceTags === row.ServiceTags ? row : { ...row, ServiceTags }
  }

  /** @returns `shown` itself if the service has them all; undefined if it is gone, or no longer what the read asks for */
  #remainingTags(serviceId: string, shown: Tags): Tags | undefined {
    const { tags: wanted, isOutOfTouch } = this.#rule
    const registration = this.#own.registration(serviceId)
    const isForgotten = registration === 'unknown' && isOutOfTouch && serviceId !== SERVER_SERVICE_ID
    if (registration === 'deregistered' || isForgotten) return undefined
    const tags = this.#own.tags(serviceId)
    if (tags === undefined || shown === null) return shown
    const present = new Set(tags.map(fold))
    const isPresent = (tag: string) => present.has(fold(tag))
    if (shown.every(isPresent)) return shown
    if (wanted !== 'any') return wanted.every(isPresent) ? shown.filter(isPresent) : undefined
    // The read may or may not ask for the lost tag, and only a role is worth a healthy instance.
    return shown.some((tag) => !isPresent(tag) && this.#own.isRole(serviceId, tag)) ? undefined : shown
  }

  /** The checks of the service and of the node by which the caller would reject the instance. */
  #failures(serviceId: string): HealthCheck[] {
    const { onlyPassing, ignoredCheckIds } = this.#rule
    return [...this.#own.failingChecks(serviceId), ...this.#own.failingChecks('')].filter(
      ({ CheckID, Status }) => (onlyPassing || Status === 'critical') && !ignoredCheckIds.includes(CheckID),
    )
  }
}

/** @param correct returns undefined to leave a row out */
function mapRows<Row>(rows: Row[], correct: (row: Row) => Row | undefined): Row[] {
  let corrected: Row[] | undefined
  for (let i = 0; i < rows.length; i++) {
    const row = correct(rows[i]!)
    if (row !== rows[i]) corrected ??= rows.slice(0, i)
    if (row !== undefined) corrected?.push(row)
  }
  return corrected ?? rows
}
