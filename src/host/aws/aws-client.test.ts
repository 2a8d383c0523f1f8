import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { awsEnvironment, loopbackHost, type MockResponse, startMock, TEST_KEYS } from '../../../test/support/aws.ts'
import { AwsError } from './error.ts'
import { openAws } from './index.ts'
import type { AwsOptions } from './types.ts'
import { xmlText } from './xml.ts'

const USER = '<GetUserResponse><GetUserResult><User><Arn>arn</Arn></User></GetUserResult></GetUserResponse>'
const queryError = (code: string, message = 'Try later.') =>
  `<ErrorResponse><Error><Code>${code}</Code><Message>${message}</Message></Error></ErrorResponse>`

/** The API gives these responses in turn, and repeats the last. */
async function open(t: TestContext, responses: MockResponse[], options: AwsOptions = {}, variables = {}) {
  const api = await startMock(() => (responses.length > 1 ? responses.shift() : responses[0]))
  t.after(api.close)
  const { host, backoffs } = loopbackHost()
  const env: Record<string, string> = { ...awsEnvironment(api.url), ...TEST_KEYS, ...variables }
  const stopping = new AbortController()
  const aws = await openAws({ host, env, signal: stopping.signal }, { region: 'eu-west-1', ...options })
  return { aws, api, host, backoffs, env, stopping }
}

test('throttling, server errors and lost connections are retried with growing delays', async (t) => {
  const throttled: MockResponse = [400, queryError('Throttling')]
  const { aws, backoffs } = await open(t, [throttled, [429, ''], [502, '<html>'], undefined, USER])
  assert.equal(xmlText(await aws.query('iam', 'GetUser'), 'GetUserResult', 'User', 'Arn'), 'arn')
  assert.equal(backoffs.length, 4)
  for (const [i, max] of [500, 1000, 400, 800].entries()) assert.ok(backoffs[i]! >= max / 2 && backoffs[i]! <= max)
})

test('the number of attempts is limited', async (t) => {
  const limited = '<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>'
  for (const [options, variables, attempts] of [
    [{}, {}, 5],
    [{}, { AWS_MAX_ATTEMPTS: '2' }, 2],
    [{ retriesMax: 0 }, { AWS_MAX_ATTEMPTS: '2' }, 1],
  ] as const) {
    const { aws, api } = await open(t, [[503, limited]], options, variables)
    await assert.rejects(aws.query('ec2', 'DescribeInstances'), { kind: 'throttled', code: 'RequestLimitExceeded' })
    assert.equal(api.requests.length, attempts)
  }
})

test("a refusal is not retried, and has the service's code", async (t) => {
  const body = JSON.stringify({ __type: 'com.amazonaws.ecs#ClusterNotFoundException:http://x.test/', message: 'No.' })
  const { aws, api } = await open(t, [[400, body]])
  const error = await aws.json('ecs', 'ListTasks', {}).catch((error: unknown) => error)
  assert.ok(error instanceof AwsError)
  assert.deepEqual(
    [error.kind, error.code, error.status, error.message, api.requests.length],
    ['service', 'ClusterNotFoundException', 400, 'ListTasks failed with status 400: ClusterNotFoundException: No.', 1],
  )
})

test('a redirect is not followed, and an unexpected body is an error', async (t) => {
  const { aws, api } = await open(t, [[307, '', { Location: '/elsewhere' }], '<html/>', '[]'])
  await assert.rejects(aws.query('iam', 'GetUser'), { kind: 'service', status: 307 })
  await assert.rejects(aws.query('iam', 'GetUser'), { kind: 'response' })
  await assert.rejects(aws.json('ecs', 'ListTasks', {}), { kind: 'response' })
  assert.equal(api.requests.length, 3)
})

test('the size of a response is limited', async (t) => {
  const { aws } = await open(t, [' '.repeat((32 << 20) + 1)], { retriesMax: 0 })
  await assert.rejects(aws.query('iam', 'GetUser'), /response body exceeds 33554432 bytes/)
})

test('an error that quotes the request does not reveal the session token', async (t) => {
  const token = 'the/session+token'
  const messages = [
    `Bad signature.\n\nx-amz-security-token:${token}`,
    `Bad token ${token}.`,
    `${'a '.repeat(245)}${token}`,
  ]
  const responses = messages.map((message): MockResponse => [403, queryError('SignatureDoesNotMatch', message)])
  const { aws } = await open(t, responses, {}, { AWS_SESSION_TOKEN: token })
  for (const _ of messages) {
    await assert.rejects(
      aws.query('iam', 'GetUser'),
      ({ message }: Error) => /Match: /.test(message) && !/the\//.test(message),
    )
  }
})

test('expired credentials are looked up again, once', async (t) => {
  const expired: MockResponse = [403, queryError('ExpiredToken')]
  const { aws, api, env } = await open(t, [expired, USER, expired])
  await aws.credentials()
  env.AWS_ACCESS_KEY_ID = 'ROTATED'
  await aws.query('iam', 'GetUser')
  assert.match(api.requests[1]!.headers.authorization!, /Credential=ROTATED\//)
  await assert.rejects(aws.query('iam', 'GetUser'), { code: 'ExpiredToken' })
  assert.equal(api.requests.length, 4)
})

test('the signal ends a backoff', async (t) => {
  const { aws, api, host, stopping } = await open(t, [[429, '']])
  const cancel = t.mock.fn()
  host.wake = () => {
    setImmediate(() => stopping.abort())
    return cancel
  }
  await assert.rejects(aws.query('iam', 'GetUser'), { kind: 'throttled' })
  assert.deepEqual([api.requests.length, cancel.mock.callCount()], [1, 1])
})

test('parameters stay text', async (t) => {
  const { aws, api } = await open(t, [USER])
  await aws.query('iam', 'GetUser', { UserName: 'a&Action=b +é', Marker: undefined })
  assert.deepEqual(Object.fromEntries(new URLSearchParams(api.requests[0]!.body)), {
    Action: 'GetUser',
    UserName: 'a&Action=b +é',
    Version: '2010-05-08',
  })
})
