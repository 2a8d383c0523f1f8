/** Converts the `http-route` entries on a port of an API gateway to virtual hosts. */

import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Slices } from '../../../base/slices.ts'
import type { HeaderModifiers, UpstreamLimits } from '../../../model/config-entries/common.ts'
import type { HttpRoute } from '../../../model/config-entries/config-entry.ts'
import { type ApiListener, routeHostnames } from '../../../model/config-entries/gateway-routes.ts'
import { isSet } from '../../../model/config-entries/later-uses.ts'
import type { HttpMatch } from '../../../model/config-entries/routing.ts'
import { HEADER_MATCHES, PATH_MATCHES, QUERY_MATCHES } from '../../../model/config-entries/rules-gateways.ts'
import { closingField, unknownReason } from '../../../model/config-entries/unknown-fields.ts'
import type { Route, RouteAction, RouteMatch, VirtualHost } from '../../../model/envoy/types.ts'
import { chainNode } from '../common/chain-clusters.ts'
import {
  chainRoutes,
  defaultAction,
  matchProblem,
  REFUSAL,
  retries,
  routeMatch,
  timeouts,
  withoutDoubleSlash,
} from '../common/chain-routes.ts'
import { concatMutations, type HeaderMutations, headerMutations, isHeaderText } from '../common/headers.ts'
import { dotSegmentGuards } from '../common/requests.ts'
import type { Warn } from '../common/settings.ts'
import { listField } from '../common/values.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import type { EntryPoints } from './entry-points.ts'
import { withDistinctDomains } from './hosts.ts'
import { mergedLimits } from './limits.ts'
import { composedRoute } from './upstream-routers.ts'

type Rule = NonNullable<HttpRoute['Rules']>[number]
type RuleMatch = NonNullable<Rule['Matches']>[number]
type RuleService = NonNullable<Rule['Services']>[number]
type Filtered = Pick<Rule, 'Filters' | 'ResponseFilters'>
type WeightedCluster = NonNullable<NonNullable<RouteAction['weighted_clusters']>['clusters']>[number]

export interface RouteContext {
  gateway: EntryPoints
  listener: ApiListener
  defaults: UpstreamLimits | null | undefined
  /** Whether the listener normalizes paths. */
  normalizes: boolean
}

interface RankedRoute {
  source: RuleMatch
  route: Route
}

/** A service of a rule, and where its discovery chain leads. */
interface Target {
  service: RuleService
  action: RouteAction
}

/** A service's part of a rule's traffic. */
interface Share {
  action: RouteAction
  clusters: WeightedCluster[]
  filters: RouteAction
}

/** A route without the rule's match and headers. */
interface Choice {
  when?: Pick<RouteMatch, 'runtime_fraction'>
  route: RouteAction
}

const ROUTING_GATE = 'api-gateway-upstream-routing'
const EVERY_REQUEST: RuleMatch = { Path: { Match: 'prefix', Value: '/' }, Method: '', Headers: null, Query: null }
/** The sum of a route's weights, as in a discovery chain. */
const WEIGHT_TOTAL = 10_000

/** One virtual host per hostname, with the rules of all routes that serve it. */
export function* apiVirtualHosts(context: RouteContext, routes: readonly HttpRoute[]): Slices<VirtualHost[]> {
  const { gateway, listener, normalizes } = context
  const { reader, proxy } = gateway
  const converted = yield* eachWithSteps(routes, (route) => rankedRoutes(context, route))
  const byHostname = new Map<string, RankedRoute[][]>()
  for (const [position, route] of routes.entries()) {
    for (const hostname of new Set(routeHostnames(route, listener).map((name) => name.toLowerCase()))) {
      if (!byHostname.has(hostname)) byHostname.set(hostname, [])
      byHostname.get(hostname)!.push(converted[position]!)
      yield
    }
  }
  const hosts = yield* eachInSteps([...byHostname.keys()].sort(), (hostname) => {
    const ranked = byHostname
      .get(hostname)!
      .flat()
      .sort((a, b) => byPrecedence(a.source, b.source))
      .map(({ route }) => route)
    return {
      name: `${proxy.service.Service}-${listener.Name}-${crc32(hostname).toString(16)}`,
      domains: [hostname],
      routes: [...(normalizes ? dotSegmentGuards(ranked) : []), ...ranked],
    }
  })
  return yield* withDistinctDomains(hosts, listener.Port, reader.warn)
}

/** The longest path comes first, then the most headers, then the most query parameters. Ties keep their order. */
function byPrecedence(a: RuleMatch, b: RuleMatch): number {
  return (
    b.Path.Value.length - a.Path.Value.length ||
    (b.Headers?.length ?? 0) - (a.Headers?.length ?? 0) ||
    (b.Query?.length ?? 0) - (a.Query?.length ?? 0)
  )
}

function* rankedRoutes(context: RouteContext, entry: HttpRoute): Slices<RankedRoute[]> {
  const warn: Warn = (message) => context.gateway.reader.warn(`http-route "${entry.Name}": ${message}`)
  const ranked = yield* eachWithSteps((entry.Rules ?? []).entries(), function* ([position, rule]) {
    if (!rule.Services?.length) return []
    const sources = rule.Matches?.length ? rule.Matches : [EVERY_REQUEST]
    const unknown = closingField(entry, ['Rules', position]) ?? (sources.every(hasKnownTypes) ? undefined : 'Match')
    if (unknown !== undefined) warn(`rule ${position} responds with 503: ${unknownReason(unknown)}`)
    const routesFor = unknown === undefined ? ruleRoutes(context, rule, warn) : refusing
    return yield* eachInSteps(sources, (source) => {
      const match = convertMatch(unknown === undefined ? source : knownPart(source), warn)
      return match === undefined ? [] : routesFor(match).map((route) => ({ source, route }))
    })
  })
  return ranked.flat(2)
}

const refusing = (match: RouteMatch): Route[] => [{ match, ...REFUSAL }]

function hasKnownTypes({ Path, Headers, Query }: RuleMatch): boolean {
  const isAmong =
    (types: readonly string[]) =>
    ({ Match }: RuleMatch['Path']) =>
      types.includes(Match)
  return (
    isAmong(['', ...PATH_MATCHES])(Path) &&
    (Headers ?? []).every(isAmong(HEADER_MATCHES)) &&
    (Query ?? []).every(isAmong(QUERY_MATCHES))
  )
}

/** Leaves out the conditions that we cannot evaluate, so that the result matches all that the original might. */
function knownPart({ Path, Method, Headers, Query }: RuleMatch): RuleMatch {
  const isKnown =
    (types: readonly string[]) =>
    ({ Match, others }: RuleMatch['Path']) =>
      types.includes(Match) && !isSet(others)
  return {
    Path: isKnown(PATH_MATCHES)(Path) ? Path : EVERY_REQUEST.Path,
    Method,
    Headers: Headers?.filter(isKnown(HEADER_MATCHES)) ?? null,
    Query: Query?.filter(isKnown(QUERY_MATCHES)) ?? null,
  }
}

function convertMatch({ Path, Method, Headers, Query }: RuleMatch, warn: Warn): RouteMatch | undefined {
  const valueIf = ({ Match, Value }: RuleMatch['Path'], kind: string) => (Match === kind ? Value : '')
  const named = (each: RuleMatch['Path'] & { Name: string; Invert?: boolean }) => ({
    Name: each.Name,
    Present: each.Match === 'present',
    Invert: each.Invert === true,
    Exact: valueIf(each, 'exact'),
    Regex: valueIf(each, 'regex'),
    Prefix: valueIf(each, 'prefix'),
    Suffix: valueIf(each, 'suffix'),
  })
  const match: HttpMatch = {
    PathExact: valueIf(Path, 'exact'),
    PathPrefix: valueIf(Path, 'prefix'),
    PathRegex: valueIf(Path, 'regex'),
    Methods: Method === '' ? null : [Method],
    Header: Headers?.map(named) ?? null,
    QueryParam: Query?.map(named) ?? null,
  }
  const problem = matchProblem(match)
  if (problem === undefined) return routeMatch(match)
  warn(`ignoring a match that no request can satisfy: ${problem}`)
  return undefined
}

/**
 * Each service's splitter and resolver apply. The router of a rule's only service does under a feature gate.
 * @returns a function that gives the rule's routes for one of its matches
 */
function ruleRoutes({ gateway, defaults }: RouteContext, rule: Rule, warn: Warn): (match: RouteMatch) => Route[] {
  const { reader } = gateway
  const services = rule.Services ?? []
  const isSplit = services.length > 1
  // Weights only divide traffic: Consul 1.22.6 and later store an omitted one as 0.
  const targets = reader
    .each(
      services.filter(({ Weight }) => !isSplit || Weight !== 0),
      (service) => {
        const chain = gateway.upstream(service.Name, 'http', mergedLimits(service.Limits, defaults))
        return chain === null ? [] : [{ service, chain, action: defaultAction(chain, warn) }]
      },
    )
    .flat()
  if (targets.length === 0) return refusing

  if (isSplit) return splitRoutes(rule, targets, warn)
  const { service, chain, action } = targets[0]!
  const filters = filterAction([rule, service], warn)
  const headers = headerChanges([rule, service], warn)
  const isRouted =
    chainNode(chain, chain.StartNode).Type === 'router' && reader.read('enabledGates', {}).includes(ROUTING_GATE)
  const routers = isRouted ? chainRoutes(chain, warn).slice(0, -1) : []
  return (match) =>
    withoutDoubleSlash({ match, route: filters, ...headers }).flatMap((own) => [
      ...routers.map((router) => composedRoute(own, router)),
      { ...own, route: { ...action, ...filters } },
    ])
}

/** Of each kind of filter, the last one applies. */
function filterAction(levels: readonly Filtered[], warn: Warn): RouteAction {
  const last = <K extends keyof Rule['Filters']>(key: K) => levels.findLast(({ Filters }) => Filters[key])?.Filters[key]
  const [retry, timeout] = [last('RetryFilter'), last('TimeoutFilter')]
  return {
    ...rewrite(last('URLRewrite') ?? null, warn),
    ...(retry && retries(retry)),
    ...(timeout && timeouts(timeout)),
  }
}

/** Splits by the services' weights, and each share again by that service's splitter. */
function splitRoutes(rule: Rule, targets: readonly Target[], warn: Warn): (match: RouteMatch) => Route[] {
  const total = targets.reduce((sum, { service }) => sum + Math.max(service.Weight, 1), 0)
  const shares = targets.map(({ service, action }): Share => {
    const share = Math.max(service.Weight, 1) / total
    const headers = headerChanges([service], warn)
    const splits = action.weighted_clusters?.clusters ?? [{ name: action.cluster ?? '', weight: WEIGHT_TOTAL }]
    const clusters = splits.map((split) => ({
      ...split,
      weight: split.weight ? Math.max(Math.round(split.weight * share), 1) : 0,
      ...concatMutations(split, headers),
    }))
    return { action, clusters, filters: filterAction([rule, service], warn) }
  })
  const headers = headerChanges([rule], warn)
  const { filters } = shares[0]!
  const choices: Choice[] = shares.every((each) => deepEqual(each.filters, filters))
    ? [{ route: { ...splitAction(shares), ...filters } }]
    : fractions(shares)
  return (match) =>
    choices.flatMap(({ when, route }) => withoutDoubleSlash({ match: { ...match, ...when }, route, ...headers }))
}

/**
 * Rewrites, retries and timeouts belong to a route, so shares that differ in them need a route each. Envoy draws one
 * random number per request: the fractions are therefore cumulative, and a route must not split by that number again.
 */
function fractions(shares: readonly Share[]): Choice[] {
  const parts = shares.flatMap((share) =>
    share.clusters.flatMap((cluster) => (cluster.weight ? [{ share, cluster }] : [])),
  )
  const total = parts.reduce((sum, { cluster }) => sum + cluster.weight!, 0)
  let covered = 0
  return parts.map(({ share, cluster }): Choice => {
    covered += cluster.weight!
    const route = { ...splitAction([{ ...share, clusters: [cluster] }]), ...share.filters }
    if (covered === total) return { route }
    const numerator = Math.round((covered / total) * 1_000_000)
    return { when: { runtime_fraction: { default_value: { numerator, denominator: 'MILLION' } } }, route }
  })
}

function splitAction(shares: readonly Share[]): RouteAction {
  // A route has one timeout and one hash policy: the timeout applies if all agree, and the first policy wins.
  const [timeout, ...others] = new Set(shares.map(({ action }) => action.timeout))
  const hashing = shares.find(({ action }) => action.hash_policy)?.action.hash_policy ?? []
  return {
    weighted_clusters: { clusters: shares.flatMap(({ clusters }) => clusters) },
    ...(timeout !== undefined && others.length === 0 && { timeout }),
    ...listField('hash_policy', hashing),
  }
}

function rewrite(filter: Rule['Filters']['URLRewrite'], warn: Warn): RouteAction {
  if (!filter?.Path) return {}
  if (isHeaderText(filter.Path)) return { prefix_rewrite: filter.Path }
  warn(`ignoring URLRewrite ${JSON.stringify(filter.Path)}: it is not a valid path`)
  return {}
}

/** Merges header filters; later ones override earlier ones. */
function headerChanges(levels: readonly Filtered[], warn: Warn): HeaderMutations {
  const merged = (all: readonly HeaderModifiers[]): HeaderModifiers => {
    const pairs = (key: 'Add' | 'Set') => Object.fromEntries(all.flatMap((filter) => Object.entries(filter[key] ?? {})))
    return { Add: pairs('Add'), Set: pairs('Set'), Remove: all.flatMap(({ Remove }) => Remove ?? []) }
  }
  const RequestHeaders = merged(levels.flatMap(({ Filters }) => Filters.Headers ?? []))
  const ResponseHeaders = merged(levels.flatMap(({ ResponseFilters }) => ResponseFilters?.Headers ?? []))
  return headerMutations({ RequestHeaders, ResponseHeaders }, warn)
}

/** The IEEE checksum, which is part of Consul's names for these virtual hosts. */
function crc32(text: string): number {
  let crc = -1
  for (const byte of new TextEncoder().encode(text)) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb8_8320 : 0)
  }
  return ~crc >>> 0
}
