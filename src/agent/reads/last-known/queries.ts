/** The reads that have a last known answer: their keys, and what the layer needs to know about each method's reply. */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { HEALTH_ROWS, type InstanceRows, type Observations, survivors } from '../../../core/live/survivors.ts'
import { mayReadInstance, wantedTags } from '../../../core/methods/catalog/health.ts'
import { readsAll } from '../../../core/methods/catalog/visibility.ts'
import type { NodeSpecificRequest, ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { HealthRule } from '../../../model/catalog/selection.ts'
import type { ServiceNode } from '../../../model/catalog/service.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Method, Reply } from '../../../model/rpc.ts'

/** The arguments of any of the methods. */
export type ReadArgs = Partial<
  ServiceSpecificRequest & NodeSpecificRequest & { QueryIDOrName: string; State: string; IPv6: boolean }
>

/** The reply of any of the methods. A virtual IP, which is a bare string, is wrapped. */
export interface Result extends QueryMeta {
  Nodes?: unknown[] | null
  ServiceNodes?: ServiceNode[] | null
  HealthChecks?: HealthCheck[] | null
  NodeServices?: { Node: { Node: string } | null } | null
  Services?: object | null
  VirtualIP?: string
  /** Of a prepared query's instances. */
  Datacenter?: string
  PeerName?: string
  /** The number of targets that a prepared query has called. */
  Failovers?: number
  IgnoreCheckIDs?: string[] | null
}

/** The field of a reply that lists rows on nodes, and how to read them. Only instances have more than a node. */
interface Listing {
  field: 'Nodes' | 'ServiceNodes' | 'HealthChecks'
  rows: InstanceRows<never> | Pick<InstanceRows<never>, 'node'>
}

const ON_NODE = { node: (row: { Node: string }) => row.Node }
const CHECKS: Listing = { field: 'HealthChecks', rows: ON_NODE }
const CATALOG_ROWS: InstanceRows<ServiceNode> = {
  ...ON_NODE,
  serviceId: (row) => row.ServiceID,
  hadAgent: () => false,
  isUsable: () => true,
}

const LISTINGS = {
  'Health.ServiceNodes': { field: 'Nodes', rows: HEALTH_ROWS },
  // The servers have applied the query's own rule of health.
  'PreparedQuery.Execute': { field: 'Nodes', rows: { ...HEALTH_ROWS, isUsable: () => true } },
  'Catalog.ServiceNodes': { field: 'ServiceNodes', rows: CATALOG_ROWS },
  'Catalog.ListNodes': { field: 'Nodes', rows: ON_NODE },
  'Health.ChecksInState': CHECKS,
  'Health.NodeChecks': CHECKS,
  'Health.ServiceChecks': CHECKS,
  'Catalog.NodeServices': undefined,
  'Catalog.NodeServiceList': undefined,
  'Catalog.ListServices': undefined,
  'Catalog.GatewayServices': undefined,
  'Catalog.VirtualIPForService': undefined,
} satisfies Partial<Record<Method, Listing | undefined>>

export type KnownMethod = keyof typeof LISTINGS

export const isKnownMethod = (method: string): method is KnownMethod => Object.hasOwn(LISTINGS, method)

const listingOf = (method: KnownMethod): Listing | undefined => LISTINGS[method]

/** A read without its token. */
export interface Query {
  method: KnownMethod
  datacenter: string
  /** Whether it is about another datacenter or a peer. */
  isRemote: boolean
  /** What is read, such as a service. */
  subject: string
  /** The filters and options; "" for none. */
  variant: string
}

/** Queries with a longer key, such as those with a large filter, have no answer. */
const KEY_LENGTH_MAX = 1_024

/** A prepared query has one answer, whatever the client's address, the limit and the instance selection. */
export function queryOf(method: KnownMethod, args: ReadArgs, ownDatacenter: string): Query | undefined {
  const { PeerName = '', Filter = '', NodeMetaFilters = null, MergeCentralConfig = false, IPv6 = false } = args
  const datacenter = args.Datacenter || ownDatacenter
  const name = args.ServiceName || args.Node || args.QueryIDOrName || args.State || ''
  const kind = args.Connect ? 'connect' : args.APIGateway ? 'api-gateway' : args.Ingress ? 'ingress' : ''
  const subject = JSON.stringify([method, datacenter, PeerName, name, kind, args.ServiceAddress ?? ''])
  const [tags, near] = [tagsOf(args), args.Source?.Node ?? '']
  const isPlain = !tags && !Filter && !NodeMetaFilters && !MergeCentralConfig && !IPv6 && !near
  const variant = isPlain ? '' : JSON.stringify([tags, Filter, NodeMetaFilters, MergeCentralConfig, IPv6, near])
  if (subject.length + variant.length > KEY_LENGTH_MAX) return undefined
  return { method, datacenter, isRemote: datacenter !== ownDatacenter || PeerName !== '', subject, variant }
}

export const tagsOf = (args: ReadArgs): string[] | undefined => wantedTags(args as ServiceSpecificRequest)

export function resultOf(reply: unknown): Result {
  return typeof reply === 'string'
    ? { Index: 0, LastContact: 0, KnownLeader: true, VirtualIP: reply }
    : (reply as Result)
}

export const replyOf = <M extends Method>(result: Result): Reply<M> => (result.VirtualIP ?? result) as Reply<M>

/** Whether nothing was found. The lack of an IPv6 address is an answer: resolvers ask for both families. */
export function isEmpty({ variant }: Query, result: Result): boolean {
  const { Nodes, ServiceNodes, HealthChecks, NodeServices, Services, VirtualIP } = result
  if (VirtualIP !== undefined) return VirtualIP === '' && variant === ''
  if (Services) return Object.keys(Services).length === 0
  return !NodeServices?.Node && !(Nodes ?? ServiceNodes ?? HealthChecks)?.length
}

/** The instances of a health query or a prepared query. */
export function instancesOf(method: KnownMethod, { Nodes }: Result): CheckServiceNode[] | undefined {
  if (method !== 'Health.ServiceNodes' && method !== 'PreparedQuery.Execute') return undefined
  return (Nodes ?? []) as CheckServiceNode[]
}

/** Differs after a change of the data. A prepared query has no index, and a random order. */
export function versionOf(method: KnownMethod, result: Result): number | string {
  if (method !== 'PreparedQuery.Execute')
    return result.VirtualIP ?? result.Index + rowsOf(method, result).length / 2 ** 20
  let sum = 0
  for (const { Node, Service } of instancesOf(method, result)!) sum += Node.ModifyIndex + Service.ModifyIndex
  return sum
}

function rowsOf(method: KnownMethod, result: Result): never[] {
  const listing = listingOf(method)
  return ((listing && result[listing.field]) ?? []) as never[]
}

/** Whether the result's nodes are those of the local gossip pool. A prepared query may have failed over. */
export function isLocal({ isRemote, datacenter }: Query, result: Result): boolean {
  return !isRemote && !result.PeerName && (result.Datacenter ?? datacenter) === datacenter
}

/** The node of each row, and whether the row shows that it had an agent. */
export function* nodesOf(method: KnownMethod, result: Result): Generator<[node: string, hadAgent: boolean]> {
  const kind = listingOf(method)?.rows
  if (result.NodeServices?.Node) yield [result.NodeServices.Node.Node, false]
  for (const row of rowsOf(method, result)) yield [kind!.node(row), 'hadAgent' in kind! && kind.hadAgent(row)]
}

/**
 * Leaves out the rows of a node, or those of one of its services.
 * @returns `result` itself if it has none
 */
export function without(method: KnownMethod, result: Result, isGone: (node: string, id?: string) => boolean): Result {
  const listing = listingOf(method)
  const node = result.NodeServices?.Node?.Node
  if (listing === undefined) return node !== undefined && isGone(node) ? withoutNode(method, result) : result
  const { field, rows: kind } = listing
  const rows = rowsOf(method, result)
  const kept = rows.filter((row) => !isGone(kind.node(row), 'serviceId' in kind ? kind.serviceId(row) : undefined))
  return kept.length === rows.length ? result : { ...result, [field]: kept }
}

function withoutNode(method: KnownMethod, result: Result): Result {
  const none = { Node: null, Services: null }
  return { ...result, NodeServices: method === 'Catalog.NodeServices' ? null : none }
}

/**
 * Applies what the agent has observed. A failed node is still a node, so only lists of instances lose it.
 * @returns `result` itself if nothing is left out
 */
export function withSurvivors(method: KnownMethod, result: Result, seen: Observations, rule: HealthRule): Result {
  const listing = listingOf(method)
  if (listing === undefined || !('serviceId' in listing.rows))
    return without(method, result, (node) => seen.departureOf(node, false) === 'left')
  const rows = rowsOf(method, result)
  const kept = survivors(rows, listing.rows, seen, rule)
  return kept === rows ? result : { ...result, [listing.field]: kept }
}

/**
 * Whether the rules allow all of a result. Narrower ones than `readsAll` may differ in another datacenter, and do not
 * cover peers.
 */
export function mayRead(authorizer: Authorizer, query: Query, result: Result): boolean {
  if (readsAll(authorizer, 'node') && readsAll(authorizer, 'service')) return true
  if (!isLocal(query, result)) return false
  return instancesOf(query.method, result)?.every((instance) => mayReadInstance(authorizer, instance)) ?? false
}
