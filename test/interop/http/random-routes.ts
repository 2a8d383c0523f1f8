/**
 * Generates requests from the route table: every route with every method and every documented parameter, first singly
 * and then in random combinations, with invalid or nearly valid bodies, and with odd paths, queries and methods. Every
 * operation is covered at least once, unless it is listed with a reason.
 */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { operationsOf, type RouteOperation } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES as ALL_ROUTES } from '../../../src/serve/http/routes.ts'
import type { Request } from '../harness/request-table.ts'

/** Routes of later Consul versions are left out. */
const ROUTES = ALL_ROUTES.filter(
  ({ pattern }) =>
    !/^\/v1\/(acl\/templated-|internal\/ui\/(oidc-|health-history)|agent\/(conditional-tags|diagnostics|restart|dns\/explain|metrics\/certificates)|(exported|imported)-services|internal\/rpc\/methods|catalog\/(renew|monitors)|operator\/(feature|agentless|autopilot\/missing|backups|enrollment|federation|replicas|raft\/skip-entry)|(agent|operator)\/top|(acl|agent)\/denials|kv-|history|operator\/(history|notify-test)|drains|failover|callers|acl\/tokens\/not-seen)/.test(
      pattern,
    ),
)

/** Operations (`METHOD pattern`) that are not covered here, and why. */
export const NOT_COVERED: Record<string, string> = {
  'PUT /v1/agent/leave': 'stops the agent; covered by the CLI tests',
  'PUT /v1/agent/reload': 'briefly removes services and checks; covered by the CLI tests',
  'GET /v1/agent/monitor': 'streams until the client disconnects; covered by the CLI tests',
  'GET /v1/operator/backups': 'a Proconsul extension; covered by the tests of scheduled backups',
  'GET /v1/operator/top': 'a Proconsul extension; covered by the operator tests',
  'GET /v1/agent/conditional-tags': 'a Proconsul extension; covered by the tests of conditional tags',
  'GET /v1/agent/dns/explain': 'a Proconsul extension; covered by the tests of DNS explanations',
  'GET /v1/agent/top': 'a Proconsul extension; covered by the operator tests',
  'GET /v1/agent/metrics/certificates': 'added in Consul 2.0; covered by the certificate telemetry tests',
  'GET /v1/exported-services': 'added in Consul 1.17; covered by the peering tests',
  'GET /v1/imported-services': 'added in Consul 2.0',
  'GET /v1/internal/rpc/methods': 'added in Consul 2.0',
  'GET /v1/operator/features': 'added in Consul 2.1',
  'GET /v1/operator/feature/': 'added in Consul 2.1',
  'PUT /v1/operator/feature/': 'added in Consul 2.1',
  'GET /v1/agent/metrics/stream': 'streams until the client disconnects; covered by the metrics tests',
  'POST /v1/operator/raft/transfer-leader':
    'briefly leaves a single server without a leader; covered by the operator tests',
  'GET /v1/agent/connect/ca/roots': 'each agent has its own CA',
  'GET /v1/agent/connect/ca/leaf/': 'each agent has its own CA',
  'GET /v1/connect/ca/roots': 'each agent has its own CA',
  'GET /v1/snapshot': 'the archives differ; covered by restoring each in the other agent',
  'PUT /v1/catalog/renew/': "is Proconsul's own",
  'GET /v1/agent/restart': "is Proconsul's own",
  'PUT /v1/agent/restart': "is Proconsul's own",
  'PUT /v1/acl/token/rotate/': "is Proconsul's own",
  'GET /v1/acl/denials': "is Proconsul's own",
  'GET /v1/agent/denials': "is Proconsul's own",
  'GET /v1/agent/diagnostics': "is Proconsul's own",
  'GET /v1/catalog/monitors': "is Proconsul's own",
  'DELETE /v1/operator/autopilot/missing/': "is Proconsul's own",
  'POST /v1/operator/raft/skip-entry': "is Proconsul's own",
  'GET /v1/operator/agentless': "is Proconsul's own",
  'PUT /v1/operator/enrollment/token': "is Proconsul's own",
  'GET /v1/operator/enrollment/tokens': "is Proconsul's own",
  'DELETE /v1/operator/enrollment/token/': "is Proconsul's own",
  'GET /v1/operator/enrollment/nodes': "is Proconsul's own",
  'DELETE /v1/operator/enrollment/node/': "is Proconsul's own",
  'PUT /v1/operator/enrollment/rotate': "is Proconsul's own",
  'PUT /v1/operator/enrollment/confirm': "is Proconsul's own",
  'GET /v1/operator/federation': "is Proconsul's own",
  'GET /v1/operator/replicas': "is Proconsul's own",
  'PUT /v1/operator/replicas/compare': "is Proconsul's own",
  'PUT /v1/operator/replicas/rebuild': "is Proconsul's own",
  'GET /v1/callers': "is Proconsul's own",
  'GET /v1/acl/tokens/not-seen': "is Proconsul's own",
  'GET /v1/history': "is Proconsul's own",
  'GET /v1/operator/history': "is Proconsul's own",
  'POST /v1/operator/notify-test/': "is Proconsul's own",
  'GET /v1/drains': "is Proconsul's own",
  'POST /v1/drains': "is Proconsul's own",
  'DELETE /v1/drains/': "is Proconsul's own",
  'GET /v1/failovers': "is Proconsul's own",
  'PUT /v1/failover/': "is Proconsul's own",
  'DELETE /v1/failover/': "is Proconsul's own",
  'GET /v1/kv-changes/': "is Proconsul's own",
  'PUT /v1/kv-restore/': "is Proconsul's own",
  'DELETE /v1/kv-history/': "is Proconsul's own",
  'GET /v1/kv-retention': "is Proconsul's own",
  'PUT /v1/kv-retention/': "is Proconsul's own",
  'DELETE /v1/kv-retention/': "is Proconsul's own",
  'GET /v1/kv-replications': "is Proconsul's own",
  'PUT /v1/kv-replication/': "is Proconsul's own",
  'DELETE /v1/kv-replication/': "is Proconsul's own",
  'GET /v1/internal/ui/health-history': "is Proconsul's own",
  'GET /v1/features': "is Proconsul's own",
  'GET /v1/openapi.json': "is Proconsul's own",
  'GET /debug/pprof/profile': 'too slow; covered once by the path tests',
  'GET /debug/pprof/trace': 'too slow; covered once by the path tests',
}

const METHODS = ['GET', 'PUT', 'POST', 'DELETE', 'HEAD', 'OPTIONS', 'PATCH', 'TRACE', 'PROPFIND']

const NAMES = ['x', 'gr-a', 'gr-b', 'consul', 'none', 'GR-A', 'gr%20c', 'gr%2Fd', 'gr+e', 'a/b', '%C3%A9', '']
/** Values for typed path parameters. There are few names, so that writes collide. */
const PATH_PARAMETERS: Record<string, string[]> = {
  kind: ['service-defaults', 'service-defaults/gr-a', 'service-resolver/', 'nonsense', 'proxy-defaults/global', ''],
  state: ['any', 'passing', 'critical', 'CRITICAL', 'none', ''],
  // A closed port.
  address: ['127.0.0.1:1'],
  node: ['x', 'gr-a', 'none', 'X', ''],
  type: ['default', 'acl_token', 'none', ''],
}
const PROFILE_NAMES = ['goroutine', 'heap', 'none', '']

const VALUES: Record<string, string[]> = {
  dc: ['dc1', 'none', 'DC1', ''],
  max_stale: ['10s', '0', 'x', '-1s', '9e9h', ''],
  index: ['0', '1', 'x', '-1', '1.5', '99999999999999999999', ''],
  hash: ['x', ''],
  wait: ['10ms', 'x', '-1s', '10', '1us', ''],
  filter: [
    '',
    'Node==x',
    'Name==gr-a',
    'Service==consul',
    '((',
    'Meta contains a',
    'x matches "["',
    'ServiceName is empty',
  ],
  near: ['_agent', 'x', 'none', '_ip', ''],
  'node-meta': ['m:1', 'm', '', 'a:b:c', ':'],
  tag: ['t1', 'T1', '', 'none'],
  passing: ['', '0', 'false', '1'],
  enable: ['true', 'false', 'x', '1', ''],
  format: ['text', 'x', ''],
  wan: ['', '1', '0'],
  segment: ['', '_all', 'none'],
  cas: ['0', '1', 'x', '-1', '18446744073709551615', '18446744073709551616', ''],
  by: ['source', 'destination', 'x', ''],
  flags: ['0', '18446744073709551615', '-1', 'x', ''],
  acquire: ['', 'x', '00000000-0000-4000-8000-000000000000'],
  release: ['', 'x', '00000000-0000-4000-8000-000000000000'],
  id: ['none', ''],
  address: ['none', '127.0.0.1:1', ''],
  limit: ['0', '1', '-1', 'x', ''],
  connect: ['true', 'false', 'x', ''],
  'relay-factor': ['0', '5', '6', '-1', 'x', ''],
  'local-only': ['true', 'false', 'x', ''],
  'source-type': ['consul', 'x', ''],
  debug: ['1', '0', 'x', '-1'],
  seconds: ['0', '-1', 'x'],
}
/** Parameters that are added to any request, besides the documented ones. */
const ANYWHERE = ['ns=x', 'ns=', 'token=x', 'pretty', 'pretty=false', 'unknown=1', 'leader', 'stale&consistent']

const BODIES = [
  '',
  '{}',
  '[]',
  '""',
  '{"Name": "gr-a"}',
  '{"Node": "gr-a", "Address": "10.9.0.1"}',
  '{',
  'text',
  '{"ID": 1}',
]
/** Values of `near` for cached requests. */
const CACHED_NEAR = ['', 'x', 'none', '_agent']
/**
 * Never combined randomly with `cached`: with a short wait Consul can fail on an empty cache entry, and it reuses the
 * entry of one `near` value for others (CACHED_NEAR).
 */
const NOT_WITH_CACHED = new Set(['index', 'hash', 'wait', 'near'])
/** Paths for which Consul shares the cache entry of the plain service query. */
const SHARES_CACHE = /^\/v1\/(health\/(connect|ingress)|catalog\/connect)\//
const LONG = 'x'.repeat(6000)

/** Mutations that make a path invalid or unusual. */
const ODD_PATHS: ((path: string) => string)[] = [
  (path) => `${path}%`,
  (path) => `${path}%zz`,
  (path) => `${path}%2`,
  (path) => path.replace('/v1/', '/v1//'),
  (path) => `/${path}`,
  (path) => `${path}/`,
  (path) => `${path}//`,
  (path) => `${path}/.`,
  (path) => `${path}/..`,
  (path) => path.replace('/v1/', '/v1/../v1/'),
  (path) => path.replace('/v1/', '/v1/x/../'),
  (path) => `${path}/../../..`,
  (path) => path.replace('/v1/', '/%76%31/'),
  (path) => path.replace('/v1/', '/V1/'),
  (path) => `${path}%2F`,
  (path) => `${path}%2e%2e`,
  (path) => `${path}+`,
  (path) => `${path};a=b`,
  (path) => `${path}/x/y`,
  (path) => `${path}${LONG}`,
]
const ODD_QUERIES = [
  '?',
  '??',
  '?&',
  '?;',
  '?=',
  '?=x',
  '?a=%',
  '?a=%zz&dc=none',
  '?dc=none&dc=dc1',
  '?dc=dc1&dc=none',
  '?dc=none;stale',
  '?stale=&stale',
  '?index=x&index=1',
  '?wait=x&dc=none',
  '?d%63=none',
  '?dc=n%6fne',
  '?dc=+',
  '?dc=%20none',
  '?dc=none%00',
  '?DC=none',
  '?filter=%28%28',
  '?filter=Node+%3D%3D+x',
  `?x=${LONG}`,
  `?filter=${LONG}`,
  '?token=a+b&token=c',
]

/** Routes that are not in Consul's route table. */
const NOT_IN_CONSUL = /^\/debug\/pprof\/|^\/v1\/(openapi|acl\/token\/rotate\/)/

/** Proconsul's own parameters of Consul's KV and transaction routes. */
const OWN_KV_PARAMETERS = /^(history|deleted|before|limit|at|page-size|after|count|expire-after|fencing-token)$/
/** Those of its other routes. */
const OWN_PARAMETERS = /^(instance-health|brief|if-node)$/

const OPERATIONS = ROUTES.flatMap(operationsOf).map((each) => {
  if (each.pattern.startsWith('/v1/acl/') && each.operation.parameters?.includes('cas')) {
    // `cas` is Proconsul's own, and the requests that create an object have no `dc`.
    return { ...each, operation: { ...each.operation, parameters: each.pattern.endsWith('/') ? ['dc' as const] : [] } }
  }
  const own = /^\/v1\/(kv\/|txn)/.test(each.pattern) ? OWN_KV_PARAMETERS : OWN_PARAMETERS
  // On other routes, Consul ignores `peer`.
  const takesPeer = !/^\/v1\/(catalog|health\/(node|checks|state))\//.test(each.pattern)
  const parameters = (each.operation.parameters ?? []).filter(
    (name) => !own.test(name) && (takesPeer || name !== 'peer'),
  )
  return { ...each, operation: { ...each.operation, parameters } }
})

/** The operations of a route, without those of its subpaths. */
const operationsAt = (pattern: string) => OPERATIONS.filter((each) => each.pattern === pattern && each.subpath === '')

function targets(): RouteOperation[] {
  return OPERATIONS.map((each) => ({ ...each, subpath: each.subpath.replace('{name}', 'gr-a') })).filter(
    ({ pattern, method }) => !Object.hasOwn(NOT_COVERED, `${method} ${pattern}`),
  )
}

/** Every route, method and parameter once, a rotating selection of oddities per route, and `extra` random requests. */
export function randomRoutes(seed: number, extra: number): Request[] {
  const generator = new RequestGenerator(seededRandom(seed))
  const all = targets()
  const requests = [
    ...all.flatMap((target) => [
      generator.request(target, []),
      ...(target.operation.parameters ?? []).map((name) => generator.request(target, [name])),
    ]),
    ...ROUTES.flatMap(({ pattern }, i) => [
      ...METHODS.flatMap((method) => generator.otherMethod(pattern, method)),
      ...generator.oddPath(pattern, i),
      ...generator.oddQuery(pattern, i),
    ]),
    ...CACHED_NEAR.map((near) => ({ method: 'GET', url: `/v1/catalog/service/consul?cached&near=${near}` })),
    // Known differences, which must not depend on the random draw.
    { method: 'GET', url: '/v1/operator/usage?dc=none' },
    { method: 'DELETE', url: '/v1/config/nonsense/gr-a?cas=x' },
    ...Array.from({ length: extra }, () => generator.randomRequest(all)),
  ]
  // The agents' indexes have diverged by now.
  return requests.map((each) => ({
    ...each,
    loose: true as const,
    ...(each.method === 'GET' && EVENTUALLY_CONSISTENT.test(each.url) ? { settles: true as const } : {}),
  }))
}

/** Reads that reflect the agent's services, checks, events and coordinates only after a delay. */
const EVENTUALLY_CONSISTENT =
  /^\/v1\/(health|catalog\/(?!datacenters)|internal\/ui|event\/list|coordinate|operator\/autopilot\/health)(?!.*cached)/

class RequestGenerator {
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  request({ pattern, method, operation, pathParameter, subpath }: RouteOperation, names: readonly string[]): Request {
    const waits = names.includes('index') || names.includes('hash')
    // Every blocking query gets a short wait.
    const query = names.map((name) => (waits && name === 'wait' ? 'wait=1ms' : this.#parameter(name)))
    if (waits && !names.includes('wait')) query.push('wait=10ms')
    // Consul's cache can keep a result from before a service existed.
    const rest = names.includes('cached') && pattern.endsWith('/') ? 'consul' : this.#end(pattern, pathParameter)
    const url = `${pattern}${rest}${subpath}${query.length === 0 ? '' : `?${query.join('&')}`}`
    return operation.body === undefined ? { method, url } : { method, url, body: this.#one(BODIES) }
  }

  randomRequest(all: readonly RouteOperation[]): Request {
    const target = this.#one(all)
    const wanted = (target.operation.parameters ?? [])
      .filter(() => this.#random.float() < 0.25)
      .filter((name) => name !== 'cached' || !SHARES_CACHE.test(target.pattern))
    const names = wanted.includes('cached') ? wanted.filter((name) => !NOT_WITH_CACHED.has(name)) : wanted
    if (names.length > 0 && this.#random.float() < 0.1) names.push(names[0]!)
    const request = this.request(target, names)
    if (this.#random.float() < 0.15) {
      request.url += `${request.url.includes('?') ? '&' : '?'}${this.#one(ANYWHERE)}`
    }
    // Only for GET: in a join address a slash separates the name from the address, and body limits depend on the path.
    if (this.#random.float() < 0.1 && target.method === 'GET') {
      const [path, query] = request.url.split('?')
      request.url = `${this.#one(ODD_PATHS)(path!)}${query === undefined ? '' : `?${query}`}`
    }
    return request
  }

  /** A request with a method that the route does not declare. */
  otherMethod(pattern: string, method: string): Request[] {
    const operations = operationsAt(pattern)
    const declared = operations.find((each) => each.method === method)
    if (declared !== undefined || NOT_IN_CONSUL.test(pattern)) return []
    return [{ method, url: `${pattern}${this.#end(pattern, operations[0]?.pathParameter)}` }]
  }

  /** Three oddities per route, rotating so that all are used. */
  oddPath(pattern: string, i: number): Request[] {
    if (NOT_IN_CONSUL.test(pattern)) return []
    const path = pattern.endsWith('/') ? `${pattern}gr-a` : pattern
    return [0, 7, 13]
      .map((offset) => ({ method: 'GET', url: ODD_PATHS[(i + offset) % ODD_PATHS.length]!(path) }))
      .filter(harmless)
  }

  oddQuery(pattern: string, i: number): Request[] {
    const reads = operationsAt(pattern).find(({ method }) => method === 'GET')
    if (reads === undefined || Object.hasOwn(NOT_COVERED, `GET ${pattern}`) || pattern.startsWith('/debug/')) return []
    const path = `${pattern}${this.#end(pattern, reads.pathParameter)}`
    return [0, 9, 17].map((offset) => ({
      method: 'GET',
      url: `${path}${ODD_QUERIES[(i + offset) % ODD_QUERIES.length]}`,
    }))
  }

  #parameter(name: string): string {
    const values = VALUES[name] ?? ['gr-a', '', 'none', 'a%2Fb', '%C3%A9+']
    const value = this.#one(values)
    return value === '' && this.#random.float() < 0.5 ? name : `${name}=${encodeURIComponent(value)}`
  }

  #end(pattern: string, rest: string | undefined): string {
    if (!pattern.endsWith('/')) return ''
    return this.#one(pattern.startsWith('/debug/') ? PROFILE_NAMES : (PATH_PARAMETERS[rest ?? ''] ?? NAMES))
  }

  #one<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!
  }
}

/** A mutated path may turn into that of an excluded operation. */
function harmless({ method, url }: Request): boolean {
  const title = `${method} ${url.replace('/%76%31/', '/v1/')}`
  return !Object.keys(NOT_COVERED).some((each) => (each.endsWith('/') ? title.startsWith(each) : title === each))
}

/** The routes, methods and parameters that none of the requests covers. */
export function missing(requests: readonly Request[]): string[] {
  const covered = new Set<string>()
  for (const { method, url } of requests) {
    const [path, query = ''] = url.split('?')
    for (const { pattern } of ROUTES) {
      const matches = pattern.endsWith('/') ? path!.startsWith(pattern) : path === pattern
      if (!matches) continue
      covered.add(`${method} ${pattern}`)
      for (const name of query.split('&')) covered.add(`${method} ${pattern} ${name.split('=')[0]}`)
    }
  }
  return targets().flatMap(({ pattern, method, operation: { parameters = [] } }) =>
    [`${method} ${pattern}`, ...parameters.map((name) => `${method} ${pattern} ${name}`)].filter(
      (each) => !covered.has(each),
    ),
  )
}
