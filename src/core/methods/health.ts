/** Health RPC methods. Source: Consul's agent/consul/health_endpoint.go. */
import type { ServiceSpecificRequest } from '../../model/catalog.ts'
import type { CheckServiceNode, IndexedCheckServiceNodes, IndexedHealthChecks } from '../../model/health-methods.ts'
import type { Found, QueryOptions, QuerySource, ToDatacenter } from '../../model/query.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { CHECK_SERVICE_NODE_FIELDS, HEALTH_CHECK_FIELDS, makeFilter, makeStreamFilter } from '../filter/filter.ts'
import { foldTag, hasTags, matchesMeta, metaPairs } from '../store/catalog/catalog-reads.ts'
import { checkServiceNodes, checksInState, nodeChecks, serviceChecks } from '../store/catalog/health-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { drain } from '../store/engine/slices.ts'
import { serviceNamePrefix } from '../store/engine/tables.ts'
import { connectInstances, ingressInstances } from '../store/mesh/connect-reads.ts'
import { checkReader, flagHidden, hasMeta } from './catalog-visibility.ts'
import { refused, requirePermission } from './errors.ts'
import { withPeerReads } from './imported.ts'
import { mergedIndex, mergedInstances } from './merge-central.ts'
import { sortByDistance } from './near.ts'
import { type MethodTable, sliced } from './table.ts'

export const healthMethods = withPeerReads({
  'Health.ChecksInState': sliced<'Health.ChecksInState'>(function* (txn, args, authorizer) {
    const filter = checkFilter(args)
    const found = yield* checksInState(txn, args.State, args.NodeMetaFilters)
    if (args.State !== 'any' || hasMeta(args)) {
      if (yield* flagHidden(authorizer, () => txn.prefix('checks', ''), checkReader(txn, authorizer)))
        found.HealthChecks ??= []
    }
    return sortChecks(txn, args, visible(txn, found, authorizer, filter))
  }),

  'Health.NodeChecks': {
    kind: 'read',
    run(txn, args, authorizer) {
      const filter = checkFilter(args)
      return visible(txn, nodeChecks(txn, args.Node), authorizer, filter)
    },
  },

  'Health.ServiceChecks': sliced<'Health.ServiceChecks'>(function* (txn, args, authorizer) {
    if (args.TagFilter) throw refused('Tag filtering is not supported')
    const filter = checkFilter(args)
    const found = yield* serviceChecks(txn, args.ServiceName, args.NodeMetaFilters)
    if (hasMeta(args)) {
      const candidates = () => txn.by('checks-by-service', serviceNamePrefix(args.ServiceName))
      if (yield* flagHidden(authorizer, candidates, checkReader(txn, authorizer))) found.HealthChecks ??= []
    }
    return sortChecks(txn, args, visible(txn, found, authorizer, filter))
  }),

  'Health.ServiceNodes': {
    kind: 'read',
    run(txn, args, authorizer) {
      if (args.ServiceName === '') throw refused('Must provide service name')
      if (args.Connect === true || args.Ingress === true)
        requirePermission(authorizer, 'service', 'read', args.ServiceName)
      const filter = makeFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS)
      const found = instancesFor(txn, args)
      if (args.TagFilter || hasMeta(args)) {
        const unfiltered = { ...args, NodeMetaFilters: null, ServiceTag: '', ServiceTags: [] }
        const candidates = () => instancesFor(txn, unfiltered).Nodes ?? []
        if (drain(flagHidden(authorizer, candidates, (instance) => mayReadInstance(authorizer, instance))))
          found.Nodes ??= []
      }
      if (found.Nodes === null) return found
      if (!authorizer.all) found.Nodes = found.Nodes.filter((instance) => mayReadInstance(authorizer, instance))
      if (args.MergeCentralConfig) {
        found.Index = mergedIndex(txn, found.Index)
        found.Nodes = mergedInstances(txn, found.Nodes)
      }
      if (filter !== undefined) found.Nodes = found.Nodes.filter(filter)
      sortByDistance(txn, args, found.Nodes, (instance) => instance.Node.Node)
      return found
    },
  },
} satisfies Partial<MethodTable>)

/** As in Consul, a Connect query takes precedence over a tag filter, and a tag filter over an ingress query. */
function instancesFor(txn: ReadTxn, args: ServiceSpecificRequest): Found<IndexedCheckServiceNodes> {
  const { ServiceName: name, NodeMetaFilters: meta } = args
  if (args.Connect) return connectInstances(txn, name, meta)
  if (args.Ingress && !args.TagFilter) return ingressInstances(txn, name, meta)
  return checkServiceNodes(txn, name, { tags: wantedTags(args), meta })
}

/**
 * The request's filters as a predicate, for callers that hold all instances of the service. Throws the same errors as
 * the method, and also for a filter that needs a match budget.
 * @returns undefined if nothing is filtered
 */
export function selectionOf(args: ServiceSpecificRequest): ((instance: CheckServiceNode) => boolean) | undefined {
  const matches = makeStreamFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS)
  const meta = metaPairs(args.NodeMetaFilters)
  const tags = args.Connect ? [] : (wantedTags(args) ?? []).map(foldTag)
  if (matches === undefined && meta.length === 0 && tags.length === 0) return undefined
  return (instance) =>
    hasTags(instance.Service, tags) && matchesMeta(instance.Node.Meta, meta) && (matches?.(instance) ?? true)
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

function checkFilter({ Filter }: QueryOptions): ReturnType<typeof makeFilter> {
  return makeFilter(Filter, HEALTH_CHECK_FIELDS)
}

function visible(
  txn: ReadTxn,
  found: Found<IndexedHealthChecks>,
  authorizer: Authorizer,
  filter: ReturnType<typeof makeFilter>,
): Found<IndexedHealthChecks> {
  if ((authorizer.all && filter === undefined) || found.HealthChecks === null) return found
  const mayRead = checkReader(txn, authorizer)
  const HealthChecks = found.HealthChecks.filter((check) => mayRead(check) && filter?.(check) !== false)
  return { Index: found.Index, HealthChecks }
}

function sortChecks(
  txn: ReadTxn,
  args: ToDatacenter & { Source?: QuerySource },
  found: Found<IndexedHealthChecks>,
): Found<IndexedHealthChecks> {
  if (found.HealthChecks !== null) sortByDistance(txn, args, found.HealthChecks, (check) => check.Node)
  return found
}
