/** Search and filters of the catalog's lists. Parameter values and property names are those of Consul's URLs. */
import type { CheckServiceNode, HealthCheck, UiService } from '../../../src/api/index.ts'
import { availabilityOfService, isOutage } from '../../../src/api/overview/availability.ts'
import { type BriefNode, type Health, SERF_HEALTH } from '../../../src/api/overview/health.ts'
import type { Facet } from '../../components/kit/facets.ts'

/** The texts of a row that can be searched, by the name that `searchproperty` uses. */
export type Searchable<T> = Readonly<Record<string, (row: T) => readonly (string | undefined)[] | null | undefined>>

/** @param wanted the properties to search; all if it names none of them */
export function searcher<T>(properties: Searchable<T>, text: string, wanted: readonly string[]): (row: T) => boolean {
  const needle = text.trim().toLowerCase()
  if (needle === '') return () => true
  const named = Object.entries(properties).filter(([name]) => wanted.includes(name))
  const readers = (named.length > 0 ? named : Object.entries(properties)).map(([, read]) => read)
  return (row) => readers.some((read) => read(row)?.some((each) => each?.toLowerCase().includes(needle)))
}

/** How many rows have each value. */
export function tally<T>(rows: readonly T[], valuesOf: (row: T) => readonly string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const row of rows) for (const value of valuesOf(row)) counts.set(value, (counts.get(value) ?? 0) + 1)
  return counts
}

/** Consul calls a lack of checks `empty`. */
export const statusValues = (health: Health | 'maintenance'): string[] => [health === 'none' ? 'empty' : health]

/** The values of the health filter that match a service. */
export function statusValuesOf(service: UiService): string[] {
  const availability = availabilityOfService(service)
  const values = statusValues(isOutage(availability) ? 'critical' : availability)
  return availability !== 'maintenance' && service.InstanceHealth?.Maintenance ? [...values, 'maintenance'] : values
}

const pairs = (meta: Record<string, string> | null) => Object.entries(meta ?? {}).map((pair) => pair.join('='))

export const SERVICE_SEARCH: Searchable<UiService> = {
  Name: ({ Name }) => [Name],
  Tags: ({ Tags }) => Tags,
  Node: ({ Nodes }) => Nodes,
  PeerName: ({ PeerName }) => [PeerName],
}

export const NODE_SEARCH: Searchable<BriefNode> = {
  Node: ({ Node }) => [Node],
  Address: ({ Address }) => [Address],
  Meta: ({ Meta }) => pairs(Meta),
  PeerName: ({ PeerName }) => [PeerName],
}

export const INSTANCE_SEARCH: Searchable<CheckServiceNode> = {
  Name: ({ Service }) => [Service.Service],
  ID: ({ Service }) => [Service.ID],
  Node: ({ Node }) => [Node.Node],
  Tags: ({ Service }) => Service.Tags,
  Address: (instance) => [addressOf(instance)],
  Port: ({ Service }) => [String(Service.Port)],
  'Service.Meta': ({ Service }) => pairs(Service.Meta),
  'Node.Meta': ({ Node }) => pairs(Node.Meta),
}

export const CHECK_SEARCH: Searchable<HealthCheck> = {
  Name: ({ Name }) => [Name],
  CheckID: ({ CheckID }) => [CheckID],
  Service: ({ ServiceName }) => [ServiceName],
  Node: ({ Node }) => [Node],
  Notes: ({ Notes }) => [Notes],
  Output: ({ Output }) => [Output],
  ServiceTags: ({ ServiceTags }) => ServiceTags,
}

export function tagFacet<T>(tagsOf: (row: T) => readonly string[] | null): Facet<T> {
  return { valuesOf: (row) => [...new Set(tagsOf(row))], needsAll: true }
}

export const GATEWAY_KINDS = ['api-gateway', 'ingress-gateway', 'terminating-gateway', 'mesh-gateway'] as const

export function isInMesh({ Kind, ConnectedWithProxy, ConnectedWithGateway, ConnectNative }: UiService): boolean {
  return Boolean(Kind || ConnectedWithProxy || ConnectedWithGateway || ConnectNative)
}

export function kindValues(service: UiService): string[] {
  return [service.Kind || 'service', isInMesh(service) ? 'in-mesh' : 'not-in-mesh']
}

/** `consul` stands for what no external system has registered. */
export function sourceValues(sources: readonly (string | undefined)[] | null): string[] {
  const named = (sources ?? []).filter((source) => source !== undefined && source !== '') as string[]
  return named.length > 0 ? named : ['consul']
}

export const sourceOf = ({ Meta }: { Meta: Record<string, string> | null }) => Meta?.['external-source']
export const versionOf = ({ Meta }: { Meta: Record<string, string> | null }) => Meta?.['consul-version'] ?? ''

export function typeOfCheck({ CheckID, Type }: HealthCheck): string {
  return CheckID === SERF_HEALTH ? 'serf' : Type
}

export function hostPort(host: string, port: number): string {
  if (!port) return host
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function addressOf({ Node, Service }: Pick<CheckServiceNode, 'Node' | 'Service'>): string {
  return Service.SocketPath || hostPort(Service.Address || Node.Address, Service.Port)
}
