/**
 * Takes bodies with every field set, and malforms one field at a time: a wrong type, another spelling or an unknown
 * name. Only one field is wrong per request, because Consul reports multiple errors in random order. Nulls in maps and
 * lists of structs are omitted, because Consul fails on them.
 */
import { ask, del, get, put, type Request } from '../../harness/request-table.ts'

type Json = string | number | boolean | null | Json[] | { [name: string]: Json }

const VALUES: Json[] = ['', '7', -1, true, [], ['a'], {}, { a_b: 1 }]
/** A number beyond 64 bits; all such numbers behave alike. */
const OUT_OF_RANGE = 1e20
const SPELLINGS: ((name: string) => string)[] = [
  (name) => name.replace(/(?<=[a-z])(?=[A-Z])/g, '_').toLowerCase(),
  (name) => `${name}_x`,
]

type Path = (string | number)[]

/** The paths of a value and all its descendants. Only the first element of a list is included. */
function pathsOf(value: Json, path: Path = []): Path[] {
  if (typeof value !== 'object' || value === null) return [path]
  const inside = Array.isArray(value) ? value.slice(0, 1).entries() : Object.entries(value)
  return [path, ...[...inside].flatMap(([name, each]) => pathsOf(each, [...path, name]))]
}

/** Returns a copy with the value at the path replaced. */
function withValueAt(value: Json, [name, ...rest]: Path, replacement: Json): Json {
  if (name === undefined) return replacement
  if (Array.isArray(value)) return value.map((each, i) => (i === name ? withValueAt(each, rest, replacement) : each))
  const map = value as { [name: string]: Json }
  return { ...map, [name]: withValueAt(map[name]!, rest, replacement) }
}

function renamed(value: Json, [name, ...rest]: Path, spell: (name: string) => string): Json {
  if (Array.isArray(value)) return value.map((each, i) => (i === name ? renamed(each, rest, spell) : each))
  return Object.fromEntries(
    Object.entries(value as { [name: string]: Json }).map(([each, item]) => {
      if (each !== name) return [each, item]
      return rest.length === 0 ? [spell(each), item] : [each, renamed(item, rest, spell)]
    }),
  )
}

interface Malformed {
  method?: string
  url: string
  body: Json
  /** Requests sent after each variant, to inspect the result and reset the state. */
  after?: Request[]
  /** Values to try in addition to `VALUES`. */
  values?: Json[]
}

function malformed({ method = 'PUT', url, body, after = [], values = [] }: Malformed): Request[] {
  const bodies = pathsOf(body).flatMap((path) => [
    ...[...VALUES, ...values].map((value) => withValueAt(body, path, value)),
    ...(typeof path.at(-1) === 'string' ? SPELLINGS.map((spell) => renamed(body, path, spell)) : []),
  ])
  return [body, ...bodies].flatMap((each) => [ask(method, url, { body: JSON.stringify(each) }), ...after])
}

/** This check runs at an unpredictable time, so its result is not compared. */
const CHECK = {
  Name: 'spoilt',
  Notes: 'n',
  Status: 'passing',
  Interval: '10h',
  Timeout: '5s',
  HTTP: 'http://127.0.0.1:1',
  Header: { h: ['v'] },
  Method: 'GET',
  Body: 'b',
  TLSSkipVerify: true,
  DeregisterCriticalServiceAfter: '2h',
  SuccessBeforePassing: 1,
  FailuresBeforeCritical: 1,
  OutputMaxSize: 4096,
}

const AGENT: Request[] = [
  ...malformed({
    url: '/v1/agent/service/register',
    body: {
      ID: 'spoilt',
      Name: 'spoilt',
      Kind: '',
      Tags: ['a'],
      Address: '10.0.0.9',
      TaggedAddresses: { wan: { Address: '1.2.3.4', Port: 99 } },
      Meta: { m: 'v' },
      Port: 80,
      Token: 't',
      EnableTagOverride: true,
      Weights: { Passing: 2, Warning: 3 },
      Check: { ...CHECK, CheckID: 'spoilt' },
      Checks: [{ TTL: '1h', Status: 'passing' }],
      Proxy: { DestinationServiceName: '', Config: {}, Upstreams: [] },
      Connect: { Native: false },
    },
    after: get('/v1/agent/', ['service/spoilt']),
    values: [null, OUT_OF_RANGE],
  }),
  ...['spoilt', '7', 'x'].map((id) => put(`/v1/agent/service/deregister/${id}`)),
  ...malformed({
    url: '/v1/agent/check/register',
    body: { ID: 'spoilt', ServiceID: '', Token: 't', ...CHECK },
    values: [null, OUT_OF_RANGE],
  }),
  put('/v1/agent/check/register', { ID: 'spoilt', Name: 'spoilt', TTL: '1h' }),
  ...malformed({
    url: '/v1/agent/check/update/spoilt',
    body: { Status: 'passing', Output: 'o' },
    after: get('/v1/agent/', ['checks?filter=CheckID==spoilt']),
    values: [null],
  }),
  ...['spoilt', 'x', '7'].map((id) => put(`/v1/agent/check/deregister/${id}`)),
]

const STORES: Request[] = [
  ...malformed({
    url: '/v1/catalog/register',
    body: {
      ID: '40e4a748-2192-161a-0510-9bf59fe950b5',
      Node: 'spoilt',
      Address: '10.1.1.1',
      Datacenter: 'dc1',
      TaggedAddresses: { lan: '1.1.1.1' },
      NodeMeta: { a: 'b' },
      SkipNodeUpdate: false,
      Service: {
        ID: 'spoilt',
        Service: 'spoilt',
        Tags: ['a'],
        Meta: { m: 'v' },
        Port: 80,
        Address: '10.1.1.2',
        TaggedAddresses: { wan: { Address: '1.1.1.3', Port: 4 } },
        Weights: { Passing: 1, Warning: 2 },
        EnableTagOverride: true,
        Connect: { Native: true },
      },
      Check: {
        Node: 'spoilt',
        CheckID: 'spoilt',
        Name: 'spoilt',
        Notes: 'n',
        Output: 'o',
        Status: 'passing',
        ServiceID: 'spoilt',
        ServiceName: 'spoilt',
        Type: 'ttl',
        Definition: {
          HTTP: 'h',
          Header: { a: ['b'] },
          Method: 'm',
          Body: 'b',
          TLSSkipVerify: true,
          TCP: 't',
          Interval: '10s',
          Timeout: '5s',
          DeregisterCriticalServiceAfter: '1m',
        },
      },
      Checks: [{ Node: 'spoilt', CheckID: 'other', Status: 'critical' }],
    },
    after: [...get('/v1/', ['health/service/spoilt']), put('/v1/catalog/deregister', { Node: 'spoilt' })],
  }),
  ...malformed({
    url: '/v1/catalog/deregister',
    body: { Node: 'none', Datacenter: 'dc1', ServiceID: 's', CheckID: 'c', Address: 'a' },
    values: [null],
  }),
  ...malformed({
    url: '/v1/session/create',
    body: {
      ID: 'i',
      Name: 'spoilt',
      Node: 'none',
      LockDelay: '15s',
      Checks: ['none'],
      NodeChecks: ['none'],
      ServiceChecks: [{ ID: 'none', Namespace: '' }],
      Behavior: 'release',
      TTL: '100s',
    },
  }),
  ...malformed({
    url: '/v1/coordinate/update',
    body: { Node: 'none', Segment: '', Coord: { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 1 } },
  }),
]

const path = { Path: '/x', ListenerPort: 5, LocalPathPort: 6, Protocol: 'http' }
const resolver = { Kind: 'service-resolver', Name: 'spoilt' }
const ENTRIES: { [name: string]: Json }[] = [
  {
    Kind: 'service-defaults',
    Name: 'spoilt',
    Protocol: 'http',
    MeshGateway: { Mode: 'local' },
    Expose: { Checks: true, Paths: [path] },
    ExternalSNI: 'x',
    Meta: { a: 'b' },
    CreateIndex: 1,
    ModifyIndex: 2,
  },
  {
    ...resolver,
    DefaultSubset: 'v1',
    Subsets: { v1: { Filter: 'Service.Meta.v==1', OnlyPassing: true } },
    Failover: { v1: { Service: 'b', ServiceSubset: '', Datacenters: ['dc2'] } },
    ConnectTimeout: '5s',
  },
  { ...resolver, Redirect: { Service: 'b', ServiceSubset: '', Datacenter: 'dc2' } },
  { Kind: 'service-splitter', Name: 'spoilt', Splits: [{ Weight: 100, Service: 'a', ServiceSubset: '' }] },
  {
    Kind: 'service-router',
    Name: 'spoilt',
    Routes: [
      {
        Match: {
          HTTP: {
            PathExact: '/a',
            Header: [{ Name: 'h', Present: true, Invert: true }],
            QueryParam: [{ Name: 'q', Exact: 'a' }],
            Methods: ['GET'],
          },
        },
        Destination: {
          Service: 'a',
          ServiceSubset: '',
          PrefixRewrite: '/',
          RequestTimeout: '5s',
          NumRetries: 3,
          RetryOnConnectFailure: true,
          RetryOnStatusCodes: [401],
        },
      },
    ],
  },
  {
    Kind: 'ingress-gateway',
    Name: 'spoilt',
    TLS: { Enabled: true },
    Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: 'a', Hosts: ['a.b'] }] }],
  },
  {
    Kind: 'terminating-gateway',
    Name: 'spoilt',
    Services: [{ Name: 'a', CAFile: 'x', CertFile: 'y', KeyFile: 'z', SNI: 's' }],
  },
]

const MESH: Request[] = [
  put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }),
  ...ENTRIES.flatMap((body) => {
    const url = `/v1/config/${body.Kind as string}/`
    const names = ['x', '7', '-1', '1']
    return [
      ...malformed({ url: '/v1/config', body, after: [...get(url, ['spoilt']), ...del(url, ['spoilt'])] }),
      ...del(url, names),
    ]
  }),
  // Numbers that overflow, invalid durations, and maps given as lists of maps.
  ...[-1, -0.5, OUT_OF_RANGE, 2 ** 32, '-1', `${2 ** 32}`, true, null].flatMap((value) => [
    ...[{ NumRetries: value }, { RetryOnStatusCodes: [value, 1] }].map((Destination) =>
      put('/v1/config', { Kind: 'service-router', Name: 'spoilt', Routes: [{ Destination }] }),
    ),
    ask('GET', '/v1/config/service-router/spoilt'),
  ]),
  ask('DELETE', '/v1/config/service-router/spoilt'),
  put('/v1/config', { ...resolver, ConnectTimeout: OUT_OF_RANGE }),
  ...[[], [[], { a: 'b' }], [{ a: 'b' }, { a: 'c', d: 'e' }]].flatMap((Meta) => [
    put('/v1/config', { Kind: 'service-defaults', Name: 'spoilt', Protocol: 'http', Meta }),
    ask('GET', '/v1/config/service-defaults/spoilt'),
  ]),
  put('/v1/config', { Kind: 'service-defaults', Name: '*' }),
  ...del('/v1/config/', ['service-defaults/*', 'service-defaults/spoilt', 'proxy-defaults/global']),
  ...malformed({
    method: 'POST',
    url: '/v1/discovery-chain/spoilt',
    body: { OverrideProtocol: 'http', OverrideMeshGateway: { Mode: 'local' }, OverrideConnectTimeout: '5s' },
    values: [null, OUT_OF_RANGE],
  }),
  ...malformed({
    url: '/v1/connect/intentions/exact?source=a&destination=b',
    body: {
      ID: '',
      Description: 'd',
      SourceNS: 'default',
      SourceName: 'a',
      DestinationNS: 'default',
      DestinationName: 'b',
      SourceType: 'consul',
      Action: 'allow',
      DefaultAddr: '',
      DefaultPort: 0,
      Meta: {},
      CreatedAt: '2020-01-01T00:00:00Z',
      UpdatedAt: '2020-01-01T00:00:00Z',
      Hash: 'q',
      CreateIndex: 1,
      ModifyIndex: 2,
    },
    after: [
      ask('GET', '/v1/connect/intentions/exact?source=a&destination=b'),
      ask('DELETE', '/v1/connect/intentions/exact?source=a&destination=b'),
    ],
    values: [null],
  }),
]

export const MALFORMED_REQUESTS: readonly Request[] = [...AGENT, ...STORES, ...MESH]
