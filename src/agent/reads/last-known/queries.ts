/**
 * The keys of last known answers, which are part of their file's format, and the operations on the rows of an answer.
 */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { type Observations, survivors } from '../../../core/live/survivors.ts'
import { mayReadInstance } from '../../../core/methods/catalog/health.ts'
import { readsAll } from '../../../core/methods/catalog/visibility.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { HealthRule } from '../../../model/catalog/selection.ts'
import type { Method, Reply } from '../../../model/rpc.ts'
import {
  isEmpty,
  KEPT_READS,
  type Listing,
  type MethodWith,
  type ReadArgs,
  type Result,
  tagsOf,
} from '../table/methods.ts'

export type KnownMethod = MethodWith<'answer'>

const listingOf = (method: KnownMethod): Listing | undefined => KEPT_READS.get(method)!.listing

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

/** The key of a plain lookup's answer while that is from another datacenter. */
export function failedOverQuery(query: Query, { Failover }: ReadArgs): Query {
  return { ...query, subject: `${query.subject} failover ${Failover}` }
}

export function resultOf(reply: unknown): Result {
  return typeof reply === 'string'
    ? { Index: 0, LastContact: 0, KnownLeader: true, VirtualIP: reply }
    : (reply as Result)
}

export const replyOf = <M extends Method>(result: Result): Reply<M> => (result.VirtualIP ?? result) as Reply<M>

/** Whether a result is worth keeping. The lack of an IPv6 address is an answer: resolvers ask for both families. */
export const isAnswer = ({ variant }: Query, result: Result): boolean =>
  !isEmpty(result) || (result.VirtualIP !== undefined && variant !== '')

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
