/** The failover of plain lookups to other datacenters (docs/internals/failover.md). Consul does not have it. */
import { FAILOVER_DATACENTERS_MAX, FAILOVER_NAME_BYTES_MAX, FAILOVER_TAGS_MAX } from '../../base/limits/table.ts'
import { type Index, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import type { CheckServiceNode, IndexedCheckServiceNodes } from '../catalog/health-methods.ts'
import { isHealthy } from '../catalog/selection.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import type { ServiceFailover } from './declarations.ts'

/** The values of a request's `Failover`, which says what its lookup counts as healthy. */
export const UNLESS_HEALTHY = 1
export const UNLESS_PASSING = 2

export function hasHealthy(instances: readonly CheckServiceNode[] | null, failover: number): boolean {
  const rule = { onlyPassing: failover === UNLESS_PASSING }
  return instances?.some((instance) => isHealthy(instance, rule)) === true
}

/** How long a target's instances are served after a leader of this datacenter has last vouched for them. */
export const UNCONFIRMED_MS_MAX: Millis = 240_000

/** Only a leader can withdraw a target, so DNS and HTTP refuse a reply that has failed over and is older. */
export function isOverage({ Datacenter, LastContact }: IndexedCheckServiceNodes): boolean {
  return Datacenter !== undefined && LastContact > UNCONFIRMED_MS_MAX * NANOS_PER_MS
}

/** A name that is answered with the instances of another datacenter. */
export interface FailedOver {
  /** "" for the plain name. */
  Tag: string
  Datacenter: string
  /** Only for lookups that reject warnings, as `?passing` does. The others still find a local instance. */
  OnlyPassing?: boolean
}

/** What the leader has last seen of a service that has failed over. */
export interface FailoverState {
  Service: string
  FailedOver: FailedOver[]
}

/** A declaration, with its state in the datacenter that was asked. */
export interface ListedFailover extends ServiceFailover {
  FailedOver: FailedOver[]
  /** The targets in order of preference, without those that are skipped because they cannot be reached. */
  Reachable: string[]
}

export interface IndexedFailovers extends QueryMeta {
  Failovers: ListedFailover[]
}

/** What the caller has of one service. */
export interface FollowedService {
  Service: string
  Secret: string
  /** Of the last update that it has stored, or "" and 0. */
  Version: string
  Index: Index
}

/** The healthy instances of a service, each as the JSON that the caller stores. */
export interface ServiceUpdate {
  Service: string
  Version: string
  Index: Index
  /** Of all instances. */
  Hashes: string[]
  /** The instances that may have changed after the caller's index. */
  Instances: string[]
}

export interface FailoverUpdates extends QueryMeta {
  /** Of the services that have another version than the caller's. */
  Updates: ServiceUpdate[]
  /** The services that are not declared here with the caller's secret. Nothing is known of their instances. */
  Refused: string[]
  /** Further updates did not fit. */
  HasMore: boolean
}

export interface FailoverMethods {
  'Failover.Set': { args: WriteRequest & ToDatacenter & ServiceFailover; reply: { Changed: boolean } }
  'Failover.Delete': { args: WriteRequest & ToDatacenter & { Service: string }; reply: { Found: boolean } }
  'Failover.List': { args: QueryOptions & ToDatacenter & { Service?: string }; reply: IndexedFailovers }
  'Failover.Updates': { args: QueryOptions & ToDatacenter & { Services: FollowedService[] }; reply: FailoverUpdates }
}

function nameError(what: string, name: string): string | undefined {
  if (name === '') return `${what} is empty`
  if (new TextEncoder().encode(name).length > FAILOVER_NAME_BYTES_MAX)
    return `${what} is longer than ${FAILOVER_NAME_BYTES_MAX} bytes`
  return /[\s\p{Cc}\p{Cs}]/u.test(name) ? `${what} has a space or a control character` : undefined
}

/** Why a declaration is invalid in any federation. */
export function failoverError({ Service, Datacenters, Nearest, Tags }: ServiceFailover): string | undefined {
  if (Service.toLowerCase() === 'consul') return 'The service "consul" cannot fail over: it lists the local servers'
  if (Service.includes('*')) return 'A failover is declared for one service, without wildcards'
  if (Nearest && Datacenters.length > 0) return 'Set either Datacenters or Nearest, not both'
  if (!Nearest && Datacenters.length === 0) return 'Set Datacenters or Nearest'
  if (Datacenters.length > FAILOVER_DATACENTERS_MAX) return `More than ${FAILOVER_DATACENTERS_MAX} datacenters`
  if (Tags.length > FAILOVER_TAGS_MAX) return `More than ${FAILOVER_TAGS_MAX} tags`
  const invalid =
    nameError('The service name', Service) ??
    Datacenters.map((name) => nameError('A datacenter name', name)).find(Boolean) ??
    Tags.map((tag) => nameError('A tag', tag)).find(Boolean)
  return invalid ?? repeatError('Datacenter', Datacenters) ?? repeatError('Tag', Tags)
}

function repeatError(what: string, names: readonly string[]): string | undefined {
  const repeated = names.find((name, at) => names.findIndex((each) => each.toLowerCase() === name.toLowerCase()) < at)
  return repeated && `${what} ${JSON.stringify(repeated)} is listed twice`
}
