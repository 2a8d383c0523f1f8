import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { selfSigned } from '../../../../test/support/certificates.ts'
import { AZURE, azureNic, startAzure } from '../../../../test/support/cloud/azure.ts'
import { startMock } from '../../../../test/support/cloud/server.ts'
import { azureCloud } from './azure-credentials.ts'
import { lookupFixture } from './lookup.testing.ts'

const TAGGED = ['10.0.0.1', '10.0.0.2', '10.0.0.5']
const CLIENT = { AZURE_TENANT_ID: AZURE.tenant, AZURE_CLIENT_ID: AZURE.client }

async function setUp(t: TestContext, certificate = '') {
  const nics = [
    azureNic(['10.0.0.1', '10.0.0.2', undefined], { role: 'consul' }),
    azureNic(['10.0.0.3'], { role: 'web' }),
    azureNic(['10.0.0.4']),
    azureNic(['10.0.0.5'], { role: 'consul' }),
  ]
  const mock = await startAzure({ nics, scaleSet: [1, 2, 3].map((n) => azureNic([`10.1.0.${n}`])), certificate })
  t.after(mock.stop)
  const base = `provider=azure endpoint=${mock.url}`
  const fixture = lookupFixture(t, { ...mock.env, ARM_SUBSCRIPTION_ID: AZURE.subscription })
  return { ...fixture, mock, base, source: `${base} tag_name=role tag_value=consul` }
}

test('finds interfaces by tag and by scale set, on all pages', async (t) => {
  const { find, failure, base, source } = await setUp(t)
  assert.deepEqual(await find(source), TAGGED)
  const scaleSet = `${base} resource_group=group(1) vm_scale_set=`
  assert.deepEqual(await find(`${scaleSet}servers`), ['10.1.0.1', '10.1.0.2', '10.1.0.3'])
  assert.match(await failure(`${scaleSet}other`), /404 Not Found: ResourceNotFound: No such resource/)
  assert.match(await failure(`${source} vm_scale_set=servers`), /set either/)
  assert.match(await failure(source, { ARM_SUBSCRIPTION_ID: '' }), /subscription_id/)
})

test('each source of credentials', async (t) => {
  const { cert, key } = await selfSigned({ key: 'rsa' })
  const { find, write, mock, source } = await setUp(t, cert)
  const entra = `/${AZURE.tenant}/oauth2/v2.0/token`
  const cases: [args: string, env: Record<string, string>, path: string][] = [
    [`tenant_id=${AZURE.tenant} client_id=${AZURE.client} secret_access_key="${AZURE.secret}"`, {}, entra],
    [`client_id=${AZURE.client}`, { ARM_TENANT_ID: AZURE.tenant, ARM_CLIENT_SECRET: AZURE.secret }, entra],
    ['client_id=incomplete', { ...CLIENT, AZURE_CLIENT_SECRET: AZURE.secret }, entra],
    ['', { ...CLIENT, AZURE_CLIENT_CERTIFICATE_PATH: write('client.pem', `${key}\n${cert}`) }, entra],
    ['', { ...CLIENT, AZURE_FEDERATED_TOKEN_FILE: write('token', AZURE.federatedToken) }, entra],
    ['', { IDENTITY_ENDPOINT: `${mock.url}/msi/token`, IDENTITY_HEADER: AZURE.identityHeader }, '/msi/token'],
    ['', CLIENT, '/metadata/identity/oauth2/token'],
  ]
  for (const [args, env, path] of cases) {
    mock.requests.length = 0
    assert.deepEqual(await find(`${source} ${args}`, env), TAGGED)
    assert.equal(mock.requests[0]?.url.pathname, path)
  }
  assert.equal(mock.requests[0]?.url.searchParams.get('client_id'), AZURE.client)
})

test('a rejected secret is not in the error', async (t) => {
  const { failure, source } = await setUp(t)
  const message = await failure(source, { ...CLIENT, AZURE_CLIENT_SECRET: 'wrong~secret (1)' })
  assert.match(message, /401 Unauthorized: invalid_client: AADSTS7000215: .*client_secret=hidden$/)
})

test('the token is sent to no other server', async (t) => {
  const { failure, mock, source } = await setUp(t)
  const other = await startMock(() => ({}))
  t.after(other.stop)
  for (const [response, error] of [
    [{ body: { value: [], nextLink: other.url } }, /nextLink on another server/],
    [{ status: 302, headers: { location: other.url } }, /302 Found/],
  ] as const) {
    mock.intercept = ({ url }) => (url.pathname.startsWith('/subscriptions') ? response : undefined)
    assert.match(await failure(source), error)
  }
  assert.deepEqual(other.requests, [])
})

test('AZURE_ENVIRONMENT selects a national cloud', () => {
  assert.deepEqual(azureCloud({}, { env: { AZURE_ENVIRONMENT: 'AzureUSGovernment' } }), {
    api: 'https://management.usgovcloudapi.net',
    authority: 'https://login.microsoftonline.us',
    resource: 'https://management.usgovcloudapi.net/',
  })
  assert.deepEqual(azureCloud({}, { env: { AZURE_ENVIRONMENT: 'AzureCloud' } }), azureCloud({}, { env: {} }))
  assert.throws(() => azureCloud({}, { env: { AZURE_ENVIRONMENT: 'other' } }), /AZURE_ENVIRONMENT must be/)
})
