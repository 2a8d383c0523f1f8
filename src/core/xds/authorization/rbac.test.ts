/** Compares a model of Envoy's RBAC filter, running the generated rules, with a direct evaluation of the intentions. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '../../../base/random.ts'
import { compileGoRegexp, type GoRegexp } from '../../../base/regexp/regexp.ts'
import { drain } from '../../../base/slices.ts'
import type { IntentionPermission, JwtRequirement } from '../../../model/config-entries/intentions.ts'
import type { Permission, Principal, RBAC, Rule, StringMatcher } from '../../../model/envoy/types.ts'
import { type Intention, NO_INTENTION } from '../../../model/mesh/intention.ts'
import { encodeResource } from '../../../wire/envoy/resources.ts'
import { serviceIdentity } from '../common/names.ts'
import { emptyConfig, type ProxyInput } from '../proxy.ts'
import type { ProxyReader } from '../reader.ts'
import type { HeaderPermission } from './headers.ts'
import { httpAuthorization, networkAuthorization } from './inbound.ts'

const trustDomain = 'cluster.consul'

interface Request {
  source: string
  method: string
  path: string
  headers: Record<string, string[]>
  /** The `role` claim of a valid token of provider `sso`. */
  role?: string | undefined
}

// The generator

const PROVIDER = {
  Name: 'sso',
  Issuer: 'issuer',
  Audiences: null,
  Locations: null,
  Forwarding: null,
  CacheConfig: null,
  ClockSkewSeconds: 0,
  JSONWebKeySet: { Local: { JWKS: '', Filename: 'keys.json' }, Remote: null },
}

function generated(intentions: Intention[], defaultAllow: boolean) {
  const reader = {
    read: (query: string) => (query === 'intentions' ? intentions : trustDomain),
    entry: (_kind: string, name: string) => (name === 'sso' ? PROVIDER : null),
    each: (items: string[], fn: (item: string) => unknown) => items.map(fn),
    warn() {},
  } as unknown as ProxyReader
  const proxy = { service: { Kind: 'connect-proxy' }, defaultAllow, envoyVersion: '1.26.0' } as ProxyInput
  const config = emptyConfig()
  drain(httpAuthorization(reader, proxy, config, 'api'))
  const [copier, , rbac] = config.filters
  return {
    filter: rbac!,
    http: rbac!.typed_config!.rules as RBAC,
    tcp: drain(networkAuthorization(reader, proxy, 'api')).typed_config!.rules as RBAC,
    copied: (copier!.typed_config!.request_rules as Rule[]).map(({ header }) => header!),
  }
}

// The model of Envoy

const compiled = new Map<string, GoRegexp>()

function fullMatch(pattern: string, text: string): boolean {
  if (!compiled.has(pattern)) compiled.set(pattern, compileGoRegexp(`^(?:${pattern})$`))
  return compiled.get(pattern)!.test(text)
}

function stringMatches({ safe_regex, ignore_case, ...literals }: StringMatcher, given: string | undefined): boolean {
  if (given === undefined) return false
  if (safe_regex) return fullMatch(safe_regex.regex!, given)
  const fold = (text: string) => (ignore_case ? text.toLowerCase() : text)
  const [[kind, literal]] = Object.entries(literals) as [[string, string]]
  if (kind === 'exact') return fold(given) === fold(literal)
  return fold(given)[kind === 'prefix' ? 'startsWith' : kind === 'suffix' ? 'endsWith' : 'includes'](fold(literal))
}

function principalMatches({ any, and_ids, or_ids, not_id, authenticated }: Principal, id: string): boolean {
  if (and_ids) return and_ids.ids!.every((each) => principalMatches(each, id))
  if (or_ids) return or_ids.ids!.some((each) => principalMatches(each, id))
  if (not_id) return !principalMatches(not_id, id)
  return any ?? stringMatches(authenticated!.principal_name!, id)
}

/** @param individually whether repeated headers are matched value by value, as in newer Envoys */
function envoyAllows(rbac: RBAC, copied: string[], request: Request, individually = false): boolean {
  const headers: Request['headers'] = { ...request.headers, ':method': [request.method] }
  const joined = Object.fromEntries(copied.map((name) => [name, headers[name]?.join(',') || undefined]))
  const payloads = request.role === undefined ? {} : { jwt_payload_sso: { iss: 'issuer', role: request.role } }
  const filters = { 'consul.intentions': joined, 'envoy.filters.http.jwt_authn': payloads }
  const matches = ({ any, and_rules, or_rules, not_rule, url_path, header, metadata }: Permission): boolean => {
    if (and_rules) return and_rules.rules!.every(matches)
    if (or_rules) return or_rules.rules!.some(matches)
    if (not_rule) return !matches(not_rule)
    if (url_path) return stringMatches(url_path.path!, request.path)
    if (metadata) {
      const keys = [metadata.filter!, ...metadata.path!.map(({ key }) => key!)]
      const value = keys.reduce<unknown>((parent, key) => (parent as Record<string, unknown>)?.[key], filters)
      return stringMatches(metadata.value!.string_match!, value as string | undefined)
    }
    if (!header) return any!
    const values = headers[header.name!]
    if (values === undefined || header.present_match) return values !== undefined
    return (individually ? values : [values.join(',')]).some((value) => stringMatches(header.string_match!, value))
  }
  const id = serviceIdentity(request.source, { datacenter: 'dc2', trustDomain })
  const listed = Object.values(rbac.policies!).some(
    ({ principals, permissions }) =>
      principals!.some((each) => principalMatches(each, id)) && permissions!.some(matches),
  )
  return listed === (rbac.action === 'ALLOW')
}

// The meaning of intentions, for a request with one reading

function hasToken(requirement: JwtRequirement | null, { role }: Request): boolean {
  return (
    requirement?.Providers?.some(
      ({ Name, VerifyClaims }) =>
        Name === 'sso' && role !== undefined && VerifyClaims!.every(({ Value }) => Value === role),
    ) ?? true
  )
}

function headerHolds(
  { Name, Present, Exact, Prefix, Suffix, Regex, Invert }: HeaderPermission,
  request: Request,
  deny: boolean,
) {
  const value = request.headers[Name.toLowerCase()]?.[0]
  if (Present) return (value !== undefined) !== Invert
  if (value === undefined) return Invert && deny
  const equal = Exact ? value === Exact : Prefix ? value.startsWith(Prefix) : value.endsWith(Suffix)
  return (Regex ? fullMatch(Regex, value) : equal) !== Invert
}

function permissionHolds({ HTTP }: IntentionPermission, request: Request, deny: boolean): boolean {
  const { PathExact, PathPrefix, PathRegex, Methods, Header } = HTTP!
  return (
    request.path === (PathExact || request.path) &&
    request.path.startsWith(PathPrefix) &&
    (PathRegex === '' || fullMatch(PathRegex, request.path)) &&
    (Methods?.includes(request.method) ?? true) &&
    (Header ?? []).every((header) => headerHolds(header, request, deny))
  )
}

const deciding = (intentions: Intention[], source: string) =>
  intentions.find(({ SourceName, SourcePeer }) => SourcePeer === '' && [source, '*'].includes(SourceName))

function intentionsAllow(intentions: Intention[], defaultAllow: boolean, request: Request): boolean {
  const intention = deciding(intentions, request.source)
  if (intention === undefined) return defaultAllow
  if (!hasToken(intention.JWT, request)) return false
  if (intention.Permissions === null) return intention.Action === 'allow'
  for (const permission of intention.Permissions) {
    const { Action, JWT } = permission
    // For a request without the token, a permission that allows is one that denies.
    const allows = Action === 'allow' && hasToken(JWT, request)
    if (!permissionHolds(permission, request, !allows)) continue
    if (Action === 'allow') return allows
    if (!defaultAllow || hasToken(JWT, request) || JWT?.Providers?.some(({ Name }) => Name !== 'sso')) return false
  }
  return defaultAllow
}

// Random cases

const LONG = 'long-'.repeat(14)
const SOURCES = ['web', 'web.v1', 'web-v1', 'w.*', 'a b|web', `${LONG}a`, `${LONG}b`]
const PATHS = [
  '/',
  '/admin',
  '/admin/users',
  '/public',
  '/public/a.css',
  '/a.b',
  '/api/version-one/of-the-service/admin',
]
const VALUES = ['admin', 'user', 'user-1', 'superuser']
const METHODS = ['GET', 'POST']
const NO_HEADER = { Name: '', Present: false, Exact: '', Prefix: '', Suffix: '', Regex: '', Invert: false }
const NO_HTTP = { PathExact: '', PathPrefix: '', PathRegex: '', Header: null, Methods: null }

const pick = <const T>(random: Random, items: readonly T[]): T => items[random.int(items.length)]!
const some = <T>(random: Random, max: number, make: () => T): T[] => Array.from({ length: random.int(max + 1) }, make)

function randomJwt(random: Random): JwtRequirement | null {
  if (random.int(5) > 0) return null
  const VerifyClaims = some(random, 1, () => ({ Path: ['role'], Value: pick(random, VALUES) }))
  return { Providers: [{ Name: pick(random, ['sso', 'sso', 'missing']), VerifyClaims }] }
}

function randomPermission(random: Random): IntentionPermission {
  const [path, value] = [pick(random, PATHS), pick(random, VALUES)]
  const PathRegex = pick(random, ['/admin(/.*)?', String.raw`.*\.css`, '/[^/]+'])
  const Header = some(random, 1, () => ({
    ...NO_HEADER,
    Name: pick(random, ['X-Role', 'x-team']),
    Invert: random.int(3) === 0,
    ...pick(random, [{ Present: true }, { Exact: value }, { Prefix: value }, { Suffix: value }, { Regex: '^user.*$' }]),
  }))
  const match = pick(random, [{}, { PathExact: path }, { PathPrefix: path }, { PathPrefix: path }, { PathRegex }])
  const HTTP = { ...NO_HTTP, ...match, Header, Methods: random.int(4) === 0 ? [pick(random, METHODS)] : null }
  return { Action: pick(random, ['allow', 'deny']), HTTP, JWT: randomJwt(random) }
}

function randomIntentions(random: Random): Intention[] {
  return some(random, 5, () => {
    const Permissions = some(random, 5, () => randomPermission(random))
    return {
      ...NO_INTENTION,
      SourceNS: 'default',
      SourceName: pick(random, ['*', ...SOURCES]),
      SourcePeer: random.int(8) ? '' : 'peer',
      ...(Permissions.length > 1 ? { Permissions } : { Action: pick(random, ['allow', 'deny']) }),
      JWT: randomJwt(random),
    }
  })
}

function randomRequest(random: Random, intentions: Intention[]): Request {
  const named = intentions.map(({ SourceName }) => SourceName).filter((name) => name !== '*')
  return {
    source: pick(random, [...SOURCES, ...named, ...named, ...named]),
    method: pick(random, METHODS),
    path: pick(random, PATHS),
    role: pick(random, [undefined, ...VALUES]),
    headers: Object.fromEntries(some(random, 3, () => [pick(random, ['x-role', 'x-team']), [pick(random, VALUES)]])),
  }
}

/** A request that an application may read as the given one. */
function disguised(random: Random, request: Request): Request {
  const { path } = request
  const at = 1 + random.int(path.length - 1)
  const slash = path.lastIndexOf('/', at)
  const replaceSlash = (text: string) => path.slice(0, slash) + text + path.slice(slash + 1)
  const escaped =
    at < path.length ? `${path.slice(0, at)}%${path.charCodeAt(at).toString(16)}${path.slice(at + 1)}` : path
  const paths = [
    ...[
      path,
      path,
      path,
      path,
      escaped,
      `${path};x.css`,
      `/public/..${path}`,
      `/public/%2E%2e${path}`,
      `/public/..;${path}`,
    ],
    ...['//', '/./', ...(slash > 0 ? ['%2F', '\\', '%5c', ';x/', '%252f'] : [])].map(replaceSlash),
  ]
  const headers = Object.entries(request.headers).map(([name, [value = '']]) => {
    const other = pick(random, VALUES)
    return [
      name,
      pick(random, [
        [value],
        [value.toUpperCase()],
        [value, other],
        [other, value],
        [`${other}, ${value}`],
        [` ${value}`],
      ]),
    ]
  })
  return { ...request, path: pick(random, paths), headers: Object.fromEntries(headers) }
}

function forRandomCases(check: (random: Random, intentions: Intention[], defaultAllow: boolean) => void): void {
  for (let seed = 0; seed < Number(process.env.RBAC_SEEDS ?? 200); seed++) {
    const random = seededRandom(seed)
    check(random, randomIntentions(random), seed % 2 === 0)
  }
}

const describeCase = (...parts: unknown[]) => JSON.stringify(parts, (_, value) => value || undefined)

test('the rules decide as the intentions do', () => {
  forRandomCases((random, intentions, defaultAllow) => {
    const { http, tcp, copied } = generated(intentions, defaultAllow)
    for (let i = 0; i < 15; i++) {
      const request = randomRequest(random, intentions)
      const intention = deciding(intentions, request.source)
      const connects = intention === undefined ? defaultAllow : intention.Action === 'allow' && intention.JWT === null
      const expected = [intentionsAllow(intentions, defaultAllow, request), connects]
      const actual = [envoyAllows(http, copied, request), envoyAllows(tcp, [], request)]
      if (`${actual}` !== `${expected}`)
        assert.deepEqual(actual, expected, describeCase(request, defaultAllow, intention))
    }
  })
})

test('no other spelling of a denied request is allowed', () => {
  forRandomCases((random, intentions, defaultAllow) => {
    const { http, copied } = generated(intentions, defaultAllow)
    for (let i = 0; i < 30; i++) {
      const request = randomRequest(random, intentions)
      if (intentionsAllow(intentions, defaultAllow, request)) continue
      const sent = disguised(random, request)
      if (envoyAllows(http, copied, sent, i % 2 === 0)) {
        assert.fail(describeCase(request, sent, defaultAllow, deciding(intentions, request.source)))
      }
    }
  })
})

const fromWeb = (Permissions: IntentionPermission[]): Intention[] => [
  { ...NO_INTENTION, SourceName: 'web', Permissions },
]
const rule = (Action: string, match: object) => ({ Action, HTTP: { ...NO_HTTP, ...match }, JWT: null })
const get = (path: string): Request => ({ source: 'web', method: 'GET', path, headers: {} })

test('escapes and parameters pass where they cannot change the decision', () => {
  const { http } = generated(
    fromWeb([rule('deny', { PathPrefix: '/api/admin' }), rule('allow', { PathPrefix: '/api' })]),
    false,
  )
  for (const path of ['/api/repos/a%2Fb', '/api/john%20doe', '/api/%C3%A9', '/api/x;v=1', '/api/x//y', '/api/.hidden'])
    assert.ok(envoyAllows(http, [], get(path)), path)
})

test('a permission with an invalid regular expression allows nothing and denies everything', () => {
  assert.ok(!envoyAllows(generated(fromWeb([rule('allow', { PathRegex: '(' })]), false).http, [], get('/')))
  assert.ok(!envoyAllows(generated(fromWeb([rule('deny', { PathRegex: '(' })]), true).http, [], get('/')))
})

test('the rules of many alternating permissions stay small and shallow', () => {
  const permissions = Array.from({ length: 256 }, (_, i) => rule(i % 2 ? 'allow' : 'deny', { PathExact: `/${i}` }))
  assert.ok(encodeResource('filters', generated(fromWeb(permissions), false).filter).bytes.length < 100_000)
})

test('the rules for a long path grow with its length, and deny its other spellings', () => {
  const rulesFor = (PathPrefix: string) =>
    generated(fromWeb([rule('deny', { PathPrefix }), rule('allow', { PathPrefix: '/' })]), false).http
  const sizeFor = (segments: number) => JSON.stringify(rulesFor('/a'.repeat(segments))).length
  assert.ok(sizeFor(2000) < 10 * sizeFor(200))
  const head = '/a'.repeat(200)
  const http = rulesFor(`${head}/admin`)
  const allows = (path: string) => envoyAllows(http, [], get(path), true)
  const denied = ['/admin', '/%61dmin', '//admin', ';x/admin'].map((tail) => head + tail)
  assert.deepEqual([...denied, `${'/a'.repeat(127)}/a//${'a/'.repeat(72)}admin`].filter(allows), [])
  assert.ok([`${head}/other`, '/b/%61'].every(allows))
})

test('the rules for many intentions are generated in steps', () => {
  const intentions = Array.from({ length: 200 }, (_, n) => ({ ...NO_INTENTION, SourceName: `s${n}`, Action: 'allow' }))
  const reader = {
    read: (query: string) => (query === 'intentions' ? intentions : 'local.consul'),
    each: () => [],
  } as unknown as ProxyReader
  const proxy = { service: { Kind: 'connect-proxy' }, defaultAllow: false, envoyVersion: '1.26.0' } as ProxyInput
  assert.ok([...httpAuthorization(reader, proxy, emptyConfig(), 'api')].length >= 400)
  assert.ok([...networkAuthorization(reader, proxy, 'api')].length >= 400)
})
