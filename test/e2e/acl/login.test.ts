/**
 * Logins to an agent process with every type of auth method, against test identity providers: the tokens issued, and
 * the errors for rejected logins.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import {
  type JsonObject,
  type KubernetesApi,
  newKey,
  type Provider,
  sign,
  startKubernetes,
  startProvider,
} from '../../support/identity-providers.ts'
import { type AgentProcess, runCommand, startAgentProcess } from '../../support/process.ts'

const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" agent = "${ROOT_TOKEN}" } }`

interface Token {
  SecretID: string
  Description: string
  AuthMethod: string
  ServiceIdentities?: { ServiceName: string }[]
  ExpirationTime?: string
}

suite('login', { timeout: 200_000 }, () => {
  let folder = ''
  let agent: AgentProcess
  let provider: Provider
  let kubernetes: KubernetesApi
  const key = newKey()

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'logins-'))
    provider = await startProvider()
    kubernetes = await startKubernetes()
    agent = await startAgentProcess(['-dev', `-hcl=${ACL}`, '-log-level=trace'], { token: ROOT_TOKEN })
  })
  after(async () => {
    await Promise.all([agent?.kill(), provider?.close(), kubernetes?.close()])
    rmSync(folder, { recursive: true, force: true })
  })

  const send = (method: string, path: string, body?: object, token = ROOT_TOKEN) =>
    agent.http(method, path, body && JSON.stringify(body), token === '' ? {} : { 'X-Consul-Token': token })

  /** Creates an auth method with a binding rule that maps the user's name to a service identity. */
  async function method(Name: string, Type: string, Config: JsonObject, BindName = '\x24{value.name}'): Promise<void> {
    const created = await send('PUT', '/v1/acl/auth-method', { Name, Type, MaxTokenTTL: '10m', Config })
    assert.equal(created.status, 200, created.body)
    const rule = await send('PUT', '/v1/acl/binding-rule', { AuthMethod: Name, BindType: 'service', BindName })
    assert.equal(rule.status, 200, rule.body)
  }

  async function login(AuthMethod: string, BearerToken: string): Promise<Token> {
    const { status, body } = await send('POST', '/v1/acl/login', { AuthMethod, BearerToken }, '')
    assert.equal(status, 200, body)
    return JSON.parse(body) as Token
  }

  async function refused(AuthMethod: string, BearerToken: string, status: number, reason: RegExp): Promise<void> {
    const count = async () => (JSON.parse((await send('GET', '/v1/acl/tokens')).body) as unknown[]).length
    const before = await count()
    const response = await send('POST', '/v1/acl/login', { AuthMethod, BearerToken }, '')
    assert.deepEqual([response.status, reason.test(response.body)], [status, true], response.body)
    assert.equal(await count(), before)
  }

  const consul = (args: string[], env: Record<string, string> = {}) =>
    runCommand(args, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, ...env } })

  test('with a JWT signed by a configured key', async () => {
    const Config = { JWTValidationPubKeys: [key.pem], BoundAudiences: ['us'], ClaimMappings: { sub: 'name' } }
    await method('keys', 'jwt', Config)
    const token = await login('keys', await sign(key, { sub: 'web', aud: 'us' }))
    assert.deepEqual(token.ServiceIdentities, [{ ServiceName: 'web' }])
    assert.ok(Date.parse(token.ExpirationTime!) > Date.now() + 590_000)
    const service = { Name: 'web' }
    assert.equal((await send('PUT', '/v1/agent/service/register', service, token.SecretID)).status, 200)
    const other = await send('PUT', '/v1/agent/service/register', { Name: 'db' }, token.SecretID)
    assert.deepEqual([other.status, other.body.includes("lacks permission 'service:write'")], [403, true])
    assert.equal((await send('POST', '/v1/acl/logout', undefined, token.SecretID)).status, 200)
    assert.equal((await send('POST', '/v1/acl/logout', undefined, token.SecretID)).status, 403)

    const now = Math.floor(Date.now() / 1000)
    const expired = { sub: 'web', aud: 'us', iat: now - 900, exp: now - 600 }
    await refused('keys', await sign(key, expired), 500, /token is expired \(exp\)/)
    await refused(
      'keys',
      await sign(key, { sub: 'web', aud: 'them' }),
      500,
      /aud claim does not match any bound audience/,
    )
    await refused('keys', await sign(newKey(), { sub: 'web', aud: 'us' }), 500, /no known key/)
    await refused('keys', 'nonsense', 500, /must have three parts/)
    await refused('keys', await sign(key, { sub: 'We b', aud: 'us' }), 500, /bind name .* is invalid: "we b"/)
    await refused('nobody', 'nonsense', 403, /auth method "nobody" not found/)
  })

  test('with a JWT whose key comes from a JWKS URL, also after key rotation', async () => {
    await method('served', 'jwt', { JWKSURL: provider.keysUrl, ClaimMappings: { sub: 'name' } })
    const first = provider.keys[0]!
    await login('served', await sign(first, { sub: 'web' }))
    const fetches = provider.requests.length
    await login('served', await sign(first, { sub: 'web' }))
    assert.equal(provider.requests.length, fetches, 'cached keys are not fetched again')
    const second = newKey('two')
    await refused('served', await sign(second, { sub: 'web' }), 500, /failed to verify id token signature/)
    provider.keys.push(second)
    await login('served', await sign(second, { sub: 'web' }))
  })

  test('fails with a withdrawn key once the auth method is updated or recreated', async () => {
    const Config = { JWKSURL: provider.keysUrl, ClaimMappings: { sub: 'name' } }
    for (const recreate of [false, true]) {
      const withdrawn = newKey(`withdrawn-${recreate}`)
      provider.keys.push(withdrawn)
      await method('withdrawn', 'jwt', Config)
      await login('withdrawn', await sign(withdrawn, { sub: 'web' }))
      provider.keys.pop()
      if (recreate) await send('DELETE', '/v1/acl/auth-method/withdrawn')
      await method('withdrawn', 'jwt', Config)
      await refused('withdrawn', await sign(withdrawn, { sub: 'web' }), 500, /failed to verify id token signature/)
    }
  })

  test('with a JWT from a provider found by OIDC discovery', async () => {
    await method('found', 'jwt', { OIDCDiscoveryURL: provider.url, ClaimMappings: { sub: 'name' } })
    const issuer = provider.keys[0]!
    await login('found', await sign(issuer, { iss: provider.url, sub: 'web' }))
    await refused('found', await sign(issuer, { iss: 'another', sub: 'web' }), 500, /issued by a different provider/)
    await refused('found', await sign(newKey('two'), { iss: provider.url }), 500, /unsupported algorithm/)
  })

  test('with a Kubernetes service account token', async () => {
    const { host, caCert, reviewerToken, accounts } = kubernetes
    const Config = { Host: host, CACert: caCert, ServiceAccountJWT: reviewerToken }
    await method('cluster', 'kubernetes', Config, '\x24{serviceaccount.namespace}-\x24{serviceaccount.name}')
    const [web, named, unknown] = [await sign(key, { a: 1 }), await sign(key, { a: 2 }), await sign(key, { a: 3 })]
    accounts.set(web, { namespace: 'shop', name: 'web', uid: '1' })
    const annotations = { 'consul.hashicorp.com/service-name': 'store' }
    accounts.set(named, { namespace: 'shop', name: 'db', uid: '2', annotations })
    assert.deepEqual((await login('cluster', web)).ServiceIdentities, [{ ServiceName: 'shop-web' }])
    assert.deepEqual((await login('cluster', named)).ServiceIdentities, [{ ServiceName: 'shop-store' }])
    await login('cluster', `${web}\n`)
    await refused('cluster', unknown, 500, /lookup failed: invalid bearer token/)
    await refused('cluster', 'nonsense', 500, /failed to parse and validate JWT/)
    const other = { ...Config, ServiceAccountJWT: web }
    await send('PUT', '/v1/acl/auth-method', { Name: 'cluster', Type: 'kubernetes', Config: other })
    await refused('cluster', web, 500, /Unauthorized/)
  })

  const oidc = () => ({
    OIDCDiscoveryURL: provider.url,
    OIDCClientID: provider.client.id,
    OIDCClientSecret: provider.client.secret,
    AllowedRedirectURIs: ['http://127.0.0.1:8550/oidc/callback', 'https://ui.example?from=consul'],
    ClaimMappings: { name: 'name' },
    ListClaimMappings: { groups: 'groups' },
  })

  test('with the OIDC authorization code flow', async () => {
    await method('sso', 'oidc', { ...oidc(), VerboseOIDCLogging: true })
    provider.claims = { name: 'nobody' }
    provider.info = { name: 'Ada' }
    const RedirectURI = 'https://ui.example?from=consul'
    const begin = (extra: JsonObject = {}) =>
      send('POST', '/v1/acl/oidc/auth-url', { AuthMethod: 'sso', RedirectURI, ClientNonce: 'n', ...extra }, '')
    const finish = (extra: JsonObject) =>
      send('POST', '/v1/acl/oidc/callback', { AuthMethod: 'sso', ClientNonce: 'n', ...extra }, '')
    /** Returns the parameters of the provider's redirect back to us. */
    const browse = async () => {
      const { AuthURL } = JSON.parse((await begin({ Meta: { from: 'ui' } })).body) as { AuthURL: string }
      const { headers } = await fetch(AuthURL, { redirect: 'manual' })
      const { searchParams } = new URL(headers.get('location')!)
      return { State: searchParams.get('state'), Code: searchParams.get('code') }
    }
    const callback = await browse()
    const { status, body } = await finish(callback)
    assert.equal(status, 200, body)
    const token = JSON.parse(body) as Token
    assert.deepEqual([token.AuthMethod, token.Description], ['sso', 'token created via OIDC login: {"from":"ui"}'])
    assert.deepEqual(token.ServiceIdentities, [{ ServiceName: 'ada' }])
    const order = { Node: 'n', ServiceName: 'ada', ServiceID: 'ada', Reason: 'r', Force: true }
    const started = await send('POST', '/v1/drains', order, token.SecretID)
    assert.match(started.body, /"Identity": ?"sso: name=Ada sub=\w+"/)

    const failures: [Promise<{ status: number; body: string }>, RegExp][] = [
      [finish(callback), /Expired or missing OAuth state/],
      [finish({ ...(await browse()), ClientNonce: 'another' }), /client nonce/],
      [finish({ ...(await browse()), Code: 'x' }), /Error exchanging oidc code: invalid_grant: no such code/],
      [finish({ ...(await browse()), Code: '' }), /OAuth code parameter not provided/],
      [begin({ RedirectURI: 'https://elsewhere.example/oidc/callback' }), /unauthorized redirect_uri/],
      [begin({ AuthMethod: 'keys' }), /is of type "jwt", not "oidc"/],
      [send('POST', '/v1/acl/login', { AuthMethod: 'sso', BearerToken: 'x' }, ''), /incompatible with type "oidc"/],
    ]
    for (const [response, reason] of failures) {
      const { status, body } = await response
      assert.deepEqual([status, reason.test(body)], [500, true], body)
    }
    provider.claims = { name: 'Ada', aud: 'another' }
    const foreign = await finish(await browse())
    assert.deepEqual([foreign.status, /audience|"aud"/.test(foreign.body)], [500, true], foreign.body)
  })

  test('with consul login and consul logout', async () => {
    const bearer = join(folder, 'bearer')
    const sink = join(folder, 'new', 'token')
    writeFileSync(bearer, `${await sign(key, { sub: 'web', aud: 'us' })}\n`)
    const args = ['login', '-method=keys', `-token-sink-file=${sink}`, '-meta=a=b']
    // A token file in the environment from an earlier login is ignored.
    const env = { CONSUL_HTTP_TOKEN_FILE: sink }
    assert.deepEqual(await consul([...args, `-bearer-token-file=${bearer}`], env), { code: 0, stdout: '', stderr: '' })
    assert.equal(statSync(sink).mode & 0o777, 0o600)
    const self = await send('GET', '/v1/acl/token/self', undefined, readFileSync(sink, 'utf8'))
    assert.equal((JSON.parse(self.body) as Token).Description, 'token created via login: {"a":"b"}')
    assert.deepEqual(await consul(['logout'], env), { code: 0, stdout: '', stderr: '' })
    const again = await consul(['logout'], env)
    assert.deepEqual([again.code, /^Error destroying token: .*403 \(ACL not found\)\n$/.test(again.stderr)], [1, true])
    // If the directory cannot be created, the command must not retry forever.
    const nowhere = ['login', '-method=keys', '-token-sink-file=/proc/new/token', `-bearer-token-file=${bearer}`]
    const { code, stderr } = await consul(nowhere)
    assert.deepEqual([code, /^Error writing token to file sink: mkdir \/proc\S*: /.test(stderr)], [1, true], stderr)
    writeFileSync(bearer, 'nonsense')
    const wrong = await consul([...args, `-bearer-token-file=${bearer}`])
    assert.match(wrong.stderr, /^Error logging in: .*500 \(error parsing token: .*three parts\)\n$/)
    for (const [extra, reason] of [
      [['login'], "Missing required '-method' flag\n"],
      [['login', '-method=x'], "Missing required '-token-sink-file' flag\n"],
      [args, "Missing required '-bearer-token-file' flag\n"],
      [[...args, 'x'], 'Should have no non-flag arguments.\n'],
      [[...args, `-bearer-token-file=${folder}/no`], `open ${folder}/no: no such file or directory\n`],
    ] as const) {
      assert.deepEqual(await consul([...extra]), { code: 1, stdout: '', stderr: reason })
    }
  })

  test('with consul login and a browser', async () => {
    // A headless stand-in for a browser, under the command names that systems use to open one.
    for (const name of ['xdg-open', 'open']) {
      const browse = `#!/bin/sh\nexec "${process.execPath}" -e 'fetch(process.argv[1])' "$1"\n`
      writeFileSync(join(folder, name), browse, { mode: 0o755 })
    }
    const sink = join(folder, 'by-browser')
    const args = ['login', '-type=oidc', '-method=sso', `-token-sink-file=${sink}`]
    const visit = () =>
      consul([...args, '-oidc-callback-listen-addr=127.0.0.1:0'], { PATH: `${folder}:${process.env.PATH}` })
    provider.claims = { name: 'Ada' }
    const done = await visit()
    assert.deepEqual([done.code, done.stderr], [0, ''])
    assert.match(done.stdout, /^\nComplete the login via your OIDC provider\. .*\n\n {4}http:.*\/authorize\?.*\n\n$/)
    const self = await send('GET', '/v1/acl/token/self', undefined, readFileSync(sink, 'utf8'))
    assert.deepEqual((JSON.parse(self.body) as Token).ServiceIdentities, [{ ServiceName: 'ada' }])
    provider.deniesLogin = true
    const refusal = await visit()
    assert.deepEqual([refusal.code, refusal.stderr], [1, 'Error logging in: access_denied: not today\n'])
  })

  test('no secret appears in the log', async () => {
    const logged = agent.output()
    assert.match(logged, /\/v1\/acl\/login/)
    assert.match(logged, /OIDC provider response: claims=.*Ada/)
    for (const secret of [ROOT_TOKEN, provider.client.secret, kubernetes.reviewerToken, 'eyJ']) {
      assert.equal(logged.includes(secret), false, secret)
    }
  })
})
