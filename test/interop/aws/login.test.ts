/**
 * `consul login` with the `aws-iam` auth method, through a client agent of a durable cluster with TLS and default deny.
 * AWS is a mock that verifies signatures, or moto. All endpoints are on loopback.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { status } from '@grpc/grpc-js'
import { awsBearerToken } from '../../../src/cli/commands/login-aws.ts'
import type { AclToken } from '../../../src/model/acl/acl.ts'
import { awsEnvironment, type MockServer, startMock } from '../../support/aws.ts'
import { FOREIGN_ROLE, OPS_USER, type Principal, startIam, WEB_ROLE } from '../../support/aws-iam.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { grpcApi } from '../../support/grpc-api.ts'
import { MOTO_ACCOUNT, NO_MOTO, startMoto } from '../../support/moto.ts'
import { CONSUL, runCommand } from '../../support/process.ts'
import { missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const SERVER_ID = 'consul.example'
const DETAILS = ['-aws-include-entity', `-aws-server-id-header-value=${SERVER_ID}`]

const keyVariables = ({ id, secret, session = '' }: Principal['key']) => ({
  AWS_ACCESS_KEY_ID: id,
  AWS_SECRET_ACCESS_KEY: secret,
  AWS_SESSION_TOKEN: session,
})

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`${kind === 'ours' ? 'Proconsul' : 'Consul 1.16.4'} servers`, { skip: missing(kind), timeout: 300_000 }, () => {
    const cluster = secured()
    let aws: MockServer
    let server: SecuredAgent
    let client: SecuredAgent

    async function createMethod(Name: string, url: string, Config: object, ...rules: [string, string][]) {
      const method = { Name, Type: 'aws-iam', Config: { STSEndpoint: url, IAMEndpoint: url, ...Config } }
      await server.must('PUT', '/v1/acl/auth-method', method)
      for (const [name, Selector] of rules) {
        const rule = { AuthMethod: Name, BindType: 'service', BindName: name.replaceAll('{', '\x24{'), Selector }
        await server.must('PUT', '/v1/acl/binding-rule', rule)
      }
    }

    /** @returns the token's service identities, or the error */
    async function login(method: string, flags: string[], env: object, command = CONSUL, url = aws.url) {
      const sink = join(cluster.folder, crypto.randomUUID())
      const { code, stderr } = await runCommand(
        [
          ...['login', `-http-addr=127.0.0.1:${client.ports.http}`, `-method=${method}`, `-token-sink-file=${sink}`],
          ...['-aws-auto-bearer-token', `-aws-sts-endpoint=${url}`, '-aws-region=eu-west-1', ...flags],
        ],
        { command, env: { ...awsEnvironment(url), ...env } },
      )
      if (code !== 0) return stderr
      const self = await server.must<AclToken>('GET', '/v1/acl/token/self', undefined, readFileSync(sink, 'utf8'))
      return String(self.ServiceIdentities?.map(({ ServiceName }) => ServiceName).sort())
    }

    before(async () => {
      aws = await startIam()
      const authority = await makeTestCa()
      const { cert, key } = await authority.issue(serverNames())
      const files = writeAll(cluster.folder, { ca: authority.cert, cert, key })
      const settings = {
        ...PATIENT_GOSSIP,
        ca_file: files.ca,
        cert_file: files.cert,
        key_file: files.key,
        verify_incoming_rpc: true,
        verify_outgoing: true,
        verify_server_hostname: true,
      }
      const env = awsEnvironment(aws.url)
      server = await cluster.start({ kind, name: 'server', server: true, grpc: true, settings, env })
      client = await cluster.start({ kind: 'ours', name: 'client', lan: [server], settings, env })
      await cluster.until('ACLs', async () => (await client.request('GET', '/v1/acl/tokens')).status === 200)
      const BoundIAMPrincipalARNs = ['role/web', 'user/ops'].map((name) => `arn:aws:iam::111111111111:${name}`)
      await createMethod('plain', aws.url, { BoundIAMPrincipalARNs }, ['{entity_name}-{entity_id}-{account_id}', ''])
      await createMethod(
        'details',
        aws.url,
        {
          BoundIAMPrincipalARNs: ['arn:aws:iam::111111111111:*'],
          ServerIDHeaderValue: SERVER_ID,
          EnableIAMEntityDetails: true,
          IAMEntityTags: ['service-name', 'team'],
          MaxRetries: 1,
        },
        ['{entity_tags.service-name}', 'entity_tags.team == "R&D"'],
        ['{entity_name}', 'entity_path == "/people/" and entity_tags.team == ""'],
      )
    })
    after(async () => {
      await cluster.stop()
      await aws?.close()
    })

    for (const cli of kind === 'ours' ? (['ours', '1.16.4'] as const) : (['ours'] as const)) {
      const command = cli === 'ours' ? CONSUL : process.env.REAL_CONSUL_1_16
      test(`accept the logins of the CLI (${cli})`, { skip: missing(cli) }, async () => {
        const { id, secret, session } = WEB_ROLE.key
        const keyFlags = [
          `-aws-access-key-id=${id}`,
          `-aws-secret-access-key=${secret}`,
          `-aws-session-token=${session}`,
        ]
        const ops = keyVariables(OPS_USER.key)
        assert.equal(await login('plain', keyFlags, ops, command), 'web-aroaweb-111111111111')
        assert.equal(await login('details', DETAILS, keyVariables(WEB_ROLE.key), command), 'shop')
        assert.equal(await login('details', DETAILS, ops, command), 'ops')
      })
    }

    test('refuse other accounts, wrong keys and another server ID', async () => {
      assert.match(await login('details', DETAILS, keyVariables(FOREIGN_ROLE.key)), /role\/apps\/web is not trusted/)
      assert.match(await login('plain', [], keyVariables({ ...OPS_USER.key, secret: 'x' })), /SignatureDoesNotMatch/)
      const flags = ['-aws-include-entity', '-aws-server-id-header-value=other']
      assert.match(await login('details', flags, keyVariables(OPS_USER.key)), /but got "other"/)
    })

    test('validate methods and binding rules', async () => {
      const error = async (path: string, body: object) => (await client.request('PUT', `/v1/acl/${path}`, body)).body
      const method = { Name: 'bad', Type: 'aws-iam' }
      assert.match(await error('auth-method', method), /Invalid Auth Method: BoundIAMPrincipalARNs is required/)
      const Config = { BoundIAMPrincipalARNs: ['arn:aws:iam::1:role/a'], STSEndpoint: 'x' }
      assert.match(await error('auth-method', { ...method, Config }), /STSEndpoint is invalid: url is invalid: "x"/)
      const rule = { AuthMethod: 'plain', BindType: 'service', BindName: 'a' }
      assert.match(await error('binding-rule', { ...rule, BindName: '\x24{entity_path}' }), /invalid BindName/)
      assert.match(await error('binding-rule', { ...rule, Selector: 'value.a == "b"' }), /Selector is invalid/)
    })

    if (kind !== 'ours') return
    const bearerFor = (url: string) => awsBearerToken({ ...awsEnvironment(url), ...keyVariables(OPS_USER.key) }, {})

    test('accept a login over gRPC', async (t) => {
      const api = grpcApi(`127.0.0.1:${server.ports.grpc}`)
      t.after(api.close)
      const request = { method: 'plain', bearer: await bearerFor(aws.url) }
      const { token } = await api.call<{ token: { secret: string } }>('login', request)
      const self = await client.must<AclToken>('GET', '/v1/acl/token/self', undefined, token.secret)
      assert.equal(self.ServiceIdentities?.[0]?.ServiceName, 'ops-aidaops-111111111111')
      await assert.rejects(api.call('login', { ...request, method: 'details' }), { code: status.UNAUTHENTICATED })
    })

    test('contact no server that a token or a redirect names', async (t) => {
      const other = await startMock(() => '')
      const redirecting = await startMock(() => [307, '', { Location: other.url }])
      t.after(() => Promise.all([other.close(), redirecting.close()]))
      const Config = { BoundIAMPrincipalARNs: ['arn:aws:iam::111111111111:user/ops'] }
      await createMethod('unconfigured', '', Config)
      await createMethod('redirected', redirecting.url, Config)
      for (const [AuthMethod, url, error] of [
        ['unconfigured', other.url, /invalid STS hostname/],
        ['plain', other.url, /invalid STS hostname/],
        ['redirected', redirecting.url, /status 307/],
      ] as const) {
        const request = { AuthMethod, BearerToken: await bearerFor(url) }
        assert.match((await client.request('POST', '/v1/acl/login', request, '')).body, error)
      }
      assert.deepEqual([other.requests.length, redirecting.requests.length], [0, 1])
    })

    test("accept a session of one of moto's roles", { skip: NO_MOTO }, async (t) => {
      const moto = await startMoto()
      t.after(moto.stop)
      const { Role } = await moto.call<{ Role: { Arn: string } }>('iam', 'create_role', {
        RoleName: 'api',
        Path: '/apps/',
        AssumeRolePolicyDocument: '{}',
        Tags: [{ Key: 'team', Value: 'red' }],
      })
      type Session = { Credentials: Record<'AccessKeyId' | 'SecretAccessKey' | 'SessionToken', string> }
      const { Credentials: keys } = await moto.call<Session>('sts', 'assume_role', {
        RoleArn: Role.Arn,
        RoleSessionName: 'i-1234',
      })
      const BoundIAMPrincipalARNs = [`arn:aws:iam::${MOTO_ACCOUNT}:role/apps/*`]
      const Config = { BoundIAMPrincipalARNs, EnableIAMEntityDetails: true, IAMEntityTags: ['team'] }
      await createMethod('moto', moto.url, Config, ['{entity_tags.team}-{entity_name}', ''])
      const env = keyVariables({ id: keys.AccessKeyId, secret: keys.SecretAccessKey, session: keys.SessionToken })
      assert.equal(await login('moto', ['-aws-include-entity'], env, CONSUL, moto.url), 'red-api')
    })

    test('log no credential', () => {
      for (const { agent } of [server, client]) assert.doesNotMatch(agent.output(), /web\/session|Signature=/)
    })
  })
}
