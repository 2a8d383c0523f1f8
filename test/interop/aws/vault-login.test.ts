/** The Vault CA provider logs in to a real Vault, which checks the login with moto. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { awsEnvironment, instanceMetadata, type MockServer, startMock } from '../../support/aws.ts'
import { writeAll } from '../../support/certificates.ts'
import { MOTO_ACCOUNT, MOTO_REGION, type Moto, type MotoUser, NO_MOTO, startMoto } from '../../support/moto.ts'
import { NO_VAULT, startVault, type VaultServer } from '../../support/vault.ts'
import { chainsTo, type LeaderOptions, makeCaServer } from '../../support/vault-ca.ts'

const SERVER_ID = 'vault.test'

suite("Vault's AWS auth method", { timeout: 300_000, skip: NO_MOTO || NO_VAULT }, () => {
  let moto: Moto
  let vault: VaultServer
  /** Refuses everything. As Vault's proxy, it keeps Vault from reaching a default endpoint. */
  let deadEnd: MockServer
  let user: MotoUser
  let folder: string
  let serial = 0

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-vault-aws-'))
    deadEnd = await startMock(() => [403, ''])
    moto = await startMoto()
    vault = await startVault([], {
      ...moto.env,
      AWS_REGION: MOTO_REGION,
      HTTP_PROXY: deadEnd.url,
      HTTPS_PROXY: deadEnd.url,
    })
    const own = await moto.createUser('vault')
    user = await moto.createUser('consul', ['sts:GetCallerIdentity'])
    const all = 'capabilities = ["create", "read", "update", "delete", "list", "sudo"]'
    await vault.api('PUT', 'sys/policies/acl/ca', { policy: `path "*" { ${all} }` })
    await vault.api('POST', 'sys/auth/aws', { type: 'aws' })
    await vault.api('POST', 'auth/aws/config/client', {
      access_key: own.accessKeyId,
      secret_key: own.secretAccessKey,
      iam_server_id_header_value: SERVER_ID,
      endpoint: moto.url,
      iam_endpoint: moto.url,
      sts_endpoint: moto.url,
      sts_region: MOTO_REGION,
    })
    await vault.api('POST', 'auth/aws/role/ca', {
      auth_type: 'iam',
      bound_iam_principal_arn: user.arn,
      token_policies: ['ca'],
    })
    await moto.enforceAuth(true)
  })
  after(async () => {
    await Promise.all([vault?.stop(), moto?.stop(), deadEnd?.close()])
    rmSync(folder, { recursive: true, force: true })
  })

  /** Configures a new leader, and has it sign a certificate. */
  async function logIn(params: object, { env, dirs = [join(folder, 'unused')] }: LeaderOptions = {}) {
    const server = makeCaServer()
    await server.start({ dirs, env: env ?? awsEnvironment(moto.url) })
    await server.configure({
      Address: vault.address,
      RootPKIPath: `root-${++serial}`,
      IntermediatePKIPath: `intermediate-${serial}`,
      CSRMaxPerSecond: 0,
      AuthMethod: { Type: 'aws', Params: { role: 'ca', header_value: SERVER_ID, ...params } },
    })
    assert.ok(chainsTo(await server.leaf(), server.activeRoot().RootCert))
    const login = server.requests.find(({ url }) => url.endsWith('/auth/aws/login'))!
    return { ...server, login: JSON.parse(login.body) as Record<string, string> }
  }

  const keys = () => ({ access_key: user.accessKeyId, secret_key: user.secretAccessKey })
  const decoded = (base64: string | undefined) => Buffer.from(base64!, 'base64').toString()

  test('static keys sign a request for the global endpoint, and are not sent', async () => {
    // Without an endpoint in the environment. The request is only signed, and Vault sends it to moto.
    const { login, requests, logged } = await logIn(keys(), { env: awsEnvironment() })
    assert.equal(decoded(login.iam_request_url), 'https://sts.amazonaws.com/')
    assert.ok(!JSON.stringify([requests, logged, decoded(login.iam_request_headers)]).includes(user.secretAccessKey))
    assert.deepEqual((await logIn(login)).login, { ...login, header_value: SERVER_ID }, 'a prepared login is passed on')
  })

  test('the region and the keys may come from the environment', async () => {
    const variables = { AWS_ACCESS_KEY_ID: user.accessKeyId, AWS_SECRET_ACCESS_KEY: user.secretAccessKey }
    const { login } = await logIn({}, { env: { ...moto.env, ...variables, AWS_REGION: 'eu-west-1' } })
    assert.match(decoded(login.iam_request_headers), /\/eu-west-1\/sts\/aws4_request/)
  })

  test('a wrong key, identity or server ID is refused', async () => {
    await assert.rejects(logIn({ ...keys(), secret_key: 'wrong' }), /error making upstream request/)
    const other = await moto.createUser('other')
    await assert.rejects(
      logIn({ access_key: other.accessKeyId, secret_key: other.secretAccessKey }),
      /does not belong to the role/,
    )
    await assert.rejects(logIn({ ...keys(), header_value: 'other.test' }), /X-Vault-AWS-IAM-Server-ID/)
    await assert.rejects(logIn({}), /aws auth failed to generate login data: no AWS credentials/)
  })

  test('files are read only from the allowed directories, and sts_endpoint gets no token', async () => {
    const credentials = `[ca]\naws_access_key_id=${user.accessKeyId}\naws_secret_access_key=${user.secretAccessKey}\n`
    const files = writeAll(join(folder, 'secrets'), { credentials, token: 'the-web-identity' })
    const { Role } = await moto.call<{ Role: { Arn: string } }>('iam', 'create_role', {
      RoleName: 'pod',
      AssumeRolePolicyDocument: '{}',
    })
    await vault.api('POST', 'auth/aws/role/pod', {
      auth_type: 'iam',
      bound_iam_principal_arn: Role.Arn,
      token_policies: ['ca'],
    })
    // moto would refuse AssumeRoleWithWebIdentity for being unsigned.
    await moto.enforceAuth(false)
    try {
      for (const params of [
        { filename: files.credentials, profile: 'ca' },
        { web_identity_token_file: files.token, role_arn: Role.Arn, role: 'pod', sts_endpoint: deadEnd.url },
      ]) {
        await assert.rejects(logIn(params), /is outside the directories allowed for Vault credentials/)
        await logIn(params, { dirs: [folder] })
      }
    } finally {
      await moto.enforceAuth(true)
    }
    assert.deepEqual(deadEnd.requests, [])
  })

  test("the type ec2 sends the instance's identity document, and can log in again", async (t) => {
    type Launched = { Instances: { InstanceId: string; ImageId: string }[] }
    const launch = { ImageId: 'ami-12345678', MinCount: 1, MaxCount: 1 }
    const { InstanceId, ImageId } = (await moto.call<Launched>('ec2', 'run_instances', launch)).Instances[0]!
    const document = {
      instanceId: InstanceId,
      imageId: ImageId,
      accountId: MOTO_ACCOUNT,
      region: MOTO_REGION,
      pendingTime: '2024-01-01T00:00:00Z',
    }
    const openssl = (args: string, input = '') =>
      execFileSync('openssl', args.split(' '), { cwd: folder, input, stdio: 'pipe' })
    const certificate = openssl('req -x509 -newkey rsa:2048 -nodes -subj /CN=aws -keyout key.pem')
    writeAll(folder, { cert: certificate.toString() })
    const signed = openssl(
      'smime -sign -binary -nodetach -signer cert.pem -inkey key.pem -outform DER',
      JSON.stringify(document),
    )
    const pkcs7 = signed.toString('base64').replace(/.{64}/g, '$&\n')
    await vault.api('POST', 'auth/aws/config/certificate/test', {
      type: 'pkcs7',
      aws_public_cert: certificate.toString('base64'),
    })
    await vault.api('POST', 'auth/aws/role/instance', {
      auth_type: 'ec2',
      bound_account_id: MOTO_ACCOUNT,
      token_policies: ['ca'],
    })
    const metadata = await startMock(instanceMetadata({ paths: { 'dynamic/instance-identity/pkcs7': pkcs7 } }))
    t.after(metadata.close)

    const env = awsEnvironment(moto.url, metadata.url)
    const params = { type: 'ec2', role: 'instance', nonce: 'the-nonce' }
    await assert.rejects(logIn({ ...params, nonce: '' }, { env }), /missing 'nonce' value/)
    const { login } = await logIn(params, { env })
    await logIn(params, { env })
    await logIn(login)
  })
})
