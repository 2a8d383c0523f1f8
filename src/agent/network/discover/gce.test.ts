import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { GCE, gceInstance, startGce } from '../../../../test/support/cloud/gce.ts'
import { lookupFixture } from './lookup.testing.ts'

const newKey = () =>
  String(generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs8', format: 'pem' }))
const KEY = newKey()
const ZONES = {
  'europe-west1-b': [
    gceInstance('10.0.0.1', ['web', 'consul']),
    gceInstance('10.0.0.2', ['consul'], { status: 'TERMINATED' }),
    gceInstance('10.0.0.3', ['consul'], { labels: { role: 'server' } }),
    gceInstance('10.0.0.4', [], { labels: { role: 'server' }, tags: {} }),
    gceInstance('10.0.0.5', ['consul'], { networkInterfaces: undefined }),
  ],
  'europe-west1-c': [],
  'us-east1-b': [gceInstance('10.1.0.1', ['consul'], { labels: { role: 'client' } })],
}
const TAGGED = ['10.0.0.1', '10.0.0.3', '10.1.0.1']
const SOURCE = `provider=gce tag_value=consul project_name=${GCE.project}`

async function setUp(t: TestContext) {
  const mock = await startGce(ZONES, KEY)
  t.after(mock.stop)
  const token_uri = `${mock.url}/token`
  return {
    ...lookupFixture(t, mock.env),
    mock,
    account: { type: 'service_account', client_email: GCE.account, private_key: KEY, token_uri },
    user: { type: 'authorized_user', ...GCE.user, token_uri },
  }
}

test("finds running instances by tag, label and zone, with the instance's project and account", async (t) => {
  const { find, failure } = await setUp(t)
  const label = 'label_key=role label_value=server'
  assert.deepEqual(await find('provider=gce tag_value=consul'), TAGGED)
  assert.deepEqual(await find(`provider=gce ${label}`), ['10.0.0.3', '10.0.0.4'])
  assert.deepEqual(await find(`${SOURCE} ${label}`), ['10.0.0.3'])
  assert.deepEqual(await find(`${SOURCE} zone_pattern=us-(west|east).+`), ['10.1.0.1'])
  assert.match(await failure(`${SOURCE} zone_pattern=asia.*`), /no zone of project .* matches/)
  assert.match(await failure('provider=gce'), /tag_value, or label_key/)
  assert.match(await failure(`${SOURCE} label_key=role`), /set together/)
})

test('credentials come from the argument, then the variable, then the file of gcloud', async (t) => {
  const { find, failure, write, mock, account, user } = await setUp(t)
  const [valid, invalid] = [write('valid', account), write('invalid', { ...account, private_key: newKey() })]
  write('.config/gcloud/application_default_credentials.json', user)
  assert.deepEqual(
    await find(`${SOURCE} credentials_file=${valid}`, { GOOGLE_APPLICATION_CREDENTIALS: invalid }),
    TAGGED,
  )
  assert.match(await failure(SOURCE, { GOOGLE_APPLICATION_CREDENTIALS: invalid }), /401.*signature/)
  assert.match(await failure(`${SOURCE} credentials_file=${valid}.missing`), /no such file/)
  assert.deepEqual(await find(SOURCE), TAGGED)
  assert.ok(mock.requests.every(({ url }) => !url.pathname.includes('Metadata')))
})

test('workload identity federation and impersonation', async (t) => {
  const { find, failure, write, mock, user } = await setUp(t)
  const service_account_impersonation_url = `${mock.url}/v1/projects/-/serviceAccounts/${GCE.account}:generateAccessToken`
  const external = (credential_source: object) => ({
    type: 'external_account',
    audience: GCE.audience,
    token_url: `${mock.url}/token`,
    subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
    credential_source,
  })
  const format = { type: 'json', subject_token_field_name: 'id_token' }
  for (const file of [
    external({ file: write('subject', `${GCE.subjectToken}\n`) }),
    external({ url: `${mock.url}/subject`, headers: { Metadata: 'True' }, format }),
    { type: 'impersonated_service_account', source_credentials: user },
  ]) {
    const path = write('file', { ...file, service_account_impersonation_url })
    assert.deepEqual(await find(`${SOURCE} credentials_file=${path}`), TAGGED)
  }
  const aws = write('aws', external({ environment_id: 'aws1', url: mock.url }))
  assert.match(await failure(`${SOURCE} credentials_file=${aws}`), /not supported/)
})

test('errors quote neither a credentials file nor a token', async (t) => {
  const { failure, write, mock, user } = await setUp(t)
  const broken = write('broken', '{"private_key": s3same}')
  assert.equal(await failure(`${SOURCE} credentials_file=${broken}`), `discover-gce: ${broken} is not valid JSON`)
  mock.intercept = ({ body }) => ({ status: 400, body: { error: 'invalid_grant', error_description: body } })
  const message = await failure(`${SOURCE} credentials_file=${write('user', user)}`)
  assert.match(message, /invalid_grant: .*client_secret=hidden&refresh_token=hidden$/)
})

test('a rate limit is retried, and a failing zone hides no other', async (t) => {
  const { find, failure, mock, waits, records } = await setUp(t)
  const denied = (reason: string) => ({ status: 403, body: { error: { message: reason, errors: [{ reason }] } } })
  const responses = [denied('rateLimitExceeded'), denied('forbidden'), denied('forbidden')]
  mock.intercept = ({ url }) => (url.pathname.includes('us-east1-b') ? responses.shift() : undefined)
  assert.deepEqual(await find(SOURCE), ['10.0.0.1', '10.0.0.3'])
  assert.equal(waits.length, 1)
  assert.deepEqual(records.at(-1)?.fields, { zones: 'us-east1-b' })
  assert.match(await failure(`${SOURCE} zone_pattern=us-.*`), /zone us-east1-b: .*403 Forbidden: forbidden/)
})
