/**
 * Requests for auth methods, binding rules and JWT logins, ordered so that later ones use what earlier ones created.
 * The keys are a parameter, so that Consul and Proconsul can be sent the same requests at different times. The case
 * names are the keys of the recording.
 */

import { createPrivateKey } from 'node:crypto'
import { SignJWT } from 'jose'

/** Private keys and a certificate, in PEM. */
export interface Keys {
  ec: string
  rsa: string
  ed: string
  other: string
  certificate: string
}

export interface LoginCase {
  name: string
  method: string
  /** `{name}` here and in the body is replaced by the ID or secret saved under that name. */
  path: string
  body?: object
  /** The request's token: a saved name, a literal secret, or null for none. If absent, the management token. */
  token?: string | null
  /** Saves the response's ID or secret under this name. */
  keep?: string
}

/** Unix times in the past and in the far future. */
const BEFORE = 1_700_000_000
const LATER = 4_102_444_800

const interpolation = (name: string) => `\x24{${name}}`

export async function loginCases(keys: Keys, publicKeys: Omit<Keys, 'certificate' | 'other'>): Promise<LoginCase[]> {
  const cases: LoginCase[] = []
  const addCase = (name: string, method: string, path: string, body?: object, extra: Partial<LoginCase> = {}) =>
    cases.push({ name, method, path, ...(body !== undefined && { body }), ...extra })
  const validKeys = [publicKeys.ec]

  // Invalid auth methods. Each differs from a valid one in a single respect.
  const method = (name: string, body: object) => addCase(`method: ${name}`, 'PUT', '/v1/acl/auth-method', body)
  const jwt = (Config: object, extra: object = {}) => ({ Name: 'bad', Type: 'jwt', Config, ...extra })
  const withKey = (Config: object) => jwt({ JWTValidationPubKeys: validKeys, ...Config })
  method('nothing', {})
  method('an odd name', { Name: 'a b', Type: 'jwt' })
  method('no configuration', { Name: 'bad', Type: 'jwt' })
  method('an empty configuration', jwt({}))
  method('tokens that live too short', jwt({ JWTValidationPubKeys: validKeys }, { MaxTokenTTL: '1s' }))
  method('an odd locality', jwt({ JWTValidationPubKeys: validKeys }, { TokenLocality: 'here' }))
  method('snake_case', jwt({ jwt_validation_pub_keys: validKeys }))
  method('unknown names', withKey({ zeta: 1, alpha: 2 }))
  for (const [name, value] of Object.entries({
    JWTValidationPubKeys: [3, { a: 1 }, [3, true], null, ['nonsense']],
    BoundIssuer: [['a'], { a: 1 }],
    ClockSkewLeeway: ['10s', [1]],
    ClaimMappings: ['a', { a: [1] }, { a: 'x', b: 'x' }],
    ListClaimMappings: [{ a: 'x', b: 'x' }],
    JWTSupportedAlgs: [['HS256'], 'none'],
    JWKSURL: ['http://127.0.0.1/keys'],
    JWKSCACert: ['x'],
    OIDCDiscoveryCACert: ['x'],
  })) {
    for (const each of value) method(`${name} as ${JSON.stringify(each)}`, withKey({ [name]: each }))
  }
  method('several faults', jwt({ JWTValidationPubKeys: 3, ClockSkewLeeway: 'x', BoundIssuer: [1], odd: 1 }))
  method(
    'a key that is none',
    jwt({ JWTValidationPubKeys: ['-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----'] }),
  )
  method('a certificate that is none', jwt({ JWKSURL: 'http://127.0.0.1:1/x', JWKSCACert: 'x' }))
  method('a server that is not there', jwt({ JWKSURL: 'http://127.0.0.1:1/x' }))
  method('a provider that is not there', jwt({ OIDCDiscoveryURL: 'http://127.0.0.1:1/x' }))
  method('another scheme', jwt({ JWKSURL: 'ftp://127.0.0.1:1/x' }))
  const cluster = { Host: 'https://127.0.0.1:1', CACert: keys.certificate, ServiceAccountJWT: await signed({}) }
  const kubernetes = (Config: object) => ({ Name: 'bad', Type: 'kubernetes', Config })
  for (const key of Object.keys(cluster)) method(`a cluster without ${key}`, kubernetes({ ...cluster, [key]: '' }))
  for (const [key, value] of [
    ['Host', 'ht tp://'],
    ['Host', '127.0.0.1/base'],
    ['CACert', 'x'],
    ['ServiceAccountJWT', 'x'],
    ['Odd', 1],
  ] as const) {
    method(`a cluster with ${key} ${value}`, kubernetes({ ...cluster, [key]: value }))
  }

  // Valid auth methods.
  method('names in other letters', { Name: 'letters', Type: 'jwt', Config: { jwtvalidationpubkeys: validKeys } })
  const loose = {
    JWTValidationPubKeys: validKeys[0],
    BoundIssuer: 3.5,
    ClockSkewLeeway: '10',
    ClaimMappings: [{ a: 1 }],
  }
  method('loose types', { Name: 'loose', Type: 'jwt', MaxTokenTTL: '5000h', Config: loose })
  method('a cluster', { Name: 'cluster', Type: 'kubernetes', Config: cluster })
  const good = {
    Name: 'good',
    Type: 'jwt',
    DisplayName: 'Good',
    Description: 'd',
    MaxTokenTTL: '5m',
    Config: {
      JWTValidationPubKeys: [publicKeys.rsa, publicKeys.ec, publicKeys.ed],
      BoundIssuer: 'me',
      BoundAudiences: ['consul', 'other'],
      ClaimMappings: { name: 'name', num: 'num', '/deep/in': 'deep', flag: 'flag' },
      ListClaimMappings: { groups: 'groups', '/deep/list': 'list' },
    },
  }
  method('a good one', good)
  method('another type', { ...good, Type: 'kubernetes' })
  addCase('read a method', 'GET', '/v1/acl/auth-method/good')

  // Binding rules.
  const rule = (name: string, body: object, extra: Partial<LoginCase> = {}) =>
    addCase(`rule: ${name}`, 'PUT', '/v1/acl/binding-rule', body, extra)
  const bound = (BindName: string, BindType = 'service') => ({ AuthMethod: 'good', BindType, BindName })
  rule('nothing', {})
  rule('an unknown method', { AuthMethod: 'nobody' })
  rule('no type', { AuthMethod: 'good' })
  rule('no name', { AuthMethod: 'good', BindType: 'service' })
  rule('an unknown type', bound('x', 'group'))
  for (const Selector of SELECTORS) rule(`selector ${Selector}`, { ...bound('x'), Selector })
  for (const name of NAMES) rule(`name ${JSON.stringify(name)}`, bound(name))
  rule('a role in large letters', bound('UPPER_x-1', 'role'))
  rule('a node in large letters', bound('UPPER', 'node'))
  rule('one to change', bound('y'), { keep: 'rule' })
  addCase('change a rule', 'PUT', '/v1/acl/binding-rule/{rule}', { BindType: 'node', BindName: 'z' })
  addCase('give it to another method', 'PUT', '/v1/acl/binding-rule/{rule}', { ...bound('z'), AuthMethod: 'cluster' })
  addCase('change one that has no id', 'PUT', '/v1/acl/binding-rule/x', bound('x'))
  addCase('change nothing', 'PUT', '/v1/acl/binding-rule/11111111-1111-1111-1111-111111111119', bound('x'))
  addCase('delete a method', 'DELETE', '/v1/acl/auth-method/good')
  addCase('delete it again', 'DELETE', '/v1/acl/auth-method/good')
  method('the good one again', good)
  addCase('its rules are gone', 'GET', '/v1/acl/binding-rules?authmethod=good')

  // Logins.
  const login = (name: string, body: object, extra: Partial<LoginCase> = {}) =>
    addCase(`login: ${name}`, 'POST', '/v1/acl/login', body, { token: null, ...extra })
  const withToken = (BearerToken: string, extra: object = {}) => ({ AuthMethod: 'good', BearerToken, ...extra })
  const loginWithClaims = async (name: string, extra: object, options: Partial<LoginCase> = {}) =>
    login(name, withToken(await signed(extra)), options)
  await loginWithClaims('no rules', {})
  const Selector =
    'value.name==Web and "a" in list.groups and "one" in list.list and value.flag==true and value.deep==x'
  rule('for logins', { ...bound(`${interpolation('value.name')}-${interpolation('value.num')}`), Selector })
  login('nothing', {})
  login('an unknown method', { AuthMethod: 'nobody', BearerToken: 'x' })
  for (const token of ['', 'x', 'a.b.c', 'e30.e30.e30']) login(`token "${token}"`, withToken(token))
  login('not signed', withToken(`${encoded({ alg: 'none' })}.${encoded(CLAIMS)}.`))
  login('signed by another', withToken(await signed({}, keys.other)))
  for (const [name, extra] of Object.entries({
    expired: { exp: BEFORE + 100 },
    'not yet': { nbf: LATER - 10 },
    'issued later': { nbf: BEFORE, iat: LATER - 10 },
    'no times': { exp: undefined, iat: undefined },
    'an issue alone': { exp: undefined },
    'another audience': { aud: 'x' },
    'no audience': { aud: undefined },
    'an odd audience': { aud: 3 },
    'an odd time': { exp: 'x' },
    'another issuer': { iss: 'x' },
    'a map for a text': { name: { a: 1 } },
    'a list for a text': { name: ['a'] },
    'null for a text': { name: null },
    'a map for a list': { groups: { a: 1 } },
    'a map in a list': { groups: ['a', { a: 1 }] },
    'nobody that a rule is for': { name: 'x' },
  })) {
    await loginWithClaims(name, extra)
  }
  await loginWithClaims('good', {}, { keep: 'web' })
  login('by RSA', withToken(await signed({}, keys.rsa, 'RS256')))
  login('by RSA-PSS', withToken(await signed({}, keys.rsa, 'PS512')))
  login('by Ed25519', withToken(await signed({}, keys.ed, 'EdDSA')))
  login('a trailing newline', withToken(`${await signed({})}\n`))
  login('wrapped lines', withToken(` ${(await signed({})).replace(/.{64}/g, '$&\r\n')}`))
  login('whitespace alone', withToken(' \n'))
  login('with meta', withToken(await signed({}), { Meta: { b: '<x>', a: 'y "q"' } }))
  login('an unknown field', withToken('x', { Odd: 1 }))
  login('odd meta', withToken('x', { Meta: { a: 1 } }))
  addCase('who it is', 'GET', '/v1/acl/token/self', undefined, { token: 'web' })
  for (const token of [null, '22222222-2222-2222-2222-222222222222', undefined, 'web', 'web', 'anonymous']) {
    addCase(`logout ${token}`, 'POST', '/v1/acl/logout', undefined, token === undefined ? {} : { token })
  }
  rule('a name that nobody foresees', bound(`${interpolation('value.num')}${interpolation('value.deep')}`), {
    keep: 'odd',
  })
  await loginWithClaims('an impossible name', { deep: { in: 'a b', list: 'one' } })
  addCase('delete a rule', 'DELETE', '/v1/acl/binding-rule/{odd}')
  rule('a role', { ...bound(`r-${interpolation('value.name')}`, 'role'), Selector: 'value.name==Db' })
  await loginWithClaims('a role that there is not', { name: 'Db' })
  addCase('make the role', 'PUT', '/v1/acl/role', { Name: 'r-db' })
  await loginWithClaims('a role', { name: 'Db' })
  rule('a node', { ...bound(`n-${interpolation('value.name')}`, 'node'), Selector: 'value.name==N' })
  await loginWithClaims('a node', { name: 'N' })
  login('to a cluster that is not there', { AuthMethod: 'cluster', BearerToken: cluster.ServiceAccountJWT })
  method('global tokens', { ...good, Name: 'global', TokenLocality: 'global', MaxTokenTTL: undefined })
  rule('global tokens', { ...bound('x'), AuthMethod: 'global' })
  login('global', { AuthMethod: 'global', BearerToken: await signed({}) })
  // Mapped claims that the JWT lacks.
  for (const [i, Selector] of MISSING_CLAIM_SELECTORS.entries()) {
    const AuthMethod = `missing-${i}`
    method(`for ${Selector}`, { ...good, Name: AuthMethod })
    rule(`for ${Selector}`, { ...bound(`x${interpolation('value.name')}`), AuthMethod, Selector })
    const BearerToken = await signed({ name: undefined, groups: undefined })
    login(`without the claim of ${Selector}`, { AuthMethod, BearerToken })
  }
  return cases

  function signed(extra: object, key = keys.ec, alg = 'ES256'): Promise<string> {
    return new SignJWT({ ...CLAIMS, ...extra }).setProtectedHeader({ alg }).sign(createPrivateKey(key))
  }
}

const CLAIMS = {
  iss: 'me',
  aud: 'consul',
  sub: 's',
  exp: LATER,
  iat: BEFORE,
  name: 'Web',
  groups: ['a', 'b'],
  num: 42,
  flag: true,
  deep: { in: 'x', list: 'one' },
}

function encoded(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url')
}

const MISSING_CLAIM_SELECTORS = [
  ...['"name" in value', '"groups" in list', 'value.name == ""', '"" in value.name', 'list.groups is not empty'],
  ...[
    '"name" not in value',
    '"groups" not in list',
    'value.name != ""',
    '"" not in value.name',
    'list.groups is empty',
  ],
]

const SELECTORS = [
  ...['value.nope==x', 'nope', 'nope==x', 'value.name', 'value.name is empty', '"a" in list.groups'],
  ...['list.groups contains "a"', 'list.none == 1', 'value["name"] == "x"', 'value.name matches "("'],
  ...['value.name in x', 'serviceaccount.name==x', 'value == x', 'list.groups is empty', '"x" in value', '('],
  'value.name == 3 and',
]

/** `@{` is replaced with a dollar sign and a brace. */
const NAMES = [
  ...[
    '@{value.name}',
    '@{value.nope}',
    '@{list.groups}',
    'x-@{value.name}',
    'UPPER',
    'a b',
    '@{',
    '@{}',
    '@{value.name',
  ],
  ...['$@{value.name}', '$', 'a$b', '}', '@{"a"}', '@{"A"}', '@{1+2}', '@{1.5}', '@{1 == 1 ? "a" : "b"}'],
  ...['@{value.name == "fake" ? "a" : "b"}', '@{value.name == "x" ? "A" : "b"}', '@{true}', '@{!true}'],
  ...['@{true && false}', '@{1 && true}', '@{foo(1)}', '@{foo(1, "a")}', '@{foo(1}', '@{value.name[0]}'],
  ...['@{"@{value.name}"}', '@{"\\n"}', '@{"\\x"}', '@{-1}', '@{0-1}', '@{1/0}', '@{"a" + 1}', '@{value.name "x"}'],
  ...['@{1 < 2}', '@{true < 2}', '@{(1)}', '@{(1}', '@{@}', '@{ value.name }', '@{value.name}@{value.num}'],
  ...['@{value.*.x}', '@{1 ? "a" : "b"}', '@{true ? 1 : "b"}', '@{true ? true : 1}', '@{true ? 1}', '@{010}'],
  ...[
    '@{1 %2.0}',
    '@{7 % 4 * 2 - 1}',
    '@{2 - 1 - 1}',
    '@{1.5 + 1.5}',
    '@{1 = 1}',
    '@{1 & 1}',
    '@{99999999999999999999}',
  ],
  ...['é', '@{é}', 'x'.repeat(256), 'x'.repeat(257), '@{value.name == }', '@{"abc}', 'a\n@{x', '@{"1" + "2"}'],
  ...['@{"true" ? "x" : "y"}', '@{"yes" ? "x" : "y"}', '@{"1.5" == 1.5}', '@{1.5 == "x"}', '@{!"true"}', '@{!1}'],
  ...['a-@{value.name}-@{1 != 2 || false}'],
].map((text) => text.replaceAll('@{', '\x24{'))
