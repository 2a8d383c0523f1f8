/**
 * The `aws-pca` provider in durable clusters with TLS and default deny. moto's subordinate CAs and API passthrough are
 * unusable, so the test that needs them has a mock of its own. All endpoints are on loopback.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import type { CaConfiguration, IndexedCaRoots, IssuedCert } from '../../../src/model/mesh/connect-ca.ts'
import { awsEnvironment, TEST_KEYS } from '../../support/aws.ts'
import { startPrivateCa } from '../../support/aws-pca.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { MOTO_REGION, NO_MOTO, startMoto } from '../../support/moto.ts'
import { freePorts } from '../../support/process.ts'
import {
  MANAGEMENT,
  PATIENT_GOSSIP,
  type SecuredAgent,
  type SecuredAgentOptions,
  secured,
} from '../../support/secured.ts'
import { chainsTo } from '../../support/vault-ca.ts'

const CONFIGURATION = '/v1/connect/ca/configuration'

async function setup(t: TestContext, url: string) {
  const cluster = secured()
  t.after(cluster.stop)
  const authority = await makeTestCa()
  const names = ['dc1', 'dc2'].flatMap((datacenter) => serverNames(datacenter).names ?? [])
  const { cert, key } = await authority.issue({ names })
  const files = writeAll(cluster.folder, { ca: authority.cert, cert, key })
  const tls = { ca_file: files.ca, verify_outgoing: true, verify_server_hostname: true }
  const own = { cert_file: files.cert, key_file: files.key, verify_incoming_rpc: true }
  const env = { ...awsEnvironment(url), ...TEST_KEYS, AWS_REGION: MOTO_REGION }
  return {
    start: (options: Omit<SecuredAgentOptions, 'kind'>, hasCertificate = true) =>
      cluster.start({
        kind: 'ours',
        env,
        ...options,
        settings: {
          primary_datacenter: 'dc1',
          ...PATIENT_GOSSIP,
          ...tls,
          ...(hasCertificate && own),
          ...options.settings,
        },
      }),

    /** Waits until the agent has a certificate for the service. @returns it with its intermediates */
    async leaf(agent: SecuredAgent, service: string): Promise<string> {
      let pem = ''
      await cluster.until(`a certificate for ${service}`, async () => {
        pem = (await agent.must<IssuedCert>('GET', `/v1/agent/connect/ca/leaf/${service}`)).CertPEM
        return true
      })
      return pem
    },
  }
}

async function activeRoot(server: SecuredAgent): Promise<string> {
  const { Roots } = await server.must<IndexedCaRoots>('GET', '/v1/connect/ca/roots')
  return Roots!.find(({ Active }) => Active)!.RootCert
}

test('a cluster switches to moto, restarts, and switches back', { skip: NO_MOTO, timeout: 300_000 }, async (t) => {
  const moto = await startMoto()
  t.after(moto.stop)
  const { start, leaf } = await setup(t, moto.url)
  type Listed = { CertificateAuthorities: { Arn: string; Status: string }[] }
  const authorities = async () =>
    (await moto.call<Listed>('acm-pca', 'list_certificate_authorities')).CertificateAuthorities
  let server = await start({ name: 'server', server: true })
  const client = await start({ name: 'client', lan: [server] })
  await leaf(client, 'first')
  const builtIn = await activeRoot(server)

  const Config = { PrivateKeyType: 'rsa', PrivateKeyBits: 2048, DeleteOnExit: true }
  await client.must('PUT', CONFIGURATION, { Provider: 'aws-pca', Config })
  const root = await activeRoot(server)
  assert.match(new X509Certificate(root).subject, /\.aws\.ca\./)
  const [created] = await authorities()

  await server.agent.kill()
  server = await start({ name: 'server', server: true, after: server })
  const issued = await leaf(client, 'second')
  assert.ok(chainsTo(issued, root) && chainsTo(issued, builtIn))
  assert.match(new X509Certificate(issued).subjectAltName!, /^URI:spiffe:.*\/svc\/second$/)
  assert.deepEqual((await server.must<CaConfiguration>('GET', CONFIGURATION)).State, { CA_ARN: created!.Arn })

  assert.match((await server.request('PUT', CONFIGURATION, { Provider: 'consul' })).body, /not support cross-signing/)
  await server.must('PUT', CONFIGURATION, { Provider: 'consul', ForceWithoutCrossSigning: true })
  assert.deepEqual(
    (await authorities()).map(({ Status }) => Status),
    ['DELETED'],
  )
})

test('two datacenters start with it, and it issues the certificates of auto_encrypt', {
  timeout: 300_000,
}, async (t) => {
  const aws = await startPrivateCa()
  t.after(aws.close)
  const { start, leaf } = await setup(t, aws.url)
  const settings = { connect: { ca_provider: 'aws-pca' }, auto_encrypt: { allow_tls: true } }
  const primary = await start({ name: 'primary', server: true, settings })
  await leaf(primary, 'web')
  const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } }
  const secondary = await start({ name: 'secondary', server: true, datacenter: 'dc2', wan: [primary], settings, acl })
  assert.ok(chainsTo(await leaf(secondary, 'web'), await activeRoot(primary)))

  const automatic = { auto_encrypt: { tls: true } }
  // A client agent requests its certificate at its own `ports.server`.
  const after = { ...secondary, ports: { ...(await freePorts()), server: secondary.ports.server } }
  const client = await start({ name: 'client', datacenter: 'dc2', after, lan: [secondary], settings: automatic }, false)
  assert.ok(chainsTo(await leaf(client, 'db'), await activeRoot(primary)))
  assert.deepEqual(
    aws.authorities.map(({ Type }) => Type),
    ['ROOT', 'SUBORDINATE'],
  )
})
