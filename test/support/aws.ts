/** Keeps tests of AWS features on loopback: their environment, and mocks of the APIs and of the instance metadata. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { devNull } from 'node:os'
import { text } from 'node:stream/consumers'
import { seededRandom } from '../../src/base/random.ts'
import type { AwsDeps } from '../../src/host/aws/types.ts'
import { sendRequest } from '../../src/host/http-client/outbound-request.ts'

export const TEST_KEYS = { AWS_ACCESS_KEY_ID: 'AKIAIOSFODNN7EXAMPLE', AWS_SECRET_ACCESS_KEY: 'the-secret-key-of-tests' }

/**
 * Variables for anything that uses an AWS library, ours or a third party's. They provide no credentials and no region.
 * @param api the URL of all APIs; omit it only if the program sets its own
 * @param metadata the URL of the instance metadata service, which is otherwise disabled
 */
export function awsEnvironment(api?: string, metadata?: string): Record<string, string> {
  const metadataUrl = metadata ?? api
  return {
    ...(api && { AWS_ENDPOINT_URL: api }),
    ...(metadataUrl && { AWS_EC2_METADATA_SERVICE_ENDPOINT: metadataUrl }),
    AWS_EC2_METADATA_DISABLED: String(metadata === undefined),
    // The default of 1 s is too short for a busy machine.
    AWS_METADATA_SERVICE_TIMEOUT: '60',
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
  }
}

/** A host that refuses requests to anything but 127.0.0.1, and records backoffs instead of waiting for them. */
export function loopbackHost() {
  const backoffs: number[] = []
  const clock = { date: Date.now() }
  const host: AwsDeps['host'] = {
    now: () => 0,
    date: () => clock.date,
    random: seededRandom(1),
    wake(at, run) {
      backoffs.push(at)
      const immediate = setImmediate(run)
      return () => clearImmediate(immediate)
    },
    fetch(request) {
      assert.equal(new URL(request.url).hostname, '127.0.0.1')
      return sendRequest(request)
    },
  }
  return { host, backoffs, clock }
}

export interface MockRequest {
  method: string
  path: string
  headers: IncomingHttpHeaders
  body: string
}

/** A body with status 200, a status and a body, or undefined to close the connection. */
export type MockResponse = string | [status: number, body: string, headers?: Record<string, string>] | undefined

export interface MockServer {
  url: string
  requests: MockRequest[]
  close(): Promise<void>
}

export async function startMock(
  respond: (request: MockRequest) => MockResponse | Promise<MockResponse>,
): Promise<MockServer> {
  const requests: MockRequest[] = []
  const server = createServer(async (incoming, outgoing) => {
    const request = {
      method: incoming.method!,
      path: incoming.url!,
      headers: incoming.headers,
      body: await text(incoming),
    }
    requests.push(request)
    const response = await respond(request)
    if (response === undefined) return void outgoing.destroy()
    const [status, body, headers] = typeof response === 'string' ? [200, response] : response
    outgoing.writeHead(status, headers).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    async close() {
      server.close().closeAllConnections()
      await once(server, 'close')
    },
  }
}

/** A page of EC2's DescribeInstances, with one instance for each address. */
export function instancesPage(addresses: string[], nextToken = ''): string {
  const instances = addresses.map((address) => `<item><privateIpAddress>${address}</privateIpAddress></item>`)
  const reservations = `<reservationSet><item><instancesSet>${instances.join('')}</instancesSet></item></reservationSet>`
  return `<DescribeInstancesResponse>${reservations}<nextToken>${nextToken}</nextToken></DescribeInstancesResponse>`
}

/**
 * For tests of packages: an `aws` join address that finds `address`, with credentials from a container's endpoint, so
 * that the lookup needs the SDK's signer, XML parser and a credential provider.
 */
export async function startAutoJoinMock(address: string) {
  const keys = { AccessKeyId: 'ID', SecretAccessKey: 'secret', Token: 'token', Expiration: '2100-01-01T00:00:00Z' }
  const { url, close } = await startMock(({ path }) =>
    path === '/keys' ? JSON.stringify(keys) : instancesPage([address]),
  )
  const env = { ...awsEnvironment(url), AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/keys` }
  return { source: 'provider=aws region=us-east-1 tag_key=role tag_value=server', env, close }
}

export interface MockInstance {
  region?: string
  /** The credentials of the instance's role; it has none by default. */
  role?: { accessKeyId: string; secretAccessKey: string; sessionToken: string; expiresAt: number }
  /** Further content, by its path below `/latest/`. */
  paths?: Record<string, string>
}

/** Responds as an instance metadata service that requires IMDSv2. Changes of `instance` take effect at once. */
export function instanceMetadata(instance: MockInstance): (request: MockRequest) => MockResponse {
  const TOKEN = 'the-metadata-token'
  return ({ method, path, headers }) => {
    if (method === 'PUT' && path === '/latest/api/token') {
      const ttl = headers['x-aws-ec2-metadata-token-ttl-seconds']
      return ttl ? [200, TOKEN, { 'x-aws-ec2-metadata-token-ttl-seconds': String(ttl) }] : [400, '']
    }
    if (headers['x-aws-ec2-metadata-token'] !== TOKEN) return [401, '']
    const { region = 'us-east-1', role, paths } = instance
    const content: Record<string, string> = {
      'dynamic/instance-identity/document': JSON.stringify({ region }),
      ...(role && {
        'meta-data/iam/security-credentials/': 'consul',
        'meta-data/iam/security-credentials/consul': JSON.stringify({
          Code: 'Success',
          AccessKeyId: role.accessKeyId,
          SecretAccessKey: role.secretAccessKey,
          Token: role.sessionToken,
          Expiration: new Date(role.expiresAt).toISOString(),
        }),
      }),
      ...paths,
    }
    return content[path.replace('/latest/', '')] ?? [404, '']
  }
}
