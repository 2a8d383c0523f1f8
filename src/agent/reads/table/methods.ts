/** The reads whose results an agent keeps: the policies under which each may be kept, and the shape of its reply. */
import type { OwnRows } from '../../../core/live/own-rows.ts'
import { HEALTH_ROWS, type InstanceRows } from '../../../core/live/survivors.ts'
import { wantedTags } from '../../../core/methods/catalog/health.ts'
import type { NodeSpecificRequest, ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { ServiceNode } from '../../../model/catalog/service.ts'
import type { KeyRequest } from '../../../model/kv/kv.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'

/** The arguments of any of these methods. */
export type ReadArgs = Partial<
  ServiceSpecificRequest & NodeSpecificRequest & KeyRequest & { QueryIDOrName: string; State: string; IPv6: boolean }
>

/** The reply of any of the methods that have a view or a last known answer. A virtual IP, a bare string, is wrapped. */
export interface Result extends QueryMeta {
  Nodes?: unknown[] | null
  ServiceNodes?: ServiceNode[] | null
  HealthChecks?: HealthCheck[] | null
  NodeServices?: { Node: { Node: string } | null } | null
  Services?: object | null
  Entries?: unknown[] | null
  VirtualIP?: string
  /** Of the instances of a prepared query, or of a lookup that has failed over. */
  Datacenter?: string
  PeerName?: string
  /** The number of targets that a prepared query has called. */
  Failovers?: number
  IgnoreCheckIDs?: string[] | null
}

/** The field of a reply that lists rows on nodes, and how to read them. Only instances have more than a node. */
export interface Listing {
  field: 'Nodes' | 'ServiceNodes' | 'HealthChecks'
  rows: InstanceRows<never> | Pick<InstanceRows<never>, 'node'>
}

export interface KeptRead {
  /** Whether a cached result is refreshed in the background, or fetched again when it is too old. */
  cache?: 'refreshed' | 'on-demand'
  view?: true
  answer?: true
  listing?: Listing
  /** The method of `OwnRows` that corrects the listing, or else the node (own-instances.ts). */
  correction?: keyof OwnRows
}

const ON_NODE = { node: (row: { Node: string }) => row.Node }
const INSTANCES: Listing = { field: 'Nodes', rows: HEALTH_ROWS }
/** The servers have applied the query's own rule of health. */
const SELECTED: Listing = { field: 'Nodes', rows: { ...HEALTH_ROWS, isUsable: () => true } }
const CATALOG_ROWS: Listing = {
  field: 'ServiceNodes',
  rows: { ...ON_NODE, serviceId: (row: ServiceNode) => row.ServiceID, hadAgent: () => false, isUsable: () => true },
}
const CHECKS = { answer: true, listing: { field: 'HealthChecks', rows: ON_NODE }, correction: 'checks' } as const
const ALL = { cache: 'refreshed', view: true, answer: true } as const

const READS = {
  'Health.ServiceNodes': { ...ALL, listing: INSTANCES, correction: 'instances' },
  'Catalog.ServiceNodes': { ...ALL, listing: CATALOG_ROWS, correction: 'catalogRows' },
  'Catalog.NodeServices': { ...ALL, correction: 'node' },
  'PreparedQuery.Execute': { cache: 'on-demand', answer: true, listing: SELECTED, correction: 'selectedInstances' },
  'Catalog.ListServices': { cache: 'refreshed', answer: true },
  'Catalog.ListNodes': { answer: true, listing: { field: 'Nodes', rows: ON_NODE } },
  'Catalog.NodeServiceList': { answer: true, correction: 'node' },
  'Catalog.GatewayServices': { answer: true },
  'Catalog.VirtualIPForService': { answer: true },
  'Health.ChecksInState': CHECKS,
  'Health.NodeChecks': CHECKS,
  'Health.ServiceChecks': CHECKS,
  'KVS.Get': { view: true },
  'Catalog.ListDatacenters': { cache: 'on-demand' },
  'ConnectCA.Roots': { cache: 'refreshed' },
  'DiscoveryChain.Get': { cache: 'refreshed' },
  'Intention.Match': { cache: 'refreshed' },
} as const satisfies Partial<Record<Method, KeptRead>>

type Reads = typeof READS
/** The methods that may be kept under a policy. */
export type MethodWith<P extends keyof KeptRead> = {
  [M in keyof Reads]: P extends keyof Reads[M] ? M : never
}[keyof Reads]

export const KEPT_READS: ReadonlyMap<string, KeptRead> = new Map(Object.entries(READS))

export const mayHaveView = (method: string): method is MethodWith<'view'> => KEPT_READS.get(method)?.view === true
export const mayHaveAnswer = (method: string): method is MethodWith<'answer'> => KEPT_READS.get(method)?.answer === true

export const tagsOf = (args: ReadArgs): string[] | undefined => wantedTags(args as ServiceSpecificRequest)

/** Whether nothing was found. */
export function isEmpty(result: Result): boolean {
  const { Nodes, ServiceNodes, HealthChecks, Entries, NodeServices, Services, VirtualIP } = result
  if (Services) return Object.keys(Services).length === 0
  return !VirtualIP && !NodeServices?.Node && !(Nodes ?? ServiceNodes ?? HealthChecks ?? Entries)?.length
}
