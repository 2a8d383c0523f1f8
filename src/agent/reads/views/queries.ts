/** What the views need to know of a read: whether it can have one, its key, and how to compare its results. */

import { deepEqual } from '../../../base/data/deep-equal.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { type Selection, selectionOf } from '../../../core/methods/catalog/health.ts'
import { foldTags, hasTags } from '../../../core/store/catalog/catalog-reads.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Reply } from '../../../model/rpc.ts'
import { hasHealthy } from '../../../model/sites/failover.ts'
import { checkServiceNodesJson } from '../../../wire/json/rows.ts'
import { plainKey, queryKey } from '../table/keys.ts'
import { type MethodWith, type ReadArgs, type Result, tagsOf } from '../table/methods.ts'
import type { StreamedInstances } from './health-streams.ts'

export type ViewMethod = MethodWith<'view'>

export interface Query {
  method: ViewMethod
  args: ReadArgs
}

/** Queries with a longer key, such as those with a large filter, have no source: it would outlive their clients. */
export const KEY_LENGTH_MAX = 1_024

/** By the value of `Failover`. */
const PLAIN_LOOKUPS = ['', 'Health.ServiceNodes/healthy', 'Health.ServiceNodes/passing']

/** Whether the read allows stale data, and neither blocks nor belongs to the agent cache. */
export function isStaleRead(args: ReadArgs): boolean {
  return args.AllowStale === true && !args.MinQueryIndex && !args.UseCache && !args.RequireConsistent
}

/**
 * @returns undefined if the read cannot have a view: the views' probes do not cover other datacenters, and the index of
 *   a result does not cover coordinates, central configuration, gateways or addresses
 */
export function keyOf(method: ViewMethod, args: ReadArgs, datacenter: string): string | undefined {
  if (args.Datacenter && args.Datacenter !== datacenter) return undefined
  if (args.Source?.Node || args.MergeCentralConfig || args.Ingress || args.ServiceAddress) return undefined
  // Every DNS lookup computes a key, and a pass over its arguments would add a quarter to the time of a hit.
  const isPlain = !args.Connect && !args.PeerName && !args.Filter && !args.NodeMetaFilters && !args.ServiceTag
  const key = isPlain
    ? plainKey(args.Failover ? PLAIN_LOOKUPS[args.Failover]! : method, args)
    : queryKey(method, args, datacenter)
  return key.length > KEY_LENGTH_MAX ? undefined : key
}

/**
 * The filters that a query applies to the instances of a stream.
 * @returns undefined for an invalid request, so that a server produces the error
 */
export function filterOf(args: ServiceSpecificRequest): Selection | undefined {
  if (args.ServiceName === '') return undefined
  try {
    return selectionOf(args)
  } catch {
    return undefined
  }
}

/** Whether only a server can answer, because the lookup may have failed over. It alone sees what ACLs hide. */
export function mayFailOver(state: StreamedInstances | undefined, args: ReadArgs): boolean {
  if (!state?.hasFailover || !args.Failover) return false
  const tags = foldTags(tagsOf(args) ?? [])
  const tagged = tags.length === 0 ? state.Nodes : state.Nodes.filter(({ Service }) => hasTags(Service, tags))
  return !hasHealthy(tagged, args.Failover)
}

/** Whether the reply to a plain lookup has a healthy local instance. */
export function isServedLocally({ Datacenter, Nodes }: Result, { Failover = 0 }: ReadArgs): boolean {
  return Datacenter === undefined && hasHealthy((Nodes ?? null) as CheckServiceNode[] | null, Failover)
}

/** From this many instances on, transferring a result takes tens of milliseconds. */
export const LARGE_INSTANCES_MIN = 1_000
const LARGE_READ_WEIGHT = 5

/** The instances in a result of `Health.ServiceNodes`, if they are many. */
export function largeInstances(result: Result | undefined): CheckServiceNode[] | undefined {
  const instances = (result as Partial<Reply<'Health.ServiceNodes'>> | undefined)?.Nodes
  return instances && instances.length >= LARGE_INSTANCES_MIN ? instances : undefined
}

/** How many reads one with this result counts as, for getting and keeping a view. */
export function readWeight(result: Result | undefined): number {
  return largeInstances(result) === undefined ? 1 : LARGE_READ_WEIGHT
}

/** Whether clients cannot tell two results apart, other than by their indexes. See `matchInstances` for large ones. */
export function sameResult(one: Result, other: Result): boolean {
  if ((one.ResultsFilteredByACLs === true) !== (other.ResultsFilteredByACLs === true)) return false
  if (!('Nodes' in one)) return deepEqual({ ...one, ...NO_META }, { ...other, ...NO_META })
  const [ours, theirs] = [one, other].map((each) => (each as Reply<'Health.ServiceNodes'>).Nodes ?? [])
  return ours!.length === theirs!.length && ours!.every((instance, i) => sameInstance(instance, theirs![i]!))
}

/** The streamed instance that equals an instance of an RPC's reply. */
const matches = new WeakMap<CheckServiceNode, CheckServiceNode>()

/** Protobuf does not distinguish null from empty as msgpack does, so the rows are compared as they are encoded. */
function sameInstance(one: CheckServiceNode, other: CheckServiceNode): boolean {
  return matches.get(other) === one || checkServiceNodesJson([one], -1) === checkServiceNodesJson([other], -1)
}

/** Compares instances in time slices, so that `sameResult` of a stream's state and that reply need not encode them. */
export function* matchInstances(
  streamed: readonly CheckServiceNode[],
  replied: readonly CheckServiceNode[],
): Slices<void> {
  const slice = new SliceCounter()
  let at = 0
  // Both have the same order, but the reply may be filtered.
  for (const instance of streamed) {
    const next = replied[at]
    if (next?.Service.ID === instance.Service.ID && next.Node.Node === instance.Node.Node) {
      if (!sameInstance(instance, next)) return
      matches.set(next, instance)
      at += 1
    }
    if (slice.full(16)) yield
  }
}

const NO_META = { Index: 0, LastContact: 0, KnownLeader: true, ResultsFilteredByACLs: false }
