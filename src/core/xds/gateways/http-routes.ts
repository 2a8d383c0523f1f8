/** Converts the `http-route` entries on a port of an API gateway to virtual hosts. */
import type { Slices } from '../../../base/slices.ts'
import type { HeaderModifiers } from '../../../model/config-entries/common.ts'
import type { HttpRoute } from '../../../model/config-entries/config-entry.ts'
import { type ApiListener, routeHostnames } from '../../../model/config-entries/gateway-routes.ts'
import type { HttpMatch } from '../../../model/config-entries/routing.ts'
import type { Route, RouteAction, RouteMatch, VirtualHost } from '../../../model/envoy/types.ts'
import { defaultAction, matchProblem, routeMatch } from '../common/chain-routes.ts'
import { headerMutations, isHeaderText } from '../common/headers.ts'
import type { Warn } from '../common/settings.ts'
import { listField } from '../common/values.ts'
import { eachInSteps, eachWithSteps } from '../steps.ts'
import type { EntryPoints } from './entry-points.ts'
import { withDistinctDomains } from './hosts.ts'

type Rule = NonNullable<HttpRoute['Rules']>[number]
type RuleMatch = NonNullable<Rule['Matches']>[number]
type RuleService = NonNullable<Rule['Services']>[number]
type WeightedCluster = NonNullable<NonNullable<RouteAction['weighted_clusters']>['clusters']>[number]

interface RankedRoute {
  source: RuleMatch
  route: Route
}

const EVERY_REQUEST: RuleMatch = { Path: { Match: 'prefix', Value: '/' }, Method: '', Headers: null, Query: null }
/** The sum of a route's weights, as in a discovery chain. */
const WEIGHT_TOTAL = 10_000

/** One virtual host per hostname, with the rules of all routes that serve it. */
export function* apiVirtualHosts(
  gateway: EntryPoints,
  listener: ApiListener,
  routes: readonly HttpRoute[],
): Slices<VirtualHost[]> {
  const { reader, proxy } = gateway
  const converted = yield* eachWithSteps(routes, (route) => rankedRoutes(gateway, route))
  const byHostname = new Map<string, RankedRoute[][]>()
  for (const [position, route] of routes.entries()) {
    for (const hostname of new Set(routeHostnames(route, listener).map((name) => name.toLowerCase()))) {
      if (!byHostname.has(hostname)) byHostname.set(hostname, [])
      byHostname.get(hostname)!.push(converted[position]!)
      yield
    }
  }
  const hosts = yield* eachInSteps([...byHostname.keys()].sort(), (hostname) => ({
    name: `${proxy.service.Service}-${listener.Name}-${crc32(hostname).toString(16)}`,
    domains: [hostname],
    routes: byHostname
      .get(hostname)!
      .flat()
      .sort((a, b) => byPrecedence(a.source, b.source))
      .map(({ route }) => route),
  }))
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

function* rankedRoutes(gateway: EntryPoints, { Name, Rules }: HttpRoute): Slices<RankedRoute[]> {
  const warn: Warn = (message) => gateway.reader.warn(`http-route "${Name}": ${message}`)
  const rules = (Rules ?? []).filter(({ Services }) => Services?.length)
  const ranked = yield* eachWithSteps(rules, function* (rule) {
    const action = ruleAction(gateway, rule, warn)
    return yield* eachInSteps(rule.Matches?.length ? rule.Matches : [EVERY_REQUEST], (source) => {
      const match = convertMatch(source, warn)
      return match === undefined ? [] : withoutDoubleSlash({ match, ...action }).map((route) => ({ source, route }))
    })
  })
  return ranked.flat(2)
}

function convertMatch({ Path, Method, Headers, Query }: RuleMatch, warn: Warn): RouteMatch | undefined {
  const valueIf = ({ Match, Value }: RuleMatch['Path'], kind: string) => (Match === kind ? Value : '')
  const named = (each: RuleMatch['Path'] & { Name: string }) => ({
    Name: each.Name,
    Present: each.Match === 'present',
    Invert: false,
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

/** Each service's splitter and resolver apply. Its router does not, as in Consul: the rule takes its place. */
function ruleAction(gateway: EntryPoints, { Filters, Services }: Rule, warn: Warn): Route {
  const services = Services ?? []
  const targets = gateway.reader
    .each(services, (service) => {
      const chain = gateway.upstream(service.Name, 'http')
      return chain === null ? [] : [{ service, action: defaultAction(chain, warn) }]
    })
    .flat()
  // The request must not fall through to a rule that is meant for others.
  if (targets.length === 0) return { direct_response: { status: 503 } }
  if (services.length === 1) {
    const { service, action } = targets[0]!
    return {
      route: { ...action, ...rewrite(service.Filters.URLRewrite ?? Filters.URLRewrite, warn) },
      ...requestHeaders([Filters, service.Filters], warn),
    }
  }
  if (services.some((service) => service.Filters.URLRewrite !== null))
    warn('ignoring the URLRewrite of a service: with several services, only that of the rule applies')
  return {
    route: { ...splitAction(targets, warn), ...rewrite(Filters.URLRewrite, warn) },
    ...requestHeaders([Filters], warn),
  }
}

/** Splits by the services' weights, and each share again by that service's splitter. */
function splitAction(targets: readonly { service: RuleService; action: RouteAction }[], warn: Warn): RouteAction {
  const total = targets.reduce((sum, { service }) => sum + Math.max(service.Weight, 1), 0)
  const clusters = targets.flatMap(({ service, action }) => {
    const share = Math.max(service.Weight, 1) / total
    const headers = requestHeaders([service.Filters], warn)
    const splits = action.weighted_clusters?.clusters ?? [{ name: action.cluster ?? '', weight: WEIGHT_TOTAL }]
    return splits.map((split): WeightedCluster => {
      const added = [...(split.request_headers_to_add ?? []), ...(headers.request_headers_to_add ?? [])]
      const removed = [...(split.request_headers_to_remove ?? []), ...(headers.request_headers_to_remove ?? [])]
      return {
        ...split,
        weight: split.weight ? Math.max(Math.round(split.weight * share), 1) : 0,
        ...listField('request_headers_to_add', added),
        ...listField('request_headers_to_remove', removed),
      }
    })
  })
  // A route has one timeout and one hash policy: the timeout applies if all agree, and the first policy wins.
  const [timeout, ...others] = new Set(targets.map(({ action }) => action.timeout))
  const hashing = targets.find(({ action }) => action.hash_policy)?.action.hash_policy ?? []
  return {
    weighted_clusters: { clusters },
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

/**
 * Envoy replaces exactly the matched prefix, so rewriting `/v1` to `/` would turn `/v1/users` into `//users`. A route for
 * `/v1/` therefore precedes the one for `/v1`.
 */
function withoutDoubleSlash(route: Route): Route[] {
  const prefix = route.match?.prefix
  if (prefix === undefined || prefix.endsWith('/') || !route.route?.prefix_rewrite?.endsWith('/')) return [route]
  return [{ ...route, match: { ...route.match, prefix: `${prefix}/` } }, route]
}

/** Merges header filters; later ones override earlier ones. */
function requestHeaders(filters: readonly Rule['Filters'][], warn: Warn) {
  const all = filters.flatMap(({ Headers }) => Headers ?? [])
  const merged = (key: 'Add' | 'Set') => Object.fromEntries(all.flatMap((filter) => Object.entries(filter[key] ?? {})))
  const RequestHeaders: HeaderModifiers = {
    Add: merged('Add'),
    Set: merged('Set'),
    Remove: all.flatMap(({ Remove }) => Remove ?? []),
  }
  return headerMutations({ RequestHeaders }, warn)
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
