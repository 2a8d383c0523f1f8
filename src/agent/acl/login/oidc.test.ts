/** How the OIDC code flow authenticates its client and uses PKCE, against a provider on loopback. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type JsonObject, newKey, type Provider, startProvider } from '../../../../test/support/identity-providers.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import { makeValidators } from './validators.ts'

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

async function logIn(method: ReturnType<typeof methodWith>, wrongCode?: string) {
  const flow = (await validators.get(method)).flow!
  const request = { redirect, state: `state-${++count}`, nonce: 'n', verifier: 'v'.repeat(43) }
  const url = await flow.begin(request)
  assert.doesNotMatch(url, /=(&|$)/, 'some providers refuse an empty parameter')
  const { headers } = await fetch(url, { redirect: 'manual' })
  const code = wrongCode ?? new URL(headers.get('location')!).searchParams.get('code')!
  provider.requests.length = 0
  const { names } = await flow.finish(request, code, Date.now() / 1000)
  assert.equal(names['value.name'], 'someone')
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
  await assert.rejects(logIn(methodWith({ OIDCClientAssertion: { PrivateKey } })), /invalid_client/)
  const Audience = [`${provider.url}/token`]
  await logIn(
    methodWith({ OIDCClientSecret: '', OIDCClientAssertion: { PrivateKey, Audience, KeyAlgorithm: 'RS256' } }),
  )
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
