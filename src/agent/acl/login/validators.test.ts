/** Auth method validators on a virtual clock: the JWKS cache, Kubernetes retries and provider quirks. */
import assert from 'node:assert/strict'
import { constants, generateKeyPairSync, type KeyObject, sign as signBytes } from 'node:crypto'
import { suite, test } from 'node:test'
import { selfSigned } from '../../../../test/support/certificates.ts'
import { newKey, publicJwk, type SigningKey, sign } from '../../../../test/support/identity-providers.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { threadScheduler } from '../../../host/scheduler.ts'
import { checkCredentials, makeValidators } from './validators.ts'

interface Reply {
  status?: number
  headers?: OutboundResponse['headers']
  json: object
}

/** `serve` stands in for the network. Timers fire at once and advance the clock. */
function setUp(
  Type: string,
  Config: Record<string, unknown>,
  serve: (request: OutboundRequest) => Reply | Promise<Reply>,
) {
  const clock = { now: 0 }
  const requests: OutboundRequest[] = []
  const host = {
    now: () => clock.now,
    date: Date.now,
    random: seededRandom(1),
    wake(at: number, run: () => void) {
      const timer = setImmediate(() => {
        clock.now = at
        run()
      })
      return () => clearImmediate(timer)
    },
    async fetch(request: OutboundRequest): Promise<OutboundResponse> {
      requests.push(request)
      const { status = 200, headers = {}, json } = await serve(request)
      const body = Buffer.from(JSON.stringify(json))
      return { status, reason: String(status), headers, contentType: 'application/json', body }
    },
  }
  const logged: string[] = []
  const log = makeLog(
    'test',
    ({ message, fields }) => void logged.push(`${message}: ${fields?.error}`),
    () => 'error',
  )
  const validators = makeValidators(host, log)
  const method = { Name: 'm', Type, Config, DisplayName: '', Description: '', MaxTokenTTL: 0, TokenLocality: '' }
  const validator = (ModifyIndex = 1) => validators.get({ ...method, CreateIndex: 1, ModifyIndex })
  return { clock, requests, logged, validator, login: async (jwt: string) => (await validator()).identify(jwt) }
}

const BAD_SIGNATURE = /failed to verify id token signature/

suite('static keys', () => {
  const pem = String(generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' }))
  const withKeys = (count: number) =>
    setUp('jwt', { JWTValidationPubKeys: Array(count).fill(pem) }, () => assert.fail('needs no network'))

  test('are parsed and tried in time slices', async (t) => {
    const { validator, login } = withKeys(20)
    const { mock } = t.mock.method(threadScheduler, 'defer')
    await validator()
    assert.equal(mock.callCount(), 19)
    await assert.rejects(login(await sign(newKey(), {})), /no known key/)
    assert.equal(mock.callCount(), 38)
  })

  test('are cached for the latest revision of their auth method only', async () => {
    const { validator } = withKeys(1)
    const first = await validator(1)
    assert.equal(await validator(1), first)
    assert.notEqual(await validator(2), first)
    assert.notEqual(await validator(1), first)
  })
})

suite('the JWKS cache', () => {
  const [one, two] = [newKey('one'), newKey('two')]

  function withKeys(headers: Reply['headers'] = {}, members: object = {}) {
    const server = { keys: [one], status: 200, resumed: Promise.resolve() }
    const { login, ...rest } = setUp('jwt', { JWKSURL: 'http://127.0.0.1/keys' }, async () => {
      await server.resumed
      const keys = server.keys.map((key) => ({ ...publicJwk(key), ...members }))
      return { status: server.status, headers, json: { keys } }
    })
    return { ...rest, server, login: async (key: SigningKey) => login(await sign(key, {})) }
  }

  for (const [headers, seconds] of [
    [{}, 300],
    [{ 'cache-control': 'public, max-age=20' }, 20],
    [{ 'cache-control': 'max-age=100', age: '40' }, 60],
    [{ 'cache-control': 'max-age=31536000' }, 3600],
    [{ 'cache-control': 'no-cache, max-age=100' }, 0],
    [{ 'cache-control': 'no-store' }, 0],
  ] as const) {
    test(`drops a withdrawn key after ${seconds} s with ${JSON.stringify(headers)}`, async () => {
      const { login, server, clock } = withKeys(headers)
      await login(one)
      server.keys = [two]
      if (seconds > 0) {
        clock.now = seconds * 1000 - 1
        await login(one)
      }
      clock.now = seconds * 1000
      await assert.rejects(login(one), BAD_SIGNATURE)
    })
  }

  for (const [cacheControl, fetches, waitMs] of [
    ['', 4, 5_000],
    ['no-store', 4, 5_000],
    ['max-age=3600', 1, 30_000],
  ] as const) {
    test(`limits the fetches of bad logins with Cache-Control "${cacheControl}", and still finds a new key`, async () => {
      const { login, server, clock, requests } = withKeys({ 'cache-control': cacheControl })
      for (let i = 0; i < 20; i++) await assert.rejects(login(two), BAD_SIGNATURE)
      assert.equal(requests.length, fetches)
      server.keys.push(two)
      clock.now = waitMs
      await Promise.all([login(two), login(two), login(two)])
    })
  }

  test('keeps expired keys while the server fails, and backs off', async () => {
    const { login, server, clock, requests } = withKeys()
    await login(one)
    server.status = 503
    clock.now = 300_000
    await login(one)
    await login(one)
    assert.equal(requests.length, 2)
    await assert.rejects(login(two), /get keys failed: 503/)
    Object.assign(server, { status: 200, keys: [two] })
    clock.now += 60_000
    await assert.rejects(login(one), BAD_SIGNATURE)
  })

  test('waits for a stalled server once, for 2 s, and takes its keys when it resumes', async () => {
    const { login, server, clock, requests } = withKeys({ 'cache-control': 'no-cache' })
    await login(one)
    const { promise, resolve: resume } = Promise.withResolvers<void>()
    Object.assign(server, { resumed: promise, keys: [two] })
    const before = requests.length
    await login(one)
    await login(one)
    assert.deepEqual([clock.now, requests.length - before], [2000, 1])
    const waiting = login(two)
    resume()
    await waiting
    await assert.rejects(login(one), BAD_SIGNATURE)
  })

  test('accepts signature keys with loose metadata, and no other keys', async () => {
    for (const members of [
      { key_ops: ['sign', 'verify'] },
      { key_ops: [] },
      { use: '' },
      { alg: '' },
      { use: null },
      { d: null, p: null, x5c: null },
      { alg: 'ES384' },
    ]) {
      await withKeys({}, members).login(one)
    }
    for (const members of [{ key_ops: ['encrypt'] }, { use: 'enc' }, { d: 'AQAB' }, { x: null }, { kty: 'oct' }]) {
      await assert.rejects(withKeys({}, members).validator(), /JWKSURL: key "one" cannot verify signatures: it/)
    }
  })

  test('accepts the media type of a key set', async () => {
    const { login } = setUp('jwt', { JWKSURL: 'http://127.0.0.1/openid/v1/jwks' }, ({ headers }) =>
      headers.Accept?.includes('application/jwk-set+json')
        ? { json: { keys: [publicJwk(one)] } }
        : { status: 406, json: {} },
    )
    await login(await sign(one, {}))
  })

  test('logs a failed refresh, although logins succeed', async () => {
    const { login, server, clock, logged } = withKeys()
    await login(one)
    server.status = 403
    clock.now = 300_000
    await login(one)
    assert.match(logged.join('\n'), /^failed to refresh the keys of an auth method: .*get keys failed: 403/)
  })
})

suite('signatures', () => {
  const rsa = (modulusLength: number) => generateKeyPairSync('rsa', { modulusLength })
  const ec = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve })
  const short = rsa(1024)
  const jwkOf = (key: KeyObject, kid = 'one') => ({ ...key.export({ format: 'jwk' }), kid })
  const pemOf = (key: KeyObject) => String(key.export({ type: 'spki', format: 'pem' }))
  const withJwks = (...keys: object[]) => setUp('jwt', { JWKSURL: 'http://127.0.0.1/keys' }, () => ({ json: { keys } }))
  const withPems = (...keys: KeyObject[]) =>
    setUp('jwt', { JWTValidationPubKeys: keys.map(pemOf) }, () => assert.fail())

  /** `jose` refuses to make most of these tokens. */
  function token(header: object, signature: (signed: Buffer) => Buffer): string {
    const parts = [header, { iat: Math.floor(Date.now() / 1000) }]
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    return `${signed}.${signature(Buffer.from(signed)).toString('base64url')}`
  }
  const byRsa = (header: object, key = short.privateKey) => token(header, (signed) => signBytes('sha256', signed, key))

  test("verify with each algorithm of the key's type, and only if they are intact", async () => {
    const [long, edwards] = [rsa(2048), generateKeyPairSync('ed25519')]
    const pairs = { RS256: long, RS384: long, RS512: long, PS256: long, PS384: long, PS512: long, EdDSA: edwards }
    const curves = { ES256: ec('P-256'), ES384: ec('P-384'), ES512: ec('P-521') }
    for (const [algorithm, { publicKey, privateKey }] of Object.entries({ ...pairs, ...curves })) {
      const key = { id: 'one', secret: privateKey, algorithm, pem: '' }
      const [jwt, other] = [await sign(key, {}), await sign(key, { sub: 'other' })]
      for (const { login } of [withPems(publicKey), withJwks({ ...jwkOf(publicKey), alg: 'RS256' })]) {
        await login(jwt)
        await assert.rejects(login(other.replace(/[^.]+$/, jwt.split('.')[2]!)), /signature/, algorithm)
        await assert.rejects(login(jwt.replace(/[^.]+$/, '')), /signature/, algorithm)
      }
    }
  })

  test('verify with an RSA key of 1,024 bits, and with the longest PSS salt', async () => {
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_MAX_SIGN }
    for (const { login } of [withPems(short.publicKey), withJwks(jwkOf(short.publicKey))]) {
      await login(byRsa({ alg: 'RS256' }))
      await login(token({ alg: 'PS256' }, (signed) => signBytes('sha256', signed, { key: short.privateKey, ...pss })))
    }
  })

  test('do not verify with another type of algorithm, or with a critical extension', async () => {
    const { login } = withPems(short.publicKey)
    for (const header of [
      ...['none', 'HS256', 'ES256', 'EdDSA', 'toString', undefined].map((alg) => ({ alg })),
      { alg: 'RS256', crit: ['exp'], exp: 1 },
      { alg: 'RS256', crit: ['b64'], b64: false },
      { alg: 'RS256', crit: 'b64', b64: true },
    ]) {
      await assert.rejects(login(byRsa(header)), /no known key/, JSON.stringify(header))
    }
  })

  test('verify with an empty list of critical extensions', async () => {
    await withPems(short.publicKey).login(byRsa({ alg: 'RS256', crit: [] }))
  })

  test('name the reason if a key is unusable, and need one usable key', async () => {
    const weak = rsa(512)
    const reason = /cannot verify signatures: it has 512 bits, and RSA keys need at least 1024/
    await assert.rejects(withPems(weak.publicKey).validator(), reason)
    await assert.rejects(withJwks(jwkOf(weak.publicKey)).validator(), reason)
    await assert.rejects(withPems(ec('secp256k1').publicKey).validator(), /no JWT algorithm uses secp256k1 keys/)
    const pems = withPems(weak.publicKey, short.publicKey)
    const jwks = withJwks(jwkOf(weak.publicKey, 'weak'), jwkOf(short.publicKey))
    for (const { login } of [pems, jwks]) await login(byRsa({ alg: 'RS256' }))
    const forged = byRsa({ alg: 'RS256', kid: 'weak' }, weak.privateKey)
    await assert.rejects(pems.login(forged), /no known key/)
    await assert.rejects(jwks.login(forged), reason)
  })
})

suite('the Kubernetes API', () => {
  async function loginAfter(failures: Omit<Reply, 'json'>[]) {
    const jwt = await sign(newKey(), {})
    const Config = { Host: '127.0.0.1', CACert: (await selfSigned()).cert, ServiceAccountJWT: `${jwt}\n` }
    const { login, clock, requests } = setUp('kubernetes', Config, ({ headers }) => {
      assert.equal(headers.Authorization, `Bearer ${jwt}`)
      const failure = failures.shift()
      if (failure !== undefined) return { ...failure, json: { message: 'try later' } }
      return { json: { status: { authenticated: true, user: { username: 'system:serviceaccount:shop:web' } } } }
    })
    const outcome = await login(jwt).then(
      ({ names }) => names['serviceaccount.name'],
      (error: Error) => error.message,
    )
    return [outcome, requests.length, clock.now]
  }
  const after = (status: number, seconds: string) => ({ status, headers: { 'retry-after': seconds } })

  test('is retried when it throttles', async () => {
    assert.deepEqual(await loginAfter([after(429, '2'), { status: 429 }, after(503, '4')]), ['web', 5, 7000])
    assert.deepEqual(await loginAfter([after(429, '2'), { status: 429 }, after(500, '4')]), ['web', 5, 7000])
  })

  test('is not retried forever, nor after other errors', async () => {
    assert.deepEqual(await loginAfter(Array(20).fill(after(429, '0'))), ['try later', 11, 0])
    assert.deepEqual(await loginAfter([after(429, '3600')]), ['try later', 1, 0])
    assert.deepEqual(await loginAfter([{ status: 500 }]), ['try later', 1, 0])
    assert.deepEqual(await loginAfter([after(403, '1')]), ['try later', 1, 0])
  })

  test('may be a host with a trailing slash, and its failures are logged', async () => {
    const jwt = await sign(newKey(), {})
    const Config = { Host: '127.0.0.1:6443/', CACert: (await selfSigned()).cert, ServiceAccountJWT: jwt }
    const statuses = [404, 401, 500]
    const { login, logged, requests } = setUp('kubernetes', Config, () =>
      statuses.length > 0 ? { status: statuses.shift()!, json: { message: 'no' } } : Promise.reject(new Error('EOF')),
    )
    for (let i = 0; i < 4; i++) await assert.rejects(login(jwt))
    assert.equal(requests[0]!.url, 'https://127.0.0.1:6443/apis/authentication.k8s.io/v1/tokenreviews')
    assert.deepEqual(logged, [
      "the Kubernetes API rejected an auth method's ServiceAccountJWT: no",
      "request to an auth method's provider failed: 500",
      "request to an auth method's provider failed: EOF",
    ])
  })
})

test('with discovery, the expiry of a JWT may be a number in a string', async () => {
  const [key, iss] = [newKey('one', 'RS256'), 'https://sso.example']
  const { login } = setUp('jwt', { OIDCDiscoveryURL: iss }, ({ url }) => ({
    json: url.endsWith('/keys') ? { keys: [publicJwk(key)] } : { issuer: iss, jwks_uri: `${iss}/keys` },
  }))
  const expiringAt = async (exp: string) => login(await sign(key, { iss, exp }))
  await expiringAt(String(Math.floor(Date.now() / 1000) + 3600))
  await assert.rejects(expiringAt('1000'), /token is expired/)
  await assert.rejects(expiringAt('0'), /Token Expiry: 0001-01-01 00:00:00/)
  for (const exp of ['', 'Infinity', '0x7fffffffff']) await assert.rejects(expiringAt(exp), /expected number value/)
})

suite('an issuer without a scheme', () => {
  const key = newKey('one', 'RS256')
  const authRequest = { redirect: 'http://localhost/callback', state: 's', nonce: 'n', verifier: 'v' }

  async function logIn(type: 'jwt' | 'oidc', issuer: string, claims: object) {
    const id_token = await sign(key, { aud: 'consul', sub: 'ada', nonce: 'n', ...claims })
    const client = { OIDCClientID: 'consul', OIDCClientSecret: 'secret', AllowedRedirectURIs: [authRequest.redirect] }
    const Config = { OIDCDiscoveryURL: issuer, ClaimMappings: { sub: 'name' }, ...(type === 'oidc' && client) }
    let exchanges = 0
    const { login, validator } = setUp(type, Config, ({ url }) => {
      if (url.endsWith('/keys')) return { json: { keys: [publicJwk(key)] } }
      if (url.endsWith('/token')) {
        assert.equal(++exchanges, 1, 'a code is valid once')
        return { json: { access_token: 'a', token_type: 'Bearer', id_token } }
      }
      return { json: { issuer, jwks_uri: `${issuer}/keys`, token_endpoint: `${issuer}/token` } }
    })
    const { flow } = await validator()
    const { names } = await (flow?.finish(authRequest, 'code', Date.now() / 1000) ?? login(id_token))
    return names['value.name']
  }

  const GOOGLE = 'https://accounts.google.com'
  for (const type of ['jwt', 'oidc'] as const) {
    test(`is accepted only from Google (${type})`, async () => {
      assert.equal(await logIn(type, GOOGLE, { iss: 'accounts.google.com' }), 'ada')
      assert.equal(await logIn(type, GOOGLE, { iss: GOOGLE }), 'ada')
      await assert.rejects(logIn(type, GOOGLE, { iss: 'sso.example' }), /different provider|"iss"/)
      await assert.rejects(logIn(type, 'https://sso.example', { iss: 'sso.example' }), /different provider|"iss"/)
    })
  }

  test('does not skip the nonce check', async () => {
    await assert.rejects(
      logIn('oidc', GOOGLE, { iss: 'accounts.google.com', nonce: 'other' }),
      /Invalid ID token nonce/,
    )
  })
})

test('a browser is sent only to an HTTP URL', async () => {
  const [issuer, redirect] = ['https://sso.example', 'http://localhost/callback']
  const client = { OIDCClientID: 'consul', OIDCClientSecret: 'secret', AllowedRedirectURIs: [redirect] }
  const { validator } = setUp('oidc', { OIDCDiscoveryURL: issuer, ...client }, () => ({
    json: { issuer, authorization_endpoint: 'javascript:void 0' },
  }))
  const { flow } = await validator()
  await assert.rejects(flow!.begin({ redirect, state: 's', nonce: 'n', verifier: 'v' }), /not an HTTP URL/)
})

test('the check without requests refuses an invalid key or certificate of each kind of method', () => {
  const methods = [
    { Type: 'jwt', Config: { JWTValidationPubKeys: ['no key'] } },
    { Type: 'jwt', Config: { JWKSURL: 'https://127.0.0.1/keys', JWKSCACert: 'no certificate' } },
    { Type: 'kubernetes', Config: { Host: '127.0.0.1', CACert: 'no certificate', ServiceAccountJWT: 'no token' } },
  ]
  for (const method of methods) assert.throws(() => checkCredentials(method as never), /key|cert|JWT/i, method.Type)
})
