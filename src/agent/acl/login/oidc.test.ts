/** The OIDC code flow against a provider on loopback: how it authenticates its client, and which replies it accepts. */
import assert from 'node:assert/strict'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { type JsonObject, newKey, type Provider, startProvider } from '../../../../test/support/identity-providers.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import { makeCertificate, newSerial } from '../../../host/x509/certificate.ts'
import { checkCredentials, makeValidators } from './validators.ts'

const redirect = 'http://127.0.0.1:8550/oidc/callback'
const validators = makeValidators(nodeHost(silentLog), silentLog)
const key = newKey('client', 'RS256')
const PrivateKey = { PemKey: key.secret.export({ type: 'pkcs1', format: 'pem' }) }
let provider: Provider
let count = 0

before(async () => {
  provider = await startProvider()
})
after(() => provider.close())

const methodWith = (settings: JsonObject) => ({
  Name: `m${++count}`,
  Type: 'oidc',
  DisplayName: '',
  Description: '',
  MaxTokenTTL: 0,
  TokenLocality: '',
  CreateIndex: 1,
  ModifyIndex: 1,
  Config: {
    OIDCDiscoveryURL: provider.url,
    OIDCClientID: provider.client.id,
    AllowedRedirectURIs: [redirect],
    ClaimMappings: { sub: 'name' },
    ...settings,
  },
})

async function logIn(method: ReturnType<typeof methodWith>, wrongCode?: string, name = 'someone') {
  const flow = (await validators.get(method)).flow!
  const request = { redirect, state: `state-${++count}`, nonce: 'n', verifier: 'v'.repeat(43) }
  const url = await flow.begin(request)
  assert.doesNotMatch(url, /=(&|$)/, 'some providers refuse an empty parameter')
  const { headers } = await fetch(url, { redirect: 'manual' })
  const code = wrongCode ?? new URL(headers.get('location')!).searchParams.get('code')!
  provider.requests.length = 0
  const { names } = await flow.finish(request, code, Date.now() / 1000)
  assert.equal(names['value.name'], name)
  return {
    pkce: url.includes('code_challenge='),
    exchanges: provider.requests.filter((path) => path === '/token').length,
  }
}

test('a client that must post its secret logs in, and the method is remembered', async () => {
  provider.client.authentication = 'client_secret_post'
  const method = methodWith({ OIDCClientSecret: provider.client.secret })
  await assert.rejects(logIn(method, 'wrong'), /invalid_grant: no such code/)
  assert.deepEqual([(await logIn(method)).exchanges, (await logIn(method)).exchanges], [2, 1])
  await assert.rejects(logIn(method, 'wrong'), /invalid_grant: no such code/)
  await assert.rejects(logIn(methodWith({ OIDCClientSecret: 'wrong' })), /invalid_client/)
})

test('OIDCClientUsePKCE overrides what the provider advertises', async () => {
  provider.client.authentication = 'client_secret_basic'
  for (const advertised of [false, true]) {
    provider.advertisesPkce = advertised
    for (const OIDCClientUsePKCE of [null, true, false]) {
      const { pkce } = await logIn(methodWith({ OIDCClientSecret: provider.client.secret, OIDCClientUsePKCE }))
      assert.equal(pkce, OIDCClientUsePKCE ?? advertised)
    }
  }
})

test('a client logs in with a signed assertion', async () => {
  provider.client.authentication = { key, audience: provider.url }
  await logIn(methodWith({ OIDCClientAssertion: { PrivateKey } }))
  provider.client.authentication = { key, audience: `${provider.url}/token` }
  await assert.rejects(
    logIn(methodWith({ OIDCClientAssertion: { PrivateKey, Audience: [provider.url] } })),
    /invalid_client/,
  )
  const Audience = [`${provider.url}/token`]
  await logIn(
    methodWith({ OIDCClientSecret: '', OIDCClientAssertion: { PrivateKey, Audience, KeyAlgorithm: 'RS256' } }),
  )
})

test('the default audience works with a provider that demands its token endpoint, as Okta does', async () => {
  provider.client.authentication = { key, audience: `${provider.url}/token`, header: { kid: 'second' } }
  const method = methodWith({ OIDCClientAssertion: { PrivateKey: { ...PrivateKey, KeyID: 'second' } } })
  assert.deepEqual([(await logIn(method)).exchanges, (await logIn(method)).exchanges], [2, 1])
})

test("an assertion has the thumbprints of the key's certificate, as Entra ID demands", async () => {
  const certificateOf = ({ secret }: typeof key) =>
    makeCertificate({
      subject: 'consul',
      serial: newSerial(),
      publicKey: createPublicKey(secret),
      signer: { key: secret },
      use: 'authority',
      purposes: ['client'],
      notBefore: Date.now(),
      notAfter: Date.now() + 3_600_000,
      names: [],
    })
  const [own, other] = await Promise.all([certificateOf(key), certificateOf(provider.keys[0]!)])
  const { fingerprint, fingerprint256 } = new X509Certificate(own)
  const encoded = (hex: string) => Buffer.from(hex.replaceAll(':', ''), 'hex').toString('base64url')
  const header = { x5t: encoded(fingerprint), 'x5t#S256': encoded(fingerprint256), kid: undefined }
  provider.client.authentication = { key, audience: `${provider.url}/token`, header }
  const withKey = (more: JsonObject) => methodWith({ OIDCClientAssertion: { PrivateKey: { ...PrivateKey, ...more } } })
  await logIn(withKey({ PemCert: own }))
  checkCredentials(withKey({ PemCert: own }))
  assert.throws(() => checkCredentials(withKey({ PemCert: other })), /must contain the certificate/)
  await logIn(withKey({ PemKey: `${other}\n${own}\n${PrivateKey.PemKey}` }))
  await assert.rejects(logIn(withKey({})), /invalid_client/)
  assert.match(String(await validators.check(withKey({ PemCert: other }))), /must contain the certificate of 'PemKey'/)
})

interface Reply extends Partial<Pick<Provider, 'claims' | 'info' | 'writeTokens'>> {
  /** Replaces fields of the token response. */
  tokens?: JsonObject
}

function logInWith({ claims = {}, info = {}, tokens, writeTokens }: Reply, name?: string) {
  const asJson: Provider['writeTokens'] = (usual, response) => response.end(JSON.stringify({ ...usual, ...tokens }))
  Object.assign(provider, { claims, info, writeTokens: writeTokens ?? asJson })
  provider.client.authentication = 'client_secret_basic'
  const method = methodWith({ OIDCClientSecret: provider.client.secret, ClaimMappings: { name: 'name' } })
  provider.claims = { name: 'someone', ...claims }
  return logIn(method, undefined, name).finally(() =>
    Object.assign(provider, { claims: {}, info: {}, writeTokens: undefined }),
  )
}

test("the replies that Consul's libraries accept log in", async () => {
  const now = Math.floor(Date.now() / 1000)
  const { id } = provider.client
  const replies: Reply[] = [
    { claims: { nbf: now + 45, iat: now + 45 } },
    { claims: { exp: `${now + 300}`, iat: `${now}`, nbf: `${now}`, auth_time: `${now}` } },
    { claims: { iat: undefined } },
    { claims: { aud: ['api', id] } },
    { claims: { aud: ['api', id], azp: id } },
    { claims: { azp: 'front end' } },
    { tokens: { refresh_token: null, scope: null, expires_in: null, error: null } },
    { tokens: { refresh_token: '', scope: ['openid'], expires_in: -1 } },
    { tokens: { token_type: undefined } },
    { tokens: { token_type: 'N_A' } },
    { writeTokens: (tokens, response) => response.writeHead(201).end(JSON.stringify(tokens)) },
    { writeTokens: (tokens, response) => response.end(String(new URLSearchParams(tokens))) },
  ]
  for (const reply of replies) await assert.doesNotReject(logInWith(reply), JSON.stringify(reply))
})

test('a token for another login, client or time does not log in', async () => {
  const now = Math.floor(Date.now() / 1000)
  const forged: Provider['writeTokens'] = (tokens, response) =>
    response.end(JSON.stringify({ ...tokens, id_token: tokens.id_token!.replace(/[^.]*$/, 'AAAA') }))
  const cases: [Reply, RegExp][] = [
    [{ claims: { nonce: 'other' } }, /nonce/],
    [{ claims: { nonce: undefined } }, /nonce/],
    [{ claims: { aud: ['api', 'other'] } }, /expected audience/],
    [{ claims: { aud: undefined } }, /expected audience/],
    [{ claims: { aud: ['other', provider.client.id], azp: 'other' } }, /another client/],
    [{ claims: { iss: 'https://other.example' } }, /different provider/],
    [{ claims: { sub: undefined } }, /no subject/],
    [{ claims: { nbf: now + 3600 } }, /before the nbf/],
    [{ claims: { exp: `${now - 1}` } }, /expired/],
    [{ claims: { exp: undefined } }, /expired/],
    [{ writeTokens: forged }, /failed to verify signature/],
    [{ tokens: { id_token: null } }, /No id_token/],
    [{ writeTokens: (tokens, response) => response.writeHead(500).end(JSON.stringify(tokens)) }, /status 500/],
  ]
  for (const [reply, reason] of cases) await assert.rejects(logInWith(reply), reason)
})

test('user info counts only if it is of the same subject', async () => {
  await logInWith({ info: { name: 'ada' } }, 'ada')
  await logInWith({ info: { name: 'ada', sub: 'another' } }, 'someone')
})

test('an invalid assertion is refused when the method is written', async () => {
  const ecKey = newKey().secret.export({ type: 'pkcs8', format: 'pem' })
  const cases: [JsonObject, RegExp][] = [
    [{ OIDCClientSecret: 's', OIDCClientAssertion: { PrivateKey } }, /only one of/],
    [{ OIDCClientAssertion: {} }, /PemKey' must be set/],
    [{ OIDCClientAssertion: 'text' }, /expected a map/],
    [{ OIDCClientAssertion: { PrivateKey, KeyAlgorithm: 'HS256' } }, /only RS256/],
    [{ OIDCClientAssertion: { PrivateKey: { PemKeyFile: '/key.pem' } } }, /invalid keys: PemKeyFile/],
    [{ OIDCClientAssertion: { PrivateKey: { PemKey: ecKey } } }, /RSA private key/],
  ]
  for (const [settings, message] of cases) assert.match(String(await validators.check(methodWith(settings))), message)
})
