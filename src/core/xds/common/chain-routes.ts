/** The HTTP routes of a discovery chain: its router's matches, its splits, timeouts, retries and hash policies. */
import { storedPatternError } from '../../../base/regexp/regexp.ts'
import { laterPartsOf } from '../../../model/config-entries/later-uses.ts'
import {
  type HttpMatch,
  type LoadBalancer,
  type RouteDestination,
  serviceRoute,
} from '../../../model/config-entries/routing.ts'
import { restrictingPaths, unknownReason } from '../../../model/config-entries/unknown-fields.ts'
import type {
  HeaderMatcher,
  QueryParameterMatcher,
  Route,
  RouteAction,
  RouteConfiguration,
  RouteMatch,
  StringMatcher,
  VirtualHost,
} from '../../../model/envoy/types.ts'
import type { CompiledDiscoveryChain, DiscoveryNode } from '../../../model/mesh/discovery-chain.ts'
import { chainNode, resolverClusterName } from './chain-clusters.ts'
import { headerMutations, isHeaderText } from './headers.ts'
import type { Warn } from './settings.ts'
import { duration, listField } from './values.ts'

/** Weights are in hundredths of a percent. */
const WEIGHT_SCALE = 100

/** For requests that must not fall through to a route that is meant for others. */
export const REFUSAL: Route = { direct_response: { status: 503 } }

/** Envoy rejects a configuration with a route to an unknown cluster, instead of failing that route's requests. */
export function routeConfiguration(name: string, virtual_hosts: VirtualHost[]): RouteConfiguration {
  return { name, virtual_hosts, validate_clusters: true }
}

/** The routes of a virtual host, in order. The last one matches every request. */
export function chainRoutes(chain: CompiledDiscoveryChain, warn: Warn): Route[] {
  const start = chainNode(chain, chain.StartNode)
  if (start.Type !== 'router') return [{ match: { prefix: '/' }, route: nodeAction(chain, start, warn) }]
  return (start.Routes ?? []).flatMap(({ Definition, NextNode }, position): Route[] => {
    const match = Definition?.Match?.HTTP
    const problem = match && matchProblem(match)
    if (problem) {
      warn(`ignoring route ${position} of service "${chain.ServiceName}", which can match no request: ${problem}`)
      return []
    }
    const unknown = restrictingPaths(laterPartsOf(serviceRoute, Definition))
    if (unknown.length > 0) {
      warn(`route ${position} of service "${chain.ServiceName}" responds with 503: ${unknownReason(unknown[0]!)}`)
      const isKnown = (list: string) => (_: unknown, i: number) =>
        !unknown.some((path) => path.startsWith(`Match.HTTP.${list}[${i}]`))
      const Header = match?.Header?.filter(isKnown('Header')) ?? null
      const QueryParam = match?.QueryParam?.filter(isKnown('QueryParam')) ?? null
      return [{ match: match ? routeMatch({ ...match, Header, QueryParam }) : { prefix: '/' }, ...REFUSAL }]
    }
    const destination = Definition?.Destination
    return withoutDoubleSlash({
      match: match ? routeMatch(match) : { prefix: '/' },
      route: {
        ...nodeAction(chain, chainNode(chain, NextNode), warn),
        ...(destination && destinationAction(destination, warn)),
      },
      ...headerMutations(destination, warn),
    })
  })
}

/**
 * Envoy replaces exactly the matched prefix, so rewriting `/v1` to `/` would turn `/v1/users` into `//users`. A route
 * for `/v1/` therefore precedes the one for `/v1`.
 */
export function withoutDoubleSlash(route: Route): Route[] {
  const prefix = route.match?.prefix
  if (prefix === undefined || prefix.endsWith('/') || !route.route?.prefix_rewrite?.endsWith('/')) return [route]
  return [{ ...route, match: { ...route.match, prefix: `${prefix}/` } }, route]
}

/** Where the requests go that no route of the chain's router matches. */
export function defaultAction(chain: CompiledDiscoveryChain, warn: Warn): RouteAction {
  const start = chainNode(chain, chain.StartNode)
  const last = start.Routes?.at(-1)
  return nodeAction(chain, last === undefined ? start : chainNode(chain, last.NextNode), warn)
}

/** Finds what config entries accept but Envoy rejects. */
export function matchProblem({ PathRegex, Header, QueryParam }: HttpMatch): string | undefined {
  if (Header?.some(({ Name }) => !isHeaderText(Name))) return 'invalid header name'
  for (const regex of [PathRegex, ...[...(Header ?? []), ...(QueryParam ?? [])].map(({ Regex }) => Regex)]) {
    const problem = storedPatternError(regex)
    if (problem !== undefined) return problem
  }
  return undefined
}

export function routeMatch(match: HttpMatch): RouteMatch {
  const headers = (match.Header ?? []).map(
    (header): HeaderMatcher => ({
      name: header.Name,
      ...valueMatch(header),
      ...(header.Invert && { invert_match: true }),
    }),
  )
  if (match.Methods?.length)
    headers.push({ name: ':method', string_match: { safe_regex: { regex: match.Methods.join('|') } } })
  const parameters = (match.QueryParam ?? []).map(
    (parameter): QueryParameterMatcher => ({ name: parameter.Name, ...valueMatch(parameter) }),
  )
  return {
    ...pathMatch(match),
    ...(match.CaseInsensitive && { case_sensitive: false }),
    ...listField('headers', headers),
    ...listField('query_parameters', parameters),
  }
}

function pathMatch({ PathExact, PathPrefix, PathRegex }: HttpMatch): RouteMatch {
  if (PathExact !== '') return { path: PathExact }
  return PathRegex === '' ? { prefix: PathPrefix || '/' } : { safe_regex: { regex: PathRegex } }
}

function valueMatch(match: {
  Exact: string
  Regex: string
  Prefix?: string
  Suffix?: string
}): { string_match: StringMatcher } | { present_match: true } {
  if (match.Exact) return { string_match: { exact: match.Exact } }
  if (match.Regex) return { string_match: { safe_regex: { regex: match.Regex } } }
  if (match.Prefix) return { string_match: { prefix: match.Prefix } }
  return match.Suffix ? { string_match: { suffix: match.Suffix } } : { present_match: true }
}

function nodeAction(chain: CompiledDiscoveryChain, node: DiscoveryNode, warn: Warn): RouteAction {
  const hashing = listField('hash_policy', hashPolicies(node.LoadBalancer))
  if (node.Type !== 'splitter')
    return { cluster: resolverClusterName(chain, node), ...requestTimeout([node]), ...hashing }
  const splits = (node.Splits ?? []).map((split) => ({ ...split, resolver: chainNode(chain, split.NextNode) }))
  const clusters = splits.map(({ resolver, Weight, Definition }) => ({
    name: resolverClusterName(chain, resolver),
    weight: Math.max(Math.round(Weight * WEIGHT_SCALE), 0),
    ...headerMutations(Definition, warn),
  }))
  return { weighted_clusters: { clusters }, ...requestTimeout(splits.map(({ resolver }) => resolver)), ...hashing }
}

/** A route has one timeout, so that of a splitter's resolvers applies only if they agree. */
function requestTimeout(resolvers: DiscoveryNode[]): RouteAction {
  const [timeout = 0, ...others] = new Set(resolvers.map(({ Resolver }) => Resolver?.RequestTimeout))
  return others.length === 0 ? timeouts({ RequestTimeout: timeout, IdleTimeout: 0 }) : {}
}

function destinationAction(destination: RouteDestination, warn: Warn): RouteAction {
  const { PrefixRewrite } = destination
  const rewrites = isHeaderText(PrefixRewrite)
  if (!rewrites) warn(`ignoring PrefixRewrite ${JSON.stringify(PrefixRewrite)}: it is not a valid path`)
  return {
    ...(rewrites && PrefixRewrite !== '' && { prefix_rewrite: PrefixRewrite }),
    ...timeouts(destination),
    ...retries(destination),
  }
}

/** 0 keeps Envoy's default, and a negative value disables the timeout. */
export function timeouts({
  RequestTimeout,
  IdleTimeout,
}: Pick<RouteDestination, 'RequestTimeout' | 'IdleTimeout'>): RouteAction {
  return {
    ...(RequestTimeout !== 0 && { timeout: duration(Math.max(RequestTimeout, 0)) }),
    ...(IdleTimeout !== 0 && { idle_timeout: duration(Math.max(IdleTimeout, 0)) }),
  }
}

type Retries = Pick<RouteDestination, 'NumRetries' | 'RetryOn' | 'RetryOnStatusCodes' | 'RetryOnConnectFailure'>

export function retries({ NumRetries, RetryOn, RetryOnStatusCodes, RetryOnConnectFailure }: Retries): RouteAction {
  const codes = RetryOnStatusCodes ?? []
  const conditions = new Set(RetryOn)
  if (RetryOnConnectFailure) conditions.add('connect-failure')
  if (codes.length > 0) conditions.add('retriable-status-codes')
  // Envoy retries nothing without a condition. This one is safe for every method: the request was not sent.
  if (NumRetries > 0 && conditions.size === 0) conditions.add('connect-failure')
  const retry_policy = {
    ...(conditions.size > 0 && { retry_on: [...conditions].join(',') }),
    ...(NumRetries > 0 && { num_retries: NumRetries }),
    ...listField('retriable_status_codes', [...codes]),
  }
  return Object.keys(retry_policy).length > 0 ? { retry_policy } : {}
}

type HashPolicy = NonNullable<RouteAction['hash_policy']>[number]

/** What a route hashes for a `ring_hash` or `maglev` cluster. */
export function hashPolicies(balancer: LoadBalancer | null | undefined): HashPolicy[] {
  if (balancer?.Policy !== 'ring_hash' && balancer?.Policy !== 'maglev') return []
  return (balancer.HashPolicies ?? []).flatMap((policy): HashPolicy[] => {
    const { Field, FieldValue: name, CookieConfig: cookie } = policy
    const terminal = policy.Terminal && { terminal: true }
    if (policy.SourceIP) return [{ connection_properties: { source_ip: true }, ...terminal }]
    if (name === '' || !isHeaderText(name)) return []
    if (Field === 'header') return [{ header: { header_name: name }, ...terminal }]
    if (Field === 'query_parameter') return [{ query_parameter: { name }, ...terminal }]
    // Envoy creates the cookie only if it has a TTL; 0 makes it a session cookie.
    const ttl = cookie && (cookie.Session || cookie.TTL > 0) && { ttl: duration(cookie.Session ? 0 : cookie.TTL) }
    return [{ cookie: { name, ...ttl, ...(cookie?.Path && { path: cookie.Path }) }, ...terminal }]
  })
}
