import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ALIYUN, startAliyun } from '../../../../test/support/cloud/aliyun.ts'
import { seededRandom } from '../../../base/random.ts'
import { signedRequest } from './aliyun-request.ts'
import { lookupFixture } from './lookup.testing.ts'

const TAG = "角色=it's (a) *server*"
const TAGGED = ['10.0.0.1', '10.0.0.2', '10.0.0.5']
const KEY = { access_key_id: ALIYUN.id, access_key_secret: ALIYUN.secret }
const KEY_ARGS = `access_key_id=${ALIYUN.id} access_key_secret=${ALIYUN.secret}`
const { AccessKeyId, AccessKeySecret, SecurityToken } = ALIYUN.temporary
const TEMPORARY = {
  ALIBABA_CLOUD_ACCESS_KEY_ID: AccessKeyId,
  ALIBABA_CLOUD_ACCESS_KEY_SECRET: AccessKeySecret,
  ALIBABA_CLOUD_SECURITY_TOKEN: SecurityToken,
}

async function setUp(t: TestContext) {
  const mock = await startAliyun([
    { address: '10.0.0.1', tag: TAG },
    { address: '10.0.0.2', tag: TAG, classic: true },
    { address: '10.0.0.3', tag: TAG, status: 'Stopped' },
    { address: '10.0.0.4', tag: 'role=web' },
    { address: '10.0.0.5', tag: TAG },
  ])
  t.after(mock.stop)
  const [key, value] = TAG.split('=')
  return { ...lookupFixture(t), mock, source: `provider=aliyun ${mock.args} tag_key=${key} tag_value="${value}"` }
}

test('signs as @alicloud/openapi-util 0.3.3 does', () => {
  const call = { endpoint: 'https://ecs.test', action: 'A', version: '1', query: { Tag: TAG, NextToken: 'a+/=' } }
  const { headers } = signedRequest(
    call,
    { id: 'i', secret: 's', token: 't' },
    { date: () => 0, random: seededRandom(1) },
  )
  assert.match(headers!.Authorization!, /,Signature=2eeb799be45227107fbacb9d14dd51c4e63e9da3c1ea80ad985a735cff0f1b25$/)
})

test('finds running instances by tag, on all pages, and signs a throttled request anew', async (t) => {
  const { find, failure, mock, source, waits } = await setUp(t)
  const responses = [{ status: 400, body: { Code: 'Throttling.User' } }]
  mock.intercept = () => responses.shift()
  assert.deepEqual(await find(`${source} ${KEY_ARGS}`), TAGGED)
  assert.equal(waits.length, 1)
  assert.equal(new Set(mock.requests.map(({ headers }) => headers['x-acs-signature-nonce'])).size, 3)
  assert.match(await failure(source.replace('cn-beijing', 'a/b')), /region must be/)
  assert.match(await failure(`${source} access_key_id=a`), /set together/)
})

test('each source of credentials', async (t) => {
  const { find, failure, write, mock, source } = await setUp(t)
  const firstRequest = async (env: Record<string, string> = {}) => {
    mock.requests.length = 0
    assert.deepEqual(await find(source, env), TAGGED)
    const { url, headers } = mock.requests[0]!
    return headers['x-acs-action'] ?? url.searchParams.get('Action') ?? url.pathname
  }
  const oidc = {
    ALIBABA_CLOUD_ROLE_ARN: ALIYUN.role,
    ALIBABA_CLOUD_OIDC_PROVIDER_ARN: ALIYUN.oidcProvider,
    ALIBABA_CLOUD_OIDC_TOKEN_FILE: write('token', ALIYUN.oidcToken),
  }
  assert.equal(await firstRequest(), '/latest/api/token')
  assert.match(await failure(source, { ALIBABA_CLOUD_ECS_METADATA_DISABLED: 'true' }), /no access key, and no RAM role/)
  assert.equal(await firstRequest({ ALIBABA_CLOUD_CREDENTIALS_URI: `${mock.url}/credentials` }), '/credentials')
  const lines = Object.entries({ type: 'access_key', ...KEY }).map(([name, value]) => `${name} = ${value} # note`)
  write('.alibabacloud/credentials', ['[default]', ...lines, '[other]', 'type = bearer'].join('\r\n'))
  assert.equal(await firstRequest(), 'DescribeInstances')
  const profiles = [{ name: 'role', mode: 'RamRoleArn', ram_role_arn: ALIYUN.role, ...KEY }]
  write('.aliyun/config.json', { current: 'role', profiles })
  assert.equal(await firstRequest(), 'AssumeRole')
  assert.match(await failure(source, { ALIBABA_CLOUD_PROFILE: 'other' }), /type "bearer" are not supported/)
  assert.match(await failure(source, { ALIBABA_CLOUD_PROFILE: 'none' }), /does not exist/)
  assert.equal(await firstRequest(oidc), 'AssumeRoleWithOIDC')
  assert.equal(await firstRequest({ ...oidc, ...TEMPORARY }), 'DescribeInstances')
})

test('an echoed security token is not in the error', async (t) => {
  const { failure, source } = await setUp(t)
  const message = await failure(source, { ...TEMPORARY, ALIBABA_CLOUD_ACCESS_KEY_SECRET: 'wrong-secret' })
  assert.match(message, /400 Bad Request: SignatureDoesNotMatch: x-acs-security-token:hidden$/)
})
