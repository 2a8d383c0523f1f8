/**
 * RPC methods for prepared queries: validation, authorization and execution. If the local datacenter has no healthy
 * instance, the failover targets are tried in order. Source: Consul's agent/consul/prepared_query_endpoint.go.
 */

import { WeightedOrder, weighItems } from '../../../base/data/weighted-order.ts'
import { goDurationError, parseGoDuration } from '../../../base/go/duration.ts'
import { type Random, shuffle } from '../../../base/random.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import { maintenanceCheckId } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type {
  PreparedQuery,
  PreparedQueryExecuteRemoteRequest,
  PreparedQueryExecuteRequest,
  PreparedQueryRequest,
  QueryFailoverTarget,
  ServiceQuery,
} from '../../../model/catalog/prepared-query.ts'
import {
  drawWeight,
  failsOpen,
  fallbackInstances,
  type HealthRule,
  isHealthy,
  policyFor,
  preferredInstances,
  type SelectionPolicy,
} from '../../../model/catalog/selection.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QuerySource } from '../../../model/query.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { DenialTracker, untracked } from '../../acl/denial-tracker.ts'
import { foldTags, hasTags, matchesMeta, metaPairs } from '../../store/catalog/catalog-reads.ts'
import { checkServiceNodesInSlices } from '../../store/catalog/health-reads.ts'
import { metadataError } from '../../store/catalog/metadata.ts'
import { queryGet, queryList, resolveQuery } from '../../store/catalog/prepared-query.ts'
import { isTemplate, templateProblem, templateSizeError } from '../../store/catalog/query-template.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { CHEAP_ROWS_MAX, filterRows, mapRows } from '../../store/engine/slices.ts'
import { connectInstancesInSlices } from '../../store/mesh/connect-reads.ts'
import { refused, requirePermission } from '../errors.ts'
import {
  type Env,
  type FoundOnce,
  type MethodTable,
  type QueryContext,
  type Failover as QueryFailover,
  slicedOnce,
} from '../table.ts'
import { importedAuthorizer, requestedCatalog } from './imported.ts'
import { sortByDistance } from './near.ts'

const APPLY_FAILED = 'raft apply failed: '
const REDACTED_TOKEN = '<hidden>'
/** The source node is moved to the front if it is among this many nearest results. */
const SOURCE_NODE_DEPTH = 10

type ExecuteResult = FoundOnce<'PreparedQuery.Execute'>

export const preparedQueryMethods = {
  'PreparedQuery.Apply': {
    kind: 'write',
    errorPrefix: APPLY_FAILED,
    propose: (txn, args, authorizer, env) => ({
      command: { type: 'PreparedQuery', body: validateRequest(txn, args, authorizer, env) },
    }),
    reply: (_result, command) => (command.type === 'PreparedQuery' ? (command.body.Query?.ID ?? '') : ''),
  },

  'PreparedQuery.Get': {
    kind: 'read',
    run(txn, args, authorizer) {
      const found = queryGet(txn, args.QueryID)
      const query = found.Queries?.[0]
      if (query === undefined) throw new ConsulError('query-not-found')
      if (authorizer.all) return found
      // An unnamed query is readable by anyone who knows its ID.
      const visibleRows = prefixOf(query) === undefined ? [redacted(query, authorizer)] : visible([query], authorizer)
      if (visibleRows.length === 0) throw new ConsulError('permission-denied')
      return { Index: found.Index, Queries: visibleRows }
    },
  },

  'PreparedQuery.List': {
    kind: 'read',
    run(txn, _args, authorizer) {
      const found = queryList(txn)
      if (authorizer.all || found.Queries === null) return found
      return { Index: found.Index, Queries: visible(found.Queries, authorizer) }
    },
  },

  'PreparedQuery.Explain': {
    kind: 'once',
    run(txn, args, authorizer) {
      const query = requireQuery(txn, args)
      const [visibleRows] = authorizer.all ? [query] : visible([query], authorizer)
      if (visibleRows === undefined) throw new ConsulError('permission-denied')
      return { Query: visibleRows }
    },
  },

  'PreparedQuery.Execute': slicedOnce<'PreparedQuery.Execute'>(function* (txn, args, _authorizer, context) {
    const query = requireQuery(txn, args)
    const { found, fallback } = yield* search(txn, query, args, context)
    const hasHealthy = found.Nodes.length > 0
    if (!hasHealthy && fallback !== undefined) found.Nodes = yield* fallback()
    yield* sortNearest(txn, query, args, found, context)
    if (args.Limit && args.Limit > 0) found.Nodes = found.Nodes.slice(0, args.Limit)
    return hasHealthy ? found : failover(query, args, found, context)
  }),

  'PreparedQuery.ExecuteRemote': slicedOnce<'PreparedQuery.ExecuteRemote'>(function* (txn, args, _authorizer, context) {
    const { found } = yield* search(txn, args.Query, args, context)
    if (args.Limit && args.Limit > 0) found.Nodes = found.Nodes.slice(0, args.Limit)
    return found
  }),
} satisfies Partial<MethodTable>

function validateRequest(
  txn: ReadTxn,
  args: PreparedQueryRequest,
  authorizer: Authorizer,
  env: Env,
): PreparedQueryRequest {
  if (args.Query === null) throw refused('Must provide a query')
  let query = args.Query
  if (args.Op === 'create') {
    if (query.ID !== '') throw refused('ID must be empty when creating a new prepared query')
    query = { ...query, ID: unusedId(txn, env) }
  }
  demandWrite(query, authorizer)
  if (args.Op !== 'create') {
    const existing = existingQuery(txn, query.ID)
    if (existing === undefined) throw refused(`Cannot modify non-existent prepared query: '${query.ID}'`)
    demandWrite(existing, authorizer)
  }
  switch (args.Op) {
    case 'create':
    case 'update': {
      const problem = queryError(query)
      if (problem !== undefined) throw refused(`Invalid prepared query: ${problem}`)
      if (isTemplate(query)) validateTemplate(query)
      break
    }
    case 'delete':
      break
    default:
      throw refused(`Unknown prepared query operation: ${String(args.Op)}`)
  }
  return { ...args, Query: query }
}

/** An invalid template stays out of the log, since a server of another version might accept it. */
function validateTemplate(query: PreparedQuery): void {
  const tooLarge = templateSizeError(query)
  const problem = tooLarge === undefined ? templateProblem(query) : { message: tooLarge, isLimit: true }
  if (problem === undefined) return
  const prefix = problem.isLimit ? 'Invalid prepared query' : `${APPLY_FAILED}failed compiling template`
  throw refused(`${prefix}: ${problem.message}`)
}

function unusedId(txn: ReadTxn, env: Env): string {
  let id = env.uuid()
  while (queryGet(txn, id).Queries !== null) id = env.uuid()
  return id
}

function existingQuery(txn: ReadTxn, id: string): PreparedQuery | undefined {
  try {
    return queryGet(txn, id).Queries?.[0]
  } catch (error) {
    if (error instanceof ConsulError) throw refused(`Prepared Query lookup failed: ${error.message}`)
    throw error
  }
}

/** The name that `query` rules are matched against; undefined for a query that is only reachable by ID. */
function prefixOf({ Name, Template }: PreparedQuery): string | undefined {
  return Name !== '' || Template.Type !== '' ? Name : undefined
}

function demandWrite(query: PreparedQuery, authorizer: Authorizer): void {
  const prefix = prefixOf(query)
  if (prefix !== undefined) requirePermission(authorizer, 'query', 'write', prefix)
}

function visible(queries: readonly PreparedQuery[], authorizer: Authorizer): PreparedQuery[] {
  if (managesTokens(authorizer)) return [...queries]
  const visibleRows = queries.filter((query) => {
    const prefix = prefixOf(query)
    return prefix !== undefined && authorizer.allowed('query', 'read', prefix)
  })
  return visibleRows.map((query) => redacted(query, authorizer))
}

function managesTokens(authorizer: Authorizer): boolean {
  return untracked(authorizer).allowed('acl', 'write', '')
}

/** Redacts the query's token unless the caller has `acl:write`. */
function redacted(query: PreparedQuery, authorizer: Authorizer): PreparedQuery {
  return query.Token === '' || managesTokens(authorizer) ? query : { ...query, Token: REDACTED_TOKEN }
}

function queryError({ Name, Template, Session, Token, Service, DNS }: PreparedQuery): string | undefined {
  if (Name === '' && Template.Type === '' && Session === '') return 'Must be bound to a session'
  if (Token === REDACTED_TOKEN) {
    return `Bad Token '${Token}', it looks like a query definition with a redacted token was submitted`
  }
  if (Service.Service === '') return 'Must provide a Service name to query'
  const { NearestN, Datacenters, Targets } = Service.Failover
  if (NearestN < 0) return `Bad NearestN '${NearestN}', must be >= 0`
  if (Targets?.length && (NearestN !== 0 || Datacenters?.length)) {
    return 'Targets cannot be populated with NearestN or Datacenters'
  }
  if (Service.SamenessGroup) return 'Sameness groups are a Consul Enterprise feature'
  return metadataError('', Service.NodeMeta, { reserved: true }) ?? ttlError(DNS.TTL)
}

function ttlError(text: string): string | undefined {
  if (text === '') return undefined
  const ttl = parseGoDuration(text)
  if (ttl === undefined) return `Bad DNS TTL '${text}': ${goDurationError(text)}`
  return ttl < 0 ? `DNS TTL '${ttl}', must be >=0` : undefined
}

/** @throws ConsulError query-not-found */
function requireQuery(txn: ReadTxn, args: PreparedQueryExecuteRequest): PreparedQuery {
  const query = resolveQuery(txn, args.QueryIDOrName, args.Agent ?? {})
  if (query === undefined) throw new ConsulError('query-not-found')
  return query
}

/** A result whose instance list is non-null and may be modified. */
type LocalResult = ExecuteResult & { Nodes: CheckServiceNode[] }

interface Search {
  found: LocalResult
  /** Set if the service fails open: the instances to return if no healthy one is found, here or by failover. */
  fallback: (() => Slices<CheckServiceNode[]>) | undefined
}

/**
 * Finds the healthy instances that match the query and that the agent's policy prefers, in random order. The query's
 * own token, if set, takes precedence over the caller's.
 */
function* search(
  state: ReadTxn,
  query: PreparedQuery,
  { Connect: connect, Token: callerToken, Selection: selection }: Omit<PreparedQueryExecuteRemoteRequest, 'Query'>,
  { datacenter, random, authorize }: QueryContext,
): Slices<Search> {
  const { Service: serviceQuery, DNS } = query
  const { Peer } = serviceQuery
  const txn = requestedCatalog(state, Peer)
  const token = query.Token || callerToken || ''
  const tokenAuthorizer = authorize(token)
  const reader = new DenialTracker(Peer ? importedAuthorizer(tokenAuthorizer) : tokenAuthorizer)
  const matches = instanceFilter(serviceQuery)
  const inMesh = serviceQuery.Connect || connect
  const all = yield* (inMesh ? connectInstancesInSlices : checkServiceNodesInSlices)(txn, serviceQuery.Service)
  const rule = { onlyPassing: serviceQuery.OnlyPassing, ignoredChecks: new Set(serviceQuery.IgnoreCheckIDs ?? []) }
  const policy = policyFor(selection, serviceQuery.Service)
  // A policy also looks at the unhealthy instances.
  const matching = yield* filterRows(
    all.Nodes ?? [],
    (instance) => mayRead(reader, instance) && (policy !== undefined || isHealthy(instance, rule)) && matches(instance),
  )
  const selected = selection && policy ? yield* preferredInstances(matching, selection, policy, rule) : matching
  const found = {
    Service: serviceQuery.Service,
    Nodes: yield* inRandomOrder(selected, policy, rule, random),
    DNS,
    Failovers: 0,
    ...(rule.ignoredChecks.size > 0 && { IgnoreCheckIDs: yield* shownAmong(rule.ignoredChecks, selected) }),
    ...(Peer ? { Datacenter: '', PeerName: Peer } : { Datacenter: datacenter }),
  }
  return {
    found: reader.denied && isAuthenticated(token) ? { ...found, ResultsFilteredByACLs: true } : found,
    fallback:
      policy && failsOpen(policy, namedTags(serviceQuery))
        ? function* () {
            return yield* inRandomOrder(yield* fallbackInstances(matching, policy, rule), policy, rule, random)
          }
        : undefined,
  }
}

/** The caller may be unable to read the query, so it learns only of the checks that it sees, and of maintenance. */
function* shownAmong(checkIds: ReadonlySet<string>, instances: readonly CheckServiceNode[]): Slices<string[]> {
  const shown = new Set<string>()
  const slice = new SliceCounter()
  for (const { Service, Checks } of instances) {
    const ofMaintenance = ['', Service.ID].map(maintenanceCheckId)
    for (const id of [...ofMaintenance, ...(Checks ?? []).map(({ CheckID }) => CheckID)])
      if (checkIds.has(id)) shown.add(id)
    if (slice.full()) yield
  }
  return [...shown].sort()
}

/** A query that excludes a tag selects by it too: `!replica` is another name for the primary. */
function namedTags({ Tags }: ServiceQuery): string[] {
  return (Tags ?? []).map((tag) => (tag.startsWith('!') ? tag.slice(1) : tag))
}

/** May reorder `instances` in place. */
function* inRandomOrder(
  instances: CheckServiceNode[],
  policy: SelectionPolicy | undefined,
  rule: HealthRule,
  random: Random,
): Slices<CheckServiceNode[]> {
  if (!policy?.Weighted) return shuffle(instances, random)
  const weights = yield* mapRows(instances, (instance) => drawWeight(instance, rule))
  const order = new WeightedOrder(weighItems(instances, weights), random)
  const slice = new SliceCounter()
  const drawn: CheckServiceNode[] = []
  for (let next = order.next(); next !== undefined; next = order.next()) {
    drawn.push(next)
    if (slice.full()) yield
  }
  return drawn
}

function mayRead(authorizer: Authorizer, { Node, Service }: CheckServiceNode): boolean {
  return authorizer.allowed('node', 'read', Node.Node) && authorizer.allowed('service', 'read', Service.Service)
}

function instanceFilter(serviceQuery: ServiceQuery): (instance: CheckServiceNode) => boolean {
  const nodeMeta = metaPairs(serviceQuery.NodeMeta)
  const serviceMeta = metaPairs(serviceQuery.ServiceMeta)
  const tags = foldTags(serviceQuery.Tags ?? [])
  const requiredTags = tags.filter((tag) => !tag.startsWith('!'))
  const excludedTags = new Set(tags.filter((tag) => tag.startsWith('!')).map((tag) => tag.slice(1)))
  return ({ Node, Service }) =>
    matchesMeta(Node.Meta, nodeMeta) &&
    matchesMeta(Service.Meta, serviceMeta) &&
    hasTags(Service, requiredTags) &&
    !(excludedTags.size > 0 && Service.Tags?.some((tag) => excludedTags.has(tag.toLowerCase())))
}

/** Sorts by distance if the request or the query names a source node. That node itself comes first. */
function* sortNearest(
  txn: ReadTxn,
  query: PreparedQuery,
  args: PreparedQueryExecuteRequest,
  found: LocalResult,
  { datacenter }: QueryContext,
): Slices<void> {
  const source: QuerySource = { ...args.Source, Datacenter: args.Source?.Datacenter || args.Agent?.Datacenter || '' }
  source.Node = yield* nearNode(txn, source.Node || query.Service.Near, args)
  if (!source.Node) return
  yield* sortByDistance(txn, { Datacenter: datacenter, Source: source }, found.Nodes, ({ Node }) => Node.Node)
  if (found.Datacenter !== source.Datacenter) return
  const position = found.Nodes.slice(0, SOURCE_NODE_DEPTH).findIndex(({ Node }) => Node.Node === source.Node)
  if (position > 0) {
    const first = found.Nodes[0]!
    found.Nodes[0] = found.Nodes[position]!
    found.Nodes[position] = first
  }
}

/** `_agent` is the agent that received the request, and `_ip` the node with the client's address. */
function* nearNode(txn: ReadTxn, near: string, { Agent, Source }: PreparedQueryExecuteRequest): Slices<string> {
  if (near === '_agent') return Agent?.Node ?? ''
  if (near !== '_ip') return near
  if (!Source?.Ip) return ''
  const slice = new SliceCounter(CHEAP_ROWS_MAX)
  for (const node of txn.prefix('nodes', '')) {
    if (node.Address === Source.Ip) return node.Node
    if (slice.full()) yield
  }
  return ''
}

/** Failover targets: the `NearestN` nearest datacenters, then the listed ones. Unknown datacenters are skipped. */
function candidates({ Failover }: ServiceQuery, others: readonly string[]): QueryFailoverTarget[] {
  const within = (Datacenter: string) => ({ Peer: '', Datacenter })
  const nearest = others.slice(0, Math.max(0, Failover.NearestN))
  const configured = Failover.Datacenters?.length ? Failover.Datacenters.map(within) : (Failover.Targets ?? [])
  const listed = configured.filter(({ Peer, Datacenter }) => {
    return Datacenter === '' ? Peer !== '' : others.includes(Datacenter) && !nearest.includes(Datacenter)
  })
  return [...nearest.map(within), ...listed]
}

/** @param found the result if no target has instances; empty unless the service fails open */
function failover(
  query: PreparedQuery,
  args: PreparedQueryExecuteRequest,
  found: LocalResult,
  { datacenter, datacenters }: QueryContext,
): ExecuteResult | QueryFailover<'PreparedQuery.Execute'> {
  const { Failover } = query.Service
  if (Failover.NearestN <= 0 && !Failover.Datacenters?.length && !Failover.Targets?.length) return found
  const others = datacenters().filter((name) => name !== datacenter)
  const targets = candidates(query.Service, others)
  // A peer's imported data is stored in the local datacenter.
  return queryTargets(
    query,
    args,
    found,
    targets.map((each) => (each.Peer ? { ...each, Datacenter: datacenter } : each)),
  )
}

function queryTargets(
  query: PreparedQuery,
  args: PreparedQueryExecuteRequest,
  found: LocalResult,
  others: readonly QueryFailoverTarget[],
): QueryFailover<'PreparedQuery.Execute'> {
  const { QueryIDOrName: _name, Source: _source, Agent: _agent, ...rest } = args
  return {
    failoverTargets: others.map(({ Peer, Datacenter }) => {
      const Query = Peer || query.Service.Peer ? { ...query, Service: { ...query.Service, Peer } } : query
      return { ...rest, Datacenter, Query }
    }),
    isFinal: hasInstances,
    result(replies) {
      const last = replies.findLast((reply) => reply !== undefined) ?? found
      return { ...(hasInstances(found) && !hasInstances(last) ? found : last), Failovers: replies.length }
    },
  }
}

function hasInstances({ Nodes }: ExecuteResult): boolean {
  return Nodes !== null && Nodes.length > 0
}
