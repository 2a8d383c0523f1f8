/** Health RPC methods. Source: Consul's agent/consul/health_endpoint.go. */

import type { Slices } from '../../../base/slices.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import { withMirrorsInSlices } from '../../../model/catalog/drain-mirrors.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type {
  CheckServiceNode,
  IndexedCheckServiceNodes,
  IndexedHealthChecks,
} from '../../../model/catalog/health-methods.ts'
import type { Found, QueryOptions, QuerySource, ToDatacenter } from '../../../model/query.ts'
import { hasHealthy } from '../../../model/sites/failover.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import {
  CHECK_SERVICE_NODE_FIELDS,
  compileFilter,
  compileStreamFilter,
  type Filter,
  HEALTH_CHECK_FIELDS,
} from '../../filter/filter.ts'
import { foldTags, hasTags, matchesMeta, metaPairs } from '../../store/catalog/catalog-reads.ts'
import {
  checkServiceNodesInSlices,
  checksInState,
  nodeChecks,
  serviceChecks,
} from '../../store/catalog/health-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { filterRows } from '../../store/engine/slices.ts'
import { configKey, serviceNamePrefix } from '../../store/engine/tables.ts'
import { apiGatewayInstances, connectInstancesInSlices, ingressInstances } from '../../store/mesh/connect-reads.ts'
import { failoverFor, firstTarget, targetsIndex } from '../../store/sites/failover.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, sliced, withoutIndex } from '../table.ts'
import { withPeerReads } from './imported.ts'
import { mergedIndex, mergedInstances } from './merge-central.ts'
import { sortByDistance } from './near.ts'
import { checkReader, flagHidden, hasMeta, nodeReaderIndex, readsAll } from './visibility.ts'

const EXCLUDE_CRITICAL = 1

export const healthMethods = withPeerReads({
  'Health.ChecksInState': sliced<'Health.ChecksInState'>(function* (txn, args, authorizer) {
    const filter = checkFilter(args)
    const found = yield* mirrored(checksInState(txn, args.State, args.NodeMetaFilters))
    if (args.State !== 'any' || hasMeta(args)) {
      if (yield* flagHidden(authorizer, () => txn.prefix('checks', ''), checkReader(txn, authorizer)))
        found.HealthChecks ??= []
    }
    return yield* sortChecks(txn, args, yield* visible(txn, found, authorizer, filter))
  }),

  'Health.NodeChecks': sliced<'Health.NodeChecks'>(function* (txn, args, authorizer) {
    const filter = checkFilter(args)
    // Anti-entropy reads without a filter, and would deregister a mirror. The HTTP route adds them in that case.
    const read = nodeChecks(txn, args.Node)
    return yield* visible(txn, yield* filter === undefined ? read : mirrored(read), authorizer, filter)
  }),

  'Health.ServiceChecks': sliced<'Health.ServiceChecks'>(function* (txn, args, authorizer) {
    if (args.TagFilter) throw refused('Tag filtering is not supported')
    const filter = checkFilter(args)
    const found = yield* mirrored(serviceChecks(txn, args.ServiceName, args.NodeMetaFilters))
    if (hasMeta(args)) {
      const candidates = () => txn.by('checks-by-service', serviceNamePrefix(args.ServiceName))
      if (yield* flagHidden(authorizer, candidates, checkReader(txn, authorizer))) found.HealthChecks ??= []
    }
    return yield* sortChecks(txn, args, yield* visible(txn, found, authorizer, filter))
  }),

  'Health.ServiceNodes': {
    compared: comparedInstances,
    ...sliced<'Health.ServiceNodes'>(function* (txn, args, authorizer) {
      if (args.ServiceName === '') throw refused('Must provide service name')
      if (args.Connect === true || args.Ingress === true)
        requirePermission(authorizer, 'service', 'read', args.ServiceName)
      const filter = compileFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS, () => isSubsetFilter(txn, args))
      const found = yield* instancesFor(txn, args)
      const mayRead = (instance: CheckServiceNode) => mayReadInstance(authorizer, instance)
      const mayReadAll = readsAll(authorizer, 'node') && readsAll(authorizer, 'service')
      // Instances that the token may not read count too.
      if (args.Failover && !hasHealthy(found.Nodes, args.Failover)) {
        const elsewhere = yield* failOver(txn, args, found, mayReadAll ? undefined : mayRead)
        if (elsewhere !== undefined) return elsewhere
      }
      if ((args.TagFilter || hasMeta(args)) && !mayReadAll) {
        const unfiltered = { ...args, NodeMetaFilters: null, ServiceTag: '', ServiceTags: [] }
        const candidates = (yield* instancesFor(txn, unfiltered)).Nodes ?? []
        if ((yield* filterRows(candidates, mayRead)).length < candidates.length) found.Nodes ??= []
      }
      if (found.Nodes === null) return found
      if (!mayReadAll) found.Nodes = yield* filterRows(found.Nodes, mayRead)
      if (args.MergeCentralConfig) {
        found.Index = mergedIndex(txn, found.Index)
        found.Nodes = yield* mergedInstances(txn, found.Nodes)
      }
      if (filter !== undefined) found.Nodes = yield* filter.select(found.Nodes)
      if (args.HealthFilterType) {
        const fails = ({ Status }: HealthCheck) =>
          Status === 'critical' || (args.HealthFilterType !== EXCLUDE_CRITICAL && Status !== 'passing')
        found.Nodes = yield* filterRows(found.Nodes, ({ Checks }) => !Checks?.some(fails))
      }
      if (args.Source?.Node) yield* sortByDistance(txn, args, found.Nodes, (instance) => instance.Node.Node)
      return found
    }),
  },
} satisfies Partial<MethodTable>)

/**
 * For a lookup without a healthy local instance. Others read nothing of failovers, and so do not watch the targets.
 * @param local gets the index that the lookup has even if no target has an instance
 * @returns undefined if the lookup keeps its local result
 */
function* failOver(
  txn: ReadTxn,
  args: ServiceSpecificRequest,
  local: Found<IndexedCheckServiceNodes>,
  mayRead: ((instance: CheckServiceNode) => boolean) | undefined,
): Slices<Found<IndexedCheckServiceNodes> | undefined> {
  if (args.Connect || args.Ingress || args.PeerName || args.Filter || args.MergeCentralConfig || hasMeta(args)) return
  const tags = wantedTags(args) ?? []
  const declared = failoverFor(txn, args.ServiceName, tags)
  if (declared === undefined) return
  local.Index = Math.max(local.Index, targetsIndex(txn, args.ServiceName))
  const target = yield* firstTarget(txn, declared, tags, args.Failover!)
  const Nodes = target && mayRead ? yield* filterRows(target.Nodes, mayRead) : target?.Nodes
  return Nodes?.length ? { Index: local.Index, Nodes, Datacenter: target!.Datacenter } : undefined
}

/** The index of a service that has instances is its own, so the most common watch needs no comparison. */
function comparedInstances(found: Found<IndexedCheckServiceNodes>, args: ServiceSpecificRequest): object | undefined {
  const hasOwnIndex = Boolean(found.Nodes?.length) && !args.Connect && !args.Ingress && !args.MergeCentralConfig
  return hasOwnIndex && found.Datacenter === undefined ? undefined : withoutIndex(found)
}

/** As in Consul, a Connect query takes precedence over a tag filter, and a tag filter over an ingress query. */
function* instancesFor(txn: ReadTxn, args: ServiceSpecificRequest): Slices<Found<IndexedCheckServiceNodes>> {
  const { ServiceName: name, NodeMetaFilters: meta } = args
  if (args.Connect) return yield* connectInstancesInSlices(txn, name, meta)
  if (args.Ingress && !args.TagFilter)
    return (args.APIGateway ? apiGatewayInstances : ingressInstances)(txn, name, meta)
  return yield* checkServiceNodesInSlices(txn, name, { tags: wantedTags(args), meta })
}

/** Proxies send a subset's filter like any other. It stays valid, whichever release has stored it. */
function isSubsetFilter(txn: ReadTxn, { ServiceName, Filter }: ServiceSpecificRequest): boolean {
  const entry = txn.get('config-entries', configKey('service-resolver', ServiceName))
  return entry?.Kind === 'service-resolver' && Object.values(entry.Subsets ?? {}).some((each) => each.Filter === Filter)
}

/** A selection without a filter returns the list itself, so callers must not modify what they get. */
export interface Selection {
  select(instances: readonly CheckServiceNode[]): Slices<CheckServiceNode[]>
  /** @returns undefined if it exceeds the match budget; the selection must then not be used again */
  selectNow(instances: readonly CheckServiceNode[]): CheckServiceNode[] | undefined
}

/**
 * The request's filters, for callers that hold all instances of the service. Throws the same errors as the method, and
 * also for a filter that needs time slices to compile.
 */
export function selectionOf(args: ServiceSpecificRequest): Selection {
  const filter = compileStreamFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS)
  const meta = metaPairs(args.NodeMetaFilters)
  const tags = args.Connect ? [] : foldTags(wantedTags(args) ?? [])
  const candidates = (instances: readonly CheckServiceNode[]) =>
    meta.length === 0 && tags.length === 0
      ? (instances as CheckServiceNode[])
      : instances.filter(({ Service, Node }) => hasTags(Service, tags) && matchesMeta(Node.Meta, meta))
  return {
    *select(instances) {
      return filter === undefined ? candidates(instances) : yield* filter.select(candidates(instances))
    },
    selectNow: (instances) => (filter === undefined ? candidates(instances) : filter.selectNow(candidates(instances))),
  }
}

/** The tags that an instance must have. Clients before 1.3 send a single `ServiceTag`. */
export function wantedTags(args: ServiceSpecificRequest): string[] | undefined {
  if (!args.TagFilter) return undefined
  return args.ServiceTag ? [args.ServiceTag] : (args.ServiceTags ?? [])
}

export function mayReadInstance(authorizer: Authorizer, instance: CheckServiceNode): boolean {
  return (
    authorizer.allowed('node', 'read', instance.Node.Node) &&
    authorizer.allowed('service', 'read', instance.Service.Service)
  )
}

function checkFilter(args: QueryOptions): Filter | undefined {
  return compileFilter(args.Filter, HEALTH_CHECK_FIELDS)
}

function* mirrored(read: Slices<Found<IndexedHealthChecks>>): Slices<Found<IndexedHealthChecks>> {
  const { Index, HealthChecks } = yield* read
  return { Index, HealthChecks: HealthChecks && (yield* withMirrorsInSlices(HealthChecks)) }
}

function* visible(
  txn: ReadTxn,
  found: Found<IndexedHealthChecks>,
  authorizer: Authorizer,
  filter: Filter | undefined,
): Slices<Found<IndexedHealthChecks>> {
  if (authorizer.all && filter === undefined) return found
  const Index = Math.max(found.Index, nodeReaderIndex(txn, authorizer))
  if (found.HealthChecks === null) return { Index, HealthChecks: null }
  const readable = yield* filterRows(found.HealthChecks, checkReader(txn, authorizer))
  return { Index, HealthChecks: filter === undefined ? readable : yield* filter.select(readable) }
}

function* sortChecks(
  txn: ReadTxn,
  args: ToDatacenter & { Source?: QuerySource },
  found: Found<IndexedHealthChecks>,
): Slices<Found<IndexedHealthChecks>> {
  if (found.HealthChecks !== null) yield* sortByDistance(txn, args, found.HealthChecks, (check) => check.Node)
  return found
}
