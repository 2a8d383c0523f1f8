/**
 * Generates a random secured datacenter from a seed: policies, tokens, a small set of resources that the rules refer
 * to, and requests for them, each with one of the tokens. Both agents must agree on what each token may see or do, and
 * on the error when it may not.
 */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { ask, put, type Request } from '../harness/request-table.ts'

/** The management token in the configuration of both agents. */
export const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
const ANONYMOUS_ID = '00000000-0000-0000-0000-000000000002'

const KEYS = ['a', 'a/b', 'a/b/c', 'a/x', 'ab', 'b', 'b/c', 'Z']
const NODES = ['x', 'n-a', 'n-b', 'n-ab']
const SERVICES = ['api', 'api-db', 'web', 'web-proxy', 'gate', 'door']
const EVENTS = ['ev-a', 'ev-b', 'other']
const QUERIES = ['q-a', 'q-b', 'qq']
const CHECKS = ['c-node', 'c-api', 'c-web']
const AGENT_SERVICES = ['own-a', 'own-b']
const KINDS = ['service-defaults', 'service-resolver', 'service-intentions', 'ingress-gateway', 'terminating-gateway']
const LEVELS = ['read', 'write', 'deny'] as const

const GLOBAL_RESOURCES = ['acl', 'keyring', 'mesh', 'operator', 'peering'] as const
/** The names that rules refer to, by resource. */
const NAMED: Record<string, readonly string[]> = {
  agent: NODES,
  event: EVENTS,
  key: KEYS,
  node: NODES,
  query: QUERIES,
  service: [...SERVICES, ...AGENT_SERVICES],
  session: NODES,
}

const TOKENS = 16

/** Endpoints that are not covered here, and why. */
export const NOT_COVERED: Record<string, string> = {
  ...Object.fromEntries(
    ['PUT /v1/acl/bootstrap', 'POST /v1/acl/login', 'POST /v1/acl/logout'].map((title) => [
      title,
      'need no permissions',
    ]),
  ),
  'PUT /v1/agent/leave': 'stops the agent',
  'PUT /v1/agent/reload': 'briefly removes services and checks',
  'GET /v1/agent/metrics/stream': 'streams until the client disconnects',
  ...Object.fromEntries(
    ['state/', 'states', 'states/mesh-gateways'].map((path) => [
      `GET /v1/internal/federation-${path}`,
      'covered by secured.test.ts, with and without permissions',
    ]),
  ),
  'GET /debug/pprof/profile': 'too slow',
  'GET /debug/pprof/trace': 'too slow',
  'POST /debug/pprof/symbol': 'specific to Go',
}
/** Endpoints that Consul 1.16.4 lacks, need another cluster, or are part of the legacy ACL system. */
export const NOT_COMPARABLE =
  /^\w+ \/v1\/(openapi\.json|features|callers|drains|failover|history|operator\/(history|notify-test)|kv-|follow|catalog\/(renew|monitors)|operator\/(agentless|autopilot\/missing|backups|enrollment|federation|replicas|raft\/skip-entry)|(agent|operator)\/top|(acl|agent)\/denials|operator\/feature|(exported|imported)-services|internal\/rpc\/methods|agent\/(conditional-tags|diagnostics|restart|dns\/explain|metrics\/certificates)|acl\/(oidc|explain|token\/rotate|tokens\/not-seen|templated-|create|update|destroy|info|clone|list|rules)|internal\/(ui\/oidc-|ui\/metrics-proxy|ui\/health-history|service-virtual-ip)|peering\/(token|establish))|^PUT \/v1\/connect\/ca/

/** The names under which generated IDs are saved. */
const sessionOf = (node: string) => `s_${node.replace('-', '_')}`
const idOf = (query: string) => query.replace('-', '_')

const accessorOf = (i: number) => `22222222-2222-4222-8222-${String(i).padStart(12, '0')}`
const secretOf = (i: number) => `33333333-3333-4333-8333-${String(i).padStart(12, '0')}`

/** The secrets of the generated tokens. */
export const SECRETS: readonly string[] = Array.from({ length: TOKENS }, (_, i) => secretOf(i))

/** Adds the management token to a request. */
function asManager(request: Request): Request {
  return { ...request, headers: { ...request.headers, 'X-Consul-Token': MANAGEMENT } }
}

/** @param count number of requests in addition to the setup requests */
export function randomPermissions(seed: number, count: number): Request[] {
  const random = seededRandom(seed)
  const chance = new Chance(random)
  const requests = [...tokens(chance), ...world()].map(asManager)
  const generator = new RequestGenerator(chance)
  const total = requests.length + count
  const own = Math.floor(requests.length + count * 0.75)
  while (requests.length < own) requests.push(...generator.clusterRequests().map((each) => chance.withToken(each)))
  // Agent services sync to the catalog asynchronously, so from here on only agent endpoints are queried.
  requests.push(...AGENT_SERVICES.map((name) => asManager(put('/v1/agent/service/register', agentService(name)))))
  requests.push(asManager(put('/v1/agent/check/register', { Name: 'own-check', CheckID: 'own-check', TTL: '1h' })))
  while (requests.length < total) requests.push(...generator.agentRequests().map((each) => chance.withToken(each)))
  return requests.map((each) => ({ ...each, loose: true as const }))
}

class Chance {
  readonly random: Random

  constructor(random: Random) {
    this.random = random
  }

  one<T>(items: readonly T[]): T {
    return items[this.random.int(items.length)]!
  }

  is(share: number): boolean {
    return this.random.float() < share
  }

  some<T>(items: readonly T[], share: number): T[] {
    return items.filter(() => this.is(share))
  }

  /** Adds a token to the request in one or two of the supported places, unless it already has one. */
  withToken(request: Request): Request {
    if (request.headers?.['X-Consul-Token'] !== undefined) return request
    const secret = this.is(0.08)
      ? this.one([MANAGEMENT, MANAGEMENT, 'none', '44444444-4444-4444-8444-444444444444', 'deny', 'anonymous', '\xe9'])
      : secretOf(this.random.int(TOKENS))
    const headers = { ...request.headers }
    const way = this.random.float()
    if (way < 0.05) return request
    if (way < 0.1) {
      const mark = request.url.includes('?') ? '&' : '?'
      const url = `${request.url}${mark}token=${encodeURIComponent(secret)}`
      if (this.is(0.5)) headers['X-Consul-Token'] = secretOf(this.random.int(TOKENS))
      return { ...request, url, headers }
    }
    if (way < 0.17) {
      headers.Authorization = `${this.one(['Bearer', 'bearer', 'Bearer ', 'Basic', 'Bearer x'])} ${secret}`
      if (this.is(0.3)) headers['X-Consul-Token'] = secretOf(this.random.int(TOKENS))
      return { ...request, headers }
    }
    return { ...request, headers: { ...headers, 'X-Consul-Token': secret } }
  }

  rules(): string {
    const lines = this.some(GLOBAL_RESOURCES, 0.25).map((resource) => `${resource} = "${this.one(LEVELS)}"`)
    for (const [resource, names] of Object.entries(NAMED)) {
      for (const name of ['', ...names.map((each) => each.slice(0, 1 + this.random.int(each.length)))]) {
        if (!this.is(name === '' ? 0.25 : 0.15)) continue
        const policy = resource === 'key' && this.is(0.2) ? 'list' : this.one(LEVELS)
        const intentions = resource === 'service' && this.is(0.4) ? ` intentions = "${this.one(LEVELS)}"` : ''
        lines.push(`${resource}_prefix "${name}" { policy = "${policy}"${intentions} }`)
      }
      for (const name of names) {
        if (!this.is(0.12)) continue
        const intentions = resource === 'service' && this.is(0.3) ? ` intentions = "${this.one(LEVELS)}"` : ''
        lines.push(`${resource} "${name}" { policy = "${this.one(LEVELS)}"${intentions} }`)
      }
    }
    return lines.join('\n')
  }
}

/**
 * No two tokens share a policy, role or identity. When a token's policies have rules for the same name, Consul writes
 * the merged rule into one of the policies, which then affects every other token with that policy.
 */
function tokens(chance: Chance): Request[] {
  const requests: Request[] = []
  const policy = (Name: string) => {
    // Half of the policies are broad, so that the effect of narrow rules is visible.
    const broad = chance.is(0.5) ? `\n${broadRules(chance)}` : ''
    requests.push(put('/v1/acl/policy', { Name, Rules: `${chance.rules()}${broad}` }))
    return { Name }
  }
  const role = (Name: string) => {
    requests.push(put('/v1/acl/role', { Name, Policies: [policy(`of-${Name}`)] }))
    return { Name }
  }
  const [services, nodes] = [[...SERVICES], [...NODES]]
  for (let i = 0; i < TOKENS; i++) {
    const Policies = ['a', 'b'].slice(i % 2).map((name) => policy(`p-${i}-${name}`))
    const Roles = chance.is(0.2) ? [role(`r-${i}`)] : undefined
    const service = chance.is(0.3) ? services.pop() : undefined
    const node = chance.is(0.25) ? nodes.pop() : undefined
    requests.push(
      put('/v1/acl/token', {
        AccessorID: accessorOf(i),
        SecretID: secretOf(i),
        Policies,
        Roles,
        ServiceIdentities: service === undefined ? undefined : [{ ServiceName: service }],
        NodeIdentities: node === undefined ? undefined : [{ NodeName: node, Datacenter: 'dc1' }],
      }),
    )
  }
  requests.push(put(`/v1/acl/token/${ANONYMOUS_ID}`, { AccessorID: ANONYMOUS_ID, Policies: [policy('p-anonymous')] }))
  return requests
}

function broadRules(chance: Chance): string {
  return chance
    .some(Object.keys(NAMED), 0.7)
    .map((resource) => `${resource}_prefix "" { policy = "${chance.one(['read', 'write'])}" }`)
    .join('\n')
}

const agentService = (Name: string, ID = Name) => ({ Name, ID, Port: 7, Check: { TTL: '1h', CheckID: `${ID}-check` } })

/** The requests that create the resources. */
function world(): Request[] {
  const proxy = { DestinationServiceName: 'web', DestinationServiceID: 'web' }
  const services = [
    { Service: 'api', ID: 'api', Port: 1, Tags: ['t1'] },
    { Service: 'api-db', ID: 'db', Port: 2 },
    { Service: 'web', ID: 'web', Port: 3 },
    { Service: 'web-proxy', ID: 'web-proxy', Port: 4, Kind: 'connect-proxy', Proxy: proxy },
    { Service: 'gate', ID: 'gate', Port: 5, Kind: 'ingress-gateway', Tags: ['t'], Meta: { m: 'v' } },
    { Service: 'door', ID: 'door', Port: 6, Kind: 'terminating-gateway', Tags: ['t'], Meta: { m: 'v' } },
  ]
  const instances = services.flatMap((Service, i) =>
    ['n-a', 'n-b'].slice(i % 2).map((Node) =>
      put('/v1/catalog/register', {
        Node,
        Address: `10.0.0.${Node.length}`,
        Service,
        Check: { CheckID: `c-${Service.ID}`, Name: 'c', Status: 'passing', ServiceID: Service.ID },
      }),
    ),
  )
  const nodeCheck = { CheckID: 'c-node', Name: 'c', Status: 'warning' }
  const names = ['api', 'web', 'api-db']
  const entries = [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'tcp' } },
    { Kind: 'mesh' },
    ...names.map((Name) => ({ Kind: 'service-defaults', Name, Protocol: 'http' })),
    { Kind: 'service-resolver', Name: 'web', Redirect: { Service: 'api' } },
    { Kind: 'ingress-gateway', Name: 'gate', Listeners: [{ Port: 9, Protocol: 'tcp', Services: [{ Name: 'door' }] }] },
    { Kind: 'terminating-gateway', Name: 'door', Services: [{ Name: 'api' }, { Name: 'api-db' }] },
    { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'api', Action: 'allow' }] },
    { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: '*', Action: 'deny' }] },
    { Kind: 'service-intentions', Name: '*', Sources: [{ Name: 'gate', Action: 'deny' }] },
    { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'web', Consumers: [{ Peer: 'p' }] }] },
  ]
  const query = (Name: string, Service: string, extra: object = {}, saveId = idOf(Name)) =>
    ask('POST', '/v1/query', { body: JSON.stringify({ Name, Service: { Service }, ...extra }), saveId })
  return [
    // The CA of a new datacenter takes a while to initialize.
    ask('GET', '/v1/connect/ca/roots', { settles: true }),
    put('/v1/catalog/register', { Node: 'n-ab', Address: '10.0.0.9', Check: nodeCheck }),
    ...instances,
    ...KEYS.map((key) => put(`/v1/kv/${key}`, key)),
    ...entries.map((entry) => put('/v1/config', entry)),
    ...NODES.map((Node) =>
      put('/v1/session/create', { Node, Checks: [], LockDelay: '0s' }, { saveId: sessionOf(Node) }),
    ),
    query('q-a', 'api'),
    query('q-b', 'api-db', { Token: secretOf(1) }),
    query('qq', 'web', { Token: MANAGEMENT }),
    query('', 'web', { Session: '{s_x}', Token: secretOf(2) }, 'nameless'),
    query('tpl-', '\x24{name.suffix}', { Template: { Type: 'name_prefix_match' } }),
    put('/v1/event/fire/ev-a', ''),
    put('/v1/event/fire/ev-b', ''),
  ]
}

/** The client's SPIFFE ID prefix. It uses a foreign trust domain, since each agent has its own. */
const SPIFFE = 'spiffe://11111111-2222-3333-4444-555555555555.consul/ns/default/dc/dc1/svc'

/** Sent only for nonexistent nodes, so that it has no delayed effect. */
const Coord = { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 1e-5 }

class RequestGenerator {
  readonly #chance: Chance
  readonly #counters = new Map<string, number>()

  constructor(chance: Chance) {
    this.#chance = chance
  }

  #one<T>(items: readonly T[]): T {
    return this.#chance.one(items)
  }

  #get(paths: readonly string[], params: readonly string[] = []): Request[] {
    const query = this.#chance.some(params, 0.15).join('&')
    const path = this.#one(paths)
    return [ask('GET', query === '' ? path : `${path}${path.includes('?') ? '&' : '?'}${query}`)]
  }

  /** Round robin, so that every item is used. */
  #roundRobin<T>(name: string, items: readonly T[]): T {
    const turn = this.#counters.get(name) ?? 0
    this.#counters.set(name, turn + 1)
    return items[turn % items.length]!
  }

  clusterRequests(): Request[] {
    const one = <T>(items: readonly T[]) => this.#one(items)
    const [key, node, service, query] = [one(KEYS), one(NODES), one(SERVICES), one(QUERIES)]
    const kind = one(KINDS)
    const reads = ['stale', 'consistent', 'pretty']
    return one<() => Request[]>([
      () =>
        this.#get([`/v1/kv/${key}`, `/v1/kv/${key}?recurse`, '/v1/kv/?recurse', '/v1/kv/?keys', '/v1/kv/none'], reads),
      () => this.#get([`/v1/kv/${key}?keys`, `/v1/kv/${key}?raw`, '/v1/kv/?keys&separator=/'], reads),
      () => this.#kvWrite(key),
      () => this.#txn(),
      () =>
        this.#get(
          [
            'nodes',
            'services',
            `service/${service}`,
            `connect/${service}`,
            `gateway-services/${one(['gate', 'door'])}`,
          ].map((path) => `/v1/catalog/${path}`),
          [...reads, 'near=n-a', 'filter=Node==%22n-a%22'],
        ),
      () => this.#get([`/v1/catalog/node/${node}`, `/v1/catalog/node-services/${node}`], reads),
      () =>
        this.#get(
          [`node/${node}`, `checks/${service}`, 'state/any', 'state/passing'].map((path) => `/v1/health/${path}`),
          [...reads, 'filter=Status==passing'],
        ),
      () =>
        this.#get(
          ['service', 'connect', 'ingress'].map((way) => `/v1/health/${way}/${service}`),
          [...reads, 'passing', 'tag=t1', 'filter=Node.Node==%22n-a%22', 'merge-central-config'],
        ),
      () => this.#get(['/v1/session/list', `/v1/session/node/${node}`, `/v1/session/info/{${sessionOf(node)}}`], reads),
      () => this.#session(node),
      () =>
        this.#get(
          ['', `/{${idOf(query)}}`, '/{nameless}', `/${query}/execute`, '/tpl-web/execute', `/${query}/explain`].map(
            (path) => `/v1/query${path}`,
          ),
          reads,
        ),
      () => this.#query(query),
      () =>
        this.#get(
          [kind, `${kind}/${service}`, `${kind}/none`, 'mesh/mesh', 'proxy-defaults', 'exported-services/default'].map(
            (path) => `/v1/config/${path}`,
          ),
          reads,
        ),
      () => this.#config(kind, service),
      () => this.#get([`/v1/discovery-chain/${service}`], reads),
      () => [ask('POST', `/v1/discovery-chain/${service}`, { body: '{"OverrideProtocol": "http"}' })],
      () => [put('/v1/coordinate/update', { Node: `${node}-none`, Coord })],
      () =>
        this.#get(
          [
            '',
            `/match?by=${one(['source', 'destination'])}&name=${one([...SERVICES, '*'])}`,
            `/check?source=${one(SERVICES)}&destination=${service}`,
            `/exact?source=api&destination=${one(['web', 'api'])}`,
            '/exact?source=gate&destination=*',
          ].map((path) => `/v1/connect/intentions${path}`),
          reads,
        ),
      () => this.#intention(service),
      () => this.#get([`/v1/coordinate/nodes`, `/v1/coordinate/node/${node}`, '/v1/coordinate/datacenters']),
      () =>
        this.#get(
          [
            'nodes',
            `node/${node}`,
            'services',
            'gateway-services-nodes/door',
            'catalog-overview',
            'exported-services',
          ].map((path) => `/v1/internal/ui/${path}`),
          reads,
        ),
      () =>
        this.#get(
          [
            ...['gateway-intentions/gate', 'gateway-intentions/door', `service-topology/${service}?kind=`],
            'service-topology/door?kind=ingress-gateway',
          ].map((path) => `/v1/internal/ui/${path}`),
        ),
      () => this.#register(node, service),
      () => this.#event(),
      () => this.#get(['/v1/event/list', `/v1/event/list?name=${one(EVENTS)}`]),
      () => this.#operator(),
      () => this.#acl(),
      () => this.#authorize(),
    ])()
  }

  agentRequests(): Request[] {
    const one = <T>(items: readonly T[]) => this.#one(items)
    const own = one([...AGENT_SERVICES, 'none'])
    const check = one(['own-check', 'own-a-check', 'own-b-check', 'none'])
    return one<() => Request[]>([
      () =>
        this.#get(
          ['self', 'host', 'metrics', 'version', 'members', 'members?wan=1'].map((path) => `/v1/agent/${path}`),
          ['pretty'],
        ),
      () =>
        this.#get(
          ['/v1/agent/services', '/v1/agent/checks'],
          ['filter=Status==passing', 'filter=Service==%22own-a%22'],
        ),
      () =>
        this.#get([
          `/v1/agent/service/${own}`,
          `/v1/agent/health/service/id/${own}`,
          `/v1/agent/health/service/name/${own}`,
        ]),
      () => [put('/v1/agent/service/register', agentService(one([...AGENT_SERVICES, 'own-a', 'api'])))],
      () => [put('/v1/agent/service/register', agentService(one(AGENT_SERVICES), one(AGENT_SERVICES)))],
      () => [put(`/v1/agent/service/deregister/${one(['none', 'api', own])}`)],
      () => [
        put('/v1/agent/check/register', {
          Name: 'c',
          CheckID: one(['own-check', 'other', 'own-a-check']),
          TTL: '1h',
          ServiceID: this.#chance.is(0.5) ? one([...AGENT_SERVICES, 'none']) : undefined,
        }),
      ],
      () => [put(`/v1/agent/check/deregister/${one(['other', 'none'])}`)],
      () => [put(`/v1/agent/check/${one(['pass', 'warn', 'fail'])}/${check}`)],
      () => [put(`/v1/agent/check/update/${check}`, { Status: 'passing', Output: 'o' })],
      () => [put(`/v1/agent/service/maintenance/${own}?enable=${one(['true', 'false'])}`)],
      () => [put(`/v1/agent/maintenance?enable=${one(['true', 'false'])}`)],
      () => this.#get([`/v1/agent/connect/ca/leaf/${one(SERVICES)}`]),
      () => {
        const body = JSON.stringify({ Target: one(SERVICES), ClientCertURI: `${SPIFFE}/${one(SERVICES)}` })
        return [ask('POST', '/v1/agent/connect/authorize', { body })]
      },
      () => [put('/v1/agent/force-leave/none'), put('/v1/agent/join/127.0.0.1:1')],
      () => [put(`/v1/agent/token/${one(['replication', 'none'])}`, { Token: '' })],
      () =>
        this.#get([
          '/v1/agent/connect/ca/roots',
          '/debug/pprof/cmdline',
          '/debug/pprof/',
          '/v1/agent/monitor?loglevel=none',
        ]),
    ])()
  }

  #kvWrite(key: string): Request[] {
    const below = this.#one(KEYS)
    return this.#one([
      [put(`/v1/kv/${key}`, 'new')],
      [put(`/v1/kv/${key}?cas=0`, 'new')],
      [put(`/v1/kv/${key}?acquire={${sessionOf(this.#one(NODES))}}`, 'new')],
      [ask('DELETE', `/v1/kv/${key}`), asManager(put(`/v1/kv/${key}`, key))],
      [ask('DELETE', `/v1/kv/${below}?recurse`), ...KEYS.map((each) => asManager(put(`/v1/kv/${each}`, each)))],
    ])
  }

  #txn(): Request[] {
    const kv = () => ({
      KV: {
        Verb: this.#one([
          'get',
          'get',
          'get-tree',
          'get-or-empty',
          'check-index',
          'check-not-exists',
          'set',
          'delete-tree',
        ]),
        Key: this.#one(KEYS),
        Value: 'bmV3',
      },
    })
    const [Node, Service] = [this.#one(NODES.slice(1)), this.#one(['api', 'web'])]
    const of = this.#one([
      () => [kv()],
      () => [kv(), kv()],
      () => [{ Node: { Verb: 'get', Node: { Node } } }, kv()],
      () => [{ Service: { Verb: this.#one(['get', 'set']), Node, Service: { Service, ID: Service, Port: 3 } } }],
      () => [{ Check: { Verb: 'get', Check: { Node, CheckID: this.#one(CHECKS) } } }],
      () => [{ Node: { Verb: 'set', Node: { Node, Address: '10.0.0.7' } } }],
      () => [{ Check: { Verb: 'set', Check: { Node, CheckID: 'c-txn', Name: 'c', Status: 'passing' } } }],
    ])()
    return [put('/v1/txn', of), ...KEYS.map((each) => asManager(put(`/v1/kv/${each}`, each)))]
  }

  #session(Node: string): Request[] {
    return this.#one([
      [put('/v1/session/create', { Node, Checks: [] }, { saveId: 'session' }), put('/v1/session/destroy/{session}')],
      [put(`/v1/session/renew/{${sessionOf(Node)}}`)],
      [put('/v1/session/destroy/00000000-0000-4000-8000-000000000000')],
    ])
  }

  #query(name: string): Request[] {
    const body = { Name: this.#one([name, '']), Service: { Service: 'web' }, Session: '{s_x}' }
    return this.#one([
      [put(`/v1/query/{${idOf(name)}}`, { ...body, Name: name })],
      [ask('DELETE', '/v1/query/00000000-0000-4000-8000-000000000000')],
      [
        ask('POST', '/v1/query', {
          body: JSON.stringify({ ...body, Name: this.#one(['q-new', 'new', '']) }),
          saveId: 'new',
        }),
        ask('DELETE', '/v1/query/{new}'),
        asManager(ask('DELETE', '/v1/query/{new}')),
      ],
    ])
  }

  #config(kind: string, name: string): Request[] {
    const target = this.#one(SERVICES)
    return this.#one([
      [put('/v1/config', { Kind: 'service-defaults', Name: name, Protocol: 'http', Meta: { m: target } })],
      [
        put('/v1/config', {
          Kind: 'service-resolver',
          Name: 'web',
          Redirect: { Service: target === 'web' ? 'api' : target },
        }),
      ],
      [put('/v1/config', { Kind: 'service-intentions', Name: name, Sources: [{ Name: target, Action: 'deny' }] })],
      [put('/v1/config', { Kind: 'mesh', Meta: { m: target } })],
      [
        put('/v1/config', {
          Kind: 'terminating-gateway',
          Name: 'door',
          Services: [{ Name: 'api' }, { Name: 'api-db' }],
        }),
      ],
      [ask('DELETE', `/v1/config/${kind}/none`)],
    ])
  }

  #intention(service: string): Request[] {
    const url = `/v1/connect/intentions/exact?source=door&destination=${service}`
    const intention = { SourceName: service, DestinationName: 'webby', Action: 'deny' }
    const byId = '/v1/connect/intentions/{intention}'
    return this.#one([
      [put(url, { Action: this.#one(['allow', 'deny']) }), ask('GET', url), ask('DELETE', url)],
      [
        asManager(ask('POST', '/v1/connect/intentions', { body: JSON.stringify(intention), saveId: 'intention' })),
        ask('GET', byId),
        put(byId, { ...intention, Action: 'allow' }),
        ask('DELETE', byId),
        asManager(ask('DELETE', byId)),
      ],
      [ask('POST', '/v1/connect/intentions', { body: JSON.stringify({ ...intention, ID: 'x' }) })],
    ])
  }

  #register(Node: string, Service: string): Request[] {
    const ID = this.#one(['api', 'web', 'other'])
    return this.#one([
      [put('/v1/catalog/register', { Node: 'n-a', Address: '10.0.0.3', Service: { Service: 'api', ID, Port: 3 } })],
      [
        put('/v1/catalog/register', {
          Node: 'n-b',
          Address: '10.0.0.8',
          SkipNodeUpdate: true,
          Service: { Service: 'web' },
        }),
      ],
      [
        put('/v1/catalog/register', {
          Node: 'n-a',
          SkipNodeUpdate: true,
          Check: { CheckID: 'c-new', Name: 'c', ServiceID: this.#one(['', ID, 'none']) },
        }),
      ],
      [put('/v1/catalog/deregister', { Node: Node === 'x' ? 'none' : Node, CheckID: 'c-new' })],
      [put('/v1/catalog/deregister', { Node: 'n-a', ServiceID: this.#one(['other', 'none', Service]) })],
      [put('/v1/catalog/deregister', { Node: 'none' })],
    ])
  }

  #event(): Request[] {
    return [put(`/v1/event/fire/${this.#one(EVENTS)}`, 'p')]
  }

  #operator(): Request[] {
    const gets = [
      ...[
        'raft/configuration',
        'autopilot/configuration',
        'autopilot/health',
        'autopilot/state',
        'usage',
        'keyring',
      ].map((path) => `/v1/operator/${path}`),
      ...['connect/ca/configuration', 'connect/ca/roots', 'peerings', 'peering/none', 'snapshot'].map(
        (path) => `/v1/${path}`,
      ),
      ...['status/leader', 'status/peers', 'catalog/datacenters', 'coordinate/datacenters'].map(
        (path) => `/v1/${path}`,
      ),
    ]
    return this.#roundRobin('operator', [
      ...gets.map((path) => [ask('GET', path)]),
      [ask('DELETE', '/v1/operator/raft/peer?id=none')],
      [asManager(ask('GET', '/v1/snapshot'))],
      [ask('GET', '/v1/peering/none', { headers: { 'X-Consul-Token': '\xe9' } })],
      [ask('POST', '/v1/operator/raft/transfer-leader?id=none')],
      [put('/v1/operator/autopilot/configuration?cas=1', {})],
      ...['POST', 'PUT', 'DELETE'].map((method) => [ask(method, '/v1/operator/keyring', { body: '{"Key": "x"}' })]),
      [ask('DELETE', '/v1/peering/none')],
      [put('/v1/snapshot', 'none')],
    ])
  }

  /** ACL management requests. Everything that is created is deleted again. */
  #acl(): Request[] {
    const i = this.#chance.random.int(TOKENS)
    const kinds = ['policies', 'roles', 'tokens', 'binding-rules', 'auth-methods', 'replication', 'token/self']
    const named = ['policy/name/global-management', `policy/name/p-${i}-b`, 'role/name/none', 'auth-method/none']
    const one = (path: string, extra: object) => [
      put(`/v1/acl/${path}`, { Name: 'by-token', ...extra }, { saveId: 'made' }),
      ask('DELETE', `/v1/acl/${path}/{made}`),
      asManager(ask('DELETE', `/v1/acl/${path}/{made}`)),
    ]
    return this.#roundRobin('acl', [
      ...[
        ...kinds,
        ...named,
        `token/${accessorOf(i)}`,
        `token/${accessorOf(i)}?expanded=true`,
        `token/${accessorOf(99)}`,
      ].map((path) => [ask('GET', `/v1/acl/${path}`)]),
      one('policy', { Rules: 'key_prefix "" { policy = "read" }' }),
      one('role', { Policies: [{ Name: 'global-read-only' }] }),
      [put(`/v1/acl/token/${accessorOf(99)}`, { AccessorID: accessorOf(99) })],
      [
        put(`/v1/acl/policy/${accessorOf(99)}`, { Name: 'none' }),
        put(`/v1/acl/role/${accessorOf(99)}`, { Name: 'none' }),
      ],
      [put('/v1/acl/auth-method', {}), put('/v1/acl/auth-method/none', {}), ask('DELETE', '/v1/acl/auth-method/none')],
      [put('/v1/acl/binding-rule', {}), put(`/v1/acl/binding-rule/${accessorOf(99)}`, {})],
      ...['token', 'binding-rule', 'policy', 'role'].map((kind) => [
        ask('DELETE', `/v1/acl/${kind}/${accessorOf(99)}`),
      ]),
      ...['policy', 'role', 'binding-rule'].map((kind) => [ask('GET', `/v1/acl/${kind}/${accessorOf(99)}`)]),
      [put('/v1/acl/token', { SecretID: 'none' })],
    ])
  }

  #authorize(): Request[] {
    const checks = [...GLOBAL_RESOURCES, ...Object.keys(NAMED), 'intention'].map((Resource) => ({
      Resource,
      Access: this.#one(['read', 'write']),
      Segment: this.#one(NAMED[Resource] ?? ['', ...SERVICES]),
    }))
    return [ask('POST', '/v1/internal/acl/authorize', { body: JSON.stringify(checks) })]
  }
}
