/**
 * A generator for each operation of the route table, keyed as test/system/authorization/properties.test.ts lists them.
 */
import type { TxnOp } from '../../../src/model/txn.ts'
import { COORDINATE, EVENTS, fixedUuid, type Inputs, LOCAL, OTHER_ACCESSOR } from '../../e2e/authorization/inputs.ts'

export interface HttpInput {
  /** The rest of the path after the route's pattern. */
  rest?: string
  /** Empty values are omitted. */
  query?: Record<string, string>
  body?: unknown
}
type Generate = (inputs: Inputs) => HttpInput

const each = (generate: Generate, ...operations: string[]) =>
  Object.fromEntries(operations.map((operation) => [operation, generate]))
const maybe = (i: Inputs, name: string, value = 'true') => (i.chance(0.3) ? { [name]: value } : {})

const selecting = (i: Inputs, ...selectors: string[]) => ({
  filter: i.filter(...selectors),
  ...maybe(i, 'node-meta', `k:${i.content()}`),
})
const instances = (i: Inputs, ...selectors: string[]): HttpInput => ({
  rest: i.service(),
  query: { ...selecting(i, ...selectors), ...maybe(i, 'tag', i.content()), ...maybe(i, 'merge-central-config') },
})
const intentionQuery = (i: Inputs) => ({ source: i.service(), destination: i.service() })
const intention = (i: Inputs) => ({ ...i.intentionNames(), Action: 'deny', Description: i.content() })
const query = (i: Inputs) => {
  const { Name, Service } = i.query()
  return { Name, Service: { Service: Service.Service, Tags: Service.Tags } }
}
const localCheckId = (i: Inputs) =>
  i.chance(0.1) ? i.pick(['_node_maintenance', `_service_maintenance:${i.serviceId()}`]) : i.checkId()

function serviceBody({ ID, Service, Port, Meta, Kind, Proxy: proxy }: ReturnType<Inputs['instance']>) {
  const { DestinationServiceName } = proxy
  return { ID, Service, Port, Meta, ...(Kind !== '' && { Kind, Proxy: { DestinationServiceName } }) }
}

function checkBody({ Node, CheckID, Name, Status, ServiceID, ServiceName }: ReturnType<Inputs['check']>) {
  return { Node, CheckID, Name, Status, ServiceID, ServiceName }
}

function operationBody({ KV, Node, Service, Check }: TxnOp): object {
  if (KV !== null) return { KV: { Verb: KV.Verb, Key: KV.DirEnt.Key, Session: KV.DirEnt.Session } }
  if (Service !== null) return { Service: { ...Service, Service: serviceBody(Service.Service) } }
  return Check === null ? { Node } : { Check: { ...Check, Check: checkBody(Check.Check) } }
}

/** Operations that do not refer to a row. */
const WITHOUT_ROWS = [
  ...['bootstrap', 'create', 'update', 'destroy/', 'clone/'].map((path) => `PUT /v1/acl/${path}`),
  ...['info/', 'list', 'replication', 'rules/translate/'].map((path) => `GET /v1/acl/${path}`),
  ...['login', 'logout', 'oidc/auth-url', 'oidc/callback', 'rules/translate'].map((path) => `POST /v1/acl/${path}`),
  ...['policies', 'roles', 'binding-rules', 'auth-methods', 'tokens', 'token/self'].map(
    (path) => `GET /v1/acl/${path}`,
  ),
  ...['self', 'host', 'monitor', 'metrics', 'metrics/stream', 'metrics/certificates', 'restart', 'top', 'version'].map(
    (path) => `GET /v1/agent/${path}`,
  ),
  'GET /v1/internal/ui/oidc-auth-methods',
  ...['GET /v1/imported-services', 'GET /v1/internal/rpc/methods'],
  ...['reload', 'restart', 'leave', 'join/'].map((path) => `PUT /v1/agent/${path}`),
  ...['GET /v1/agent/connect/ca/roots', 'GET /v1/connect/ca/roots'],
  ...['GET', 'PUT'].flatMap((method) =>
    ['connect/ca/configuration', 'operator/autopilot/configuration', 'snapshot'].map((path) => `${method} /v1/${path}`),
  ),
  ...['GET', 'POST', 'PUT', 'DELETE'].map((method) => `${method} /v1/operator/keyring`),
  ...[
    'raft/configuration',
    'autopilot/health',
    'autopilot/state',
    'usage',
    'agentless',
    'backups',
    'replicas',
    'top',
    'features',
    'federation',
  ].map((path) => `GET /v1/operator/${path}`),
  ...['catalog/datacenters', 'coordinate/datacenters', 'coordinate/nodes', 'session/list', 'query', 'event/list']
    .concat(
      'status/leader',
      'status/peers',
      'peerings',
      'exported-services',
      'openapi.json',
      'features',
      'kv-retention',
      'kv-replications',
    )
    .map((path) => `GET /v1/${path}`),
  ...['federation-states', 'federation-states/mesh-gateways', 'ui/catalog-overview', 'ui/exported-services']
    .concat('ui/metrics-proxy/')
    .map((path) => `GET /v1/internal/${path}`),
  'POST /debug/pprof/symbol',
  ...['', 'cmdline', 'profile', 'trace'].map((name) => `GET /debug/pprof/${name}`),
]

const byId = (path: string, id: (i: Inputs) => string, body: object) =>
  each((i) => ({ rest: id(i), body }), ...['GET', 'PUT', 'DELETE'].map((method) => `${method} ${path}`))

export const HTTP_REQUESTS: Record<string, Generate> = {
  ...each(() => ({ body: {} }), ...WITHOUT_ROWS),

  ...each(
    () => ({ body: { Name: 'new' } }),
    ...['policy', 'role', 'token', 'binding-rule', 'auth-method'].map((kind) => `PUT /v1/acl/${kind}`),
  ),
  ...byId('/v1/acl/policy/', (i) => i.id('policies'), { Name: 'other', Rules: 'acl = "write"' }),
  ...byId('/v1/acl/role/', (i) => i.id('roles'), { Name: 'other' }),
  ...byId('/v1/acl/token/', () => OTHER_ACCESSOR, { Description: 'changed' }),
  'PUT /v1/acl/token/rotate/': () => ({ rest: OTHER_ACCESSOR, query: { grace: '1h' } }),
  ...byId('/v1/acl/binding-rule/', () => fixedUuid(3), { AuthMethod: 'other' }),
  ...byId('/v1/acl/auth-method/', () => 'other', { Type: 'jwt' }),
  ...each((i) => ({ rest: i.recased('other') }), 'GET /v1/acl/policy/name/', 'GET /v1/acl/role/name/'),
  'GET /v1/acl/templated-policies': () => ({}),
  'GET /v1/acl/templated-policy/name/': () => ({ rest: 'builtin/service' }),
  'POST /v1/acl/templated-policy/preview/': () => ({ rest: 'builtin/service', body: { Name: 'other' } }),
  'GET /v1/acl/explain': (i) => ({
    query: { resource: 'service', access: 'write', name: i.service(), ...maybe(i, 'accessor', OTHER_ACCESSOR) },
  }),
  'POST /v1/internal/acl/authorize': (i) => ({ body: [{ Resource: 'node', Segment: i.node(), Access: 'read' }] }),

  'PUT /v1/agent/token/': () => ({ rest: 'default', body: { Token: '' } }),
  'PUT /v1/agent/force-leave/': (i) => ({ rest: i.node() }),
  'PUT /v1/agent/maintenance': (i) => ({ query: { enable: String(i.chance(0.5)) } }),
  'GET /v1/acl/denials': () => ({}),
  'GET /v1/agent/denials': () => ({}),
  'GET /v1/agent/diagnostics': () => ({ query: { brief: 'true' } }),
  'GET /v1/agent/dns/explain': (i) => ({
    query: { name: i.chance(0.7) ? `${i.service()}.service.consul` : `${i.node()}.node.consul` },
  }),
  'GET /v1/agent/services': (i) => ({ query: { filter: i.filter('Meta.k') } }),
  'GET /v1/agent/checks': (i) => ({ query: { filter: i.filter('Notes') } }),
  'GET /v1/agent/conditional-tags': () => ({}),
  'GET /v1/agent/members': (i) => ({ query: { filter: `Name == "${i.pick([LOCAL, 'none'])}"` } }),
  ...each(
    (i) => ({ rest: i.serviceId() }),
    ...['GET /v1/agent/service/', 'GET /v1/agent/health/service/id/', 'PUT /v1/agent/service/deregister/'],
  ),
  'PUT /v1/agent/service/maintenance/': (i) => ({ rest: i.serviceId(), query: { enable: String(i.chance(0.5)) } }),
  'PUT /v1/agent/service/register': (i) => {
    const { Service: Name, ...service } = serviceBody(i.instance())
    const Check = i.chance(0.6) ? { TTL: '1h', CheckID: i.chance(0.7) ? localCheckId(i) : '' } : undefined
    return { query: maybe(i, 'replace-existing-checks'), body: { ...service, Name, Address: '127.0.0.7', Check } }
  },
  'PUT /v1/agent/check/register': (i) => ({
    body: { ID: localCheckId(i), Name: 'check', TTL: '1h', ServiceID: i.chance(0.3) ? '' : i.serviceId() },
  }),
  ...each(
    (i) => ({ rest: localCheckId(i), body: { Status: i.status() } }),
    ...['deregister', 'pass', 'warn', 'fail', 'update'].map((verb) => `PUT /v1/agent/check/${verb}/`),
  ),
  'POST /v1/agent/connect/authorize': (i) => ({
    body: { Target: i.service(), ClientCertURI: `spiffe://a.consul/ns/default/dc/dc1/svc/${i.service()}` },
  }),
  ...each(
    (i) => ({ rest: i.service(), body: {} }),
    ...['GET /v1/agent/health/service/name/', 'GET /v1/agent/connect/ca/leaf/'],
    ...['GET /v1/discovery-chain/', 'POST /v1/discovery-chain/'],
  ),

  'PUT /v1/catalog/register': (i) => {
    const { Service, Check, ...node } = i.registration()
    return { body: { ...node, Service: Service && serviceBody(Service), Check: Check && checkBody(Check) } }
  },
  'PUT /v1/catalog/deregister': (i) => ({ body: i.deregistration() }),
  'PUT /v1/catalog/renew/': (i) => ({
    rest: i.checkId(),
    query: { node: i.node(), status: i.status(), note: i.content() },
  }),
  'GET /v1/catalog/monitors': (i) => ({
    query: i.chance(0.5)
      ? { service: i.service(), ...maybe(i, 'node', i.node()) }
      : { node: i.node(), ...maybe(i, 'service-id', i.serviceId()) },
  }),
  'POST /v1/drains': (i) => ({
    body: { ...i.pick([{ Node: i.node() }, { ServiceName: i.service() }]), Reason: 'test', DryRun: true },
  }),
  'GET /v1/operator/history': () => ({}),
  'GET /v1/callers': (i) => ({
    query: i.pick<Record<string, string>>([{ service: i.service() }, { key: i.key() }, { accessor: OTHER_ACCESSOR }]),
  }),
  'GET /v1/acl/tokens/not-seen': () => ({ query: { for: '1h' } }),
  'GET /v1/history': (i) => ({ query: maybe(i, 'service', i.service()) }),
  'POST /v1/operator/notify-test/': () => ({ rest: 'none' }),
  'GET /v1/drains': (i) => ({ query: maybe(i, 'node', i.node()) }),
  'DELETE /v1/drains/': () => ({ rest: 'none' }),
  'GET /v1/failovers': (i) => ({ query: maybe(i, 'service', i.service()) }),
  'PUT /v1/failover/': (i) => ({ rest: i.service(), body: { Nearest: true } }),
  'DELETE /v1/failover/': (i) => ({ rest: i.service() }),
  'PUT /v1/txn': (i) => ({ body: i.some(3, () => operationBody(i.operation())) }),
  'GET /v1/catalog/nodes': (i) => ({ query: selecting(i, 'Meta.k') }),
  'GET /v1/catalog/services': (i) => ({ query: selecting(i, 'ServiceMeta.k', 'NodeMeta.k') }),
  ...each((i) => instances(i, 'ServiceMeta.k', 'NodeMeta.k'), 'GET /v1/catalog/service/', 'GET /v1/catalog/connect/'),
  ...each(
    (i) => instances(i, 'Service.Meta.k', 'Node.Meta.k', 'Checks.Output'),
    ...['service', 'connect', 'ingress'].map((kind) => `GET /v1/health/${kind}/`),
  ),
  ...each(
    (i) => ({ rest: i.node(), query: { filter: i.filter('Meta.k') } }),
    ...['GET /v1/catalog/node/', 'GET /v1/catalog/node-services/'],
  ),
  'GET /v1/health/node/': (i) => ({ rest: i.node(), query: { filter: i.filter('Output') } }),
  'GET /v1/health/checks/': (i) => ({ rest: i.service(), query: selecting(i, 'Output') }),
  'GET /v1/health/state/': (i) => ({ rest: i.pick(['any', i.status()]), query: selecting(i, 'Output') }),
  ...each(
    (i) => ({ rest: i.gateway() }),
    'GET /v1/catalog/gateway-services/',
    ...['GET /v1/internal/ui/gateway-services-nodes/', 'GET /v1/internal/ui/gateway-intentions/'],
  ),
  'GET /v1/internal/ui/health-history': (i) => ({
    query: { node: i.pick(['', i.node()]), service: i.pick(['', i.service()]) },
  }),
  'GET /v1/internal/ui/nodes': (i) => ({ query: { filter: i.filter('Meta.k', 'Services.Meta.k', 'Checks.Output') } }),
  'GET /v1/internal/ui/services': (i) => ({ query: { filter: i.filter('Service.Meta.k', 'Node.Meta.k') } }),
  'GET /v1/internal/ui/service-topology/': (i) => ({ rest: `${i.service()}?kind=` }),
  ...each(
    (i) => ({ rest: i.node() }),
    'GET /v1/internal/ui/node/',
    'GET /v1/coordinate/node/',
    'GET /v1/session/node/',
  ),
  'PUT /v1/coordinate/update': (i) => ({ body: { Node: i.node(), Coord: COORDINATE } }),
  'GET /v1/follow': (i) => ({ query: { url: `/v1/catalog/service/${i.service()}?tag=${i.content()}` } }),

  'GET /v1/config/': (i) => ({ rest: i.entryKind(), query: { filter: i.filter('Meta.k') } }),
  ...each((i) => ({ rest: `${i.entryKind()}/${i.service()}` }), 'GET /v1/config//{name}', 'DELETE /v1/config//{name}'),
  'PUT /v1/config': (i) => {
    const entry = i.entry()
    const Sources = entry.Kind === 'service-intentions' ? [{ Name: i.service(), Action: 'deny' }] : undefined
    return { body: { Kind: entry.Kind, Name: entry.Name, Meta: entry.Meta, Sources } }
  },
  'PUT /v1/internal/service-virtual-ip': (i) => ({ body: { Service: i.service(), ManualVIPs: ['127.0.0.7'] } }),

  'GET /v1/connect/intentions': (i) => ({ query: { filter: i.filter('Description') } }),
  'POST /v1/connect/intentions': (i) => ({ body: intention(i) }),
  'GET /v1/connect/intentions/match': (i) => ({ query: { by: i.pick(['source', 'destination']), name: i.service() } }),
  ...each(
    (i) => ({ query: intentionQuery(i), body: { Action: 'deny' } }),
    ...['GET', 'PUT', 'DELETE'].map((method) => `${method} /v1/connect/intentions/exact`),
    'GET /v1/connect/intentions/check',
  ),
  ...each(
    (i) => ({ rest: i.id('intentions'), body: intention(i) }),
    ...['GET', 'PUT', 'DELETE'].map((method) => `${method} /v1/connect/intentions/`),
  ),

  'GET /v1/kv/': (i) =>
    i.chance(0.5)
      ? { rest: i.key() + i.pick(['', '?history']) }
      : {
          rest: `${i.prefix()}?${i.pick(['recurse', 'recurse&at=40', 'deleted', 'keys', 'recurse&page-size=1', 'keys&page-size=2', 'count'])}`,
        },
  'GET /v1/kv-changes/': (i) => ({ rest: `${i.prefix()}?after=${i.pick([10, 20, 40])}` }),
  'PUT /v1/kv-restore/': (i) => ({
    rest: `${i.pick([`${i.key()}?`, `${i.prefix()}?recurse&`])}at=${i.pick([10, 20, 40])}`,
  }),
  'DELETE /v1/kv-history/': (i) => (i.chance(0.5) ? { rest: i.key() } : { rest: `${i.prefix()}?recurse` }),
  'PUT /v1/kv-retention/': (i) => ({ rest: `${i.prefix()}?versions=50` }),
  'DELETE /v1/kv-retention/': (i) => ({ rest: i.key() }),
  'PUT /v1/kv-replication/': (i) => ({ rest: i.prefix() }),
  'DELETE /v1/kv-replication/': (i) => ({ rest: i.prefix() }),
  'PUT /v1/kv/': (i) => ({
    rest: i.key(),
    query: maybe(i, i.pick(['acquire', 'release']), i.id('sessions')),
    body: i.content(),
  }),
  'DELETE /v1/kv/': (i) => (i.chance(0.5) ? { rest: i.key() } : { rest: `${i.prefix()}?recurse` }),

  'POST /v1/query': (i) => ({ body: query(i) }),
  ...each((i) => ({ rest: i.id('queries'), body: query(i) }), 'GET /v1/query/', 'PUT /v1/query/', 'DELETE /v1/query/'),
  'GET /v1/query//execute': (i) => ({ rest: `${i.queryName()}/execute` }),
  'GET /v1/query//explain': (i) => ({ rest: `${i.queryName()}/explain` }),

  'PUT /v1/session/create': (i) => ({ body: { Node: i.node(), Checks: [], NodeChecks: [], LockDelay: '0s' } }),
  ...each(
    (i) => ({ rest: i.recased(i.id('sessions')) }),
    ...['PUT /v1/session/destroy/', 'PUT /v1/session/renew/', 'GET /v1/session/info/'],
  ),

  'PUT /v1/event/fire/': (i) => ({ rest: i.recased(i.pick(EVENTS)) }),
  ...each(() => ({ rest: 'dc1' }), 'GET /v1/internal/federation-state/', 'GET /v1/peering/', 'DELETE /v1/peering/'),
  'POST /v1/peering/token': () => ({ body: { PeerName: 'dc1' } }),
  'POST /v1/peering/establish': () => ({ body: { PeerName: 'dc1', PeeringToken: 'junk' } }),
  ...each(() => ({ query: { id: 'none' } }), 'DELETE /v1/operator/raft/peer', 'POST /v1/operator/raft/transfer-leader'),
  ...each(() => ({ rest: 'consul-ai', body: { Enabled: false } }), 'PUT /v1/operator/feature/'),
  'DELETE /v1/operator/autopilot/missing/': () => ({ rest: 'none' }),
  ...each(() => ({ rest: 'none' }), 'DELETE /v1/operator/enrollment/token/', 'DELETE /v1/operator/enrollment/node/'),
  ...each(
    () => ({}),
    'PUT /v1/operator/enrollment/token',
    'GET /v1/operator/enrollment/tokens',
    'GET /v1/operator/enrollment/nodes',
    'PUT /v1/operator/enrollment/rotate',
    'PUT /v1/operator/enrollment/confirm',
  ),
  'GET /v1/operator/feature/': () => ({ rest: 'consul-ai' }),
  ...each(() => ({ query: { entry: '1' } }), 'POST /v1/operator/raft/skip-entry'),
  ...each(
    () => ({ query: { server: 'none' } }),
    'PUT /v1/operator/replicas/compare',
    'PUT /v1/operator/replicas/rebuild',
  ),
}
