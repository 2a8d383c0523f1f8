import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os, { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import {
  awsEnvironment,
  instanceMetadata,
  loopbackHost,
  type MockInstance,
  type MockRequest,
  type MockResponse,
  startMock,
  TEST_KEYS,
} from '../../../test/support/aws.ts'
import { openAws } from './index.ts'
import type { AwsOptions } from './types.ts'

const MINUTE = 60_000
const ROLE = 'arn:aws:iam::123456789012:role/consul'
const roleKeys = (accessKeyId: string, expiresAt: number) => ({
  accessKeyId,
  secretAccessKey: 'secret',
  sessionToken: 'token',
  expiresAt,
})
const profileKeys = (name: string, id: string) =>
  `[${name}]\naws_access_key_id = ${id}\naws_secret_access_key = secret\n`

/** STS, a container's credential endpoint at /container, and the instance metadata, which has a role. */
async function setUp(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-aws-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const { host, clock } = loopbackHost()
  const instance: MockInstance = { region: 'ap-south-1', role: roleKeys('INSTANCE', clock.date + 60 * MINUTE) }
  const Expiration = new Date(clock.date + 60 * MINUTE).toISOString()
  const faults: { respond?(request: MockRequest): MockResponse | null } = {}
  const mock = await startMock((request) => {
    const fault = faults.respond ? faults.respond(request) : null
    if (fault !== null) return fault
    if (request.path.startsWith('/latest/')) return instanceMetadata(instance)(request)
    if (request.path === '/container') {
      return JSON.stringify({ AccessKeyId: 'CONTAINER', SecretAccessKey: 'secret', Token: 'token', Expiration })
    }
    const action = new URLSearchParams(request.body).get('Action')
    const keys = `<AccessKeyId>${action}</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>`
    const credentials = `${keys}<SessionToken>token</SessionToken><Expiration>${Expiration}</Expiration>`
    return `<${action}Response><${action}Result><Credentials>${credentials}</Credentials></${action}Result></${action}Response>`
  })
  t.after(mock.close)
  const open = (variables: Record<string, string> = {}, options: AwsOptions = {}) =>
    openAws({ host, env: { ...awsEnvironment(mock.url, mock.url), ...variables } }, options)
  return {
    mock,
    instance,
    faults,
    clock,
    open,
    keyId: async (...args: Parameters<typeof open>) => (await (await open(...args)).credentials()).accessKeyId,
    file(name: string, content: string): string {
      writeFileSync(join(folder, name), content)
      return join(folder, name)
    },
  }
}

test('the first source that is configured provides the credentials', async (t) => {
  const { mock, keyId, file } = await setUp(t)
  const sources = [
    ['INSTANCE', {}],
    ['CONTAINER', { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock.url}/container` }],
    [
      'DEFAULT',
      { AWS_SHARED_CREDENTIALS_FILE: file('keys', profileKeys('default', 'DEFAULT') + profileKeys('b', 'B')) },
    ],
    ['B', { AWS_PROFILE: 'b' }],
    ['AssumeRoleWithWebIdentity', { AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'jwt') }],
    [TEST_KEYS.AWS_ACCESS_KEY_ID, TEST_KEYS],
  ] as const
  const env = {}
  for (const [expected, variables] of sources) assert.equal(await keyId(Object.assign(env, variables)), expected)
  assert.equal(await keyId(env, { roleArn: ROLE }), 'AssumeRoleWithWebIdentity')
  assert.equal(await keyId(env, { accessKeyId: 'STATIC', secretAccessKey: 'secret' }), 'STATIC')
  await assert.rejects(keyId(env, { accessKeyId: 'STATIC' }), /need both/)
})

test('a web identity token is sent unsigned, and read again for each refresh', async (t) => {
  const { mock, open, file, clock } = await setUp(t)
  const aws = await open({ AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'first\n') })
  await aws.credentials()
  file('token', 'second')
  clock.date += 56 * MINUTE
  await aws.credentials()
  assert.deepEqual(
    mock.requests.map(({ headers, body }) => [
      headers.authorization,
      new URLSearchParams(body).get('WebIdentityToken'),
    ]),
    [
      [undefined, 'first'],
      [undefined, 'second'],
    ],
  )
})

test('a failing source is reported without its secret, and no other identity is used', async (t) => {
  const { mock, keyId, file, faults } = await setUp(t)
  faults.respond = ({ path }) => {
    if (path === '/container') return '{"SecretAccessKey": hunter22}'
    const error = '<Error><Code>InvalidIdentityToken</Code><Message>Not valid: hunter22</Message></Error>'
    return path === '/' ? [400, `<ErrorResponse>${error}</ErrorResponse>`] : null
  }
  for (const [env, expected] of [
    [
      { AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'hunter22\n') },
      /web identity token: .*InvalidIdentityToken/,
    ],
    [{ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock.url}/container` }, /credential endpoint: invalid JSON$/],
    [
      { AWS_CONFIG_FILE: file('config', '[default]\ncredential_process = false --key hunter22\n') },
      /profile "default": /,
    ],
  ] as const) {
    const message = await keyId(env).catch((error: Error) => error.message)
    assert.match(message, expected)
    assert.doesNotMatch(message, /hunter22/)
  }
})

test('a profile can assume a role, run a program and name a region', async (t) => {
  const { mock, keyId, open, file } = await setUp(t)
  const output = file('output', JSON.stringify({ Version: 1, AccessKeyId: 'PROCESS', SecretAccessKey: 'secret' }))
  const config = [
    `[profile role]\nrole_arn = ${ROLE}\nsource_profile = program\nexternal_id = outside\nregion = eu-north-1`,
    `[profile program]\ncredential_process = cat ${output}`,
    '[profile settings]\nregion = sa-east-1',
  ]
  const env = { AWS_CONFIG_FILE: file('config', config.join('\n')) }
  assert.equal(await keyId(env, { profile: 'role' }), 'AssumeRole')
  const { headers, body } = mock.requests[0]!
  assert.match(headers.authorization!, /Credential=PROCESS\/\d+\/eu-north-1\/sts\//)
  assert.equal(new URLSearchParams(body).get('ExternalId'), 'outside')
  assert.equal(await keyId(env, { profile: 'settings' }), 'INSTANCE')
  assert.equal(await (await open(env, { profile: 'settings' })).configuredRegion(), 'sa-east-1')
})

test('a credentials file from the options provides only keys', async (t) => {
  const { keyId } = await setUp(t)
  const content = `# keys\r\n${profileKeys('a', 'A ; comment')}${profileKeys('b', 'B')}[default]\ncredential_process = true`
  const readCredentialsFile = async () => content
  assert.equal(await keyId({}, { readCredentialsFile, profile: 'a' }), 'A')
  await assert.rejects(keyId({}, { readCredentialsFile }), /has no keys for profile "default"/)
})

test("a container's endpoint gets the token of EKS Pod Identity", async (t) => {
  const { mock, keyId, file } = await setUp(t)
  const env = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock.url}/container` }
  assert.equal(await keyId({ ...env, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file('token', 'pod') }), 'CONTAINER')
  assert.equal(mock.requests[0]!.headers.authorization, 'pod')
})

test('credentials are cached, refreshed before they expire, and outlast an outage while they are valid', async (t) => {
  const { mock, open, instance, faults, clock } = await setUp(t)
  const aws = await open()
  const current = async () => (await aws.credentials()).accessKeyId
  const reads = () => mock.requests.filter(({ path }) => path.endsWith('/consul')).length
  assert.deepEqual(await Promise.all([current(), current()]), ['INSTANCE', 'INSTANCE'])
  instance.role = roleKeys('ROTATED', clock.date + 120 * MINUTE)
  clock.date += 54 * MINUTE
  assert.deepEqual([await current(), reads()], ['INSTANCE', 1])
  clock.date += 2 * MINUTE
  assert.deepEqual([await current(), reads()], ['ROTATED', 2])
  faults.respond = () => [500, '']
  clock.date += 60 * MINUTE
  assert.equal(await current(), 'ROTATED')
  clock.date += 5 * MINUTE
  await assert.rejects(current(), { kind: 'credentials', message: /status 500/ })
})

test('IMDSv1 is the fallback, unless it is disabled', async (t) => {
  const { open, faults } = await setUp(t)
  for (const refusal of [[403, ''], undefined] satisfies MockResponse[]) {
    faults.respond = ({ method }) => (method === 'PUT' ? refusal : 'content')
    assert.equal(await (await open()).instanceMetadata('path'), 'content')
    await assert.rejects((await open({ AWS_EC2_METADATA_V1_DISABLED: 'true' })).instanceMetadata('path'), /api\/token/)
  }
  faults.respond = ({ method }) => (method === 'PUT' ? undefined : null)
  await assert.rejects((await open()).instanceMetadata('path'), /raise the instance's hop limit/)
})

test('without credentials, the error names what was tried', async (t) => {
  const { keyId, instance, mock } = await setUp(t)
  const tried = 'no AWS credentials in the environment, profile "default" or the instance metadata'
  await assert.rejects(keyId({ AWS_EC2_METADATA_DISABLED: 'true' }), /disabled by AWS_EC2_METADATA_DISABLED/)
  assert.deepEqual(mock.requests, [])
  delete instance.role
  await assert.rejects(keyId(), { message: `${tried}: the EC2 instance has no IAM role` })
})

test('a regional service falls back to the region of the instance', async (t) => {
  const { open } = await setUp(t)
  const scope = async (service: 'ec2' | 'sts', env = {}) =>
    (await (await open(env)).sign(service, 'Action')).headers.authorization!.split('/')[2]
  assert.equal(await scope('ec2'), 'ap-south-1')
  assert.equal(await scope('sts'), 'us-east-1')
  assert.equal(await scope('ec2', { AWS_DEFAULT_REGION: 'ca-west-1' }), 'ca-west-1')
  await assert.rejects(scope('ec2', { AWS_EC2_METADATA_DISABLED: 'true' }), /no AWS region is configured/)
})

test("a user without a home directory gets the instance's role", async (t) => {
  const { keyId } = await setUp(t)
  const homedir = t.mock.method(os, 'homedir', () => assert.fail('uv_os_homedir returned ENOENT'))
  syncBuiltinESMExports()
  t.after(() => {
    homedir.mock.restore()
    syncBuiltinESMExports()
  })
  assert.equal(await keyId({ HOME: '', AWS_SHARED_CREDENTIALS_FILE: '', AWS_CONFIG_FILE: '' }), 'INSTANCE')
})
