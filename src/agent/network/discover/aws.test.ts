/** What moto cannot show: the metadata services, throttling and ECS's paging. test/interop/aws has the rest. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  awsEnvironment,
  instanceMetadata,
  instancesPage,
  type MockRequest,
  type MockResponse,
  startMock,
  TEST_KEYS,
} from '../../../../test/support/aws.ts'
import { lookupFixture } from './lookup.testing.ts'

const SOURCE = 'provider=aws tag_key=role tag_value=server'

async function setUp(
  t: TestContext,
  respond: (request: MockRequest) => MockResponse = () => instancesPage(['10.0.0.1']),
) {
  const api = await startMock(respond)
  const metadata = await startMock((request) =>
    request.path === '/metadata/v4/id/task'
      ? JSON.stringify({ TaskARN: 'arn:aws:ecs:sa-east-1:123456789012:task/cluster/id' })
      : instanceMetadata({ region: 'eu-central-1' })(request),
  )
  t.after(() => Promise.all([api.close(), metadata.close()]))
  return { api, metadata, ...lookupFixture(t, { ...awsEnvironment(api.url, metadata.url), ...TEST_KEYS }) }
}

test("the region is the argument, else the task's or the instance's, else AWS_REGION", async (t) => {
  const { api, metadata, find, failure } = await setUp(t)
  const regionOf = async (args: string, env: Record<string, string>) => {
    assert.deepEqual(await find(`${SOURCE} ${args}`, { AWS_REGION: 'us-west-1', ...env }), ['10.0.0.1'])
    return api.requests.at(-1)!.headers.authorization!.split('/')[2]
  }
  assert.equal(await regionOf('region=ap-east-1', {}), 'ap-east-1')
  assert.deepEqual(metadata.requests, [])
  assert.equal(await regionOf('', { ECS_CONTAINER_METADATA_URI_V4: `${metadata.url}/metadata/v4/id` }), 'sa-east-1')
  assert.equal(await regionOf('', {}), 'eu-central-1')
  assert.equal(await regionOf('', { AWS_EC2_METADATA_DISABLED: 'true' }), 'us-west-1')
  assert.match(await failure(SOURCE, { AWS_EC2_METADATA_DISABLED: 'true' }), /^discover-aws: no region is given/)
})

test('EC2 is paged through, also past an empty page and throttling', async (t) => {
  const throttled = '<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>'
  const many = Array.from({ length: 900 }, (_, i) => `10.1.${i >> 8}.${i & 255}`)
  const pages: MockResponse[] = [
    instancesPage(many, 'a+/='),
    [503, throttled],
    instancesPage([], 'b'),
    instancesPage(['10.0.0.2']),
  ]
  const { api, find } = await setUp(t, () => pages.shift())
  assert.deepEqual(await find(SOURCE), [...many, '10.0.0.2'].sort())
  const tokens = api.requests.map(({ body }) => new URLSearchParams(body).get('NextToken'))
  assert.deepEqual(tokens, [null, 'a+/=', 'a+/=', 'b'])
})

test('ECS is paged through, and tasks are described 100 at a time', async (t) => {
  const { find } = await setUp(t, ({ headers, body }) => {
    const { nextToken, cluster, tasks } = JSON.parse(body) as { nextToken?: string; cluster: string; tasks: string[] }
    const action = String(headers['x-amz-target']).split('.')[1]
    const next = nextToken ? {} : { nextToken: 'more' }
    if (action === 'ListClusters') return JSON.stringify({ clusterArns: [nextToken ? '2' : '1'], ...next })
    if (action === 'ListTasks') {
      return JSON.stringify({ taskArns: Array.from({ length: 75 }, (_, i) => `${nextToken ? 75 + i : i}`), ...next })
    }
    if (tasks.length > 100) return [400, '{"__type":"InvalidParameterException"}']
    const described = tasks.map((id) => ({
      desiredStatus: id === '0' ? 'STOPPED' : 'RUNNING',
      tags: [{ key: 'role', value: 'server' }],
      // A task without an address yet, or in bridge mode.
      attachments: id === '1' ? [] : [{ details: [{ name: 'privateIPv4Address', value: `10.0.${cluster}.${id}` }] }],
    }))
    return JSON.stringify({ tasks: described })
  })
  const expected = [1, 2].flatMap((cluster) => Array.from({ length: 148 }, (_, i) => `10.0.${cluster}.${i + 2}`))
  assert.deepEqual(await find(`${SOURCE} service=ecs`), expected.sort())
})

test('endpoint and static credentials take precedence over the environment', async (t) => {
  const { api, metadata, find } = await setUp(t)
  const keys = 'access_key_id=STATIC secret_access_key=hunter22 session_token=session'
  await find(`${SOURCE} ${keys} endpoint=${api.url}/ec2`, { AWS_ENDPOINT_URL: metadata.url })
  const { path, headers } = api.requests[0]!
  assert.deepEqual([path, headers['x-amz-security-token']], ['/ec2', 'session'])
  assert.match(headers.authorization!, /Credential=STATIC\//)
})

test('unusable arguments fall back to the defaults with a warning, but a tag is required', async (t) => {
  const { find, failure, records } = await setUp(t)
  assert.deepEqual(await find(`${SOURCE} service=eks addr_type=v4 secret_access_key=hunter22`), ['10.0.0.1'])
  assert.deepEqual(
    records.filter(({ level }) => level === 'warn').map(({ message }) => message),
    [
      'discover-aws: service "eks" is not one of ec2, ecs: using ec2',
      'discover-aws: addr_type "v4" is not one of private_v4, public_v4, public_v6: using private_v4',
      'discover-aws: ignoring the static credentials: they need both access_key_id and secret_access_key',
    ],
  )
  assert.equal(await failure('provider=aws region=us-east-1'), 'discover-aws: tag_key is required')
})
