/**
 * Requests for tokens, policies, roles, auth methods and binding rules: a table that creates, reads, updates and
 * deletes each kind, and random requests over a small set of names. They need agents whose ACL system is not
 * bootstrapped yet; the first request bootstraps it with the secret that all others use.
 */
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { ask, type Request } from '../../harness/request-table.ts'

export const SECRET = '11111111-2222-4333-8444-555555555555'
const READER = 'bbbbbbbb-0000-4000-8000-000000000001'
const NOBODY = 'bbbbbbbb-0000-4000-8000-000000000002'
const MISSING = '99999999-0000-4000-8000-000000000000'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'
const MANAGEMENT = '00000000-0000-0000-0000-000000000001'
const id = (number: number) => `aaaaaaaa-0000-4000-8000-${String(number).padStart(12, '0')}`

type Extra = Omit<Request, 'method' | 'url'>

function as(token: string, request: Request): Request {
  return { ...request, headers: { 'X-Consul-Token': token } }
}

const get = (url: string): Request => as(SECRET, ask('GET', `/v1/acl/${url}`))
const del = (url: string): Request => as(SECRET, ask('DELETE', `/v1/acl/${url}`))
function put(url: string, body: unknown, extra: Partial<Extra> = {}): Request {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return as(SECRET, { method: 'PUT', url: `/v1/acl/${url}`, body: text, ...extra })
}

const BOOTSTRAP: Request[] = [
  get('tokens'),
  ask('PUT', '/v1/acl/bootstrap', { body: '{"BootstrapSecret":"short"}' }),
  ask('PUT', '/v1/acl/bootstrap', { body: '{' }),
  ask('PUT', '/v1/acl/bootstrap', { body: '{"Other":1}' }),
  ask('PUT', '/v1/acl/bootstrap', { body: JSON.stringify({ BootstrapSecret: SECRET }) }),
  ask('PUT', '/v1/acl/bootstrap', { body: JSON.stringify({ BootstrapSecret: SECRET }) }),
  ask('PUT', '/v1/acl/bootstrap'),
  ask('GET', '/v1/acl/bootstrap'),
  get('token/self'),
  get('replication'),
]

const POLICIES: Request[] = [
  put(
    'policy',
    { Name: 'web', Rules: 'service "web" { policy = "write" }', Description: '<é> & "x"' },
    { saveId: 'web' },
  ),
  put('policy', { Name: 'read', Rules: 'acl = "read"', Datacenters: ['dc1'] }, { saveId: 'read' }),
  put('policy', { name: 'lower', rules: '', Datacenters: [] }, { saveId: 'lower' }),
  ...[
    ...['', '{}', 'null', '[]', '{', { Name: '' }, { Name: 'web' }, { Name: 'WEB' }, { Name: 'a b' }, { Name: 'a/b' }],
    ...[{ Name: 'a/b/c' }, { Name: '/a' }, { Name: 'builtin/x' }, { Name: 'x'.repeat(129) }, { Name: 'x'.repeat(128) }],
    ...[
      { Name: 'id', ID: MISSING },
      { Name: 'id', ID: 'x' },
      { Name: 'r', Rules: 'key {' },
      { Name: 'r', Rules: 1 },
    ],
    ...[
      { Name: 'r', Rules: 'key "a" { policy = "all" }' },
      { Name: 'r', Rules: 'namespace "x" { acl = "read" }' },
    ],
    ...[
      { Name: 'r', Rules: 'acl = "list"' },
      { Name: 'n', Other: 1 },
      { Name: 'h', Hash: 'AAAA' },
      { Name: 'h2', Hash: '!' },
    ],
    ...[
      { Name: 'dc', Datacenters: ['a', 'a', ''] },
      { Name: 'dc2', Datacenters: 'x' },
      { Name: 'ns', Namespace: 'x' },
    ],
    ...[
      { Name: 'syn', Syntax: 1 },
      { Name: 'ix', CreateIndex: 7, ModifyIndex: 9 },
    ],
  ].map((body) => put('policy', body)),
  ...['policies', 'policies?pretty', 'policy/', 'policy', 'policy/{web}', `policy/${MISSING}`, 'policy/x'].map(get),
  ...[
    'policy/name/web',
    'policy/name/WEB',
    'policy/name/none',
    'policy/name/',
    'policy/name/a/b',
    `policy/${MANAGEMENT}`,
  ].map(get),
  ...['policy/name/builtin%2Fglobal-read-only', 'policy/name/builtin/global-read-only', 'policies?dc=none'].map(get),
  ...['policies?index=1&wait=10ms', 'policies?ns=x', 'policies?stale', 'policies?consistent&stale'].map(get),
  put('policy/{web}', { Name: 'web', Rules: 'service "web" { policy = "read" }' }),
  put('policy/{web}', { ID: '{web}', Name: 'web2' }),
  put('policy/{web}', { ID: '{web}', Name: 'read' }),
  put('policy/{web}', { ID: '{read}', Name: 'web' }),
  put('policy/{web}', { Name: '' }),
  put('policy/{web}', { Name: 'web', Rules: 'service "web" { policy = "write" }' }),
  put(`policy/${MISSING}`, { Name: 'x' }),
  put('policy/x', { Name: 'x' }),
  put(`policy/${MANAGEMENT}`, { Name: 'global-management', Rules: '' }),
  put(`policy/${MANAGEMENT}`, { Name: 'global-management', Datacenters: ['dc1'] }),
  put(`policy/${ANONYMOUS}`, { Name: 'builtin/global-read-only', Rules: 'x' }),
  ...['policy/{lower}', 'policy/{lower}', `policy/${MISSING}`, 'policy/x', 'policy/', `policy/${MANAGEMENT}`].map(del),
  del(`policy/${ANONYMOUS}`),
]

const ROLES: Request[] = [
  put('role', { Name: 'front', Policies: [{ Name: 'web' }, { ID: '{read}' }, { ID: '{web}' }] }, { saveId: 'front' }),
  put('role', { Name: 'back', ServiceIdentities: [{ ServiceName: 'db' }] }, { saveId: 'back' }),
  ...[
    ...['', '{}', '{', { Name: 'front' }, { Name: 'a/b' }, { Name: 'x'.repeat(257) }, { Name: 'x', ID: 'y' }],
    ...[{ Name: 'x', ID: MISSING }, { Name: 'none' }, { Name: 'p', Policies: [{ Name: 'none' }] }, { Name: 'n1' }],
    ...[
      { Name: 'p', Policies: [{ ID: MISSING }] },
      { Name: 'p', Policies: [{ ID: 'x' }] },
      { Name: 'p1', Policies: [{}] },
    ],
    ...[
      { Name: 's', ServiceIdentities: [{}] },
      { Name: 's', ServiceIdentities: [{ ServiceName: 'UP' }] },
    ],
    ...[{ Name: 's', ServiceIdentities: [{ ServiceName: 'a' }, { ServiceName: 'a', Datacenters: ['x', 'w'] }] }],
    ...[
      { Name: 'n', NodeIdentities: [{ NodeName: 'a' }] },
      { Name: 'n', NodeIdentities: [{ Datacenter: 'a' }] },
    ],
    ...[
      { Name: 'n', NodeIdentities: [{ NodeName: 'A_', Datacenter: 'd' }] },
      { Name: 'n2', ServiceIdentities: null },
    ],
    ...[{ Name: 'n', NodeIdentities: Array(2).fill({ NodeName: 'a', Datacenter: 'd' }) }],
  ].map((body) => put('role', body)),
  ...[
    'roles',
    'roles?policy={web}',
    `roles?policy=${MISSING}`,
    'roles?policy=x',
    'role/',
    'role/{front}',
    'role/x',
  ].map(get),
  ...[`role/${MISSING}`, 'role/name/front', 'role/name/FRONT', 'role/name/none', 'role/name/', 'roles?pretty'].map(get),
  put('role/{front}', { Name: 'fore' }),
  put('role/{front}', { Name: 'back' }),
  put('role/{front}', { ID: '{back}', Name: 'fore' }),
  put('role/{front}', { Name: 'front', Policies: [{ Name: 'web' }] }),
  put(`role/${MISSING}`, { Name: 'x' }),
  ...['role/{back}', 'role/{back}', `role/${MISSING}`, 'role/x', 'role/'].map(del),
]

const TOKENS: Request[] = [
  put('token', { AccessorID: id(1), SecretID: READER, Policies: [{ Name: 'read' }] }),
  put('token', { AccessorID: id(2), SecretID: NOBODY, Description: 'nobody' }),
  put('token', { AccessorID: id(3), SecretID: id(13), Roles: [{ Name: 'front' }], Local: true }),
  put('token', {
    AccessorID: id(4),
    SecretID: id(14),
    ServiceIdentities: [{ ServiceName: 'web' }],
    ExpirationTTL: '1h',
  }),
  ...[
    ...[
      '',
      '{}',
      'null',
      '{',
      { AccessorID: id(1) },
      { SecretID: READER },
      { AccessorID: READER },
      { AccessorID: 'x' },
    ],
    ...[{ SecretID: 'x' }, { AccessorID: '00000000-0000-0000-0000-000000000009' }, { SecretID: 'allow' }],
    ...[{ SecretID: '00000000-0000-0000-0000-000000000009' }, { ExpirationTTL: '1s' }, { ExpirationTTL: -1 }],
    ...[{ ExpirationTTL: '48h' }, { ExpirationTTL: 'x' }, { ExpirationTTL: 3.6e12 }, { ExpirationTime: 'x' }],
    ...[
      { ExpirationTime: '2001-01-01T00:00:00Z' },
      { ExpirationTime: '2999-01-01T00:00:00Z' },
      { ExpirationTime: null },
    ],
    ...[{ ExpirationTime: '2099-01-01T00:00:00Z', ExpirationTTL: '1h' }, { ExpirationTime: '' }],
    ...[
      { AuthMethod: 'x' },
      { Policies: [{ Name: 'none' }] },
      { Policies: [{ ID: MISSING }] },
      { Policies: [{ ID: 'x' }] },
    ],
    ...[
      { Roles: [{ Name: 'none' }] },
      { Roles: [{ ID: MISSING }] },
      { Policies: [{}] },
      { Roles: [{}] },
      { Roles: 'x' },
    ],
    ...[
      { Policies: [{ Name: 'web' }, { ID: '{web}' }] },
      { ServiceIdentities: [{}] },
      { Other: 1 },
      { Type: 'client' },
    ],
    ...[
      { Local: true, ServiceIdentities: [{ ServiceName: 'a', Datacenters: ['d'] }] },
      { Rules: 'x' },
      { Legacy: true },
    ],
    ...[{ ServiceIdentities: [{ ServiceName: 'a_' }] }, { NodeIdentities: [{}] }, { Local: 'x' }, { Hash: 'x' }],
    ...[{ NodeIdentities: [{ NodeName: 'n', Datacenter: 'd' }], CreateTime: '2001-01-01T00:00:00Z', CreateIndex: 4 }],
  ].map((body) => put('token', body)),
  ...['token/', `token/${id(1)}`, `token/${id(1).toUpperCase()}`, `token/${id(4)}`, `token/${MISSING}`, 'token/x'].map(
    get,
  ),
  ...[`token/${id(1)}?pretty`, `token/${ANONYMOUS}`, `token/${id(2)}?expanded`, `token/${id(2)}?expanded=true`].map(
    get,
  ),
  ...[`token/${id(1)}?expanded`, `token/${id(3)}?expanded`, 'token/self?expanded', `token/${MISSING}?expanded`].map(
    get,
  ),
  ...['policy={web}', 'policy={read}', `policy=${MISSING}`, 'policy=x', 'role={front}', 'role=x', 'authmethod=x'].map(
    (each) => get(`tokens?${each}`),
  ),
  ...['servicename=web', 'servicename=WEB', 'servicename=none', 'policy={web}&role={front}', 'authmethod=&policy='].map(
    (each) => get(`tokens?${each}`),
  ),
  put(`token/${id(1)}`, { Description: 'd', Policies: [{ Name: 'read' }] }),
  put(`token/${id(1)}`, { AccessorID: id(2) }),
  put(`token/${id(1)}`, { SecretID: id(99), Policies: [{ Name: 'read' }] }),
  put(`token/${id(1)}`, { SecretID: 'deny' }),
  put(`token/${id(1)}`, { Local: true }),
  put(`token/${id(1)}`, { AuthMethod: 'x' }),
  put(`token/${id(1)}`, { ExpirationTTL: '1h' }),
  put(`token/${id(1)}`, { ExpirationTime: '2099-01-01T00:00:00Z' }),
  put(`token/${id(4)}`, { Description: 'still expires' }),
  put(`token/${MISSING}`, {}),
  put('token/x', {}),
  put('token/', {}),
  put(`token/${ANONYMOUS}`, { Description: 'a', Policies: [{ Name: 'web' }] }),
  put(`token/${ANONYMOUS}`, {}),
  put(`token/${id(3)}/clone`, {}),
  put(`token/${id(3)}/clone`, { Description: 'cloned' }),
  put(`token/${id(3)}/clone`, ''),
  put(`token/${id(4)}/clone`, { AccessorID: id(50), SecretID: id(51) }),
  put(`token/${MISSING}/clone`, {}),
  put('token/x/clone', {}),
  put('token//clone', {}),
  ...[
    'tokens',
    'roles',
    'policies',
    'binding-rules',
    'auth-methods',
    `token/${id(1)}`,
    'token/self',
    'policy/{web}',
    `token/${id(1)}?expanded`,
    `token/${id(2)}?expanded`,
    'roles?policy={web}',
    'tokens?policy={read}',
  ].flatMap((url) => [READER, NOBODY, MISSING, 'x', ''].map((token) => as(token, ask('GET', `/v1/acl/${url}`)))),
  ...[READER, NOBODY, MISSING].flatMap((token) => [
    as(token, ask('PUT', '/v1/acl/token', { body: '{}' })),
    as(token, ask('PUT', '/v1/acl/policy', { body: '{"Name":"y"}' })),
    as(token, ask('DELETE', `/v1/acl/token/${id(2)}`)),
    as(token, ask('DELETE', `/v1/acl/role/${MISSING}`)),
    as(token, ask('PUT', `/v1/acl/token/${id(3)}/clone`, { body: '{}' })),
  ]),
  ...[id(3), id(3), MISSING, 'x', '', ANONYMOUS].map((each) => del(`token/${each}`)),
  as(SECRET, ask('POST', '/v1/acl/token', { body: '{}' })),
  as(SECRET, ask('PUT', '/v1/acl/tokens', { body: '{}' })),
]

const PUBLIC_KEY = `-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEWfTA8UF3rKKLQ4vHVFIpCuhK9aRm
CJ9e0HBXFdHtOcv+FX9nauhs4o14ui8hk8ZsjUKn8oGfxWflkRO/SP53Zw==
-----END PUBLIC KEY-----`
export const JWT_CONFIG = {
  BoundAudiences: ['consul'],
  ClaimMappings: { name: 'name' },
  JWTValidationPubKeys: [PUBLIC_KEY],
}

const RULES: Request[] = [
  put('auth-method', { Name: 'people', Type: 'jwt', Config: JWT_CONFIG }),
  put('binding-rule', { AuthMethod: 'people', BindType: 'service', BindName: 'web' }, { saveId: 'rule' }),
  ...[
    ...['', '{}', '{', { AuthMethod: 'none' }, { AuthMethod: 'people' }, { AuthMethod: 'people', BindType: 'service' }],
    ...[
      { BindType: 'x', BindName: 'a' },
      { BindType: 'role', BindName: 'a' },
      { BindType: 'node', BindName: 'a' },
      { BindType: 'service', BindName: 'a', ID: MISSING },
      { BindType: 'service', BindName: 'a', ID: 'x' },
      { BindType: 'service', BindName: 'a', Other: 1 },
    ].map((each) => ({ AuthMethod: 'people', ...each })),
  ].map((body) => put('binding-rule', body)),
  ...['binding-rules?authmethod=people', 'binding-rules?authmethod=none', 'binding-rule/', 'binding-rule/{rule}'].map(
    get,
  ),
  ...[`binding-rule/${MISSING}`, 'binding-rule/x', 'auth-methods', 'auth-method/people', 'auth-method/none'].map(get),
  put('binding-rule/{rule}', { BindType: 'role', BindName: 'x', Description: 'd' }),
  put('binding-rule/{rule}', { AuthMethod: 'other', BindType: 'role', BindName: 'x' }),
  put('binding-rule/{rule}', { ID: MISSING }),
  ...['binding-rule/{rule}', 'binding-rule/{rule}', `binding-rule/${MISSING}`, 'binding-rule/x', 'binding-rule/'].map(
    del,
  ),
  ...['auth-method/people', 'auth-method/people', 'auth-method/'].map(del),
]

/** Endpoints of the legacy ACL system (before Consul 1.4). */
const LEGACY: Request[] = [
  ...['list', 'info/x', 'rules/translate/x'].map(get),
  ...['create', 'update', 'destroy/x', 'clone/x'].map((url) => put(url, '{}')),
]

/** A blocking query that the other requests wake. */
function woken(url: string, ...meanwhile: Request[]): Request[] {
  const after = `${url}${url.includes('?') ? '&' : '?'}index={seen}&wait=10s`
  return [
    { ...get(url), saveIndex: 'seen' },
    { ...get(after), wokenBy: meanwhile },
  ]
}

const CHANGES: Request[] = [
  put('policy', { Name: 'watched' }, { saveId: 'watched' }),
  ...woken('policies', put('policy', { Name: 'other' })),
  ...woken('policy/{watched}', put('policy/{watched}', { Name: 'watched', Description: 'changed' })),
  ...woken('policy/name/watched', put('policy/{watched}', { Name: 'watched', Description: 'again' })),
  ...woken('roles', put('role', { Name: 'watched', Policies: [{ Name: 'watched' }] }, { saveId: 'role' })),
  ...woken('role/{role}', put('role/{role}', { Name: 'watched' })),
  ...woken('tokens', put('token', { AccessorID: id(70), SecretID: id(71), Policies: [{ Name: 'watched' }] })),
  ...woken(`token/${id(70)}`, put(`token/${id(70)}`, { Description: 'changed' })),
  ...woken(`token/${id(70)}`, del(`token/${id(70)}`)),
  ...woken('role/{role}', del('role/{role}')),
  ...woken('policy/{watched}', del('policy/{watched}')),
]

export const ACL_REQUESTS: readonly Request[] = [
  ...BOOTSTRAP,
  ...LEGACY,
  ...POLICIES,
  ...ROLES,
  ...TOKENS,
  ...RULES,
  ...CHANGES,
]

const NAMES = ['a', 'b', 'c', 'ab']
/** Names are case-insensitive, so "A" collides with "a". */
const OTHER_NAMES = ['A', 'd', 'a-b']
const SERVICES = ['web', 'db', 'api']
const ACCESSORS = [1, 2, 3, 4, 5, 6].map((number) => id(100 + number))

/** Some of the requests fail; most affect the following ones. */
export function randomAclRequests(seed: number, count: number): Request[] {
  const random = seededRandom(seed)
  const bootstrap = ask('PUT', '/v1/acl/bootstrap', { body: JSON.stringify({ BootstrapSecret: SECRET }) })
  const setup = NAMES.flatMap((Name) => [
    put('policy', { Name }, { saveId: `policy_${Name}` }),
    put('role', { Name }, { saveId: `role_${Name}` }),
  ])
  const requests = [bootstrap, ...setup]
  while (requests.length < count) requests.push(one(random, KINDS)(random))
  return requests
}

function one<T>(random: Random, items: readonly T[]): T {
  return items[random.int(items.length)]!
}

function some<T>(random: Random, items: readonly T[]): T[] | undefined {
  return random.float() < 0.3 ? undefined : items.filter(() => random.float() < 0.4)
}

function rules(random: Random): string {
  const blocks = ['key', 'key_prefix', 'service', 'service_prefix', 'node', 'session_prefix', 'query', 'event', 'agent']
  const named = (some(random, blocks) ?? []).map(
    (block) =>
      `${block} "${one(random, NAMES)}" { policy = "${one(random, ['read', 'write', 'deny', 'list', 'read', 'x'])}" }`,
  )
  const global = (some(random, ['operator', 'keyring', 'mesh', 'acl']) ?? []).map(
    (each) => `${each} = "${one(random, ['read', 'write', 'deny'])}"`,
  )
  return [...named, ...global].join('\n')
}

const link = (random: Random, kind: string) => {
  const name = one(random, NAMES)
  return random.float() < 0.5 ? { Name: name } : { ID: `{${kind}_${name}}` }
}

function grants(random: Random) {
  // At most one, because Consul returns several in random order.
  const services = some(random, SERVICES)
    ?.slice(0, 1)
    .map((ServiceName) => ({ ServiceName, Datacenters: some(random, ['dc1', 'dc2']) }))
  const nodes = some(random, ['n1', 'n2'])?.map((NodeName) => ({ NodeName, Datacenter: one(random, ['dc1', 'dc2']) }))
  const Policies = some(random, [0, 1, 2])?.map(() => link(random, 'policy'))
  return {
    Policies,
    ServiceIdentities: services,
    NodeIdentities: nodes,
    Description: one(random, ['', 'd', undefined]),
  }
}

function policy(random: Random): Request {
  const body = { Name: one(random, OTHER_NAMES), Rules: rules(random), Datacenters: some(random, ['dc1', 'dc2']) }
  return put('policy', body)
}

function role(random: Random): Request {
  return put('role', { Name: one(random, OTHER_NAMES), ...grants(random) })
}

function tokenBody(random: Random) {
  const Roles = some(random, [0, 1])?.map(() => link(random, 'role'))
  return { ...grants(random), Roles, Local: random.float() < 0.2 || undefined }
}

const KINDS: readonly ((random: Random) => Request)[] = [
  (random) => policy(random),
  (random) => role(random),
  (random) => {
    const name = one(random, NAMES)
    return put(`policy/{policy_${name}}`, {
      Name: random.float() < 0.7 ? name : one(random, NAMES),
      Rules: rules(random),
    })
  },
  (random) => put(`role/{role_${one(random, NAMES)}}`, { Name: one(random, NAMES), ...grants(random) }),
  (random) => put('token', { AccessorID: one(random, ACCESSORS), ...tokenBody(random) }),
  (random) => put('token', { AccessorID: one(random, ACCESSORS), ...tokenBody(random) }),
  (random) => put(`token/${one(random, ACCESSORS)}`, tokenBody(random)),
  (random) => del(`token/${one(random, ACCESSORS)}`),
  (random) => (random.float() < 0.08 ? del(`policy/{policy_${one(random, NAMES)}}`) : get('policies')),
  (random) => (random.float() < 0.08 ? del(`role/{role_${one(random, NAMES)}}`) : get('roles')),
  (random) => get(`token/${one(random, ACCESSORS)}${one(random, ['', '?expanded'])}`),
  (random) => get(`token/${one(random, ACCESSORS)}`),
  (random) => get(`policy/name/${one(random, NAMES)}`),
  (random) => get(`role/name/${one(random, NAMES)}`),
  (random) => get(`tokens?policy={policy_${one(random, NAMES)}}`),
  (random) => get(`tokens?servicename=${one(random, SERVICES)}`),
  (random) => get(`roles?policy={policy_${one(random, NAMES)}}`),
  (random) => get(`tokens?role={role_${one(random, NAMES)}}`),
]
